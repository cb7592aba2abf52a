//! Asks Across's API what its relayers charge for a transfer.

use std::time::Duration;

use alloy_primitives::Address;
use serde::Deserialize;
use sublet_chain::Route;
use sublet_market::{Token, text::clean};

use super::BridgeError;

const ANSWERS_WITHIN: Duration = Duration::from_secs(15);
const MAX_ANSWER_BYTES: usize = 65_536;
/// A quoted fee is accepted up to this part of the amount. The API is not trusted with more.
const MAX_FEE_DIVISOR: u128 = 20;

/// Amounts are decimal texts, in the token's coins.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Suggestion {
    total_relay_fee: Fee,
    estimated_fill_time_sec: Option<u32>,
    #[serde(default)]
    is_amount_too_low: bool,
    limits: Limits,
    spoke_pool_address: Address,
}

#[derive(Deserialize)]
struct Fee {
    total: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Limits {
    min_deposit: String,
    max_deposit: String,
}

#[derive(Deserialize)]
struct Refusal {
    message: String,
}

/// The fee for `input` coins, in coins, and the seconds that a delivery usually takes.
pub(super) async fn suggested(
    api: &str,
    route: &Route,
    owner: Address,
    input: u128,
    token: &Token,
) -> Result<(u128, Option<u32>), BridgeError> {
    let (recipient, message) = route.delivery(owner);
    let Route { origin, destination, .. } = route;
    let url = format!(
        "{}/suggested-fees?inputToken={}&outputToken={}&originChainId={}&destinationChainId={}&amount={input}\
         &recipient={recipient}&message={message}",
        api.trim_end_matches('/'),
        origin.token,
        destination.token,
        origin.chain_id,
        destination.chain_id,
    );
    let answer = fetch(&url).await.map_err(|error| no_quote(error.without_url()))?;
    judge(&answer, origin.spoke_pool, input, token)
}

async fn fetch(url: &str) -> Result<Vec<u8>, reqwest::Error> {
    let mut answer = reqwest::Client::builder().timeout(ANSWERS_WITHIN).build()?.get(url).send().await?;
    let mut bytes = Vec::new();
    while bytes.len() <= MAX_ANSWER_BYTES
        && let Some(part) = answer.chunk().await?
    {
        bytes.extend_from_slice(&part);
    }
    Ok(bytes)
}

fn judge(
    answer: &[u8],
    pool: Address,
    input: u128,
    token: &Token,
) -> Result<(u128, Option<u32>), BridgeError> {
    let Ok(suggestion) = serde_json::from_slice::<Suggestion>(answer) else {
        let refusal = serde_json::from_slice::<Refusal>(answer);
        return Err(no_quote(
            refusal.map_or_else(|_| "its answer is unreadable".to_owned(), |it| it.message),
        ));
    };
    if suggestion.spoke_pool_address != pool {
        return Err(no_quote(format!("its pool is {}, not the route's", suggestion.spoke_pool_address)));
    }
    let coins = |text: &str| text.parse::<u128>().map_err(|_| no_quote("its answer has a wrong amount"));
    let min = coins(&suggestion.limits.min_deposit)?;
    let max = coins(&suggestion.limits.max_deposit)?;
    if !(min..=max).contains(&input) {
        return Err(BridgeError::OutOfLimits { min: token.base_units(min), max: token.base_units(max) });
    }
    let fee = coins(&suggestion.total_relay_fee.total)?;
    if suggestion.is_amount_too_low {
        return Err(BridgeError::BelowFees { fees: token.base_units(fee) });
    }
    if fee > input / MAX_FEE_DIVISOR {
        return Err(BridgeError::TooDear { fee: token.base_units(fee) });
    }
    Ok((fee, suggestion.estimated_fill_time_sec))
}

fn no_quote(why: impl ToString) -> BridgeError {
    BridgeError::NoQuote { why: clean(&why.to_string()).chars().take(200).collect() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_modest_fee_for_this_pool_and_this_amount_is_taken() {
        let pool = Address::repeat_byte(1);
        let judged = |answer: serde_json::Value, input| {
            judge(answer.to_string().as_bytes(), pool, input, &Token::adopted())
                .map_err(|error| error.to_string())
        };
        let quote = |fee: &str, pool: Address| {
            let limits = json!({ "minDeposit": "100", "maxDeposit": "5000" });
            json!({ "totalRelayFee": { "total": fee }, "estimatedFillTimeSec": 4, "limits": limits, "spokePoolAddress": pool })
        };
        assert_eq!(judged(quote("50", pool), 1_000), Ok((50, Some(4))));
        for (answer, input, said) in [
            (quote("51", pool), 1_000, "a twentieth"),
            (quote("1", pool), 99, "the bridge carries from"),
            (quote("1", pool), 5_001, "the bridge carries from"),
            (quote("-1", pool), 1_000, "wrong amount"),
            (quote("1", Address::ZERO), 1_000, "not the route's"),
            (json!({ "message": "Route is not enabled.\u{1b}[2J" }), 1_000, "Route is not enabled."),
            (json!("<html>"), 1_000, "unreadable"),
        ] {
            let error = judged(answer, input).unwrap_err();
            assert!(error.contains(said) && !error.contains('\u{1b}'), "{error}");
        }
    }
}
