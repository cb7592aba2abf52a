//! The records of the store: what was promised, what was bought, and what the chain said of our leases.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_base::{
    history::{Partner, Role},
    phase::{BuyerPhase, ProviderPhase},
};
use sublet_chain::LeaseView;
use sublet_infra::BidPolicy;
use sublet_market::{
    Accept, Access, Bid, EndReason, LeaseState, LoggedEvent, Manifest, MarketEvent, Offer, Power, Resources,
    Signed, Spec, ports::PortSet, stop::StopNotice, traits::DISK_KEPT,
};

use super::{
    Arrival, DeclineReason, Departure, Downtimes, GivenTicket, Host, Maintenance, NetPlace, OpenPorts,
    Source, Sublease, row,
};
use crate::sublets::is_sublet;

/// A provider's commitment to one bid, from the signature of the accept to the end of the lease.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Promise {
    /// The bid's digest, which is the lease's id.
    pub id: B256,
    /// The series of the offer that was asked.
    pub series: u64,
    /// The offer as it was signed then.
    pub offer: Signed<Offer>,
    /// The buyer's bid.
    pub bid: Signed<Bid>,
    /// What the bid asks for.
    pub spec: Spec,
    /// The private part: image and ssh keys.
    pub manifest: Manifest,
    /// What we signed.
    pub accept: Signed<Accept>,
    /// The accept with which this node settles the bid itself: signed by the bid's settler, or by this node where the bid
    /// lets it settle.
    #[serde(default)]
    pub mandate: Option<Signed<Accept>>,
    /// Chain time when a settlement was seen in a block, be it deep enough to count or not; 0 before.
    #[serde(default)]
    pub settled_at: u64,
    /// The contract has refused our settlement: the buyer has not kept what it had signed.
    #[serde(default)]
    pub refused: bool,
    /// Where it stands.
    pub phase: ProviderPhase,
    /// Chain time of the accept.
    pub accepted_at: u64,
    /// Nothing spoke for its buyer then: no points, and no lease with this node.
    #[serde(default)]
    pub unknown_buyer: bool,
    /// Chain time when it was found that the buyer had not settled; 0 before, and where that was not its doing.
    #[serde(default)]
    pub lapsed_at: u64,
    /// The adapter's name for the machine.
    pub instance: Option<String>,
    /// How the machine is reached, once it runs.
    pub access: Option<Access>,
    /// The machine was lost with its disk and made anew, and the buyer's node has not been told yet.
    #[serde(default)]
    pub remade: bool,
    /// Why the last step failed, in words.
    pub trouble: Option<String>,
    /// Provisioning failed for good: the lease is to be given up.
    pub give_up: bool,
    /// The operator gives the lease up; on disk before the transaction.
    #[serde(default)]
    pub closing: bool,
    /// The backend takes the machine away: the lease is given up by then, chain time, unless its buyer has closed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub give_up_by: Option<u64>,
    /// What the buyer has last asked of the machine's power.
    #[serde(default)]
    pub power: Power,
    /// Who else than its buyer reaches the machine.
    #[serde(default)]
    pub ports: OpenPorts,
    /// The last console lines, kept when the machine is removed.
    pub console: Vec<String>,
    /// The machine leaves for another provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<Departure>,
    /// The machine comes from another provider, and its buyer has said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<Arrival>,
    /// Its buyer's newest stop notice, which validators ask for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_notice: Option<StopNotice>,
}

impl Promise {
    /// Whether its machine is still another provider's to run.
    pub fn awaits_machine(&self) -> bool {
        let is_here = self.arrival.as_ref().is_some_and(|arrival| arrival.release.is_some());
        // A restored store may have missed the arrival of a machine that runs.
        self.manifest.migrate_from.is_some() && !is_here && self.instance.is_none()
    }

    /// What this promise takes of the host's capacity while it lasts: nothing where the machine is on another one.
    pub fn resources(&self) -> Resources {
        if self.is_sublet() || self.is_storage() { Resources::default() } else { self.machine() }
    }

    /// How large its machine is.
    pub fn machine(&self) -> Resources {
        let unit = self.offer.order.unit_for(&self.spec);
        // Checked when the ask was answered: the product fits.
        unit.checked_mul(self.spec.units).unwrap_or(unit)
    }

    /// True while the capacity may not be offered again.
    pub fn holds_capacity(&self) -> bool {
        matches!(self.phase, ProviderPhase::Held | ProviderPhase::Leased)
    }
}

row!(Promise, "promises", |row| row.id.to_vec());
row!(Partner, "partners", |row| {
    let role = [u8::from(row.role == Role::Buyer)];
    [&role[..], row.account.as_slice(), row.node.as_slice()].concat()
});

/// How a buyer ends a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Pays to now and a little more.
    Close,
    /// Burns the last HOLD of it: the machine is not there.
    Reject,
}

/// A provider's no to one of our bids.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Decline {
    /// The node that was asked.
    pub node: B256,
    /// The provider's address.
    pub provider: Address,
    /// The offer's digest.
    pub offer: B256,
    /// The offer's rate for this bid, base units a second.
    #[serde(with = "sublet_market::text_number")]
    pub rate: u64,
    /// Why.
    pub code: DeclineReason,
    /// The provider's words.
    pub detail: String,
    /// Chain time of the last time.
    pub at: u64,
    /// How often this was said.
    pub times: u32,
}

/// A bid of ours, from its signature to the end of the lease.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Purchase {
    /// The bid's digest, which is the lease's id.
    pub id: B256,
    /// What we signed.
    pub bid: Signed<Bid>,
    /// What the bid asks for.
    pub spec: Spec,
    /// The private part.
    pub manifest: Manifest,
    /// The options that stay on this node. They are stored beside the other fields.
    #[serde(flatten)]
    pub policy: BidPolicy,
    /// The offer that was taken.
    pub offer: Option<Signed<Offer>>,
    /// The provider's commitment.
    pub accept: Option<Signed<Accept>>,
    /// This node had no gas money when it bid: only a provider that settles itself can take the bid.
    #[serde(default)]
    pub without_gas: bool,
    /// Accepts that this node has signed for providers, which may settle with them: on disk before they are sent.
    #[serde(default)]
    pub mandates: Vec<Signed<Accept>>,
    /// The offers that these name.
    #[serde(default)]
    pub mandated: Vec<Signed<Offer>>,
    /// From when on this node settles by itself what a provider was to settle, chain time; 0 for at once.
    #[serde(default)]
    pub settle_from: u64,
    /// The transaction that locked the escrow.
    pub settle_tx: Option<B256>,
    /// Chain time when that was seen in a block.
    #[serde(default)]
    pub settled_at: u64,
    /// The machine has answered at least once.
    #[serde(default)]
    pub reached: bool,
    /// The provider has said that the machine was lost with its disk and made anew.
    #[serde(default)]
    pub remade: bool,
    /// Its owner has stopped the machine: that it does not answer is as it should be.
    #[serde(default)]
    pub stopped: bool,
    /// Its provider has said that the machine is isolated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolated: bool,
    /// Why this node ended the lease by itself.
    #[serde(default)]
    pub failure: Option<String>,
    /// The failed bid that this one takes the place of.
    #[serde(default)]
    pub continues: Option<B256>,
    /// The only node that is asked: it keeps the disk that the machine is to have.
    #[serde(default)]
    pub only: Option<(Address, B256)>,
    /// Providers that failed, and are not asked.
    #[serde(default)]
    pub avoid: Vec<Address>,
    /// Its owner wants the lease to end: on disk before the transaction, and kept, as a block may be taken back.
    #[serde(default)]
    pub ending: Option<Ending>,
    /// Where it stands.
    pub phase: BuyerPhase,
    /// Everybody who said no, in order.
    pub declines: Vec<Decline>,
    /// How the machine is reached, once the provider has said so.
    pub access: Option<Access>,
    /// Why the last step failed, in words.
    pub trouble: Option<String>,
    /// The last console lines, as the provider told them at the end.
    #[serde(default)]
    pub console: Vec<String>,
    /// Offers that were asked and whose answer is not known: on disk before the question, as an accept may be waiting.
    #[serde(default)]
    pub asked: Vec<Signed<Offer>>,
    /// All that a deployment has ever added to the policy's top-up budget, base units.
    #[serde(with = "sublet_market::text_number", default)]
    pub top_up_granted: u128,
    /// Other nodes that may reach ports of the machine.
    #[serde(default)]
    pub tickets: Vec<GivenTicket>,
    /// The open ports, if they are no longer those of the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_ports: Option<PortSet>,
    /// The machine's place in a private network.
    #[serde(default)]
    pub net: Option<NetPlace>,
    /// When this node wanted the machine down: nothing is claimed for that.
    #[serde(default)]
    pub downtimes: Downtimes,
    /// The provider has been told to take the machine of the lease that the manifest names.
    #[serde(default)]
    pub move_ordered: bool,
    /// Whether the machine that the manifest names is to come while it runs; without a word, if that works.
    #[serde(default)]
    pub live_move: Option<bool>,
    /// This node has sold the machine on: its own host is full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serves: Option<Sublease>,
    /// Where the machine runs, if its provider has it from another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<Host>,
    /// How far ahead its deployment keeps it paid, seconds.
    #[serde(default)]
    pub paid_ahead: u32,
    /// Until when the lease is funded once its top-ups are mined, Unix seconds. The budget counts them before that.
    #[serde(default)]
    pub topped_up_to: u64,
    /// An automatic top-up that this node has signed, and that its provider has not sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsent_top_up: Option<SignedTopUp>,
    /// The record is from a backup, so the chain may show top-ups that its top-up budget does not count.
    #[serde(default)]
    pub from_backup: bool,
    /// What its provider has announced.
    #[serde(default)]
    pub maintenance: Maintenance,
    /// When the provider's notice ends, while one counts or if one counted at the end of the lease; chain time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice_ends: Option<u64>,
    /// The machine that migrates into this lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// When the lease has ended, its kept disk is to be rented again.
    #[serde(default)]
    pub restore: bool,
    /// The record was rebuilt from the chain: the bid is not the original, and the manifest and the size are unknown.
    #[serde(default)]
    pub adopted: bool,
    /// It is one of many that can replace each other: their transactions are batched, and its disk is not worth keeping.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pooled: bool,
    /// The deposit for validators that was quoted for it, base units. Missing in records of 34d856f3, which always deposit.
    #[serde(with = "sublet_market::text_number::option", default, skip_serializing_if = "Option::is_none")]
    pub validators_deposit: Option<u128>,
    /// Until when the lease of a lost machine is kept for the credit of its uptime promise, chain time; 0 before that is decided.
    #[serde(default)]
    pub claim_by: u64,
}

/// A signed top-up. The same end and seconds give the same call, which the contract makes once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedTopUp {
    /// The end of the lease's funds when it was signed, Unix seconds.
    pub funded_until: u32,
    /// The seconds that it adds.
    pub secs: u32,
    /// The wallet's native balance, which was too little to send it; wei.
    #[serde(with = "sublet_market::text_number")]
    pub gas: u128,
}

impl Purchase {
    /// The seconds of notice after which its provider may take the machine back, if it was sold so.
    #[must_use]
    pub fn notice(&self) -> Option<u32> {
        sublet_market::interruptible::notice_of(&self.offer.as_ref()?.order.traits)
    }

    /// The unit that its provider has sold, which may be larger than the one that was asked for.
    pub fn sold_unit(&self) -> Option<Resources> {
        Some(self.offer.as_ref()?.order.unit_for(&self.spec))
    }

    /// Whether this end was the provider's, after a notice. The Market records it as the buyer's close, like one that was sent
    /// without this node.
    pub fn was_reclaimed(&self, end: &LeaseEnd) -> bool {
        end.reason == EndReason::Closed
            && self.ending.is_none()
            && self.notice_ends.is_some_and(|due| due <= end.at)
    }

    /// A bid that was signed just now and looks for its provider.
    pub fn new(id: B256, bid: Signed<Bid>, spec: Spec, manifest: Manifest) -> Self {
        Self {
            id,
            bid,
            spec,
            manifest,
            policy: BidPolicy::default(),
            offer: None,
            accept: None,
            without_gas: false,
            mandates: Vec::new(),
            mandated: Vec::new(),
            settle_from: 0,
            settle_tx: None,
            settled_at: 0,
            reached: false,
            claim_by: 0,
            remade: false,
            stopped: false,
            isolated: false,
            failure: None,
            continues: None,
            only: None,
            avoid: Vec::new(),
            ending: None,
            phase: BuyerPhase::Seeking,
            declines: Vec::new(),
            access: None,
            trouble: None,
            console: Vec::new(),
            asked: Vec::new(),
            top_up_granted: 0,
            tickets: Vec::new(),
            changed_ports: None,
            net: None,
            downtimes: Downtimes::default(),
            move_ordered: false,
            live_move: None,
            serves: None,
            host: None,
            paid_ahead: 0,
            topped_up_to: 0,
            unsent_top_up: None,
            from_backup: false,
            maintenance: Maintenance::default(),
            notice_ends: None,
            source: None,
            restore: false,
            adopted: false,
            pooled: false,
            validators_deposit: None,
        }
    }

    /// For how many seconds after the lease its provider has promised to keep the disk.
    pub fn disk_retention(&self) -> Option<u64> {
        self.offer.as_ref()?.order.traits.seconds(DISK_KEPT)
    }

    /// Until when its provider keeps the disk of a lease that has run and ended, Unix seconds of chain time.
    pub fn disk_kept_until(&self, lease: &ChainLease) -> Option<u64> {
        let seconds = self.disk_retention()?;
        let ended_at = lease.started_at().and(lease.end.as_ref())?.at;
        let from = self.maintenance.window.map_or(ended_at, |window| window.retention_from(ended_at));
        Some(from.saturating_add(seconds))
    }

    /// What messages call its machine: its name, or the first digits of the lease's id.
    pub fn called(&self) -> String {
        // The name of a resold machine leads to the lease that was sold.
        self.manifest
            .hostname
            .clone()
            .filter(|_| self.serves.is_none())
            .unwrap_or_else(|| self.id.to_string().chars().take(10).collect())
    }

    /// Whether it is for storage, and has no machine.
    pub fn is_storage(&self) -> bool {
        self.spec.unit == sublet_market::storage::UNIT
    }

    /// True until it is over for good.
    pub fn is_open(&self) -> bool {
        self.phase.is_open()
    }
}

/// How a lease ended, from its `LeaseEnded` event. Amounts in base units.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeaseEnd {
    /// Why.
    pub reason: EndReason,
    /// Chain time of the end.
    pub at: u64,
}

/// What the chain has said of a lease of ours.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChainLease {
    /// The lease's id.
    pub id: B256,
    /// The contract's state when it was last read.
    pub view: LeaseView,
    /// The height at which it was found to have changed: as long as that block may be taken back, it is to be
    /// read again.
    #[serde(default)]
    pub changed_at: Option<u64>,
    /// Every confirmed event, oldest first.
    pub events: Vec<LoggedEvent>,
    /// How it ended.
    pub end: Option<LeaseEnd>,
}

impl ChainLease {
    /// Whether the contract has it. A reorganisation may have reverted its settlement.
    pub fn is_settled(&self) -> bool {
        self.view.state != LeaseState::None
    }

    /// Takes in what was read at `height`, when all blocks below `read` had been read.
    pub fn saw(&mut self, view: LeaseView, height: u64, read: u64) {
        if view != self.view {
            self.view = view;
            self.changed_at = Some(height);
        } else if self.changed_at.is_some_and(|changed| changed < read) {
            self.changed_at = None;
        }
    }

    /// When billing started, chain time.
    pub fn started_at(&self) -> Option<u64> {
        self.events.iter().find_map(|logged| match logged.event {
            MarketEvent::LeaseActivated { started_at, .. } => Some(u64::from(started_at)),
            _ => None,
        })
    }

    /// The buyer's node, as the settlement names it.
    pub fn buyer_node(&self) -> Option<B256> {
        self.nodes().map(|(buyer, _)| buyer)
    }

    /// The provider's node, as the settlement names it.
    pub fn provider_node(&self) -> Option<B256> {
        self.nodes().map(|(_, provider)| provider)
    }

    /// The event of its settlement.
    #[must_use]
    pub fn opening(&self) -> Option<&LoggedEvent> {
        self.events.iter().find(|logged| matches!(logged.event, MarketEvent::LeaseOpened { .. }))
    }

    fn nodes(&self) -> Option<(B256, B256)> {
        match self.opening()?.event {
            MarketEvent::LeaseOpened { buyer_node, provider_node, .. } => Some((buyer_node, provider_node)),
            _ => None,
        }
    }
}

impl Promise {
    /// Whether its machine is leased from another provider.
    #[must_use]
    pub fn is_sublet(&self) -> bool {
        is_sublet(&self.offer.order.traits)
    }

    /// Whether a reservation pays for it.
    #[must_use]
    pub fn is_reserved(&self) -> bool {
        self.series == sublet_market::reserved::PRIVATE_SERIES
    }

    /// Whether it is for storage, and has no machine.
    #[must_use]
    pub fn is_storage(&self) -> bool {
        self.offer.order.unit == sublet_market::storage::UNIT
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn view(state: LeaseState) -> LeaseView {
        LeaseView {
            state,
            reason: None,
            buyer: Address::repeat_byte(1),
            provider: Address::repeat_byte(2),
            rate: 1,
            max_end: 9,
            paid_until: 7,
            funded_until: 8,
            bond_seconds: 1,
            burn: false,
            activate_by: 0,
            duration: 0,
            max_duration: 0,
        }
    }

    #[test]
    fn what_changed_is_read_again_until_its_block_was_read() {
        let (opened, active) = (view(LeaseState::Opened), view(LeaseState::Active));
        let id = B256::ZERO;
        let mut lease =
            ChainLease { id, view: opened.clone(), changed_at: None, events: Vec::new(), end: None };
        lease.saw(active.clone(), 20, 0);
        assert_eq!(lease.changed_at, Some(20));
        lease.saw(active.clone(), 20, 20);
        assert_eq!(lease.changed_at, Some(20), "block 20 may still be taken back unseen");
        lease.saw(opened.clone(), 21, 21);
        assert_eq!((&lease.view, lease.changed_at), (&opened, Some(21)));
        lease.saw(opened, 22, 22);
        assert_eq!(lease.changed_at, None);
    }
}
