//! JSON-RPC over HTTP, with retries. alloy's own transport drops the HTTP status of an answer that has a JSON body, and that
//! status is how most endpoints report their rate limit.
//!
//! Retrying is safe: nearly every request only reads, and a transaction that is sent twice is the same transaction.

use std::{fmt::Debug, sync::Arc, time::Duration};

use alloy::{
    rpc::{
        client::RpcClient,
        json_rpc::{RequestPacket, ResponsePacket},
    },
    transports::{TransportError, TransportErrorKind, TransportFut, TransportResult},
};
use async_trait::async_trait;
use reqwest::{StatusCode, header::RETRY_AFTER};

use super::throttle::Throttle;

/// Pauses before a request that did not get through is sent again, milliseconds.
const AFTER_LOSS: [u64; 3] = [100, 200, 400];
/// Pauses before a request is sent again to an endpoint that lacks a recent block, milliseconds. The first ones are short,
/// because the next request may reach another node behind the same address.
pub(super) const AFTER_LAG: [u64; 16] =
    [0, 0, 10, 10, 20, 20, 50, 50, 100, 100, 100, 200, 200, 300, 400, 500];
/// How often a request is sent again after a rate limit. The throttle chooses the pauses.
const AFTER_LIMIT: usize = 10;

/// How endpoints that answer with status 200 describe their rate limit, in lower case.
const LIMITED: [&str; 5] =
    ["rate limit", "rate exceeded", "request limit", "too many requests", "per second"];
/// How clients describe a block that they do not have yet.
const LAGGING: [&str; 4] = ["header not found", "unknown block", "block not found", "range extends beyond"];

/// Carries one JSON-RPC request to an endpoint. Retries, rate limits and time-outs are handled above it.
#[async_trait]
pub trait RpcTransport: Debug + Send + Sync {
    /// Returns the HTTP status, the `Retry-After` and the body.
    ///
    /// # Errors
    /// The request or its answer was lost.
    async fn post(
        &self,
        url: &str,
        request: &RequestPacket,
    ) -> TransportResult<(StatusCode, Option<Duration>, String)>;
}

#[async_trait]
impl RpcTransport for reqwest::Client {
    async fn post(
        &self,
        url: &str,
        request: &RequestPacket,
    ) -> TransportResult<(StatusCode, Option<Duration>, String)> {
        let response =
            Self::post(self, url).json(request).send().await.map_err(TransportErrorKind::custom)?;
        // Only the form in seconds (RFC 9110).
        let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        Ok((
            response.status(),
            seconds.map(Duration::from_secs),
            response.text().await.map_err(TransportErrorKind::custom)?,
        ))
    }
}

/// A client for one endpoint.
pub(super) fn client(
    transport: Arc<dyn RpcTransport>,
    url: reqwest::Url,
    throttle: Arc<Throttle>,
) -> RpcClient {
    let link = Arc::new(Link { transport, url, throttle });
    let service = tower::service_fn(move |request: RequestPacket| -> TransportFut<'static> {
        let link = Arc::clone(&link);
        Box::pin(async move { link.exchange(&request).await })
    });
    RpcClient::new(service, false)
}

struct Link {
    transport: Arc<dyn RpcTransport>,
    url: reqwest::Url,
    throttle: Arc<Throttle>,
}

/// What one HTTP request came to.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Answered,
    Lost,
    Lagging,
    Limited,
}

impl Link {
    async fn exchange(&self, request: &RequestPacket) -> TransportResult<ResponsePacket> {
        let (mut losses, mut lags) = (AFTER_LOSS.into_iter(), AFTER_LAG.into_iter());
        let mut limits = [0; AFTER_LIMIT].into_iter();
        loop {
            let turn = self.throttle.turn().await.map_err(|wait| {
                too_many_requests(format!("it has asked for a pause of {} s more", wait.as_secs()))
            })?;
            let (outcome, answer) = match self.transport.post(self.url.as_str(), request).await {
                Ok((status, retry_after, body)) => {
                    let read = read(status, &body);
                    match read.0 {
                        Outcome::Limited => self.throttle.refused(turn, retry_after),
                        _ => self.throttle.served(),
                    }
                    read
                }
                Err(error) => (Outcome::Lost, Err(error)),
            };
            let pause = match outcome {
                Outcome::Answered => None,
                // A batch may exceed the rate limit by itself. Its caller falls back to single requests.
                Outcome::Limited if matches!(request, RequestPacket::Batch(_)) => None,
                Outcome::Lost => losses.next(),
                Outcome::Lagging => lags.next(),
                Outcome::Limited => limits.next(),
            };
            let Some(pause) = pause else { return answer };
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    }
}

fn read(status: StatusCode, body: &str) -> (Outcome, TransportResult<ResponsePacket>) {
    let packet = serde_json::from_str::<ResponsePacket>(body);
    let error = packet.as_ref().ok().and_then(ResponsePacket::first_error_message).map(str::to_owned);
    // A contract's reason for a revert may contain any words.
    let says = |phrases: &[&str]| {
        error.as_deref().is_some_and(|text| mentions(text, phrases) && !mentions(text, &["revert"]))
    };
    if status == StatusCode::TOO_MANY_REQUESTS || says(&LIMITED) {
        return (Outcome::Limited, Err(too_many_requests(error.unwrap_or_else(|| body.to_owned()))));
    }
    if !status.is_success() && error.is_none() {
        let outcome = if status.is_server_error() { Outcome::Lost } else { Outcome::Answered };
        return (outcome, Err(TransportErrorKind::http_error(status.as_u16(), body.to_owned())));
    }
    let outcome = if says(&LAGGING) { Outcome::Lagging } else { Outcome::Answered };
    (outcome, packet.map_err(|error| TransportError::deser_err(error, body)))
}

fn too_many_requests(reason: String) -> TransportError {
    TransportErrorKind::http_error(StatusCode::TOO_MANY_REQUESTS.as_u16(), reason)
}

/// Whether a text contains one of the phrases, which are in lower case.
pub(super) fn mentions(text: &str, phrases: &[&str]) -> bool {
    let text = text.to_lowercase();
    phrases.iter().any(|phrase| text.contains(phrase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_judged_by_its_status_and_its_words() {
        let error =
            |text| format!(r#"{{"jsonrpc":"2.0","id":1,"error":{{"code":-32005,"message":"{text}"}}}}"#);
        for (status, body, expected) in [
            (429, error("no"), Outcome::Limited),
            (429, "Too Many Requests".into(), Outcome::Limited),
            (200, error("Project rate limit exceeded"), Outcome::Limited),
            (200, error("execution reverted: rate limit"), Outcome::Answered),
            (200, error("query returned more than 10000 results"), Outcome::Answered),
            (413, error("eth_getLogs is limited to a 10 range"), Outcome::Answered),
            (200, error("header not found"), Outcome::Lagging),
            (502, "Bad Gateway".into(), Outcome::Lost),
            (401, "Unauthorized".into(), Outcome::Answered),
        ] {
            assert_eq!(read(StatusCode::from_u16(status).unwrap(), &body).0, expected, "{status} {body}");
        }
    }
}
