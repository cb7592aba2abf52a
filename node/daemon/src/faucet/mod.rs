//! The faucet of a public test market: a web page that gives newcomers tokens and gas from a wallet, within limits.

mod quota;

use std::{net::IpAddr, sync::Arc, time::Duration};

use alloy_primitives::Address;
use axum::{
    Extension, Router,
    body::{Body, to_bytes},
    extract::State,
    http::{StatusCode, header},
    response::Html,
    routing::get,
};
use sublet_base::wall;
use sublet_chain::{Call, Chain, Work};
use sublet_market::amount::format_amount;
use sublet_store::Store;

pub use self::quota::Limits;
use self::quota::Quota;
use crate::http::listener::ClientAddress;

/// The store's key of the last day's gifts.
const QUOTA_KEY: &str = "faucet_quota";
/// A request is one address.
const MAX_BODY_BYTES: usize = 256;
const BODY_WITHIN: Duration = Duration::from_secs(5);
/// Both transfers of a gift to a new account, with some to spare.
const GIFT: Work = Work {
    transactions: 2,
    data_bytes: 200,
    new_slots: 1,
    new_accounts: 1,
    code_bytes: 0,
    execution: 50_000,
};

const PAGE: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Sublet faucet</title>
<main>
<h1>Sublet faucet</h1>
<p>Get test tokens and gas. <code>sublet wallet address</code> prints your address.</p>
<form method="post"><label>Address <input name="address" size="44" required></label> <button>Send</button></form>
</main>
"#;

/// A status, and a line of plain text.
type Answer = (StatusCode, String);

/// A wallet that gives.
pub struct Faucet {
    /// Signs with the wallet that gives.
    pub chain: Chain,
    /// Locked for each gift, so that the limits and the balance hold for requests that come at once.
    pub store: tokio::sync::Mutex<Store>,
    /// Base units of one gift.
    pub tokens: u128,
    /// The native balance that a gift fills an account up to, wei.
    pub gas_wei: u128,
    /// How many gifts it makes.
    pub limits: Limits,
}

impl Faucet {
    /// The page at `/`, and the text of the network file at `/network.json`.
    pub fn routes(self, network: Option<String>) -> Router {
        let routes = Router::new().route("/", get(Html(PAGE)).post(request)).with_state(Arc::new(self));
        match network {
            Some(text) => {
                routes.route("/network.json", get(([(header::CONTENT_TYPE, "application/json")], text)))
            }
            None => routes,
        }
    }

    async fn give(&self, to: Address, client: IpAddr) -> anyhow::Result<Answer> {
        let (store, chain) = (self.store.lock().await, &self.chain);
        let mut quota: Quota = store.meta(QUOTA_KEY)?.unwrap_or_default();
        if let Err(refusal) = quota.take(to, client, wall::unix_seconds(), self.limits) {
            return Ok((StatusCode::TOO_MANY_REQUESTS, refusal.to_string()));
        }
        // A contract could run code at the faucet's expense.
        if to.is_zero() || to == chain.address() || chain.has_code(to).await? {
            return Ok((
                StatusCode::BAD_REQUEST,
                format!("{to} is no newcomer's wallet: see `sublet wallet address`"),
            ));
        }
        let wei = self.gas_wei.saturating_sub(chain.balances(to).await?.eth);
        let (own, fee) =
            (chain.balances(chain.address()).await?, Box::pin(chain.gas().price_of_work(GIFT)).await?);
        if own.wallet < self.tokens || own.eth < wei.saturating_add(fee) {
            let text =
                format!("the faucet is empty: its operator must send tokens and gas to {}", chain.address());
            tracing::warn!("{text}");
            return Ok((StatusCode::SERVICE_UNAVAILABLE, text));
        }
        // Counted first: a transaction whose fate is unclear may still be mined.
        store.put_meta(QUOTA_KEY, &quota)?;
        if wei > 0 {
            chain.give_gas(to, wei).await?;
        }
        let sent = chain.execute(Call::Transfer { to, amount: self.tokens }).await?;
        tracing::info!(%to, tx = %sent.hash, "gave tokens");
        Ok((
            StatusCode::OK,
            format!("{to} got {} in {}; next: sublet up", format_amount(self.tokens), sent.hash),
        ))
    }
}

async fn request(
    State(faucet): State<Arc<Faucet>>,
    Extension(client): Extension<ClientAddress>,
    body: Body,
) -> Answer {
    let body = tokio::time::timeout(BODY_WITHIN, to_bytes(body, MAX_BODY_BYTES)).await;
    let Some(to) = body.ok().and_then(|body| address_in(&body.ok()?)) else {
        return (StatusCode::BAD_REQUEST, "send address=0x… as `sublet wallet address` prints it\n".into());
    };
    // In a task of its own, so that a client that hangs up does not stop it between the two transfers.
    let given = tokio::spawn(async move { Box::pin(faucet.give(to, client.0)).await }).await;
    let (status, text) = given.unwrap_or_else(|panic| Err(panic.into())).unwrap_or_else(|error| {
        tracing::warn!(%to, %error, "cannot give");
        (StatusCode::SERVICE_UNAVAILABLE, "the faucet cannot send now: try again later".into())
    });
    (status, text + "\n")
}

/// A form writes spaces as `+`.
fn address_in(form: &[u8]) -> Option<Address> {
    std::str::from_utf8(form).ok()?.strip_prefix("address=")?.trim().trim_matches('+').parse().ok()
}
