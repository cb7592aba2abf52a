//! AWS without its SDK: the settings of an account, their prices and IAM policy, and the trait [`Sdk`] for all that calls AWS.
//!
//! The SDK takes minutes to compile and seconds to link. So the node's crates depend on this one, and only the binary links the
//! SDK and passes it in.
//!
//! ```
//! use sublet_aws_settings::Policy;
//!
//! let rule: Policy = "1.25 * spot + 0.001".parse()?;
//! assert_eq!(rule.to_string(), "spot * 1.25 + 0.001");
//! # Ok::<(), String>(())
//! ```
//!
//! The adapter re-exports the settings to outside programs. Methods that only the adapter needs are hidden from that interface.

mod access;
mod allowance;
mod config;
mod iam;
mod kms;
mod leftover;
mod sdk;
mod selling;

pub use access::Access;
pub use allowance::Allowance;
pub use config::{AwsConfig, AwsImage, LaunchTemplate, Place, Ready};
pub use iam::{ALLOCATED_BY, IamPolicy, READY};
pub use kms::{KmsAccess, KmsError, RemoteKey};
pub use leftover::{Leftover, LeftoverKind};
pub use sdk::{Account, NoSdk, Sdk, SdkError, SpotNotices};
pub use selling::{Costs, Dollars, Estimate, Listing, Policy, Selling, Source, Surcharges, Tariff};
