//! Provider adapter: one machine per lease on an Incus or LXD server, or on a cluster of them. Both speak the same REST API.
//!
//! ```text
//!   check ─▶ what the images need ─▶ the leases' own network, and its rules     (images.rs, network.rs, hosts.rs)
//!   provision ─▶ fits? ─▶ there already? ─▶ room? ─▶ POST /1.0/instances ─▶ files ─▶ address ─▶ start ─▶ ssh greets
//!            (capacity.rs)  (machine.rs)              (launch.rs)                  (address.rs) (adapter.rs)
//!   list, describe ◀─ the instances' own `user.sublet.*` keys: they are the memory, a lost disk loses nothing
//!   connect ─▶ to its address, or through the server where the node has no route to it        (reach.rs)
//!   snapshots, kept disks, console, moves to another member or pool  (snapshots.rs, kept.rs, console.rs, relocate.rs)
//! ```
//!
//! An instance is named after its lease, so that the server itself sees to it that a lease has one. Which member of a
//! cluster runs it is the cluster's to decide, and its operator's (relocate.rs). Machines are virtual machines or
//! unprivileged system containers, as the images are; offers tell which (`isolation=vm|container`).
//!
//! ```no_run
//! use sublet_adapter::{Owner, backend::Backend as _};
//! use sublet_adapter_incus::{Incus, IncusConfig};
//!
//! # async fn example(config: IncusConfig, owner: Owner) -> Result<(), Box<dyn std::error::Error>> {
//! let backend = Incus::new(config, owner)?;
//! backend.check().await?;
//! println!("{} machines", backend.list().await?.len());
//! # Ok(())
//! # }
//! ```

mod adapter;
mod address;
mod capacity;
mod client;
mod config;
mod console;
mod hosts;
mod images;
mod kept;
mod launch;
mod listing;
mod machine;
mod network;
mod reach;
mod relocate;
mod server;
mod snapshots;
mod socket;
mod spare;
mod subnet;
#[cfg(test)]
mod tests;
mod tls;

pub use adapter::Incus;
pub use config::{IncusConfig, IncusImage, Isolation};
pub use relocate::Place;
pub use spare::{published_images, spare_capacity};
