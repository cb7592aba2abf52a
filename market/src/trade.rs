//! What two peers say to each other over `/sublet/trade/1`: quote, ask, accept or decline, access to a lease,
//! its console, and what its buyer wants of the machine.
//!
//! Texts from the other side end up in terminals, logs and ssh command lines; [`TradeResponse::check`]
//! therefore bounds them and refuses control characters and host or user names that could pass for options.
//! The codec calls it.

use std::{fmt, str::FromStr};

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

use crate::{
    access::is_key,
    call::SignedCall,
    grant::{GrantedAction, Login, Voucher},
    limits::MAX_DETAIL_BYTES,
    machine::{self, Power, Snapshot, SnapshotAction},
    orders::{Accept, Bid, Offer, Spec},
    ports::{MAX_PUBLISHED, PortAction, PublishedPort},
    rule::Rule,
    signature::Signed,
    text,
    trade_error::{MAX_CONSOLE_LINES, MAX_SNAPSHOTS},
    usage::{SignedUsage, UsageReceipt},
};

pub use crate::access::Access;
pub use crate::trade_error::TradeError;

/// A request to the other side of a trade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TradeRequest {
    /// A buyer asks the provider of an offer for an accept.
    Ask {
        /// The bid.
        bid: Signed<Bid>,
        /// The spec that the bid carries the hash of.
        spec: Spec,
        /// Digest of the offer that is asked for.
        offer: B256,
        /// Canonical bytes of the manifest that the spec carries the hash of.
        manifest: Vec<u8>,
    },
    /// An ask that binds its buyer: the accept is made out already and signed by the bid's settler, so that the provider
    /// can settle it by itself.
    Buy {
        /// The bid.
        bid: Signed<Bid>,
        /// The spec that the bid carries the hash of.
        spec: Spec,
        /// Canonical bytes of the manifest that the spec carries the hash of.
        manifest: Vec<u8>,
        /// The mandate: an accept of the offer that it names, signed by the bid's settler.
        mandate: Box<Signed<Accept>>,
    },
    /// A buyer asks how to reach the machine of its lease.
    Access {
        /// The lease's id: the bid's digest.
        lease: B256,
    },
    /// A buyer asks what the machine of its lease has printed last.
    Console {
        /// The lease's id.
        lease: B256,
    },
    /// A provider tells a bid's node, unasked, that it would serve the bid. Binds nobody and holds nothing:
    /// what counts is the accept that the buyer may ask for.
    Quote {
        /// Digest of the bid.
        bid: B256,
        /// The offer to ask for.
        offer: Signed<Offer>,
        /// What it would cost, base units per second for all units: at most the offer's price for them.
        rate: u64,
    },
    /// A buyer without gas money has its provider send a call about its lease.
    Send {
        /// The lease's id.
        lease: B256,
        /// The call, signed by the buyer's key.
        call: SignedCall,
    },
    /// A buyer starts, stops or reboots the machine of its lease. The newest word counts.
    Power {
        /// The lease's id.
        lease: B256,
        /// What is wanted.
        power: Power,
    },
    /// A buyer takes, restores, deletes or lists snapshots of its machine's disk.
    Snapshots {
        /// The lease's id.
        lease: B256,
        /// What is wanted.
        action: SnapshotAction,
    },
    /// A buyer publishes ports of its machine, or takes a ticket to one back.
    Ports {
        /// The lease's id.
        lease: B256,
        /// What is wanted.
        action: PortAction,
    },
    /// A provider sends a lease's buyer what its machine has used.
    Usage(SignedUsage),
    /// Somebody to whom a lease's buyer has granted a role asks the buyer's node for what it allows.
    Granted {
        /// The lease's id.
        lease: B256,
        /// For whom the node speaks.
        voucher: Voucher,
        /// What is wanted.
        action: GrantedAction,
    },
    /// A buyer proves something of itself to a provider that has declined for want of it: a verifiable presentation as a JWT, whose
    /// audience is the DID of the provider's node, and whose nonce that of the buyer's.
    Present(String),
}

/// The answer to a [`TradeRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TradeResponse {
    /// The provider commits itself.
    Accept(Signed<Accept>),
    /// The provider does not, and says why.
    Declined(Decline),
    /// How to reach the machine.
    Access(AccessState),
    /// The call is made, by this transaction.
    Sent(B256),
    /// The buyer has taken the quote in, or the provider what is to become of the machine's power.
    Noted,
    /// The machine's last console lines, oldest first.
    Console(Vec<String>),
    /// The snapshots that there are now, the oldest first.
    Snapshots(Vec<Snapshot>),
    /// The ports that are published now.
    Ports(Vec<PublishedPort>),
    /// The buyer agrees to a usage record, or says what differs.
    Receipt(UsageReceipt),
    /// Somebody with the role may log in to the machine, this way.
    Login(Box<Login>),
}

/// A declined request, with a reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decline {
    /// The reason, for programs.
    pub code: DeclineCode,
    /// The reason, for people: at most 512 bytes, no control characters.
    pub detail: String,
}

impl Decline {
    /// A decline whose detail is cut and cleaned to what may be sent.
    pub fn new(code: DeclineCode, detail: impl AsRef<str>) -> Self {
        Self { code, detail: clean_text(detail.as_ref()) }
    }
}

impl fmt::Display for Decline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.code, self.detail, self.code.remedy())
    }
}

/// Why a request is declined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum DeclineCode {
    /// The offer does not fit the bid.
    Rule(Rule),
    /// No such offer, or not any more.
    UnknownOffer,
    /// The capacity is held or leased by now.
    Capacity,
    /// The provider's balance is promised to other accepts.
    ProviderFunds,
    /// The buyer's balance does not cover the bid.
    BuyerFunds,
    /// The manifest is not what the spec names, or cannot be run here.
    Manifest,
    /// The request breaks its format or its signature.
    Malformed,
    /// The lease or bid belongs to another node.
    NotYours,
    /// The buyer has fewer points than the provider wants.
    BuyerPoints,
    /// The provider settles by itself what it accepts of this buyer, and needs its mandate for that.
    Mandate,
    /// Accepts to this buyer were not settled lately.
    Backoff,
    /// Too many requests at once.
    Busy,
    /// The node is stopping.
    ShuttingDown,
    /// The machine, or whoever runs it, cannot do that.
    Unable,
    /// The lease's buyer has not granted the role that this needs, or not any more.
    NotGranted,
}

impl DeclineCode {
    /// The codes that are not rules.
    const OWN: [DeclineCode; 14] = [
        Self::UnknownOffer,
        Self::Capacity,
        Self::ProviderFunds,
        Self::BuyerFunds,
        Self::Manifest,
        Self::Malformed,
        Self::NotYours,
        Self::BuyerPoints,
        Self::Mandate,
        Self::Backoff,
        Self::Busy,
        Self::ShuttingDown,
        Self::Unable,
        Self::NotGranted,
    ];

    /// All codes: the rules in their order, then the others.
    pub fn all() -> impl Iterator<Item = DeclineCode> {
        Rule::ALL.into_iter().map(DeclineCode::Rule).chain(Self::OWN)
    }

    /// The stable name: that of the rule, or a name that no rule has.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rule(rule) => rule.as_str(),
            Self::UnknownOffer => "unknown_offer",
            Self::Capacity => "capacity",
            Self::ProviderFunds => "provider_funds",
            Self::BuyerFunds => "buyer_funds",
            Self::Manifest => "manifest",
            Self::Malformed => "malformed",
            Self::NotYours => "not_yours",
            Self::BuyerPoints => "buyer_points",
            Self::Mandate => "mandate",
            Self::Backoff => "backoff",
            Self::Busy => "busy",
            Self::ShuttingDown => "shutting_down",
            Self::Unable => "unable",
            Self::NotGranted => "not_granted",
        }
    }

    /// What the asking side can do about it.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Rule(rule) => rule.remedy(),
            Self::UnknownOffer => "ask for an offer that is in the book now",
            Self::Capacity => "ask the next best offer, or wait",
            Self::ProviderFunds => "ask the next best offer, or wait until the provider's accepts expire",
            Self::BuyerFunds => "deposit top rate × duration, or lower either",
            Self::Manifest => "correct the manifest and sign a new bid",
            Self::Malformed => "update the node: both sides must run compatible versions",
            Self::NotYours => "ask from the node that the bid names",
            Self::BuyerPoints => "ask the next best offer: points come with leases that are paid for",
            Self::Mandate => "ask with an accept that the bid's settler has signed, or the next best offer",
            Self::Backoff => "settle accepts that you asked for, and wait",
            Self::Busy | Self::ShuttingDown => "ask the next best offer, or again in a moment",
            Self::Unable => "see the reason; `sublet lease show` tells how the machine is",
            Self::NotGranted => "ask the lease's buyer for `sublet grant add`",
        }
    }
}

impl fmt::Display for DeclineCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for DeclineCode {
    type Err = TradeError;

    fn from_str(text: &str) -> Result<Self, TradeError> {
        Self::all().find(|code| code.as_str() == text).ok_or(TradeError::UnknownCode)
    }
}

impl TryFrom<String> for DeclineCode {
    type Error = TradeError;

    fn try_from(text: String) -> Result<Self, TradeError> {
        text.parse()
    }
}

impl From<DeclineCode> for String {
    fn from(code: DeclineCode) -> Self {
        code.as_str().to_owned()
    }
}

/// The pending state of a machine that was lost with its disk and made anew: said once, and kept by the buyer's node.
pub const REMADE: &str = "the machine was lost, and another one made in its place: its disk is empty";

/// The pending state of a machine that has stopped to migrate, or has migrated.
pub const MOVING: &str = "the machine is moving to another provider, as its buyer has asked";

/// Where a lease's machine stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessState {
    /// Not there yet.
    Pending {
        /// What is being done, for people.
        state: String,
    },
    /// Up.
    Ready(Access),
    /// There is none, or not any more.
    Gone {
        /// Why, for people.
        reason: String,
    },
}

impl TradeResponse {
    /// Checks the texts: see the module's description.
    ///
    /// # Errors
    /// The first text that is too long or unsafe to show or use.
    pub fn check(&self) -> Result<(), TradeError> {
        match self {
            Self::Accept(_) | Self::Sent(_) | Self::Noted => Ok(()),
            Self::Console(lines) if lines.len() > MAX_CONSOLE_LINES => Err(TradeError::Lines(lines.len())),
            Self::Console(lines) => lines.iter().try_for_each(|line| check_text(line)),
            Self::Snapshots(all) if all.len() > MAX_SNAPSHOTS => Err(TradeError::Snapshots(all.len())),
            Self::Snapshots(all) => all.iter().try_for_each(|snapshot| machine::check_name(&snapshot.name)),
            Self::Ports(all) if all.len() > MAX_PUBLISHED => Err(TradeError::Ports(all.len())),
            Self::Ports(all) => all.iter().try_for_each(|one| check_text(&one.at)),
            Self::Declined(decline) => check_text(&decline.detail),
            Self::Receipt(receipt) => check_text(&receipt.dispute),
            Self::Login(login) if !is_key(&login.certificate) => Err(TradeError::Field("certificate")),
            Self::Login(login) => login.access.check(),
            Self::Access(AccessState::Ready(access)) => access.check(),
            Self::Access(AccessState::Pending { state: text } | AccessState::Gone { reason: text }) => {
                check_text(text)
            }
        }
    }
}

/// What may be sent of a console: its last lines, each cut and cleaned.
pub fn clean_lines(lines: &[String]) -> Vec<String> {
    let from = lines.len().saturating_sub(MAX_CONSOLE_LINES);
    lines[from..].iter().map(|line| clean_text(line)).collect()
}

/// Cuts a text to what may be sent in an answer, and [cleans](text::clean) it.
pub fn clean_text(text: &str) -> String {
    text::clean(&text[..text.floor_char_boundary(MAX_DETAIL_BYTES)])
}

fn check_text(text: &str) -> Result<(), TradeError> {
    let valid = text.len() <= MAX_DETAIL_BYTES && !text.contains(text::is_deceptive);
    if valid { Ok(()) } else { Err(TradeError::Text) }
}

#[cfg(test)]
mod tests;
