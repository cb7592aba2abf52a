//! Metrics of what the node's account has: shown only to who has the token of the metrics.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus::Gauge;
use sublet_core::{
    Core, EngineError,
    counters::{Register, to_ctk},
};
use sublet_store::ChainLease;

/// How all of them begin: the page knows them by it.
pub(super) const PREFIX: &str = "sublet_wallet_";
/// The chain is asked for the gas money this often at most: its RPC may cost money, too.
const ASK_EVERY: Duration = Duration::from_secs(60);
/// The same while the chain watcher rests, and so no transaction is sent.
const ASK_AT_REST: Duration = Duration::from_secs(600);
/// A page must not wait for a chain that hangs.
const ASK_LIMIT: Duration = Duration::from_secs(2);

/// The metrics.
pub(super) struct MoneyMetrics {
    free: Gauge,
    reserved: Gauge,
    locked: Gauge,
    gas: Gauge,
    relay_losses: Gauge,
    relay_lost: Gauge,
    asked: Mutex<Option<Instant>>,
}

impl MoneyMetrics {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let gauge = |name: &str, help: &str| new.register(Gauge::new(format!("{PREFIX}{name}"), help)?);
        Ok(Self {
            free: gauge(
                "free_ctk",
                "The free Market balance of this node's account, in tokens (10^18 base units).",
            )?,
            reserved: gauge(
                "reserved_ctk",
                "The part of the free balance that is reserved but not locked yet: bonds of accepts and budgets of \
                 bids.",
            )?,
            locked: gauge(
                "locked_ctk",
                "Tokens locked in open leases: escrow as a buyer and bonds as a provider.",
            )?,
            gas: gauge(
                "gas_native",
                "The native balance of the key that sends transactions, in units of 10^18 wei. It is queried at most \
                 once a minute.",
            )?,
            relay_losses: gauge(
                "relay_losses",
                "Transactions for others that have failed at this node's cost within the last day.",
            )?,
            relay_lost: gauge("relay_lost_native", "The gas that these have cost, in units of 10^18 wei.")?,
            asked: Mutex::default(),
        })
    }

    /// Reads everything anew but what the chain was asked for lately.
    pub(super) async fn refresh(&self, core: &Core) -> Result<(), EngineError> {
        let us = core.account.maker();
        // Our own account is followed from the first moment.
        if let Some(account) = core.book.lock().maker(&us) {
            self.free.set(to_ctk(account.free));
        }
        self.reserved.set(to_ctk(core.reserved()?));
        let leases = core.store.all::<ChainLease>()?;
        let locked = leases.iter().filter_map(|lease| lease.view.lease()).map(|lease| {
            let as_buyer = if lease.buyer == us { lease.held() } else { 0 };
            as_buyer.saturating_add(if lease.provider == us { lease.bond() } else { 0 })
        });
        self.locked.set(to_ctk(locked.fold(0, u128::saturating_add)));
        let lost: Vec<u128> =
            core.chain.relay_losses()?.of_last_day(core.now()).map(|loss| loss.wei).collect();
        self.relay_losses.set(u32::try_from(lost.len()).unwrap_or(u32::MAX).into());
        self.relay_lost.set(to_ctk(lost.into_iter().fold(0, u128::saturating_add)));
        if self.may_ask(if core.chain.tempo().is_resting() { ASK_AT_REST } else { ASK_EVERY }) {
            match tokio::time::timeout(ASK_LIMIT, core.chain.gas().balance()).await {
                // Wei are to the native currency what base units are to CTK.
                Ok(wei) => self.gas.set(to_ctk(wei?)),
                Err(_) => tracing::debug!("the chain does not say what gas money there is; asking later"),
            }
        }
        Ok(())
    }

    fn may_ask(&self, every: Duration) -> bool {
        let mut asked = self.asked.lock();
        let is_due = asked.is_none_or(|at| at.elapsed() >= every);
        if is_due {
            *asked = Some(Instant::now());
        }
        is_due
    }
}
