//! Migrates machines between providers.
//!
//! ```text
//!            source (this lease: Active)                      destination (its lease: Opened)
//!   Order ───────────────────────────────────────────────▶ noted; step Fetch:
//!   Pack     noted: the machine is stopped and packed  ◀── until it is packed
//!   Fetch    its blocks                                ──▶ on disk, then unpacked
//!   Release  fenced on disk, then signed               ──▶ on disk, then started and activated
//! ```
//!
//! A live migration differs up to the release: see `source/live.rs`.
//!
//! Up to the release, a minute of silence lets the source start the machine again, and the destination begins anew. After
//! it, only the chain does: the destination's lease has not begun in time, and by then its machine has stopped by itself.

mod destination;
mod error;
pub mod evacuate;
mod going;
pub mod host;
mod progress;
pub(crate) mod record;
mod requests;
mod source;
mod start;
pub mod tenant;
pub mod tracker;

use std::sync::Arc;

use sublet_buyer::Buyer;
use sublet_core::Core;

pub use self::start::MigrationTerms;
use self::{evacuate::Blocked, host::Host, tracker::Tracker};

/// Starts migrations, and answers other nodes' requests about them.
pub struct Migrations {
    core: Arc<Core>,
    buyer: Arc<Buyer>,
    host: Host,
    /// Held while a migration starts, so that a machine has one destination.
    moving: tokio::sync::Mutex<()>,
    blocked: Blocked,
}

impl Migrations {
    /// `host` is the one that the provider has.
    pub fn new(core: Arc<Core>, buyer: Arc<Buyer>, host: Host) -> Self {
        Self { core, buyer, host, moving: tokio::sync::Mutex::default(), blocked: Blocked::default() }
    }

    fn tracker(&self) -> Tracker<'_> {
        Tracker::new(&self.buyer)
    }
}
