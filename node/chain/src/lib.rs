//! The chain that settles trades: one deployment of CloudToken and Market behind the JSON-RPC of one
//! endpoint or of several.
//!
//! [`deploy()`] makes the contracts and a [`Deployment`]; [`Chain::connect`] verifies that an RPC serves them.
//! From then on reads are plain questions with time-outs, and writes are [`Call`]s: values that can be stored as an
//! intent before [`Chain::execute`] carries them out, one at a time, simulated first. What happens on the chain
//! comes in through [`watch()`]: ordered, at least once, with reorganisations told. Deadlines are in chain time
//! ([`ChainTime`]), which heads set and the monotonic clock carries on.
//!
//! ```no_run
//! use sublet_chain::{Chain, Deployment};
//!
//! # async fn example(wallet: sublet_keys::WalletSigner) -> Result<(), Box<dyn std::error::Error>> {
//! let chain = Chain::connect("http://127.0.0.1:8545", Deployment::read("deployment.json".as_ref())?, wallet).await?;
//! println!("{} base units are free", chain.maker(chain.address()).await?.free);
//! # Ok(())
//! # }
//! ```

mod access;
mod agreement;
pub mod anvil;
mod beacon;
mod cache;
mod call;
mod calldata;
mod client;
mod companions;
mod confirmations;
mod consistency;
mod creation_gas;
mod creator;
mod credentials;
mod cursor;
mod deploy;
mod deployment;
mod deposits;
mod epochs;
mod error;
mod event;
mod extend;
mod failover;
mod faucet;
mod fee_cap;
#[doc(hidden)]
pub mod fuzzing;
mod gas;
mod gas_prices;
mod gate;
mod grant;
mod history;
mod history_cut;
mod hosting;
mod infra;
mod key_releases;
mod last_receipt;
mod lease;
mod leftovers;
mod logs;
mod market_v1;
mod market_v1_code;
mod measured;
mod migrations;
mod operators;
mod parts;
mod payment_call;
mod penalties;
mod permit;
mod presets;
mod price_feed;
mod probe;
mod receipt;
mod reclaims;
mod relay;
mod released;
mod replace;
mod reservation_call;
mod reserved;
mod rpc;
mod scan;
mod second_look;
mod sender;
mod sight;
mod signed;
mod span_limit;
mod stake;
mod throttle;
mod time;
mod token_refusals;
mod track_record;
mod trade_gas;
mod transport;
mod treasury;
mod trust;
mod trust_call;
mod verify;
mod version;
mod vouchers;
mod watcher;
mod witness;

pub use access::GrantLog;
pub use beacon::{Duty, HashChain};
pub use call::{Call, TxReport};
pub use client::{Chain, ChainOptions};
pub use cursor::{BlockMark, Cursor, REMEMBERED_BLOCKS};
pub use deploy::{DeployOptions, deploy};
pub use deployment::{CodeHashes, Deployment};
pub use deposits::DepositFlows;
pub use epochs::{Committees, LEAST_SEATS};
pub use error::ChainError;
pub use extend::extend;
pub use faucet::{FAUCET_GAS_WEI, faucet, gas_money};
pub use fee_cap::{FeeHold, HeldBack};
pub use gas::{GasSchedule, Work};
pub use gate::{Denial, Loss, Losses, MAX_LOSSES_TO_KNOWN, MAX_LOSSES_TO_STRANGERS, Purpose, Requester};
pub use grant::{Grant, Holding};
pub use history::{LeaseHistory, Transfer};
pub use hosting::is_epoch_overdue;
pub use infra::{
    Application, InfraOrder, InfraPart, Proposal, Voting, artifacts_in, create_call, settings_of, specify,
};
pub use lease::{Balances, LeaseView};
pub use leftovers::{Leftover, ReplacedContracts};
pub use market_v1::{bond_to_buyer, is_market_v1};
pub use migrations::Moved;
pub use payment_call::PaymentCall;
pub use penalties::Penalty;
pub use presets::{PRESETS, Preset};
pub use price_feed::{FeedHistory, read_price_feed};
pub use probe::{EndpointProbe, probe_endpoint};
pub use relay::DepositDigests;
pub use released::ContractFault;
pub use replace::{deploy_released, replace_faulty};
pub use reservation_call::ReservationCall;
pub use reserved::{ReservationCharge, ReservationLoss, ReservationPayment};
pub use rpc::Head;
pub use sender::{Fees, Flight, Journal, Relayed, SendOptions};
pub use sight::{EndpointSight, look_at_endpoint};
pub use signed::{read_end, read_errand};
pub use time::{ChainTime, ManualTime, SeenHead};
pub use track_record::{TrackRecord, TrackRecords};
pub use trade_gas::read_gas_prices;
pub use transport::RpcTransport;
pub use treasury::{Standing, WorkerPlace};
pub use trust::{Decided, Funds, ProviderRecord, TrustNews};
pub use trust_call::{EpochBlock, SlotFinding, TrustCall};
pub use verify::{Check, CheckResult, check_deployment};
pub use version::Version;
pub use watcher::{ChainEvent, Finality, WatchConfig, watch};
pub use witness::LeaseSeen;
