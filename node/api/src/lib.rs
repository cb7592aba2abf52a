//! The local API of a node as programs beside it see it: its shapes ([`types`]), its client ([`client`]), and
//! how the client makes sure whom it talks to ([`hello`]). The handlers are the node's own.
//!
//! Each of the [`endpoints`] is a typed method of the client:
//!
//! ```no_run
//! use sublet_api::{client::ApiClient, types::LeasesWanted};
//! use sublet_base::home::Home;
//!
//! # async fn example() -> Result<(), sublet_api::client::ClientError> {
//! let client = ApiClient::connect(&Home::new("/var/lib/sublet"))?;
//! for lease in client.leases(&LeasesWanted { open: Some(true), ..LeasesWanted::default() }).await? {
//!     println!("{:?}", client.close_cost(lease.id).await?);
//! }
//! # Ok(())
//! # }
//! ```

pub mod abuse;
pub mod addresses;
mod amount;
pub mod bridge;
pub mod client;
pub mod confidential;
pub mod contexts;
pub mod demand;
pub mod deployments;
pub mod earnings;
pub mod endpoints;
pub mod events;
mod extended;
pub mod extras;
pub mod functions;
pub mod handover;
pub mod hello;
pub mod infra;
pub mod jobs;
pub mod launch;
pub mod maintenance;
pub mod market;
pub mod models;
pub mod nets;
pub mod payments;
pub mod pricing;
pub mod private_market;
pub mod programs;
pub mod proposal;
pub mod providers;
pub mod reach;
pub mod rented;
pub mod reservations;
pub mod sandboxes;
pub mod schema;
pub mod speed;
pub mod spread;
pub mod tasks;
pub mod types;
pub mod uploads;
pub mod volumes;
pub mod workloads;
