//! A running Sublet node: configuration, wiring, the local API, metrics, alerts and health checks.
//!
//! ```no_run
//! use sublet_aws_settings::NoSdk;
//! use sublet_base::home::Home;
//! use sublet_daemon::{config::Config, node};
//! use tokio_util::sync::CancellationToken;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let home = Home::new("/var/lib/sublet");
//! let config = Config::load(&home)?;
//! let wallet = sublet_keys::Stored::find(&home, &config.wallet)?.open(None, &NoSdk).await?;
//! node::run(&home, config, wallet, &NoSdk, CancellationToken::new(), |started| println!("API at {}", started.api)).await?;
//! # Ok(())
//! # }
//! ```

mod alarms;
pub mod applications;
pub mod backend;
pub mod bill;
pub mod conditions;
mod confidential;
pub mod config;
mod connect;
pub mod doctor;
mod e2b;
pub mod engines;
mod error;
pub mod faucet;
#[cfg(test)]
mod generated;
pub mod http;
pub mod hub;
pub mod identity;
pub mod ingress;
pub mod integrity;
mod listeners;
pub mod log;
mod market_records;
pub mod metrics;
pub mod node;
mod notices;
pub mod notify;
mod offer_feed;
pub mod precautions;
pub mod price_feed;
mod private_market;
pub mod spot_host;
mod state;
pub mod switch;
pub mod text;
mod tls;
mod waiting;
