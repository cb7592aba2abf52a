//! The provider engine: keeps offers in gossip, answers asks, and carries every promise through its life.
//!
//! Level-triggered: each pass compares promises (store), leases (chain, by way of the store) and machines
//! (adapter), and starts the next step of each. A step that fails is tried again after a pause; a restart in
//! the middle of any step comes to the same end.

pub(crate) mod ask;
mod buyers;
mod close;
pub(crate) mod commitments;
mod consents;
mod console;
pub(crate) mod decide;
mod declined;
pub(crate) mod declines;
mod disks;
mod drain;
mod early;
mod errands;
mod given;
mod granted;
mod holds;
pub(crate) mod hooks;
mod ingress;
mod inquiries;
mod isolation;
mod live_offer;
mod losses;
mod maintenance;
mod obstacles;
mod offers;
mod offline_guard;
mod orphans;
mod policy;
mod ports;
mod power;
mod private_offers;
mod quotes;
mod reclaim;
mod recovered;
mod sales;
mod set_aside;
mod snapshots;
pub(crate) mod step;
pub(crate) mod steps;
mod stop_times;
mod timed;
mod trial;
mod trial_boot;
mod tunnel;
mod usage;
mod wares;

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::{
    LeaseOrder,
    backend::{Backend, offer_traits},
    support::LeaseLocks,
};
use sublet_base::home::Home;
use sublet_market::{
    MoveProgress, OfferTerms, Order as _, Resources, Shard, Traits, offer_policy::OfferPolicy,
    shard::regions_of, storage,
};
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{ChainLease, OfferTemplate, Promise, is_sublet};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::{
    consents::Consents,
    decide::{Facts, decide},
    declined::Declined,
    disks::Disks,
    drain::Drain,
    early::Young,
    granted::Granted,
    hooks::{Hooks, ProviderHook, Reseller, Transfers},
    ingress::Ingress,
    obstacles::Obstacles,
    offers::Offers,
    orphans::Orphans,
    policy::Policies,
    private_offers::PrivateOffers,
    quotes::Quotes,
    recovered::Look,
    set_aside::SetAside,
    step::Step,
    stop_times::StopTimes,
    timed::Timed,
    trial::Trials,
    trial_boot::TrialBoots,
    tunnel::Tunnels,
};
use crate::{
    Core, EngineError, PASS_INTERVAL, carried::Carried, ending::UnderWay, error::ProviderError, random,
};

pub use declined::DeclinedAsks;
pub use drain::{Obligations, Remaining};
pub use ingress::IngressSettings;
pub use live_offer::LiveOffer;
pub use obstacles::{Extent, Obstacle};
pub use offers::MARKET_V1;
pub use offline_guard::OfflineGuard;
pub use policy::{CatalogPricing, FeedSettings, Pause, PolicySettings};
pub use reclaim::Interruptible;
pub use set_aside::Issued;
pub use trial::{PORT as TRIAL_PORT, trial_of};
pub use trial_boot::{TRIAL_BOOT, TRIAL_BOOT_FAILED, TrialBootSettings};

/// How often machines that no promise explains are looked for.
const ORPHAN_INTERVAL: Duration = Duration::from_secs(10);
/// With the newest blocks older than this, in seconds, machines that nothing explains are left alone.
const LONGEST_OFFLINE: u64 = 120;

/// The provider engine.
pub struct Provider {
    core: Arc<Core>,
    home: Home,
    adapter: Arc<dyn Backend>,
    config: ProviderSettings,
    /// Steps that wait for the chain, and those that only write something down.
    jobs: Arc<Jobs>,
    /// Steps on machines: apart, so that none waits while a transaction does, and an unpaid one is stopped in time.
    machine_jobs: Arc<Jobs>,
    /// Tell buyers of isolations: apart, so that a node that does not answer holds up no step.
    isolation_notices: Arc<Jobs>,
    /// One claim at a time looks what is worth claiming.
    claims: tokio::sync::Mutex<()>,
    /// What this node has signed.
    offers: Offers,
    /// What keeps it from selling.
    obstacles: Obstacles,
    /// The asks that it has declined lately.
    declined: Declined,
    /// What decides the prices and hours of its offers.
    policies: Policies,
    /// The bids that it has answered.
    quotes: Quotes,
    /// What buyers have agreed to that are about to ask.
    consents: Consents,
    /// What it has issued as reservations.
    set_aside: SetAside,
    /// What it has signed for their holders.
    private_offers: PrivateOffers,
    /// What outlives machines.
    disks: Disks,
    /// What was settled a moment ago.
    young: Young,
    /// Leases that the operator is giving up at this moment.
    closing: UnderWay,
    /// What machines take that no promise explains.
    unexplained: Mutex<Resources>,
    /// Machines that nothing explains.
    orphans: Orphans,
    /// Until when machines run by themselves.
    stop_times: StopTimes,
    /// Streams of buyers to their machines.
    tunnels: Arc<Tunnels>,
    /// Those who are there by a grant on the chain.
    granted: Granted,
    /// What of machines everybody reaches.
    ingress: Ingress,
    /// One change of ports at a time for each machine.
    port_changes: LeaseLocks,
    /// Bytes of those streams, by lease.
    carried: Carried,
    hooks: Vec<Arc<dyn ProviderHook>>,
    /// Machines that leave for other providers, and come from them.
    transfers: Box<dyn Transfers>,
    /// What buyers have said to the wish that their machines go.
    drain: Drain,
    /// Units that somebody tries before they are let.
    trials: Trials,
    /// Which images work, unless they are sold untried.
    trial_boots: Option<TrialBoots>,
    /// Machines of partners that this node lets.
    reseller: Arc<dyn Reseller>,
}

/// What the operator of a selling node has decided.
#[derive(Debug, Clone)]
pub struct ProviderSettings {
    /// The least free balance that a maker's orders need to count, base units.
    pub floor: u128,
    /// How long an offer of ours lives before it must be renewed.
    pub offer_lifetime: Duration,
    /// How long the capacity is held for a bid that we accepted, or longer where blocks are slow.
    pub settle_within: Duration,
    /// How often pay is claimed from a running lease.
    pub claim_every: Duration,
    /// The least that a claim must bring, base units.
    pub claim_at_least: u128,
    /// How long a buyer that let an accept lapse waits for the next one; doubles with each further one.
    pub backoff: Duration,
    /// The points that a buyer needs.
    pub min_buyer_points: u64,
    /// How much of what is not leased unsettled accepts may hold for buyers that nothing speaks for, in percent.
    pub unknown_buyers_percent: u8,
    /// Whether this node settles by itself what it accepts of such buyers.
    pub settle_for_unknown: bool,
    /// Whether units prove what they have to validators, and to those who could pay for one.
    pub trials: bool,
    /// How images are tried before they are sold, if they are.
    pub trial_boot: Option<TrialBootSettings>,
    /// How far below its price an offer is quoted to beat the best other one in the book, in percent.
    pub discount_percent: u8,
    /// How long machines run on while no new block of the chain is seen.
    pub max_offline: Duration,
    /// How long a disk is kept after the end of its lease; 0 for not at all.
    pub keep_disk_for: Duration,
    /// How long announced maintenance may take a machine down, as offers state it; 0 for none.
    pub maintenance: Duration,
    /// The public ports and names that machines may have, if any.
    pub ingress: Option<IngressSettings>,
    /// The price feed, what counts as idle, and how generated offers are priced.
    pub policies: PolicySettings,
}

impl Provider {
    /// An engine over `adapter`; nothing happens before [`Provider::run`].
    pub(crate) fn new(
        core: Arc<Core>,
        home: Home,
        adapter: Arc<dyn Backend>,
        config: ProviderSettings,
        Hooks { hooks, transfers, reseller }: Hooks,
        stop: CancellationToken,
    ) -> Arc<Self> {
        core.counters.expect_steps("provider", Step::ALL.map(Step::as_str));
        let adapter = Timed::over(adapter);
        let disks = Disks::new(Arc::clone(&adapter), core.store.clone(), config.keep_disk_for);
        // Nothing is sold on a version 1 Market.
        let trial_boot = config.trial_boot.clone().filter(|_| !core.chain.deployment().is_market_v1());
        Arc::new(Self {
            trial_boots: trial_boot.map(|settings| TrialBoots::new(&core, &adapter, &hooks, settings)),
            core,
            home,
            adapter,
            ingress: Ingress::new(config.ingress.clone()),
            port_changes: LeaseLocks::default(),
            config,
            jobs: Jobs::new(stop.clone()),
            machine_jobs: Jobs::new(stop.clone()),
            isolation_notices: Jobs::new(stop.clone()),
            claims: tokio::sync::Mutex::new(()),
            offers: Offers::default(),
            obstacles: Obstacles::default(),
            declined: Declined::default(),
            policies: Policies::default(),
            quotes: Quotes::default(),
            consents: Consents::default(),
            set_aside: SetAside::default(),
            private_offers: PrivateOffers::default(),
            disks,
            young: Young::default(),
            closing: UnderWay::default(),
            unexplained: Mutex::default(),
            orphans: Orphans::default(),
            stop_times: StopTimes::new(Jobs::new(stop.clone())),
            tunnels: Arc::default(),
            granted: Granted::default(),
            carried: Carried::default(),
            hooks,
            transfers,
            drain: Drain::new(stop),
            trials: Trials::default(),
            reseller,
        })
    }

    pub(crate) fn core(&self) -> &Core {
        &self.core
    }

    pub(crate) fn backend(&self) -> &dyn Backend {
        &*self.adapter
    }

    /// Starts a service's step, unless a transaction of the lease is under way.
    pub(crate) fn start_job(&self, lease: B256, step: impl Future<Output = JobEnd> + Send + 'static) {
        self.jobs.start(lease, step);
    }

    /// Makes room among the kept disks for a machine.
    pub(crate) async fn make_room(&self, order: &LeaseOrder) -> Result<(), EngineError> {
        self.disks.make_room(order, self.unexplained().disk_gib).await
    }

    /// How far the machine of a lease is, while it is copied from here or to here.
    pub fn move_progress(&self, lease: B256) -> Option<MoveProgress> {
        self.transfers.progress(lease)
    }

    /// Passes until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        // Before anything is offered: what runs and nothing explains takes room too.
        let first_sweep = self.pass_or_warn(true).await;
        // Apart: an offer that waits for the chain must not hold up the end of a machine.
        tokio::join!(
            self.keep_passing(first_sweep, &stop),
            self.keep_announcing(&stop),
            self.keep_wares(&stop),
            Box::pin(self.keep_policies(&stop)),
            Box::pin(self.keep_checking_offers(&stop)),
            Box::pin(self.keep_watching_bonds(&stop)),
            self.keep_trial_boots(&stop),
            self.keep_tunnels(&stop),
            self.keep_granted(&stop),
            self.keep_reclaiming(&stop),
            self.keep_ingress(&stop),
            self.keep_looking_for_settlements(&stop)
        );
    }

    async fn keep_passing(self: &Arc<Self>, mut last_sweep: Instant, stop: &CancellationToken) {
        let mut runner = Runner::every(PASS_INTERVAL, stop)
            .woken_by(&self.core.wake.provider)
            .woken_by(self.jobs.finished())
            .woken_by(self.machine_jobs.finished())
            .draining(&self.jobs)
            .draining(&self.machine_jobs)
            .draining(&self.stop_times.jobs)
            .delayed();
        while runner.next().await {
            let sweep = last_sweep.elapsed() >= ORPHAN_INTERVAL;
            let passed = self.pass_or_warn(sweep).await;
            if sweep {
                last_sweep = passed;
            }
        }
    }

    async fn keep_announcing(&self, stop: &CancellationToken) {
        let mut runner = Runner::every(PASS_INTERVAL, stop);
        while runner.next().await {
            let announced = self.announce().await;
            self.obstacles.note_announced(announced.as_ref().err());
            if let Err(error) = announced {
                tracing::warn!(%error, "cannot maintain the offers; trying again");
            }
        }
    }

    /// Gives the time at which the pass was over.
    async fn pass_or_warn(self: &Arc<Self>, sweep: bool) -> Instant {
        if let Err(error) = self.pass(sweep).await {
            tracing::warn!(%error, "a pass of the provider engine failed; the next one tries again");
        }
        Instant::now()
    }

    async fn pass(self: &Arc<Self>, sweep: bool) -> Result<(), EngineError> {
        let open = self.core.store.all::<Promise>()?;
        let Look { machines, unknown, whole } = self.look(&open, sweep).await;
        if whole {
            self.note_unexplained(&machines)?;
        }
        if crate::attention::for_provider(&self.core, &open, &machines).unwrap_or(true) {
            self.core.chain.follow_closely();
        }
        let offline = self.core.chain.silence() > self.config.max_offline;
        for promise in open.iter().filter(|promise| !unknown.contains(&promise.id)) {
            let lease = self.core.store.get::<ChainLease>(promise.id.as_slice())?;
            let instance = machines.get(&promise.id).map(|machine| &machine.state);
            let step = decide(&Facts {
                promise,
                lease: lease.as_ref().map(|lease| &lease.view),
                ended: lease.as_ref().is_some_and(|lease| lease.end.is_some()),
                instance,
                young: self.young.wants(&promise.id),
                now: self.core.now(),
                watched_until: self.core.seen.watched_until(),
                offline,
                params: self.core.chain.params(),
                worth: self.claim_worth(),
                lapsed_for: holds::LAPSED_FOR,
                leaving: self.transfers.while_leaving(promise, instance, self.core.now()),
            });
            if step != Step::Wait && !self.is_under_way(step, promise.id) {
                self.start(step, promise.id);
            }
        }
        self.notify_isolated(&open);
        // None of these may keep an unpaid machine from being stopped below.
        let tended = self.transfers.tend(self, &open).and(self.tend_drain(&open));
        if let Err(error) = tended.and(Arc::clone(&self.reseller).tend(self)) {
            tracing::warn!(%error, "cannot look after migrations and resold machines; trying again");
        }
        if sweep && self.core.store.check_writable().is_err() {
            self.stop_ended(&open, &machines);
        }
        if whole {
            self.tell_stop_times(&machines)?;
            self.tend_recovered(&machines, offline)?;
        }
        if sweep && whole {
            self.sweep(&machines)?;
            self.tend_disks().await?;
            self.count_usage().await;
        }
        Ok(())
    }

    /// Starts `work` on a lease's machine or disk in the background; says `trouble` when it fails.
    fn try_for(
        &self,
        lease: B256,
        trouble: &'static str,
        work: impl Future<Output = Result<(), EngineError>> + Send + 'static,
    ) {
        self.machine_jobs.start(lease, async move {
            match work.await {
                Ok(()) => JobEnd::Done,
                Err(error) => {
                    tracing::warn!(%lease, %error, "{trouble}");
                    JobEnd::Failed
                }
            }
        });
    }

    /// Whether an open promise explains a lease or a machine, as of now.
    fn is_promised(&self, lease: B256) -> Result<bool, EngineError> {
        Ok(self.core.store.get::<Promise>(lease.as_slice())?.is_some())
    }

    /// Takes a new template in, with the adapter's traits beside its own; it is announced after its trial boots.
    ///
    /// # Errors
    /// Terms that make no sense, or that this node cannot keep.
    pub async fn post_offer(
        &self,
        terms: OfferTerms,
        policy: OfferPolicy,
    ) -> Result<OfferTemplate, EngineError> {
        self.core.chain.deployment().require_current()?;
        let mut template = OfferTemplate::new(u64::from_be_bytes(random()?), terms, policy);
        self.adopt_policy(&mut template, None).await?;
        let mut terms = template.terms;
        terms.check()?;
        if is_sublet(&terms.traits) {
            return Err(ProviderError::ReservedTrait.into());
        }
        self.check_interruptible(&terms.traits)?;
        terms.traits = self.traits_of(&terms)?;
        for hook in &self.hooks {
            terms.traits = hook.offer_traits(terms.traits).await?;
        }
        template.terms = terms;
        self.check_template(&template).await?;
        self.core.store.put(&template)?;
        self.note_offers_changed();
        Ok(template)
    }

    /// The operator's traits with those of the host.
    fn traits_of(&self, terms: &OfferTerms) -> Result<Traits, EngineError> {
        if terms.unit == storage::UNIT {
            let is_of_machines = |key: &str| terms.traits.value(key).is_some();
            return match ["image", "uptime"].into_iter().find(|key| is_of_machines(key)) {
                Some(key) => Err(ProviderError::NotForStorage { key }.into()),
                None => Ok(terms.traits.clone()),
            };
        }
        let own = terms.traits.iter().map(ToOwned::to_owned);
        let largest = terms.unit.checked_mul(terms.units).unwrap_or(terms.unit);
        let traits =
            offer_traits(self.adapter.as_ref(), Some(&largest)).into_iter().chain(self.disks.offered());
        let traits = traits.chain(self.ingress.offered()).chain(self.maintenance_offered()).chain(own);
        offers::within_limit(traits)
    }

    async fn check_size(&self, OfferTerms { unit, units, .. }: &OfferTerms) -> Result<(), EngineError> {
        if *unit == storage::UNIT {
            let max = self.adapter.capabilities().storage()?.capacity_gib().await?;
            return if *units > max { Err(ProviderError::TooMuchStorage { max }.into()) } else { Ok(()) };
        }
        let capacity = self.adapter.capacity().await?;
        match capacity.units_of(unit) {
            max if *units <= max => Ok(()),
            0 => Err(ProviderError::UnitTooLarge { capacity }.into()),
            max => Err(ProviderError::TooManyUnits { units: *units, max, capacity }.into()),
        }
    }

    pub(super) async fn check_template(&self, template: &OfferTemplate) -> Result<(), EngineError> {
        self.core.chain.deployment().require_current()?;
        let now = self.core.now();
        let offer = self.offer_of(
            template,
            template.terms.units,
            now.saturating_add(self.config.offer_lifetime.as_secs()),
        );
        offer.check().map_err(EngineError::input)?;
        let unheard = |region: &&str| !self.core.p2p.follows(Shard::of_region(region));
        if let Some(region) = regions_of(&template.terms.traits).find(unheard) {
            return Err(ProviderError::RegionNotFollowed { region: region.to_owned() }.into());
        }
        self.core.account.require_gas().await?;
        self.check_size(&template.terms).await?;
        let bond = u128::from(template.terms.price_per_second) * u128::from(template.terms.bond_seconds);
        let needed = bond.max(self.config.floor);
        let free = self.core.refresh_maker(self.core.account.maker()).await?.free;
        if free < needed {
            return Err(ProviderError::BondUnfunded { needed, free }.into());
        }
        Ok(())
    }
}
