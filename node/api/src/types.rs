//! The shapes of the local API: what the server sends is what `--output json` prints.
//!
//! Amounts are base units (10^-18 of the market's token) as decimal strings, because they do not fit a JSON number. Rates are
//! base units a second, also strings. Times are Unix seconds of chain time.

mod access;
mod bid_request;
mod bill;
mod book;
mod conditions;
mod credentials;
mod end_cost;
mod events;
mod grants;
mod health;
mod legacy;
mod lists;
mod money;
mod moves;
mod operations;
mod partners;
mod ports;
mod problem;
mod selling;
mod uptime;
mod usage;

use std::path::PathBuf;

use alloy_primitives::{Address, B256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_base::phase::{BuyerPhase, OnFailure, ProviderPhase};
use sublet_identity::Requirements;
use sublet_market::{
    Access, BidTerms, EndReason, LeaseState, LoggedEvent, OfferTerms, Power, Resources, Roles,
    labels::Labels, text_number,
};

pub use self::access::{ConsoleLink, LogIn, NewToken, Scope, Session, TokenInfo, TokenMade};
pub use self::bid_request::BidRequest;
pub use self::bill::{Bill, BillLine, BillTotal, BudgetInfo, SetBudget};
pub use self::book::{BookDigest, BookSize, CancelledBid, CancelledOffer, Explained, FailedRule, PriceInfo};
pub use self::conditions::{Acknowledge, Condition, Severity};
pub use self::credentials::{
    AddCredential, CredentialInfo, Identity, IssueCredential, NamedParty, PresentCredential, Presented,
    Revoked,
};
pub use self::end_cost::EndCost;
pub use self::events::{Answers, ChainState, Event, FreeFunds, News, PeerCount};
pub use self::grants::{
    GrantInfo, HoldingInfo, LoginInfo, NewCouncil, NewGrant, OrganisationInfo, SetMember,
};
pub use self::health::{Finding, Verdict};
pub use self::lists::{BidsWanted, LeasesWanted, OffersWanted};
pub use self::money::{
    BidCheck, InfraTransaction, MoveTokens, Operator, Points, SendTokens, Transaction, Wallet,
};
pub use self::moves::Migrate;
pub use self::operations::{AlertSent, FaucetGift, Stopping};
pub use self::partners::PartnerInfo;
pub use self::ports::{ChangePorts, NewTicket, PortLists, PublishPort, TicketInfo};
pub use self::problem::{ErrorBody, Problem};
pub use self::selling::{ChangeOffer, Drain, RemainingMachine, Selling, TrialInfo};
pub use self::uptime::{AttestedUptime, LeaseUptime, SlotInfo};
pub use self::usage::AnchorInfo;
pub use super::amount::{Amount, Change};
use super::schema;

/// `POST /v1/store/copy`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct StoreCopy {
    /// A new file in the home, for its owner only: whoever asked removes it.
    #[schemars(with = "schema::PathBuf")]
    pub path: PathBuf,
}

/// `GET /v1/status`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    /// The binary's version.
    pub version: String,
    /// The wallet's address.
    #[schemars(with = "schema::Address")]
    pub address: Address,
    /// The libp2p identity as orders name it.
    #[schemars(with = "schema::B256")]
    pub node: B256,
    /// The same as a peer id.
    pub peer_id: String,
    /// Where peers reach this node, with the peer id.
    pub listen: Vec<String>,
    /// Peers connected now.
    pub peers: Vec<String>,
    /// How many of them say that they run a newer release than this node.
    #[serde(default)]
    pub newer_peers: usize,
    /// The chain.
    pub chain_id: u64,
    /// Chain time now.
    pub chain_time: u64,
    /// All events up to this chain time have been processed.
    pub watched_until: u64,
    /// The Market contract.
    #[schemars(with = "schema::Address")]
    pub market: Address,
    /// The token contract.
    #[schemars(with = "schema::Address")]
    pub token: Address,
    /// What amounts of the token are written in.
    pub symbol: String,
    /// Whether this node sells.
    pub provider: bool,
    /// The home's public ssh key: the machines of bids that name it can be logged in to from this node.
    #[serde(default)]
    pub ssh_public_key: Option<String>,
    /// Offers and bids in the book.
    pub book: BookSize,
    /// Orders received by gossip since start-up, by outcome. `docs/reference/protocols.md` explains the counters.
    pub gossip: serde_json::Value,
}

/// `POST /v1/offers`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PostOffer {
    /// What is offered; the adapter adds its own traits.
    #[serde(flatten)]
    #[schemars(with = "schema::OfferTerms")]
    pub terms: OfferTerms,
}

/// An offer in the book, or a template of our own.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct OfferInfo {
    /// The signed digest; null while nothing is announced, because all units are leased or the offer is not signed yet.
    #[schemars(with = "Option<schema::B256>")]
    pub digest: Option<B256>,
    /// Ours.
    pub mine: bool,
    /// Who sells.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// The provider's node.
    #[schemars(with = "schema::B256")]
    pub node: B256,
    /// What it offers, with the units left.
    #[serde(flatten)]
    #[schemars(with = "schema::OfferTerms")]
    pub terms: OfferTerms,
    /// Names the line of offers that replace each other, in hexadecimal.
    pub series: String,
    /// The provider's reputation.
    pub points: u64,
    /// What validators have found of its machines.
    #[serde(default)]
    pub uptime: AttestedUptime,
    /// End of life of this version.
    pub valid_until: u64,
    /// Why this node's book excludes its own offer, such as `unfunded`, `quota` or `full`. Buyers do not see excluded
    /// offers.
    pub refused: Option<String>,
}

/// `POST /v1/bids`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PostBid {
    /// What is wanted.
    #[serde(flatten)]
    #[schemars(with = "schema::BidTerms")]
    pub terms: BidTerms,
    /// What the node may spend on top-ups by itself when the funds run out.
    #[serde(default)]
    pub top_up_budget: Amount,
    /// What the node does when the machine does not respond. `keep` does nothing. `end`, the default, ends the lease.
    /// `rebid` ends it and bids again for the remaining time, and also rebids if the provider ended the lease.
    #[serde(default)]
    #[schemars(with = "schema::OnFailure")]
    pub on_failure: OnFailure,
    /// What the machine is called, by itself and on this node: a-z, 0-9 and `-`. No two machines at a time have one name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// TCP ports of the machine that its buyer can reach, beside ssh's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// UDP ports of the machine that its buyer can reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<u16>,
    /// The private network that the machine is to be in; it needs a name there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub net: Option<String>,
    /// By what its costs are sorted in bills, `team: ml`: they stay on this node.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// What credentials of the provider must say: that stays on this node too.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    #[schemars(with = "schema::Requirements")]
    pub require: Requirements,
    /// What validators must have found of the provider's machines, in 1/10,000: 9950 for 99.5 %. It stays on this node too.
    #[serde(default)]
    pub min_uptime_bps: u16,
    /// Whether the provider may ask this node to take the machine to another one, at no higher rate, when it empties its host.
    #[serde(default)]
    pub allow_evacuation: bool,
    /// Whether machines that their provider leases from another one are refused: offers of such say `sublet=yes`.
    #[serde(default)]
    pub no_sublet: bool,
}

/// More time for a lease.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TopUp {
    /// Seconds.
    pub seconds: u32,
}

/// A bid of ours.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BidInfo {
    /// The digest, which is the lease's id as well.
    #[schemars(with = "schema::B256")]
    pub id: B256,
    /// The bid's phase. `accepted` means that an accept is chosen, `settled` that the settlement is mined but
    /// unconfirmed, and `expired` that nobody accepted in time.
    #[schemars(with = "schema::BuyerPhase")]
    pub phase: BuyerPhase,
    /// What one unit must have at least.
    #[schemars(with = "schema::Resources")]
    pub unit: Resources,
    /// How many units.
    pub units: u32,
    /// Top rate for all units, base units a second.
    #[serde(with = "text_number")]
    #[schemars(with = "Amount")]
    pub max_rate: u64,
    /// Seconds to pay in advance.
    pub duration: u32,
    /// What it may lock at most.
    pub budget: Amount,
    /// End of its life.
    pub valid_until: u64,
    /// Who accepted, if somebody did.
    #[schemars(with = "Option<schema::Address>")]
    pub provider: Option<Address>,
    /// At which rate.
    #[serde(with = "text_number::option", default)]
    #[schemars(with = "Option<Amount>")]
    pub rate: Option<u64>,
    /// Everybody who said no.
    pub declines: Vec<DeclineInfo>,
    /// How the machine is reached; null before it is reachable and after the lease.
    #[schemars(with = "Option<schema::Access>")]
    pub access: Option<Access>,
    /// The transaction that locked the escrow.
    #[schemars(with = "Option<schema::B256>")]
    pub settle_tx: Option<B256>,
    /// What the node does when the machine is not there.
    #[schemars(with = "schema::OnFailure")]
    pub on_failure: OnFailure,
    /// Why the node ended the lease by itself.
    pub failure: Option<String>,
    /// The failed bid that this one takes the place of.
    #[schemars(with = "Option<schema::B256>")]
    pub continues: Option<B256>,
    /// Providers that failed before, and are not asked.
    #[schemars(with = "Vec<schema::Address>")]
    pub avoid: Vec<Address>,
    /// Why the last step failed, or that the chain produces no blocks.
    pub trouble: Option<String>,
    /// How the book's offers fit the bid. It is set while the bid is seeking and after it expires, and is based on the
    /// current book.
    pub explanation: Option<Explained>,
}

/// A provider's no to a bid of ours.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeclineInfo {
    /// The node that was asked.
    #[schemars(with = "schema::B256")]
    pub node: B256,
    /// The provider's address.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// The offer's digest.
    #[schemars(with = "schema::B256")]
    pub offer: B256,
    /// The offer's rate for this bid, base units a second.
    #[serde(with = "text_number")]
    #[schemars(with = "Amount")]
    pub rate: u64,
    /// A stable reason code: one of the protocol's (`docs/reference/protocols.md`), or the buyer's own `unreachable`,
    /// `bad_accept` or `settle_refused`.
    pub code: String,
    /// The provider's words.
    pub detail: String,
    /// Chain time of the last time.
    pub at: u64,
    /// How many such declines there were. `at`, `offer` and `detail` describe the latest.
    pub times: u32,
}

/// Which side of a lease this node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// We pay.
    Buyer,
    /// We run the machine.
    Provider,
}

/// A lease of ours.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")] // The traits are implemented in `legacy`, around the derived functions.
#[schemars(rename = "LeaseInfo")]
pub struct LeaseInfo {
    /// The bid's digest.
    #[schemars(with = "schema::B256")]
    pub id: B256,
    /// What its buyer calls the machine.
    #[serde(default)]
    pub name: Option<String>,
    /// TCP ports of the machine that its buyer can reach, beside ssh's.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// UDP ports of the machine that its buyer can reach.
    #[serde(default)]
    pub udp_ports: Vec<u16>,
    /// By what its buyer sorts its costs (role buyer).
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Where its offer says that the machine is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Our side.
    pub role: Role,
    /// The lease is another account's, which has granted this one these roles: `view,ssh`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub granted: Option<Roles>,
    /// The contract's state, as last read.
    #[schemars(with = "schema::LeaseState")]
    pub state: LeaseState,
    /// The buyer.
    #[schemars(with = "schema::Address")]
    pub buyer: Address,
    /// The provider.
    #[schemars(with = "schema::Address")]
    pub provider: Address,
    /// Base units a second.
    #[serde(with = "text_number")]
    #[schemars(with = "Amount")]
    pub rate: u64,
    /// Billing began (0: not yet).
    pub started_at: u64,
    /// Paid to the provider up to here.
    pub paid_until: u64,
    /// Funds end here.
    pub funded_until: u64,
    /// Seconds metered up to now.
    pub metered_seconds: u64,
    /// What they cost.
    pub metered: Amount,
    /// The provider's bond.
    pub bond: Amount,
    /// How the lease ended. It is null until the end event has `chain.confirmations` confirmations, so for some seconds
    /// after `state` becomes `ended`.
    pub ended: Option<LeaseEnded>,
    /// Where the provider's engine stands (role provider).
    #[schemars(with = "Option<schema::ProviderPhase>")]
    pub provider_phase: Option<ProviderPhase>,
    /// The adapter's name for the machine (role provider).
    pub instance: Option<String>,
    /// How the machine is reached.
    #[schemars(with = "Option<schema::Access>")]
    pub access: Option<Access>,
    /// Whether this node speaks with the provider's over a relay, which limits what goes through (role buyer).
    #[serde(default)]
    pub relayed: bool,
    /// The buyer has stopped the machine. The lease is still billed.
    #[serde(default)]
    pub stopped: bool,
    /// Why the last step failed.
    pub trouble: Option<String>,
    /// On the buyer's node: the machine is stopped, the funds run out soon, or something is wrong with the machine. It
    /// includes the remedy.
    #[serde(default)]
    pub warning: Option<String>,
    /// Its buyer wants it to end, and the chain does not show that yet: what happens next.
    #[serde(default)]
    pub ending: Option<String>,
    /// After the lease ends: at most the machine's last 40 console lines. The buyer's node has them if it could still
    /// ask the provider.
    pub console: Vec<String>,
    /// Every confirmed contract event, oldest first: `lease_opened`, `lease_activated`, `lease_topped_up`,
    /// `lease_claimed` and `lease_ended`.
    #[schemars(with = "Vec<schema::LoggedEvent>")]
    pub events: Vec<LoggedEvent>,
}

impl LeaseInfo {
    /// Our side's part of what was `burned` at its end: the bond that did not come back, or the pay of a machine that was rejected.
    #[must_use]
    pub fn forfeited(&self, burned: u128, bond_to_provider: u128) -> u128 {
        let bond_lost = self.bond.0.saturating_sub(bond_to_provider);
        match self.role {
            Role::Provider => bond_lost,
            Role::Buyer => burned.saturating_sub(bond_lost),
        }
    }
}

/// What `POST /v1/leases/{id}/close` and `…/reject` came to.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum EndedLease {
    /// The transaction is mined.
    Sent(Transaction),
    /// The machine has not started yet, or has volumes to back up or requests to finish: the node ends the lease as soon as it can.
    Queued {
        /// The lease.
        #[schemars(with = "schema::B256")]
        queued: B256,
    },
}

/// `POST /v1/leases/{id}/revive`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Revive {
    /// Seconds to pay in advance.
    pub duration: u32,
    /// Top rate for all units, base units a second; that of the lease's bid without it.
    #[serde(with = "text_number::option", default)]
    #[schemars(with = "Option<Amount>")]
    pub max_rate: Option<u64>,
}

/// `POST /v1/leases/{id}/power`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PowerOrder {
    /// What is wanted of the machine.
    #[schemars(with = "schema::Power")]
    pub power: Power,
}

/// `POST /v1/leases/{id}/snapshots`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSnapshot {
    /// What it is to be called.
    pub name: String,
}

/// `GET /v1/leases/{id}/console`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Console {
    /// The last lines, oldest first.
    pub lines: Vec<String>,
}

/// `POST /v1/leases/{id}/isolate`, request and answer.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Isolation {
    /// Whether the machine is cut off from every network.
    pub isolated: bool,
}

/// Who was paid what in the end.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct LeaseEnded {
    /// Why.
    #[schemars(with = "schema::EndReason")]
    pub reason: EndReason,
    /// Chain time.
    pub at: u64,
    /// To the provider over the whole lease, or to the burn bucket where the offer had the burn flag.
    pub paid: Amount,
    /// Fees burned over the whole lease.
    pub fee: Amount,
    /// Escrow and bond that were forfeited, burned.
    pub burned: Amount,
    /// Back to the buyer.
    pub refunded: Amount,
    /// Bond back to the provider.
    pub bond_to_provider: Amount,
    /// What a reject cost the buyer besides, burned.
    pub penalty: Amount,
}
