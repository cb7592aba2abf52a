//! The chain that settles trades: one deployment of CloudToken and Market behind the JSON-RPC of one
//! endpoint or of several.
//!
//! [`deploy()`] makes the contracts and a [`Deployment`]; [`Chain::connect`] verifies that an RPC serves them.
//! From then on reads are plain questions with time-outs, and writes are [`Call`]s: values that can be stored as an
//! intent before [`Chain::execute`] carries them out, one at a time, simulated first. What happens on the chain
//! comes in through [`watch()`]: ordered, at least once, with reorganisations told. Deadlines are in chain time
//! ([`Chain::now`]), which heads set and the monotonic clock carries on. The contracts beside the Market each have a
//! small client, such as [`Chain::uptime`] or [`Chain::reservations`].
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

mod across;
#[cfg(target_os = "linux")]
pub mod anvil;
mod beacon;
mod bridge;
mod cache;
mod call;
mod calldata;
mod client;
mod companions;
mod confirmations;
mod creator;
mod cross_check;
mod cursor;
mod deploy;
mod deployment;
mod error;
mod event;
mod extend;
mod faucet;
mod fee_cap;
mod finality;
#[doc(hidden)]
pub mod fuzzing;
mod gas;
mod gate;
mod grant;
mod lease;
mod leftovers;
mod market_v1;
mod measured;
mod operators;
mod parts;
mod payment_call;
mod presets;
mod price_feed;
mod probe;
mod query;
mod receipt;
mod released;
mod replace;
mod reservation_call;
mod rpc;
mod scan;
mod sender;
mod signed;
mod throttle;
mod time;
mod transport;
mod trust_call;
mod verify;
mod version;
mod watcher;
mod witness;

pub use across::{BridgeEnd, Route, market_call};
pub use beacon::HashChain;
pub use bridge::{BridgeClient, Observed, PoolPayment};
pub use call::{Call, TxReport};
pub use client::{
    Chain, ChainOptions,
    access::{AccessClient, GrantLog},
    history::{
        HistoryClient, LeaseHistory, Penalty, Transfer,
        statement::{BalancesAt, Period, TokenFlow},
        track_record::{TrackRecord, TrackRecords},
    },
    infra::{
        Application, InfraClient, InfraOrder, InfraPart, Proposal, Voting, artifacts_in, create_call,
        hosting::is_epoch_overdue,
        settings_of, specify,
        treasury::{Standing, WorkerPlace},
    },
    migrations::{MigrationsClient, Moved},
    payments::{DepositDigests, PaymentsClient},
    reservations::{
        ReservationsClient,
        payments::{ReservationCharge, ReservationLoss, ReservationPayment},
    },
    token::TokenClient,
    uptime::{Decided, DepositFlows, Funds, ProviderRecord, TrustNews, UptimeClient},
    validators::{Committees, Duty, LEAST_SEATS, ValidatorsClient},
};
pub use cursor::{BlockMark, Cursor, REMEMBERED_BLOCKS};
pub use deploy::{DeployOptions, deploy};
pub use deployment::{CodeHashes, Deployment};
pub use error::{ChainError, JournalError};
pub use extend::extend;
pub use faucet::{FAUCET_GAS_WEI, FAUCET_LIMIT, faucet, gas_money};
pub use fee_cap::{FeeHold, HeldBack};
pub use finality::Finality;
pub use gas::{GasSchedule, Work, read_gas_prices};
pub use gate::{Denial, Loss, Losses, MAX_LOSSES_TO_KNOWN, MAX_LOSSES_TO_STRANGERS, Purpose, Requester};
pub use grant::{Grant, Holding};
pub use lease::{Balances, LeaseView};
pub use leftovers::{Leftover, ReplacedContracts};
pub use market_v1::{bond_to_buyer, is_market_v1};
pub use payment_call::PaymentCall;
pub use presets::{PRESETS, Preset};
pub use price_feed::{FeedHistory, PriceFeedClient, read_price_feed};
pub use probe::{EndpointProbe, EndpointStatus, poll_endpoint, probe_endpoint};
pub use query::{query, trade_gas_wei};
pub use released::ContractFault;
pub use replace::{deploy_released, replace_faulty};
pub use reservation_call::ReservationCall;
pub use rpc::{EMBEDDED_SCHEME, Head};
pub use sender::{Fees, Flight, GasOracle, Journal, Mined, Relayed, SendOptions, Sent};
pub use signed::{read_end, read_relayed};
pub use time::SeenHead;
pub use transport::RpcTransport;
pub use trust_call::{EpochBlock, SlotFinding, TrustCall};
pub use verify::{Check, CheckResult, check_deployment};
pub use version::Version;
pub use watcher::{ChainEvent, WatchConfig, tempo::Tempo, watch};
pub use witness::LeaseSeen;
