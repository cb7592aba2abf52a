//! Metrics that are read off the node's state when a page is made.

use std::time::Duration;

use prometheus::{IntGauge, IntGaugeVec};
use sublet_base::{
    phase::{BuyerPhase, ProviderPhase},
    wall,
};
use sublet_engine::{Core, EngineError, counters::Register, provider::Provider};
use sublet_store::{Promise, Purchase};

use super::{
    book::BookMetrics,
    disk::{DiskMetrics, Places},
    functions::FunctionMetrics,
    jobs::JobMetrics,
    money::MoneyMetrics,
    network::NetworkMetrics,
    resources::ResourceGauges,
    values::whole,
    volumes::VolumeMetrics,
};

/// The network task answers within microseconds; a page must not wait for one that hangs.
const P2P_LIMIT: Duration = Duration::from_secs(2);

/// The metrics.
pub(super) struct State {
    book: BookMetrics,
    network: NetworkMetrics,
    money: MoneyMetrics,
    disk: DiskMetrics,
    jobs: JobMetrics,
    functions: FunctionMetrics,
    volumes: VolumeMetrics,
    head: IntGauge,
    head_seen: IntGauge,
    watched: IntGauge,
    unfunded: IntGauge,
    promises: IntGaugeVec,
    purchases: IntGaugeVec,
    capacity: ResourceGauges,
    held: ResourceGauges,
}

impl State {
    pub(super) fn new(new: Register<'_>) -> prometheus::Result<Self> {
        let state = Self {
            book: BookMetrics::new(new)?,
            network: NetworkMetrics::new(new)?,
            money: MoneyMetrics::new(new)?,
            disk: DiskMetrics::new(new)?,
            jobs: JobMetrics::new(new)?,
            functions: FunctionMetrics::new(new)?,
            volumes: VolumeMetrics::new(new)?,
            head: new.gauge(
                "sublet_chain_head_timestamp_seconds",
                "The newest block's timestamp, in Unix seconds of chain time.",
            )?,
            head_seen: new.gauge(
                "sublet_chain_head_seen_timestamp_seconds",
                "When the newest block was first seen, by this host's clock.",
            )?,
            watched: new.gauge(
                "sublet_chain_watched_timestamp_seconds",
                "Events up to this block time are processed. It is 0 before the first block, and after a \
                 reorganisation until the new blocks are read.",
            )?,
            unfunded: new.gauge(
                "sublet_offers_unfunded",
                "This node's offers that are hidden from buyers because the free balance does not cover one unit's \
                 bond or `market.floor`.",
            )?,
            promises: new.gauges(
                "sublet_promises",
                "The provider's records of accepts: awaiting settlement (`held`), on chain (`leased`), never settled \
                 (`lapsed`), or about to be archived (`done`).",
                &["phase"],
            )?,
            purchases: new.gauges(
                "sublet_purchases",
                "The buyer's records of bids. Those that are `done`, `expired` or `cancelled` are about to be \
                 archived.",
                &["phase"],
            )?,
            capacity: ResourceGauges::new(
                new,
                "capacity",
                "in total for leases; 0 on a node that sells nothing.",
            )?,
            held: ResourceGauges::new(new, "held", "held by accepts and leases.")?,
        };
        state.show_phases(&[], &[]);
        Ok(state)
    }

    /// Reads everything anew. What cannot be read keeps its value, and the log says why.
    pub(super) async fn refresh(&self, core: &Core, provider: Option<&Provider>, places: &Places) {
        self.book.show(&core.market.book());
        self.disk.refresh(places);
        let newest = core.chain.newest();
        self.head.set(whole(newest.head.timestamp));
        self.head_seen.set(whole(wall::unix_seconds()).saturating_sub(whole(newest.age().as_secs())));
        self.watched.set(whole(core.seen.watched_until()));
        for read in [
            self.refresh_trades(core, provider).await,
            self.money.refresh(core).await,
            self.jobs.refresh(core),
            self.functions.refresh(core),
            self.volumes.refresh(core),
        ] {
            if let Err(error) = read {
                tracing::warn!(%error, "some metrics could not be read and keep their last values");
            }
        }
        match tokio::time::timeout(P2P_LIMIT, core.p2p.status()).await {
            Ok(Ok(status)) => self.network.show(&status),
            Ok(Err(error)) => tracing::warn!(%error, "the network's metrics keep their last values"),
            Err(_) => tracing::warn!("the network task does not answer; its metrics keep their last values"),
        }
    }

    async fn refresh_trades(&self, core: &Core, provider: Option<&Provider>) -> Result<(), EngineError> {
        self.show_phases(&core.store.all::<Promise>()?, &core.store.all::<Purchase>()?);
        if let Some(provider) = provider {
            let refusals = provider.refusals();
            self.unfunded.set(whole(refusals.values().filter(|reason| **reason == "unfunded").count()));
            let (capacity, held) = provider.capacity().await?;
            self.capacity.show(&capacity);
            self.held.show(&held);
        }
        Ok(())
    }

    fn show_phases(&self, promises: &[Promise], purchases: &[Purchase]) {
        for phase in ProviderPhase::ALL {
            let count = promises.iter().filter(|promise| promise.phase == phase).count();
            self.promises.with_label_values(&[phase.as_str()]).set(whole(count));
        }
        for phase in BuyerPhase::ALL {
            let count = purchases.iter().filter(|purchase| purchase.phase == phase).count();
            self.purchases.with_label_values(&[phase.as_str()]).set(whole(count));
        }
    }
}
