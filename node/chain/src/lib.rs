//! The chain that settles trades: one deployment of CloudToken and Market behind the JSON-RPC of one
//! endpoint or of several.
//!
//! [`deploy()`] makes the contracts and a [`Deployment`]; [`Chain::connect`] verifies that an RPC serves them.
//! From then on reads are plain questions with time-outs, and writes are [`Call`]s: values that can be stored as an
//! intent before [`Chain::execute`] carries them out, one at a time, simulated first. What happens on the chain
//! comes in through [`watch()`]: ordered, at least once, with reorganisations told. Deadlines are in chain time
//! ([`ChainTime`]), which heads set and the monotonic clock carries on.

mod access;
pub mod anvil;
mod beacon;
mod cache;
mod call;
mod client;
mod companions;
mod consistency;
mod creator;
mod credentials;
mod cursor;
mod deploy;
mod deployment;
mod deposits;
mod epochs;
mod error;
mod event;
mod failover;
mod faucet;
#[doc(hidden)]
pub mod fuzzing;
mod history;
mod hosting;
mod infra;
mod lease;
mod logs;
mod market_v1;
mod migrations;
mod operators;
mod penalties;
mod permit;
mod presets;
mod probe;
mod receipt;
mod rpc;
mod scan;
mod second_look;
mod sender;
mod sight;
mod signed;
mod stake;
mod throttle;
mod time;
mod transport;
mod treasury;
mod trust;
mod verify;
mod version;
mod watcher;
mod witness;

pub use access::{Grant, GrantLog, Holding};
pub use beacon::{Duty, HashChain};
pub use call::{Call, TxReport};
pub use client::{Chain, ChainOptions};
pub use companions::extend;
pub use cursor::{BlockMark, Cursor, REMEMBERED_BLOCKS};
pub use deploy::{DeployOptions, deploy};
pub use deployment::{CodeHashes, Deployment};
pub use deposits::DepositFlows;
pub use epochs::{Committees, EpochBlock, LEAST_SEATS};
pub use error::ChainError;
pub use faucet::{FAUCET_GAS_WEI, faucet, gas_money};
pub use history::{LeaseHistory, Transfer};
pub use infra::{Application, InfraOrder, InfraPart, Proposal, artifacts_in, settings_of, specify};
pub use lease::{Balances, LeaseView};
pub use market_v1::{bond_to_buyer, is_market_v1};
pub use migrations::Moved;
pub use penalties::Penalty;
pub use presets::{PRESETS, Preset};
pub use probe::{EndpointProbe, probe_endpoint};
pub use rpc::Head;
pub use sender::{Fees, Flight, Journal, SendOptions};
pub use sight::{EndpointSight, look_at_endpoint};
pub use signed::read_errand;
pub use time::{ChainTime, ManualTime, SeenHead};
pub use treasury::{Standing, WorkerPlace};
pub use trust::{Decided, Funds, ProviderRecord, SlotFinding, TrustCall, TrustNews};
pub use verify::{Check, CheckResult, check_deployment};
pub use version::Version;
pub use watcher::{ChainEvent, Finality, WatchConfig, watch};
pub use witness::LeaseSeen;
