//! [`ProviderError`]. Amounts are base units.

use alloy_primitives::B256;
use sublet_market::{
    Resources,
    amount::{format_about, format_at_least},
    inquiry::Reply,
};

use super::kind::Kind;

/// Why a provider cannot offer or run a machine.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum ProviderError {
    #[error("the lease {id} is over, or does not exist: nothing to give up")]
    NothingToGiveUp { id: B256 },
    #[error("the machine of the lease {id} is still being removed: the lease is given up after that")]
    StillRemoving { id: B256 },
    #[error(
        "`sublet=yes` is set by this node itself, on machines that it leases from others: see provider.overflow in \
         docs/reference/configuration.md"
    )]
    ReservedTrait,
    #[error("the trait {key} is for machines: leave it out of an offer of storage")]
    NotForStorage { key: &'static str },
    #[error("an interruptible offer states a notice of a minute to a day: write --interruptible 2m")]
    NoticeInvalid,
    #[error(
        "the lease {id} is no interruptible lease of this node: `sublet lease close` gives another one up, at a cost"
    )]
    NotInterruptible { id: B256 },
    #[error(
        "the disk has room for {max} GiB of storage: offer less, or set provider.storage.dir in node.toml"
    )]
    TooMuchStorage { max: u32 },
    #[error(
        "this node does not receive the bids for the region {region}: add it to p2p.shards in node.toml, or leave the list \
         empty to follow all"
    )]
    RegionNotFollowed { region: String },
    #[error(
        "an offer counts only while the bond of one unit is covered: needed {}, free in the Market {}; run `sublet wallet \
         deposit` first",
        format_at_least(*.needed), format_about(*.free)
    )]
    BondUnfunded { needed: u128, free: u128 },
    #[error("this node has no offer of series {series:016x}")]
    UnknownSeries { series: u64 },
    #[error(
        "the EC2 instance of lease {id} is not found, as it may lack the tags that name its owner: tag it with \
         sublet:market={market} and sublet:node={node}"
    )]
    UntaggedInstance { id: B256, market: B256, node: B256 },
    #[error("the chain did not answer in time whether it is paid for")]
    PaymentUnknown,
    #[error("no reservation for lease {id}")]
    NoReservation { id: B256 },
    #[error("{0}")]
    NoticeRefused(Box<Reply>),
    #[error(
        "one unit is larger than the whole capacity ({} vCPU, {} MiB, {} GiB disk): offer less, or raise \
         provider.hypervisor.capacity in node.toml",
        .capacity.vcpus, .capacity.memory_mib, .capacity.disk_gib
    )]
    UnitTooLarge { capacity: Resources },
    #[error(
        "{units} units are more than the capacity holds, which is {max} ({} vCPU, {} MiB, {} GiB disk): \
         offer less, or raise provider.hypervisor.capacity in node.toml",
        .capacity.vcpus, .capacity.memory_mib, .capacity.disk_gib
    )]
    TooManyUnits { units: u32, max: u32, capacity: Resources },
}

impl ProviderError {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::NothingToGiveUp { .. } | Self::UnknownSeries { .. } | Self::NoReservation { .. } => {
                Kind::NotFound
            }
            Self::StillRemoving { .. } | Self::PaymentUnknown | Self::NoticeRefused(_) => Kind::Unavailable,
            Self::ReservedTrait
            | Self::NoticeInvalid
            | Self::NotInterruptible { .. }
            | Self::NotForStorage { .. }
            | Self::TooMuchStorage { .. }
            | Self::RegionNotFollowed { .. }
            | Self::UntaggedInstance { .. }
            | Self::UnitTooLarge { .. }
            | Self::TooManyUnits { .. } => Kind::Invalid,
            Self::BondUnfunded { .. } => Kind::Funds,
        }
    }
}
