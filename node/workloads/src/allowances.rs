//! Requests of API tokens with a budget. They reach nothing else of the owner's, and the ledger limits what they cost.

use std::{convert::Infallible, sync::Arc, time::Duration};

use alloy_primitives::{B256, hex};
use sublet_buyer::{Buyer, NewBid};
use sublet_chain::TxReport;
use sublet_core::{
    EngineError,
    error::{Kind, ServiceError},
    ledger::Allowance,
    relay::min_top_up,
};
use sublet_fleet::{Fleet, Member, Policy, TopUp};
use sublet_market::Explanation;
use sublet_network::nets::Nets;
use sublet_runtime::Runner;
use sublet_store::{Net, Purchase, TOKEN_LABEL};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The label with which a bid asks for [`Allowances::renew_while_connected`].
const RENEW: (&str, &str) = ("sublet/renew", "connected");
const RENEW_EVERY: Duration = Duration::from_secs(10);

/// Such a machine could keep a deployment from replacing its own of that name.
#[derive(Debug, thiserror::Error)]
#[error("a token with a budget cannot use a name that ends in a hyphen and a number: choose another")]
struct NumberedName;

impl ServiceError for NumberedName {
    fn kind(&self) -> Kind {
        Kind::Invalid
    }
}

/// Spends on behalf of tokens. Its futures must run to their end, or a payment could be sent and not counted.
pub struct Allowances {
    buyer: Arc<Buyer>,
    nets: Arc<Nets>,
}

impl Allowances {
    /// For the bids of this buyer.
    pub fn new(buyer: Arc<Buyer>, nets: Arc<Nets>) -> Self {
        Self { buyer, nets }
    }

    /// Posts a bid with the token's label, and with its own private network and volumes.
    pub async fn post_bid(
        &self,
        token: &Allowance,
        mut new: NewBid,
    ) -> Result<(Purchase, Explanation), EngineError> {
        let core = self.buyer.core();
        if new.machine.name.as_ref().and_then(|name| name.rsplit_once('-')?.1.parse::<u32>().ok()).is_some() {
            return Err(NumberedName.into());
        }
        let series = match new.policy.reservation {
            Some(id) => core.chain.reservations().series(id.series).await?,
            None => None,
        };
        core.ledger.open_token(token, series.as_ref())?;
        // So that the owner can tell whose machine it is.
        let name = format!(
            "{}-x{}",
            token.label.rsplit_once('-').map_or("token", |it| it.0),
            hex::encode(sublet_core::random::<3>()?)
        );
        new.machine.name.get_or_insert(name);
        new.policy.labels.insert(TOKEN_LABEL.to_owned(), token.label.clone());
        let namespace = token.namespace();
        let prefix = format!("{namespace}-");
        // A token may repeat the name that its lease shows.
        let own = |name: &str| format!("{prefix}{}", name.strip_prefix(&prefix).unwrap_or(name));
        new.policy.volumes =
            new.policy.volumes.iter().map(|(name, path)| (own(name), path.clone())).collect();
        if new.net.is_some() {
            let _lock = core.ledger.lock().await;
            if core.store.get::<Net>(namespace.as_bytes())?.is_none() {
                self.nets.create(&namespace)?;
            }
            new.net = Some(namespace);
        }
        self.buyer.bids.post_bid(new).await
    }

    /// Buys more time for one of the token's leases.
    pub async fn top_up(&self, token: &Allowance, id: B256, seconds: u32) -> Result<TxReport, EngineError> {
        self.buyer.purchases.get(id)?;
        self.buyer.funding.top_up(Some(token), id, seconds).await
    }

    /// Renews a lease with the label `sublet/renew=connected` until the result is dropped, and while `token` yields the budget
    /// that pays. Hold the result with the token's connection to the machine, so that a client that dies leaves nothing that renews.
    pub fn renew_while_connected(
        &self,
        lease: B256,
        token: impl Fn() -> Option<Allowance> + Send + Sync + 'static,
    ) -> Option<DropGuard> {
        self.buyer.purchases.get(lease).ok()?.policy.labels.get(RENEW.0).filter(|value| *value == RENEW.1)?;
        let buyer = Arc::clone(&self.buyer);
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        tokio::spawn(async move {
            let pass = || async {
                let Some(token) = token() else { return Ok(()) };
                Fleet::new(&buyer, &mut TokenPolicy { token, now: buyer.core().now() })
                    .renew(lease, false)
                    .await
            };
            Runner::every(RENEW_EVERY, &stop).run("a connected token's lease", pass).await;
        });
        Some(guard)
    }
}

/// Renews machines that their client rents and closes, as a Dask cluster does.
struct TokenPolicy {
    token: Allowance,
    now: u64,
}

impl Policy for TokenPolicy {
    type Need = Infallible;

    async fn bid(&mut self, need: Infallible) -> Result<Option<NewBid>, EngineError> {
        match need {}
    }

    /// Half of the prepaid time when half is left.
    fn top_up(&mut self, member: &Member, _: bool) -> Result<Option<TopUp>, EngineError> {
        let half = member.purchase.bid.order.duration / 2;
        let is_due = member.is_open()
            && member.granted_until().is_some_and(|until| until <= self.now + u64::from(half));
        let wanted = half.max(min_top_up(&member.purchase));
        Ok(is_due.then_some(TopUp { wanted, minimum: wanted, ahead: half }))
    }

    fn token(&self) -> Result<Option<Allowance>, EngineError> {
        Ok(Some(self.token.clone()))
    }
}
