//! The public methods of [`Provider`]. Each delegates to the type that owns the state.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::{Address, B256};
use sublet_chain::TxReport;
use sublet_core::EngineError;
use sublet_market::{
    Accept, AccessState, Bid, Decline, MoveProgress, OfferTerms, PortAction, Power, PublishedPort, Resources,
    Signed, SignedCall, Snapshot, SnapshotAction, Spec, Usage, offer_policy::OfferPolicy,
};
use sublet_p2p::TunnelStream;
use sublet_store::{OfferTemplate, Promise};
use tokio_util::sync::CancellationToken;

use super::{
    Provider,
    commitments::Commitments,
    declined::DeclinedAsks,
    drain::{Remaining, is_draining},
    hooks::Readings as _,
    obstacles::Obstacle,
    policy::Pause,
    reclaim::{self, Interruptible},
    relay,
    set_aside::Issued,
    trial_boot::TrialBoots,
};

/// What a provider has promised beside the leases that run.
#[derive(Debug, Clone)]
pub struct Obligations {
    /// Its series of reservations that have hours left.
    pub series: Vec<Issued>,
    /// How many bids it has accepted that are not settled yet.
    pub unsettled: usize,
    /// How many disks of ended leases it keeps for their buyers.
    pub kept_disks: usize,
}

impl Provider {
    /// Takes a new template in, with the adapter's traits beside its own; it is announced after its trial boots.
    ///
    /// # Errors
    /// Terms that make no sense, or that this node cannot keep.
    pub async fn post_offer(
        &self,
        terms: OfferTerms,
        policy: OfferPolicy,
    ) -> Result<OfferTemplate, EngineError> {
        self.offers.post(terms, policy).await
    }

    /// Changes the price of an offer, how many units there are, or its policy. A price in tokens ends a rule for the price.
    /// Without such a rule, who has been quoted the old price can have it until that version of the offer expires.
    ///
    /// # Errors
    /// There is no such offer, or this node cannot keep the new terms.
    pub async fn change_offer(
        &self,
        series: u64,
        price_per_second: Option<u64>,
        units: Option<u32>,
        policy: Option<OfferPolicy>,
    ) -> Result<OfferTemplate, EngineError> {
        self.offers.change(series, price_per_second, units, policy).await
    }

    /// Withdraws an offer. Leases that came of it go on.
    ///
    /// # Errors
    /// There is no such offer.
    pub fn cancel_offer(&self, series: u64) -> Result<(), EngineError> {
        self.offers.cancel(series)
    }

    /// Why buyers do not see our offers, by series: the stable names of [`sublet_market::Ignored`], or this crate's reasons.
    pub fn refusals(&self) -> HashMap<u64, &'static str> {
        self.offers.refusals()
    }

    /// The offers that their policies hold back, by series.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn pauses(&self) -> Result<HashMap<u64, Pause>, EngineError> {
        self.offers.policies().pauses()
    }

    /// What keeps this node from selling now.
    pub fn obstacles(&self) -> Vec<Obstacle> {
        self.obstacles.current()
    }

    /// What the adapter has in all, and what promises and machines that no promise explains hold of it.
    pub async fn capacity(&self) -> Result<(Resources, Resources), EngineError> {
        self.capacity.total_and_held().await
    }

    /// Why images are left out of offers, by series.
    pub fn image_faults(&self) -> HashMap<u64, String> {
        self.capacity.trial_boots().map(TrialBoots::faults).unwrap_or_default()
    }

    /// Answers bids until `stop`.
    pub async fn run_quotes(self: Arc<Self>, stop: CancellationToken) {
        Arc::clone(&self.quotes).run(stop).await;
    }

    /// Answers an ask of the peer whose key is `node`. With a `mandate` this node settles by itself.
    pub async fn ask(
        &self,
        node: B256,
        bid: Signed<Bid>,
        spec: Spec,
        offer: B256,
        manifest: &[u8],
        mandate: Option<Signed<Accept>>,
    ) -> Result<Signed<Accept>, Decline> {
        self.admission.ask(node, bid, spec, offer, manifest, mandate).await
    }

    /// The reasons for which buyers were declined again and again since the last accept.
    pub fn declined_asks(&self) -> Vec<DeclinedAsks> {
        self.admission.declined().notable()
    }

    /// Until when a buyer gets no accept, chain time; 0 if nothing keeps it waiting.
    pub fn declined_until(&self, account: &Address, node: &B256) -> u64 {
        self.admission.declined_until(account, node)
    }

    /// Where the machine of `lease` is, for the peer that the bid names and nobody else.
    pub async fn access(&self, node: B256, lease: B256) -> Result<AccessState, Decline> {
        self.machines.access(node, lease, || self.move_progress(lease)).await
    }

    /// How far the machine of a lease is, while it is copied from here or to here.
    pub fn move_progress(&self, lease: B256) -> Option<MoveProgress> {
        self.transfers.progress(lease)
    }

    /// The last console lines of a lease, for the peer that the bid names and nobody else.
    pub async fn console_for(&self, node: B256, lease: B256) -> Result<Vec<String>, Decline> {
        self.machines.console_for(node, lease).await
    }

    /// What the machine has printed, or what was kept of it.
    pub async fn console_of(&self, promise: &Promise) -> Vec<String> {
        self.machines.console_of(promise).await
    }

    /// Takes in what the peer that the bid names, and nobody else, wants of its machine's power.
    pub fn set_power(&self, node: B256, lease: B256, power: Power) -> Result<(), Decline> {
        self.machines.set_power(node, lease, power)
    }

    /// Does what the peer that the bid names wants with its machine's snapshots, and gives those that there are then. A
    /// machine that is set back starts again by itself, unless its buyer has stopped it.
    pub async fn snapshots(
        &self,
        node: B256,
        lease: B256,
        action: SnapshotAction,
    ) -> Result<Vec<Snapshot>, Decline> {
        self.machines.snapshots(node, lease, action).await
    }

    /// What the machine of a lease has used until now.
    ///
    /// # Errors
    /// When there is no machine for it any more, or the backend does not count.
    pub async fn usage_of(&self, lease: B256) -> Result<Usage, EngineError> {
        self.machines.usage(lease).await
    }

    /// Takes in a stream that the peer `node` has opened: hears what it wants, and connects it or says why not. What
    /// follows goes on by itself.
    pub async fn take_stream(self: &Arc<Self>, node: B256, stream: TunnelStream) {
        self.tunnels.take_stream(node, stream).await;
    }

    /// Does what the peer that the bid names wants with its machine's ports, and gives those that are published then.
    ///
    /// # Errors
    /// Whose machine it is not, or why that cannot be had here.
    pub async fn set_ports(
        &self,
        node: B256,
        lease: B256,
        action: PortAction,
    ) -> Result<Vec<PublishedPort>, Decline> {
        self.ingress.set_ports(node, lease, action).await
    }

    /// Sends a call about a lease of this node that its buyer has signed, and pays the gas: the close, which frees the
    /// machine, and top-ups, which pay for it. Gives the transaction once it is in a block.
    pub async fn send_for(&self, node: B256, lease: B256, signed: SignedCall) -> Result<B256, Decline> {
        relay::send_for(&self.core, node, lease, signed).await
    }

    /// Gives a lease up that this node provides: the unused escrow goes to the buyer, and NOTICE seconds of the
    /// bond are burned (all of it if the activation is overdue). That it is to end is on disk before the transaction.
    pub async fn close(&self, id: B256) -> Result<TxReport, EngineError> {
        self.steps.close(id).await
    }

    /// Cuts the machine of a lease off from every network, and from clients of its public ports, or gives it back what it
    /// had. Its buyer still reaches it. Of a lease that has ended, it bars the kept disk, or frees it.
    ///
    /// # Errors
    /// The lease has no machine, or the backend cannot do it.
    pub async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), EngineError> {
        self.isolation.isolate(lease, isolated).await
    }

    /// Takes a lease back after its notice.
    ///
    /// # Errors
    /// It is no interruptible lease of this node.
    pub fn reclaim(&self, id: B256) -> Result<(), EngineError> {
        reclaim::one(&self.core, id)
    }

    /// Takes all interruptible leases back.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn reclaim_all(&self) -> Result<(), EngineError> {
        reclaim::all_where(&self.core, |_| true)
    }

    /// Takes back those that one line of offers has sold.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn reclaim_series(&self, series: u64) -> Result<(), EngineError> {
        reclaim::all_where(&self.core, |promise| promise.series == series)
    }

    /// The interruptible leases whose machines run or are starting.
    ///
    /// # Errors
    /// The store or the chain cannot be read.
    pub async fn interruptible(&self) -> Result<Vec<Interruptible>, EngineError> {
        reclaim::interruptible(&self.core).await
    }

    /// Whether this host is to be empty.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn is_draining(&self) -> Result<bool, EngineError> {
        is_draining(&self.core.store)
    }

    /// Sells nothing from now on, and asks the buyers to go; or sells again.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn set_draining(&self, draining: bool) -> Result<(), EngineError> {
        self.drain.set(draining, self.offers.recheck())
    }

    /// Whether buyers get notices while this host is drained. A host that will not come back sends none.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn announce_maintenance(&self, announced: bool) -> Result<(), EngineError> {
        self.drain.announce_maintenance(announced)
    }

    /// The leases whose machines are here still.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn remaining(&self) -> Result<Vec<Remaining>, EngineError> {
        self.drain.remaining()
    }

    /// What this node has promised beside those leases.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn obligations(&self) -> Result<Obligations, EngineError> {
        let mut series = self.set_aside.owing();
        series.retain(|one| self.core.now() < one.series.terms.end());
        let unsettled = Commitments::read(&self.core.store)?.unsettled().count();
        Ok(Obligations { series, unsettled, kept_disks: self.disks.count() })
    }
}
