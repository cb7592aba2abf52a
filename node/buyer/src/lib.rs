//! The buyer engine: carries every bid from the first ask to the end of its lease.
//!
//! Level-triggered, as the provider's: each pass compares purchases (store) with leases (chain, by way of the
//! store) and starts the next step of each.
//!
//! ```no_run
//! # async fn example(buyer: &sublet_buyer::Buyer, lease: alloy_primitives::B256) -> Result<(), Box<dyn std::error::Error>> {
//! let report = buyer.top_up(lease, 3_600).await?;
//! println!("paid for another hour in {}", report.hash);
//! # Ok(())
//! # }
//! ```

mod access;
pub mod adopt;
pub mod ask;
mod auction;
mod batches;
mod candidates;
mod console;
mod decide;
mod end;
pub mod fund;
pub mod hooks;
pub(crate) mod leave;
mod losses;
pub mod machine_report;
mod machines;
mod maintenance;
mod mandates;
mod others;
mod partners;
mod place;
mod port_changes;
mod ports;
mod post;
mod power;
pub mod quoter;
pub mod rebid;
mod renewals;
mod restored;
mod revive;
mod sealed;
mod seek;
mod shell;
mod stops;
pub mod successor;
#[cfg(test)]
mod tests;
pub mod trial;
mod tunnel;
pub mod units;
mod unsent;

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_adapter::support::LeaseLocks;
use sublet_base::{failpoint, home::Home, phase::BuyerPhase, ssh};
use sublet_chain::{Call, ChainError};
use sublet_core::{
    Core, EngineError, PASS_INTERVAL, carried::Carried, ending::UnderWay, error::BidError, follower,
};
use sublet_market::{Accept, LeaseState, check_settle};
use sublet_runtime::{JobEnd, Jobs, Runner};
use sublet_store::{ChainLease, Decline, DeclineReason, Purchase};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::{
    auction::Auctions,
    decide::{Facts, Step, decide},
    hooks::{BuyerHook, Handovers, Manager},
    machines::Machines,
    partners::Probes,
    tunnel::Tunnels,
};

pub use self::ports::{NET_PORT, check_open};
pub use self::tunnel::GuestTunnels;
pub use self::{
    console::fetch_console,
    end::Ended,
    post::{BidCosts, NewBid},
    renewals::Shortfall,
    trial::{Tried, try_unit},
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
    /// How long a paid machine may be out of reach before its lease is ended.
    pub give_up_after: Duration,
    /// How long quotes for a new bid are collected before the best provider is asked. Without it, they are waited
    /// for only if no offer fits.
    pub collect_for: Option<Duration>,
    /// Whether machines may be at private addresses whose providers are not.
    pub private_machines: bool,
}

/// The buyer engine.
pub struct Buyer {
    core: Arc<Core>,
    /// Where the key is that machines are logged in to with.
    home: Home,
    jobs: Arc<Jobs>,
    /// Looks at machines: apart, so that none is given up while a transaction keeps us from looking.
    looks: Arc<Jobs>,
    floor: u128,
    /// What is known of the machines.
    machines: Machines,
    /// Leases whose end is being sent at their owner's request: the engine keeps out of it.
    ending: UnderWay,
    /// Leases for which a top-up is being sent.
    topping_up: UnderWay,
    /// The quotes for bids that are looking.
    auctions: Auctions,
    /// Who is asked whether it is back.
    probes: Probes,
    /// Whether machines may be at private addresses whose providers are not.
    private_machines: bool,
    /// The warnings that were given.
    told: Mutex<fund::Told>,
    /// The way to machines through their providers' nodes.
    tunnels: Arc<Tunnels>,
    /// One change of ports at a time for each machine.
    port_changes: LeaseLocks,
    /// Bytes that were exchanged with machines through their providers' nodes.
    pub carried: Carried,
    batches: batches::Batches,
    hooks: Vec<Arc<dyn BuyerHook>>,
    manager: Box<dyn Manager>,
    handovers: Box<dyn Handovers>,
}

impl Buyer {
    /// An engine; nothing happens before [`Buyer::run`].
    pub fn new(
        core: Arc<Core>,
        home: Home,
        settings: &BuyerSettings,
        hooks: Vec<Arc<dyn BuyerHook>>,
        manager: Box<dyn Manager>,
        handovers: Box<dyn Handovers>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        core.counters.expect_steps("buyer", Step::ALL.map(Step::as_str));
        Arc::new(Self {
            tunnels: Tunnels::new(Arc::clone(&core)),
            core,
            home,
            jobs: Jobs::new(stop.clone()),
            looks: Jobs::new(stop),
            floor: settings.floor,
            machines: Machines::new(settings.give_up_after),
            ending: UnderWay::default(),
            topping_up: UnderWay::default(),
            auctions: Auctions::new(settings.collect_for),
            probes: Probes::default(),
            private_machines: settings.private_machines,
            hooks,
            manager,
            told: Mutex::default(),
            port_changes: LeaseLocks::default(),
            carried: Carried::default(),
            batches: batches::Batches::default(),
            handovers,
        })
    }

    pub fn core(&self) -> &Core {
        &self.core
    }

    pub fn home(&self) -> &Home {
        &self.home
    }

    pub fn manager(&self) -> &dyn Manager {
        &*self.manager
    }

    /// Whether the machine refuses this node's login.
    pub fn is_locked_out(&self, lease: B256) -> bool {
        self.machines.is_locked(lease)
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
        let mut runner = Runner::every(PASS_INTERVAL, &stop)
            .woken_by(&self.core.wake.buyer)
            .woken_by(self.jobs.finished())
            .woken_by(self.looks.finished())
            .draining(&self.jobs)
            .draining(&self.looks);
        while runner.next().await {
            if adopted_at.elapsed() >= ADOPT_EVERY {
                adopted_at = Instant::now();
                if let Err(error) = self.adopt_unknown_leases() {
                    tracing::warn!(%error, "cannot adopt leases that the store did not have; trying again");
                }
            }
            match self.pass() {
                // Each step that ends causes a pass over all, so without a rest the work would grow with the square of their number.
                Ok(open @ MANY_PURCHASES..) => {
                    tokio::time::sleep(PASS_INTERVAL.min(Duration::from_millis(2 * open as u64))).await
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%error, "a pass of the buyer engine failed; the next one tries again")
                }
            }
        }
    }

    /// Returns how many purchases are open.
    fn pass(self: &Arc<Self>) -> Result<usize, EngineError> {
        let mut open = Vec::new();
        for mut purchase in self.core.store.all::<Purchase>()? {
            let lease = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
            if let Some(lease) = &lease
                && let Some(started_at) = lease.started_at()
                && let Err(error) = self.deduct_from(&mut purchase, &lease.view, started_at)
            {
                tracing::warn!(lease = %purchase.id, %error, "cannot update the top-up budget; trying again");
            }
            open.push((purchase, lease));
        }
        if open.iter().any(|(purchase, lease)| {
            let is_lost = self.machines.verdict(purchase, Duration::ZERO).is_some();
            sublet_core::attention::for_purchase(purchase, lease.as_ref(), is_lost, self.core.now())
        }) {
            self.core.chain.follow_closely();
        }
        self.warn_of_ends(&open);
        self.warn_of_machines();
        self.probe_the_silent();
        if let Err(error) = self.handovers.tend(self, &open) {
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
                lost: self.machines.verdict(purchase, chain_age).is_some(),
            });
            let ending = purchase.ending.filter(|_| step == Step::End);
            let is_delayed = ending.map_or(Ok(false), |ending| self.is_end_delayed(purchase, ending))?;
            if (step == Step::TopUp || is_delayed) && access_due {
                self.start(Step::FetchAccess, purchase.id);
            }
            if step != Step::Wait && !is_delayed && !(step == Step::End && self.ending.contains(&purchase.id))
            {
                self.start(step, purchase.id);
            }
        }
        Ok(open.len())
    }

    fn start(self: &Arc<Self>, step: Step, id: B256) {
        let engine = Arc::clone(self);
        let jobs = if step == Step::FetchAccess { &self.looks } else { &self.jobs };
        jobs.start(id, async move {
            let end = match engine.perform(step, id).await {
                Ok(end) => end,
                // It was withdrawn during the step.
                Err(EngineError::Bid(BidError::Unknown { id: gone })) if gone == id => JobEnd::Done,
                Err(error) => {
                    tracing::warn!(bid = %id, ?step, %error, "a step failed");
                    let noted = engine.update(id, |p| p.trouble = Some(error.to_string()));
                    if let Err(error) = noted {
                        tracing::error!(bid = %id, %error, "cannot record the problem");
                    }
                    JobEnd::Failed
                }
            };
            engine.core.counters.step("buyer", step.as_str(), end);
            end
        });
    }

    async fn perform(&self, step: Step, id: B256) -> Result<JobEnd, EngineError> {
        failpoint::reach(&["buyer", step.as_str(), "before"]);
        let end = self.take(step, id).await?;
        failpoint::reach(&["buyer", step.as_str(), "after"]);
        Ok(end)
    }

    async fn take(&self, step: Step, id: B256) -> Result<JobEnd, EngineError> {
        if matches!(step, Step::Settle | Step::TopUp | Step::Abort | Step::End | Step::Finish) {
            self.core.require_undisputed(id).await?;
        }
        if step == Step::Conclude && !self.core.is_surely_over(id).await? {
            return Ok(JobEnd::Done);
        }
        match step {
            Step::Wait => {}
            Step::Seek => match self.core.chain.deployment().require_current() {
                Ok(()) => return self.seek(id).await,
                // A bid that was open at the update. Only its buyer can settle it, so it needs no cancellation.
                Err(refusal) => {
                    self.update(id, |p| p.trouble = Some(refusal.to_string()))?;
                    self.conclude(id, BuyerPhase::Expired)?;
                }
            },
            Step::Expire => self.conclude(id, BuyerPhase::Expired)?,
            Step::SeekAgain => self.seek_again(id)?,
            Step::Settle => self.settle(id).await?,
            Step::NoteLeased => self.note_leased(id)?,
            Step::FetchAccess => return self.fetch_access(id).await,
            Step::TopUp => self.top_up_by_itself(id).await?,
            Step::Abort => {
                self.core.execute_about(Call::Abort { id }, id).await?;
                follower::refresh_lease(&self.core, id).await?;
            }
            Step::Finish => {
                let sent = self.core.account.execute(Call::Finish { id }).await;
                follower::refresh_lease(&self.core, id).await?;
                match sent {
                    // Its provider was faster.
                    Ok(_) | Err(ChainError::Reverted { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            Step::End => self.end_again(id).await?,
            Step::Leave => self.leave(id).await?,
            Step::Conclude => {
                self.note_end(id)?;
                self.note_last_notice(id).await?;
                self.report_loss(id)?;
                self.restore_disk(id).await?;
                self.rebid(id).await?;
                self.keep_console(id).await?;
                self.conclude(id, BuyerPhase::Done)?;
                failpoint::reach(&["buyer.conclude.half"]);
                self.core.store.archive::<ChainLease>(id.as_slice())?;
            }
        }
        Ok(JobEnd::Done)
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

    fn conclude(&self, id: B256, phase: BuyerPhase) -> Result<(), EngineError> {
        self.core.ledger.note_archived();
        self.update(id, |p| {
            p.phase = phase;
            p.access = None;
        })?;
        self.machines.forget(&id);
        self.tunnels.guests.forget(id);
        ssh::forget(&self.home, id);
        self.auctions.close(&id);
        Ok(self.core.store.archive::<Purchase>(id.as_slice())?)
    }

    async fn settle(&self, id: B256) -> Result<(), EngineError> {
        let purchase = self.purchase_of(id)?;
        let Some(accept) = &purchase.accept else {
            return self.update(id, |p| p.phase = BuyerPhase::Seeking);
        };
        // A crash after sending leaves the phase at Accepted: the lease id tells whether it was carried out.
        if self.core.chain.lease(id).await?.state != LeaseState::None {
            return self.update(id, |p| {
                p.phase = BuyerPhase::Settled;
                p.settled_at = self.core.now();
            });
        }
        let (buyer, provider) = tokio::try_join!(
            self.core.refresh_maker(purchase.bid.order.buyer),
            self.core.refresh_maker(accept.order.provider),
        )?;
        let orders = (&purchase.bid.order, &accept.order);
        if let Err(no) = check_settle(orders.0, id, orders.1, &buyer, &provider, self.core.now()) {
            return self.note_refused(id, &accept.order, no.name(), &no.to_string());
        }
        let call = Call::Settle { bid: purchase.bid.clone(), accept: accept.clone() };
        match self.batches.send(&self.core, &purchase, call, None).await {
            Ok(report) => {
                tracing::info!(lease = %id, tx = %report.hash, gas = report.gas_used, "settled");
                self.update(id, |p| {
                    p.phase = BuyerPhase::Settled;
                    p.settle_tx = Some(report.hash);
                    p.settled_at = self.core.now();
                    p.trouble = None;
                })
            }
            // It may be mined, or is already in a block to come: the watcher will tell, or the deadline.
            Err(error) if error.is_unclear() || error.revert_name() == Some("LeaseExists") => {
                self.update(id, |p| {
                    p.phase = BuyerPhase::Settled;
                    p.settled_at = self.core.now();
                    p.trouble = Some(error.to_string());
                })
            }
            Err(ChainError::Reverted { name, text, .. }) => {
                self.note_refused(id, &accept.order, &name, &text)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The contract does not take this accept: back to looking for another.
    fn note_refused(&self, id: B256, accept: &Accept, name: &str, text: &str) -> Result<(), EngineError> {
        tracing::warn!(bid = %id, name, text, "the settlement is refused; looking for another provider");
        self.update(id, |p| {
            p.declines.push(Decline {
                node: accept.node,
                provider: accept.provider,
                offer: accept.offer,
                rate: accept.rate,
                code: DeclineReason::SettleRefused,
                detail: format!("{text} ({name})"),
                at: self.core.now(),
                times: 1,
            });
            p.accept = None;
            p.offer = None;
            p.phase = BuyerPhase::Seeking;
        })
    }

    pub fn purchase_of(&self, id: B256) -> Result<Purchase, EngineError> {
        let purchase = self.core.store.get::<Purchase>(id.as_slice())?;
        purchase.ok_or_else(|| EngineError::from(BidError::Unknown { id }))
    }

    pub fn update(&self, id: B256, change: impl FnOnce(&mut Purchase)) -> Result<(), EngineError> {
        let changed = self.core.store.update(id.as_slice(), change)?;
        changed.map(|_: Purchase| ()).ok_or_else(|| EngineError::from(BidError::Unknown { id }))
    }
}
