//! Rust bindings of the Sublet contracts.
//!
//! Inputs: the committed `contracts/abi/*.json` (ABI and creation bytecode), from which alloy's `sol!`
//! makes one module for each contract. Outputs: those modules ([`Market`], [`CloudToken`] and the companions, and
//! [`IMarket`] with the structs they share), conversions from the plain types of `sublet-market`,
//! [`lease_state`] and [`end_reason`] for the two enums that an ABI only knows as numbers, and
//! [`decode_revert`], which turns the bytes of a revert into the name of the failing rule and a line for
//! people.
//!
//! ```
//! use alloy::{primitives::B256, sol_types::SolCall as _};
//! use sublet_contracts::Market;
//!
//! let calldata = Market::closeCall { id: B256::ZERO }.abi_encode();
//! assert_eq!(calldata.len(), 4 + 32);
//! ```

mod convert;
mod enums;
mod infra_revert;
mod payment_revert;
mod revert;
mod revert_reason;
mod second_revert;
mod sol;

pub use enums::{UnknownVariant, end_reason, lease_state};
pub use revert::decode_revert;
pub use revert_reason::MarketRevert;
pub use sol::infra;
pub use sol::{
    Access, CloudToken, Credentials, IAccess, ILedger, IMarket, IMigrations, IValidators, KeyReleases,
    Ledger, Market, Migrations, Validators,
    infra::{
        application::{Application, IApplication},
        factory::Infra,
        governance::Governance,
        treasury::{ITreasury, IValidators as TreasuryVotes, Treasury},
    },
    payments::{
        deposits::{Deposits, IDeposits},
        reclaims::{IReclaims, Reclaims},
        reservations::{IReservations, Reservations},
        vouchers::{IMarket::Call as VoucherCall, IVouchers, Vouchers},
    },
    second::{
        application2::Application2, infra2::Infra2, sla2::Sla2, treasury2::Treasury2,
        validators2::Validators2,
    },
    service::{ISla, IValidators as SlaVotes, Sla},
};
