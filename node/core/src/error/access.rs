//! [`AccessError`].

use alloy_primitives::{Address, B256};
use sublet_market::{Decline, Power, TunnelRefusal, amount::format_duration};
use sublet_p2p::RequestError;

use super::kind::Kind;

/// Why a machine, or the node of its provider or buyer, cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum AccessError {
    #[error("the console of the lease {id} cannot be fetched: its provider's node is not known")]
    ConsoleProviderUnknown { id: B256 },
    #[error("cannot fetch the machine's console from the provider: {why}")]
    Console { why: String },
    #[error("the machine does not report its load: {why}")]
    Load { why: String },
    #[error("this node cannot log in to the machine to look: rent it with the home's own ssh key")]
    NoLoginKey,
    #[error("the machine cannot be logged in to now: try again in a moment")]
    NoLoginNow,
    #[error("the machine has started, but nobody can log in: {why}")]
    RunsWithoutLogin { why: String },
    #[error("its ssh server does not answer; it may be booting or migrating")]
    LoginUnanswered,
    #[error("the machine does not report its resource usage")]
    NoUsage,
    #[error("the organisation is made; see `sublet org list` for its address")]
    OrganisationUnseen,
    #[error(
        "the lease {id} is another account's, which has granted this one no role, or none any more: ask its buyer {buyer} for \
         `sublet grant add`"
    )]
    NotGranted { id: B256, buyer: Address },
    #[error("the buyer's node cannot do this now: {why}")]
    BuyerBusy { why: String },
    #[error("the buyer's node refuses: {no}")]
    BuyerRefuses { no: Decline },
    #[error("cannot reach the node of the lease's buyer, which lets others in: {error}")]
    BuyerUnreachable { error: RequestError },
    #[error("the answer of the buyer's node is invalid: it may run another version")]
    BuyerAnswerInvalid,
    #[error(
        "port {port} of the machine is not open: open it with `sublet lease open-port`, or with --port when you rent"
    )]
    PortClosed { port: u16 },
    #[error("port {port}/udp carries the machine's private network, and stays open")]
    PortOfNetwork { port: u16 },
    #[error("the machine is migrating: change its ports when it has arrived")]
    PortsWhileMigrating,
    #[error(
        "the provider has not confirmed the change: {why}; try again, unless it runs release 0.1, whose ports are fixed"
    )]
    PortsUnconfirmed { why: String },
    #[error("this node reaches the machine without a ticket")]
    NeedsNoTicket,
    #[error("{max} tickets of this lease are already valid: withdraw one with `sublet lease unshare`")]
    TooManyTickets { max: usize },
    #[error("this lease has no ticket {number:016x}: see `sublet lease shares {id}`")]
    NoTicket { number: u64, id: B256 },
    #[error(
        "cannot notify the provider now: {why}; the ticket stays valid until it is notified, and this node keeps trying"
    )]
    WithdrawalPending { why: String },
    #[error("the provider's answer is invalid")]
    ProviderAnswerInvalid,
    #[error("the provider refuses: {why}")]
    ProviderRefuses { why: String },
    #[error("the provider cannot do this now: {why}")]
    ProviderBusy { why: String },
    #[error("the provider does not {power} the machine: {why}")]
    PowerRefused { power: Power, why: String },
    #[error("the provider cannot {power} the machine now: {why}; {then}")]
    PowerDeferred { power: Power, why: String, then: &'static str },
    #[error("a later command has overridden the {power}")]
    PowerOverridden { power: Power },
    #[error(
        "the provider has not done it after {}: {why}; it goes on, see `sublet lease show {id}`",
        format_duration(*.after)
    )]
    PowerTimedOut { after: u64, why: String, id: B256 },
    #[error("the machine is sublet, and its provider {how}")]
    DishonestReseller { how: String },
    #[error("the machine's host closes the stream without an answer: try again")]
    HostClosedStream,
    #[error("cannot reach the machine's host through its provider: {error}")]
    HostUnreachable { error: String },
    #[error("a grant leads to the TCP ports of a machine, and to nothing else: ask its buyer")]
    GrantIsForTcp,
    #[error("the other node cannot be asked: {why}")]
    PeerUnreachable { why: String },
    #[error("{output}")]
    Command { output: String },
    #[error("{0}")]
    TunnelNotReady(TunnelRefusal),
    #[error("{0}")]
    TunnelRefused(TunnelRefusal),
    #[error("the provider's node closes the connection without an answer: try again in a moment")]
    TunnelClosed,
    #[error("the provider's node has no tunnels: it runs an older version")]
    TunnelsUnsupported,
    #[error("cannot reach the machine through its provider: {error}")]
    TunnelFailed { error: RequestError },
    #[error("the provider's answer is invalid: it may run another version")]
    TunnelAnswerInvalid,
    #[error("no answer within {}", format_duration(*.seconds))]
    TunnelTimedOut { seconds: u64 },
}

impl AccessError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::ConsoleProviderUnknown { .. } | Self::NotGranted { .. } | Self::NoTicket { .. } => {
                Kind::NotFound
            }
            Self::Console { .. }
            | Self::Load { .. }
            | Self::NoLoginNow
            | Self::RunsWithoutLogin { .. }
            | Self::LoginUnanswered
            | Self::NoUsage
            | Self::OrganisationUnseen
            | Self::BuyerBusy { .. }
            | Self::BuyerUnreachable { .. }
            | Self::BuyerAnswerInvalid
            | Self::WithdrawalPending { .. }
            | Self::ProviderAnswerInvalid
            | Self::ProviderBusy { .. }
            | Self::PowerDeferred { .. }
            | Self::PowerTimedOut { .. }
            | Self::HostClosedStream
            | Self::HostUnreachable { .. }
            | Self::PeerUnreachable { .. }
            | Self::PortsWhileMigrating
            | Self::PortsUnconfirmed { .. }
            | Self::Command { .. }
            | Self::TunnelNotReady(_)
            | Self::TunnelClosed
            | Self::TunnelsUnsupported
            | Self::TunnelFailed { .. }
            | Self::TunnelAnswerInvalid
            | Self::TunnelTimedOut { .. } => Kind::Unavailable,
            Self::NoLoginKey
            | Self::BuyerRefuses { .. }
            | Self::PortClosed { .. }
            | Self::PortOfNetwork { .. }
            | Self::NeedsNoTicket
            | Self::TooManyTickets { .. }
            | Self::ProviderRefuses { .. }
            | Self::PowerRefused { .. }
            | Self::PowerOverridden { .. }
            | Self::DishonestReseller { .. }
            | Self::GrantIsForTcp
            | Self::TunnelRefused(_) => Kind::Invalid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_limit_is_written_as_a_duration() {
        let late = AccessError::PowerTimedOut { after: 300, why: "it boots".into(), id: B256::ZERO };
        assert!(late.to_string().starts_with("the provider has not done it after 5m: it boots;"), "{late}");
        assert_eq!(AccessError::TunnelTimedOut { seconds: 90 }.to_string(), "no answer within 1m30s");
    }
}
