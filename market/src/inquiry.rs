//! Further requests on streams of `/sublet/migrate/1`, framed as those of [`migration`](crate::migration). A node of 34d856f3 closes
//! the stream on them.
//!
//! ```text
//!   a provider    ── Maintenance ▶ the buyer       the machine may be down for a while
//!                 ── Window ─────▶                 the same at a time in the future, or no longer
//!                 ── Isolation ──▶                 the machine is cut off from the network, or no longer
//!   the buyer     ── Image ──────▶ its provider    before a bid for a migration: the machine's build of its image
//!                 ── Stopped ────▶                 the machine is down by its buyer's wish
//!                 ── Ports ──────▶                 open or close ports of the machine
//!                 ── Route ──────▶ an ingress      serve this name for my machine; RemoveRoute ends that
//!                 ── Function ───▶                 the same for a function; Replicas and AwaitRequest follow
//!                 ── SharedRoute ▶                 either of these, with a domain that a second ingress serves too
//!   an ingress    ── Challenge ──▶ that second one its pending ACME challenge for the domain
//!   a destination ── ImageFiles ─▶ the source      that build, if the destination has another
//!   either party  ── LeaseChanged ▶ the other      a top-up or the end is on chain
//!   a validator   ── StopNotice ─▶ both parties
//!   the buyer     ── Consent ────▶ a provider      before an ask for an interruptible offer
//!   a wallet      ── RelayQuote ─▶ any peer        the fee for sending its deposit or withdrawal; Relay follows
//!                 ── BridgeQuote ▶                 the same for a withdrawal to another chain; Bridge follows
//!   a holder      ── EndSponsored ▶ its sponsor   end a lease whose provider does not
//!                 ── ReservedOffer ▶ a provider   the offer for a bid behind which a reservation stands
//!   any node      ── Confidential ▶ any node      reports, certificates and shares of disk keys follow
//! ```

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

use crate::{
    MoveOrder, Offer, Signed, SignedCall, Voucher,
    bridge::SignedBridgeOrder,
    function::{Load, ReplicaSet},
    interruptible::SignedConsent,
    maintenance::{MaintenanceNotice, WindowNotice},
    ports::PortChange,
    relay::{Direction, RelayQuote, SignedRelay},
    route::{Route, RouteStatus},
    stop::StopNotice,
};

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Inquiry {
    /// To the buyer: the machine may be down for maintenance.
    Maintenance(MaintenanceNotice),
    /// To the provider, by the buyer: the image that the machine runs on.
    Image {
        /// The lease.
        lease: B256,
    },
    /// To the source of a migration: the files of the machine's image.
    ImageFiles {
        /// The buyer's order.
        order: MoveOrder,
        /// The digest of the build that the destination has. If it is the machine's, the answer is [`Reply::Noted`].
        digest: String,
    },
    /// To the provider, by the buyer: keep this for validators.
    Stopped(StopNotice),
    /// To either party, by a validator: the buyer's newest stop notice.
    StopNotice {
        /// The lease.
        lease: B256,
    },
    /// To an ingress, by a buyer: serve this route, in place of the buyer's earlier one with its label.
    Route(Route),
    /// The same for a route that [is a function's](Route::is_function).
    Function {
        /// Its names.
        route: Route,
        /// The account that the buyer's node speaks for.
        voucher: Voucher,
    },
    /// To an ingress, by a function's owner: send its requests to these machines. The answer is [`Reply::Load`].
    Replicas {
        /// The route's label.
        label: String,
        /// All of them.
        set: ReplicaSet,
    },
    /// To an ingress, by a function's owner: answer once it has had a request, or after 20 seconds.
    AwaitRequest {
        /// The route's label.
        label: String,
    },
    /// To an ingress, by a buyer: stop serving a route.
    RemoveRoute {
        /// The route's label.
        label: String,
    },
    /// To the provider, by the buyer: open or close ports of the machine.
    Ports {
        /// The lease.
        lease: B256,
        /// Which ports.
        change: PortChange,
    },
    /// To a provider, by a buyer that is about to ask for an interruptible offer.
    Consent(SignedConsent),
    /// To any peer: its fee for sending such an order. The answer is [`Reply::RelayQuote`].
    RelayQuote(Direction),
    /// To a relayer: send this order. It answers once the order is mined, or refused.
    Relay(Box<SignedRelay>),
    /// To a voucher's sponsor, or a provider of another of its leases, by its holder: send this close or reject. The answer is
    /// [`Reply::Sent`].
    EndSponsored {
        /// The voucher.
        account: Address,
        /// The call, signed by the holder.
        call: SignedCall,
    },
    /// To a provider, by a holder that has redeemed a reservation. The answer is [`Reply::Offer`].
    ReservedOffer {
        /// The bid that the tokens stand behind.
        bid: B256,
    },
    /// To a provider or a key holder. After [`Reply::Noted`], one request about a confidential machine and its answer follow, which
    /// may be longer than an inquiry.
    Confidential,
    /// To the buyer, by its provider: the machine is cut off from every network, or has it again. A node of 0.2.0 closes the stream.
    Isolation {
        /// The lease.
        lease: B256,
        /// Whether it is cut off now.
        isolated: bool,
    },
    /// To either party, by the other: the lease has changed on chain, so poll it now. A node of 0.2.0 closes the stream.
    LeaseChanged {
        /// The lease.
        lease: B256,
    },
    /// [`Inquiry::Route`] or [`Inquiry::Function`] for a domain that a second ingress serves too. A node of 0.2.0 closes the stream.
    SharedRoute {
        /// The route.
        route: Route,
        /// For a route without a lease.
        voucher: Option<Voucher>,
        /// The node of the second ingress. The two answer each other's ACME challenges for the domain.
        sibling: B256,
    },
    /// To an ingress, by its sibling: its pending ACME challenge. The answer is [`Reply::Challenge`].
    Challenge {
        /// The domain that both serve.
        domain: String,
    },
    /// To the buyer, by its provider: the next maintenance window. The answer is [`Reply::Noted`] if the buyer waits it out, and
    /// [`Reply::Refused`] if it does not. A node of 0.2.0 closes the stream.
    Window(WindowNotice),
    /// To any peer: its fee for sending a withdrawal to another chain. The answer is [`Reply::RelayQuote`]. A node of 0.2.0 closes
    /// the stream.
    BridgeQuote {
        /// The id of that chain.
        destination: u64,
    },
    /// To a relayer: send this withdrawal. It answers once the order is mined, or refused.
    Bridge(Box<SignedBridgeOrder>),
}

/// The answer to an [`Inquiry`]. The variants that [`MoveAnswer`](crate::MoveAnswer) has too are written as there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Reply {
    /// It is done, or there is nothing to do.
    Noted,
    /// The machine's image, pinned to its digest: `tiny@sha256:…`.
    Image(String),
    /// The files of an image follow.
    ImageFiles {
        /// The image, pinned to its digest.
        image: String,
        /// How many bytes follow.
        bytes: u64,
    },
    /// The buyer's newest stop notice.
    Stopped(StopNotice),
    /// The route is taken.
    Route(RouteStatus),
    /// A function's requests.
    Load(Load),
    /// A relayer's fee.
    RelayQuote(RelayQuote),
    /// The call is made, by this transaction.
    Sent(B256),
    /// An offer that only one bid can ask for.
    Offer(Box<Signed<Offer>>),
    /// Not now, and why.
    NotNow(String),
    /// Never, and why.
    Refused(String),
    /// The SHA-256 digest of a pending challenge's key authorization (RFC 8737, section 3), if there is one.
    Challenge(Option<B256>),
}

impl std::fmt::Display for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotNow(why) | Self::Refused(why) => f.write_str(&crate::clean_text(why)),
            _ => f.write_str("an answer to another question"),
        }
    }
}
