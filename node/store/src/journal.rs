//! The sender's journal, in the store.

use std::path::PathBuf;

use sublet_chain::{Flight, Journal, Losses};

use crate::{Row as _, Store, row};

/// The key of the losses on transactions for others.
const LOSSES: &str = "relay_losses";

row!(Flight, "flights", |row| [row.from.as_slice(), &row.nonce.to_be_bytes()].concat());

impl Journal for Store {
    fn flights(&self) -> Result<Vec<Flight>, String> {
        self.all().map_err(|error| error.to_string())
    }

    fn note(&self, flight: &Flight) -> Result<(), String> {
        self.put(flight).map_err(|error| error.to_string())
    }

    fn forget(&self, flight: &Flight) -> Result<(), String> {
        self.remove::<Flight>(&flight.key()).map_err(|error| error.to_string())
    }

    fn losses(&self) -> Result<Losses, String> {
        self.meta::<Losses>(LOSSES).map(Option::unwrap_or_default).map_err(|error| error.to_string())
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), String> {
        self.put_meta(LOSSES, losses).map_err(|error| error.to_string())
    }
}

/// The journal of a home whose node does not run: the store is opened for each note, so that one that starts meanwhile
/// finds it free.
#[derive(Debug)]
pub struct ClosedStore(PathBuf);

impl ClosedStore {
    /// The journal in the store at `path`.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    fn store(&self) -> Result<Store, String> {
        Store::open(&self.0).map_err(|error| error.to_string())
    }
}

impl Journal for ClosedStore {
    fn flights(&self) -> Result<Vec<Flight>, String> {
        self.store()?.flights()
    }

    fn note(&self, flight: &Flight) -> Result<(), String> {
        self.store()?.note(flight)
    }

    fn forget(&self, flight: &Flight) -> Result<(), String> {
        self.store()?.forget(flight)
    }

    fn losses(&self) -> Result<Losses, String> {
        Journal::losses(&self.store()?)
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), String> {
        self.store()?.note_losses(losses)
    }
}
