//! Requests and errors as the clients of earlier releases send and read them.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use axum::{
    Json,
    body::{Body, to_bytes},
    extract::{FromRequest, Request, rejection::JsonRejection},
    http::header,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use serde_json::{Map, Value, json, value::RawValue};
use sublet_api::{hello, types::BidRequest};
use sublet_infra::BidPolicy;
use sublet_market::{MachineSpec, TradeTerms, bounds, limits::MAX_BOND_SECONDS};

use super::{
    MAX_DOCUMENT_BODY_BYTES,
    error::{ApiError, PROBLEM},
};

const MIN_BOND_SECONDS: &str = "min_bond_seconds";

/// The body of a bid, whose minimum bond may be given as `min_bond_seconds`.
pub(super) struct BidBody(pub(super) BidRequest);

impl<S: Send + Sync> FromRequest<S> for BidBody {
    type Rejection = Response;

    async fn from_request(request: Request, state: &S) -> Result<Self, Response> {
        let text =
            Json::<Box<RawValue>>::from_request(request, state).await.map_err(|e| e.into_response())?;
        let text = text.0.get();
        let mut fields: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
        let seconds = fields.remove(MIN_BOND_SECONDS);
        let rest = seconds.as_ref().map(|_| Value::Object(fields).to_string());
        let mut bid = parse(rest.as_deref().unwrap_or(text).as_bytes()).map_err(|e| e.into_response())?;
        if let Some(seconds) = seconds.filter(|seconds| !seconds.is_null()) {
            let bond = min_bond(&bid, &seconds).map_err(|error| error.into_response())?;
            bid.terms.min_bond = Some(bond);
        }
        Ok(Self(bid))
    }
}

fn parse(text: &[u8]) -> Result<BidRequest, JsonRejection> {
    Json::from_bytes(text).map(|bid| bid.0).map_err(|error| {
        if !text.starts_with(b"{") {
            return error;
        }
        // An error in a flattened part names its field only when the part is read alone.
        (Json::<TradeTerms>::from_bytes(text).err())
            .or_else(|| Json::<MachineSpec>::from_bytes(text).err())
            .or_else(|| Json::<BidPolicy>::from_bytes(text).err())
            .unwrap_or(error)
    })
}

/// Seconds of the top rate, in base units: at least as many seconds of whichever rate is accepted.
fn min_bond(bid: &BidRequest, seconds: &Value) -> Result<u128, ApiError> {
    if bid.terms.min_bond.is_some() {
        return Err(ApiError::invalid("min_bond and min_bond_seconds are both given: leave one of them out"));
    }
    let whole = seconds.as_u64().and_then(|seconds| u32::try_from(seconds).ok()).ok_or_else(|| {
        ApiError::invalid("min_bond_seconds is not a whole number of seconds; for example 600")
    })?;
    bounds::BOND.check(whole).map_err(|error| ApiError::invalid(format!("min_bond_seconds: {error}")))?;
    Ok(u128::from(bid.terms.max_rate).saturating_mul(u128::from(whole)))
}

/// Whether one HTTP connection is that of the Rust client of e49538c6 or 34d856f3. These begin with the hello, and send no
/// `User-Agent`.
#[derive(Debug, Clone, Default)]
pub(super) struct Connection {
    is_early_rust_client: Arc<AtomicBool>,
}

/// Leaves `detail` out of errors for the early Rust clients. Both read `error`, and that of 34d856f3 refuses a body with
/// both names as a duplicate field. To be laid around all routes.
pub(super) async fn adapt_errors(request: Request, next: Next) -> Response {
    let connection = request.extensions().get::<Connection>().cloned().unwrap_or_default();
    if request.uri().path() == hello::PATH && !request.headers().contains_key(header::USER_AGENT) {
        connection.is_early_rust_client.store(true, Ordering::Relaxed);
    }
    let response = next.run(request).await;
    let is_problem = response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == PROBLEM);
    if !is_problem || !connection.is_early_rust_client.load(Ordering::Relaxed) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    // An error quotes its request at most.
    let body = to_bytes(body, 2 * MAX_DOCUMENT_BODY_BYTES).await.unwrap_or_default();
    let mut fields: Map<String, Value> = serde_json::from_slice(&body).unwrap_or_default();
    fields.remove("detail");
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(Value::Object(fields).to_string()))
}

/// Adds to the OpenAPI schemas the fields that the Rust types do not have.
pub(super) fn describe(mut schemas: Map<String, Value>) -> Map<String, Value> {
    let seconds = json!({
        "type": ["integer", "null"], "format": "uint32", "minimum": 0, "maximum": MAX_BOND_SECONDS,
        "description": "In place of `min_bond`: the minimum bond in seconds of `max_rate`.",
    });
    let error = json!({ "type": "string", "description": "The same text as `detail`." });
    let bond = json!({
        "$ref": "#/components/schemas/Amount",
        "description": "The part of the bond that was neither returned nor burned.",
    });
    for (schema, name, field) in [
        ("PostBid", MIN_BOND_SECONDS, seconds),
        ("Problem", "error", error),
        ("LeaseEnded", "bond_to_buyer", bond),
    ] {
        if let Some(Value::Object(fields)) = schemas.get_mut(schema).and_then(|s| s.get_mut("properties")) {
            fields.insert(name.to_owned(), field);
        }
    }
    schemas
}

#[cfg(test)]
mod tests {
    use axum::{
        Router,
        middleware::from_fn,
        routing::{get, post},
    };
    use serde::Deserialize;
    use tokio::net::TcpListener;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::{
        http::{listener, refusal, visitors::Visitors},
        metrics::requests::RequestCounters,
    };

    /// Serves a hello, and a route that answers with the minimum bond of a bid. Returns the URL.
    async fn serve() -> String {
        let bond = |BidBody(bid): BidBody| async move { Json(bid.terms.least_bond().to_string()) };
        let app = Router::new().route(hello::PATH, get(|| async {})).route("/bid", post(bond));
        let app = app.layer(from_fn(refusal::in_json)).layer(from_fn(adapt_errors));
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        tokio::spawn(listener::serve(
            Arc::new(socket),
            app,
            Visitors::new(&[], RequestCounters::unregistered()),
            CancellationToken::new(),
        ));
        url
    }

    fn client() -> reqwest::ClientBuilder {
        reqwest::Client::builder().no_proxy()
    }

    #[tokio::test]
    async fn a_bid_gives_its_minimum_bond_in_seconds_or_in_base_units() {
        let url = format!("{}/bid", serve().await);
        for (extra, status, expected) in [
            (json!({ "min_bond_seconds": 60 }), 200, "\"420\""),
            (json!({ "min_bond_seconds": 0 }), 200, "\"0\""),
            (json!({ "min_bond_seconds": null }), 200, "\"4200\""),
            (json!({ "min_bond": "5" }), 200, "\"5\""),
            (json!({ "min_bond": "5", "min_bond_seconds": 60 }), 400, "leave one of them out"),
            (json!({ "min_bond_seconds": 86_401 }), 400, "at most 1d"),
            (json!({ "min_bond_seconds": "10m" }), 400, "for example 600"),
            (json!({ "min_bond_seconds": 60, "colour": 1 }), 422, "unknown field `colour`"),
            (json!({ "name": 1 }), 422, "name: invalid type"),
        ] {
            let mut bid = json!({
                "unit": { "vcpus": 1, "memory_mib": 256, "disk_gib": 1 }, "units": 1, "traits": [], "max_rate": "7",
                "min_points": 0, "duration": 600, "valid_for": 300, "image": "a", "ssh_authorized_keys": [],
            });
            bid.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
            let answer = client().build().unwrap().post(&url).json(&bid).send().await.unwrap();
            let (found, text) = (answer.status().as_u16(), answer.text().await.unwrap());
            assert!(found == status && text.contains(expected), "{extra}: {found} {text}");
        }
    }

    #[tokio::test]
    async fn an_error_has_both_names_except_for_the_client_that_refuses_that() {
        /// `ErrorBody` of 34d856f3.
        #[derive(Deserialize)]
        struct Released {
            #[serde(rename = "detail", alias = "error")]
            error: String,
        }
        let url = serve().await;
        for (client, greets, has_detail) in
            [(client(), false, true), (client().user_agent("curl"), true, true), (client(), true, false)]
        {
            let client = client.build().unwrap();
            if greets {
                client.get(format!("{url}{}", hello::PATH)).send().await.unwrap().bytes().await.unwrap();
            }
            let text = client.get(format!("{url}/bid")).send().await.unwrap().text().await.unwrap();
            let body: Value = serde_json::from_str(&text).unwrap();
            assert!(body["error"].as_str().unwrap().contains("no such method"), "{text}");
            assert_eq!(body.get("detail"), has_detail.then_some(&body["error"]));
            if !has_detail {
                assert_eq!(serde_json::from_str::<Released>(&text).unwrap().error, body["error"]);
            }
        }
    }
}
