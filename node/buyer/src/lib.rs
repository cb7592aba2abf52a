//! The buyer engine: carries every bid from the first ask to the end of its lease.
//!
//! Level-triggered, as the provider's: each pass compares purchases (store) with leases (chain, by way of the
//! store) and starts the next step of each.
//!
//! ```no_run
//! # async fn example(buyer: &sublet_buyer::Buyer, lease: alloy_primitives::B256) -> Result<(), Box<dyn std::error::Error>> {
//! let report = buyer.funding.top_up(None, lease, 3_600).await?;
//! println!("paid for another hour in {}", report.hash);
//! # Ok(())
//! # }
//! ```

mod access;
mod batches;
mod bids;
mod candidates;
mod connections;
mod decide;
mod delay;
mod end;
pub mod fund;
pub mod hooks;
pub mod machine_report;
mod machines;
mod mandates;
mod notices;
mod orders;
mod partners;
mod ports;
mod power;
mod purchases;
pub mod quoter;
mod seek;
mod speeds;
mod steps;
pub mod successor;
#[cfg(test)]
mod tests;
pub mod trial;
mod tunnel;
pub mod units;

use std::{fs, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_base::home::{Home, HomeError};
use sublet_core::{Core, EngineError, PASS_INTERVAL, error::LocalError, ledger::RESTORED_AT};
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{ChainLease, Purchase};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::{
    batches::Batches,
    decide::{Facts, Step, decide},
    hooks::{BuyerHook, Handovers, Hooks, Manager},
    partners::Probes,
    seek::Seeker,
};

pub use self::{
    bids::{BidCosts, Bids, NewBid, rebid},
    candidates::Candidates,
    connections::Connections,
    end::{Ended, Endings},
    fund::{Funding, Shortfall},
    machines::Machines,
    notices::Notices,
    ports::{NET_PORT, Ports, check_open},
    purchases::{Purchases, fetch_console, require_terms},
    seek::ask,
    speeds::{Shortfalls, Speeds},
    trial::{Tried, try_unit},
    tunnel::{GatewayTunnels, GuestTunnels, Tunnels},
};

/// How often the store's leases are searched for those without a purchase.
const ADOPT_EVERY: Duration = Duration::from_secs(3);
/// With so many open purchases, the engine rests after each pass.
const MANY_PURCHASES: usize = 32;

/// What the owner of a buying node has decided.
#[derive(Debug, Clone)]
pub struct BuyerSettings {
    /// The least free balance that a maker's orders need to count, base units.
    pub floor: u128,
    /// Whether a bid that names no bond asks for the default one, or for none.
    pub bonds: bool,
    /// How long a paid machine may be out of reach before its lease is ended.
    pub give_up_after: Duration,
    /// How long quotes for a new bid are collected before the best provider is asked. Without it, they are waited
    /// for only if no offer fits.
    pub collect_for: Option<Duration>,
    /// Whether machines may be at private addresses whose providers are not.
    pub private_machines: bool,
}

/// The buyer engine. It owns its parts, none of which refers back to it, and runs each purchase's steps. What calls a hook that
/// needs the whole buyer is done here too: polling machines, stopping and starting them.
pub struct Buyer {
    /// The stored bids and leases.
    pub purchases: Arc<Purchases>,
    /// The offers that fit a bid.
    pub candidates: Arc<Candidates>,
    /// Posts bids, also in the place of ended leases.
    pub bids: Bids,
    /// Tops leases up.
    pub funding: Arc<Funding>,
    /// Ends leases and bids.
    pub endings: Arc<Endings>,
    /// What the polls have shown of the machines.
    pub machines: Arc<Machines>,
    /// Streams through providers' nodes.
    pub tunnels: Arc<Tunnels>,
    /// Ports and shells of this node's machines.
    pub connections: Arc<Connections>,
    /// Lets others reach ports.
    pub ports: Ports,
    /// Takes providers' notices.
    pub notices: Notices,
    /// What machines have delivered of the speed that their offers state.
    pub speeds: Arc<Speeds>,
    core: Arc<Core>,
    home: Home,
    is_passive: bool,
    hooks: Hooks,
    handovers: Box<dyn Handovers>,
    seeker: Seeker,
    batches: Arc<Batches>,
    probes: Probes,
    jobs: Arc<Jobs>,
    /// Polls of machines run apart, so that none is given up while a transaction delays its poll.
    polls: Arc<Jobs>,
    /// Speed tests delay neither, nor the node's shutdown.
    speed_tests: Arc<Jobs>,
}

impl Buyer {
    /// An engine; nothing happens before [`Buyer::run`].
    pub fn new(
        core: Arc<Core>,
        home: Home,
        settings: &BuyerSettings,
        mut hooks: Vec<Arc<dyn BuyerHook>>,
        manager: Box<dyn Manager>,
        handovers: Box<dyn Handovers>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        core.counters.expect_steps("buyer", Step::ALL.map(Step::as_str));
        let speeds = Speeds::open(&core);
        hooks.push(speeds.clone());
        let hooks = Hooks::from(hooks);
        let batches = Arc::<Batches>::default();
        let machines = Arc::new(Machines::new(settings.give_up_after));
        let purchases = Purchases::new(&core, manager);
        let tunnels = Tunnels::new(core.clone());
        let connections = Connections::new(&core, &home, &tunnels, settings.private_machines);
        let candidates = Candidates::new(&core, &hooks, settings);
        let funding = Funding::new(&core, &purchases, &batches);
        let endings = Endings::new(&core, &hooks, &purchases, &candidates, &machines, &connections, &batches);
        Arc::new(Self {
            bids: Bids::new(&core, &hooks, &purchases, &candidates, &funding, &endings),
            ports: Ports::new(&core, &home, &purchases),
            notices: Notices::new(&core, &hooks, &purchases, &machines),
            seeker: Seeker::new(&core, &hooks, &purchases, &candidates),
            probes: Probes::default(),
            is_passive: home.passive_marker().exists(),
            jobs: Jobs::new(stop.clone()),
            polls: Jobs::new(stop.clone()),
            speed_tests: Jobs::new(stop),
            speeds,
            purchases,
            candidates,
            funding,
            endings,
            machines,
            tunnels,
            connections,
            core,
            home,
            hooks,
            handovers,
            batches,
        })
    }

    /// What the buyer shares with the provider and the services.
    pub fn core(&self) -> &Core {
        &self.core
    }

    /// Where the node's keys are.
    pub fn home(&self) -> &Home {
        &self.home
    }

    /// Whether the home is a copy that is run only to recover a lost node. It then rents, renews and gives up nothing by itself.
    pub fn is_passive(&self) -> bool {
        self.is_passive
    }

    /// Starts a service's step, unless another step of the lease is under way.
    pub fn start_job(&self, lease: B256, step: impl Future<Output = JobEnd> + Send + 'static) {
        self.jobs.start(lease, step);
    }

    /// Passes until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        if let Err(error) = self.close_left_open() {
            tracing::warn!(%error, "cannot archive the records of ended leases; the next start tries again");
        }
        let mut adopted_at = Instant::now();
        let pass = || {
            if adopted_at.elapsed() >= ADOPT_EVERY {
                adopted_at = Instant::now();
                if let Err(error) = self.purchases.adopt_unknown_leases(&self.home) {
                    tracing::warn!(%error, "cannot adopt leases that the store did not have; trying again");
                }
            }
            let open = self.pass();
            async move {
                // Each step that ends causes a pass over all, so without a rest the work would grow with the square of their number.
                if let open @ MANY_PURCHASES.. = open? {
                    tokio::time::sleep(PASS_INTERVAL.min(Duration::from_millis(2 * open as u64))).await;
                }
                Ok::<_, EngineError>(())
            }
        };
        Runner::every(PASS_INTERVAL, &stop)
            .woken_by(&self.core.wake.buyer)
            .woken_by(self.jobs.finished())
            .woken_by(self.polls.finished())
            .draining(&self.jobs)
            .draining(&self.polls)
            .run("purchases", pass)
            .await;
    }

    /// Returns how many purchases are open.
    fn pass(self: &Arc<Self>) -> Result<usize, EngineError> {
        let mut open = Vec::new();
        for mut purchase in self.core.store.all::<Purchase>()? {
            let lease = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
            if let Some(lease) = &lease
                && let Some(started_at) = lease.started_at()
                && let Err(error) = self.funding.deduct_from(&mut purchase, &lease.view, started_at)
            {
                tracing::warn!(lease = %purchase.id, %error, "cannot update the top-up budget; trying again");
            }
            open.push((purchase, lease));
        }
        if open.iter().any(|(purchase, lease)| {
            let is_lost = self.machines.verdict(purchase, Duration::ZERO).is_some();
            sublet_core::attention::for_purchase(purchase, lease.as_ref(), is_lost, self.core.now())
        }) {
            self.core.chain.tempo().follow_closely();
        }
        self.funding.warn_of_ends(&open);
        self.warn_of_machines();
        self.probes.probe_the_silent(&self.core, &self.polls);
        self.speeds.check_new_machines(&open, &self.connections, &self.speed_tests);
        if !self.is_passive
            && let Err(error) = self.handovers.reconcile(self, &open)
        {
            tracing::warn!(%error, "cannot close the lease of a machine that was replaced; trying again");
        }
        let chain_age = self.core.chain.newest().age();
        for (purchase, lease) in &open {
            let access_due = !purchase.is_storage() && self.machines.is_due(purchase.id);
            let step = decide(&Facts {
                purchase,
                lease: lease.as_ref().map(|lease| &lease.view),
                now: self.core.now(),
                watched_until: self.core.seen.watched_until(),
                params: self.core.chain.params(),
                ended: lease.as_ref().is_some_and(|lease| lease.end.is_some()),
                access_due,
                lost: !self.is_passive && self.machines.verdict(purchase, chain_age).is_some(),
            });
            let ending = purchase.ending.filter(|_| step == Step::End);
            let is_delayed =
                ending.map_or(Ok(false), |ending| self.endings.is_end_delayed(purchase, ending))?;
            if (step == Step::TopUp || is_delayed) && access_due {
                self.start(Step::FetchAccess, purchase.id);
            }
            let is_barred = self.is_passive && matches!(step, Step::Seek | Step::Settle | Step::TopUp);
            let is_under_way = step == Step::End && self.endings.is_under_way(purchase.id);
            if step != Step::Wait && !is_delayed && !is_barred && !is_under_way {
                self.start(step, purchase.id);
            }
        }
        Ok(open.len())
    }

    /// Closes the files of leases that are over and whose purchase is closed, or lost: the node ended between the two.
    fn close_left_open(&self) -> Result<(), EngineError> {
        for lease in self.core.store.all::<ChainLease>()? {
            let key = lease.id.as_slice();
            let bought = lease.view.buyer == self.core.account.maker() && lease.end.is_some();
            if bought && self.core.store.get::<Purchase>(key)?.is_none() {
                self.core.store.archive::<ChainLease>(key)?;
            }
        }
        Ok(())
    }

    /// Marks the open purchases if the home has just been restored. Call it before the chain is followed.
    ///
    /// # Errors
    /// The store or the home cannot be written.
    pub fn note_restore(&self) -> Result<(), EngineError> {
        let path = self.home.restored_marker();
        if !path.exists() {
            return Ok(());
        }
        for purchase in self.core.store.all::<Purchase>()?.iter().filter(|purchase| !purchase.from_backup) {
            let lease = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
            let funded_until = lease.map_or(0, |lease| lease.view.funded_until.into());
            self.purchases.update(purchase.id, |p| {
                (p.from_backup, p.topped_up_to) = (true, p.topped_up_to.max(funded_until))
            })?;
        }
        self.core.store.put_meta(RESTORED_AT, &sublet_base::wall::unix_seconds())?;
        self.hooks.iter().try_for_each(|hook| hook.on_restore())?;
        fs::remove_file(&path)
            .map_err(|source| LocalError::Home(HomeError::Io { action: "remove", path, source }).into())
    }
}
