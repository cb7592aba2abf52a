//! The rules of the Sublet compute market, as plain values and pure functions: no I/O, no clock, no async.
//!
//! Inputs: orders that makers signed ([`orders`], hashed by EIP-712 in [`eip712`], signed in
//! [`signature`]), bytes from other peers ([`codec`]), what the chain says of makers ([`rule::Maker`]), and
//! the time as an argument. Outputs: which offers fit a bid and why the others do not ([`rule`],
//! [`fit`], [`book`]), whether an accept keeps what its offer promised ([`fit::check_accept`]), whether the
//! contract will take both ([`settle`]), and what each step of a lease moves ([`lease`]).
//!
//! Amounts are base units (10^-18 of a token), rates base units per second, times Unix seconds of chain time,
//! durations seconds.
//!
//! ```
//! use sublet_market::amount::{format_amount, parse_duration, parse_rate};
//!
//! let cost = u128::from(parse_rate("3.6 CTK/h")?) * u128::from(parse_duration("10m")?);
//! assert_eq!(format_amount(cost), "0.6 CTK");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![deny(clippy::arithmetic_side_effects)]
#![cfg_attr(test, allow(clippy::arithmetic_side_effects, reason = "a test that overflows fails"))]

mod access;
pub mod amount;
pub mod availability;
pub mod bill;
#[allow(
    clippy::arithmetic_side_effects,
    reason = "positions in rows of bits and counters, bounded by the book's limits, on the path of every search; its money \
              (`limits`, `makers`) has the lint"
)]
pub mod book;
pub mod bounds;
pub mod bridge;
pub mod budget;
pub mod call;
pub mod codec;
pub mod eip712;
pub mod event;
pub mod fit;
pub mod function;
pub mod gpu;
pub mod grant;
pub mod host;
pub mod inquiry;
pub mod interruptible;
pub mod labels;
pub mod lease;
pub mod limits;
pub mod login_keys;
pub mod machine;
pub mod maintenance;
pub mod manifest;
pub mod message;
pub mod migration;
pub mod offer_policy;
pub mod on_failure;
pub mod orders;
pub mod ports;
pub mod pricing;
pub mod rate_card;
pub mod relay;
pub mod reserved;
pub mod resources;
pub mod route;
pub mod rule;
#[cfg(any(test, feature = "test-support"))]
pub mod samples;
pub mod settle;
pub mod shard;
pub mod signature;
pub mod sla;
pub mod speed;
pub mod sponsor;
pub mod stop;
pub mod storage;
pub mod terms;
pub mod text;
pub mod text_file;
pub mod text_number;
pub mod ticket;
pub mod token;
pub mod trade;
mod trade_error;
pub mod traits;
pub mod tunnel;
pub mod usage;

pub use access::Access;
pub use book::{
    Best, BidEntry, Book, BookLimits, Counters, Explanation, Ignored, Inserted, Known, NearestMiss, Quote,
};
/// The released name of [`bounds`].
pub use bounds as given;
pub use bounds::{Given, OutOfBounds, ValueBounds};
pub use call::{MarketCall, SignedCall};
pub use codec::CodecError;
pub use eip712::Domain;
pub use event::{LoggedEvent, MarketEvent};
pub use fit::{AcceptError, check_accept, first_miss, misses};
pub use grant::{GrantedAction, Login, Roles, Voucher};
pub use host::is_host;
pub use lease::{EndReason, LeaseState};
pub use machine::{Power, STOPPED, STOPPING, Snapshot, SnapshotAction, SnapshotHead};
pub use manifest::{MachineSpec, Manifest, ManifestError};
pub use message::OrderMessage;
pub use migration::{
    Form, Left, Migration, MoveAnswer, MoveOrder, MoveProgress, MoveRequest, Packed, Release, Traveller,
};
pub use orders::{Accept, Bid, Offer, Order, Spec, StructureError};
pub use ports::{PortAction, PublishedPort};
pub use resources::Resources;
pub use rule::{Maker, MatchContext, Rule};
pub use settle::{Locked, SettleRefusal, check_settle};
pub use shard::Shard;
pub use signature::{OrderKey, OrderSignature, SignatureError, Signed};
pub use terms::{
    BidTerms, DEFAULT_ACTIVATE_WITHIN, DEFAULT_BOND_SECONDS, OfferTerms, OfferVersion, TradeTerms,
};
pub use ticket::{Pass, Ticket};
pub use token::Token;
pub use trade::{
    AccessState, Decline, DeclineCode, MOVING, REMADE, TradeRequest, TradeResponse, clean_lines, clean_text,
};
pub use trade_error::TradeError;
pub use traits::{TraitError, Traits};
pub use tunnel::{TunnelRefusal, TunnelRequest, TunnelTarget};
pub use usage::{SignedUsage, Usage, UsageEntry, UsageReceipt, UsageRecord};
