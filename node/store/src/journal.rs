//! The sender's journal, in the store.

use std::path::PathBuf;

use sublet_chain::{Flight, Journal, JournalError, Losses};

use crate::{Row as _, Store, row};

/// The key of the losses on transactions for others.
const LOSSES: &str = "relay_losses";

row!(Flight, "flights", |row| [row.from.as_slice(), &row.nonce.to_be_bytes()].concat());

impl Journal for Store {
    fn flights(&self) -> Result<Vec<Flight>, JournalError> {
        self.all().map_err(JournalError::new)
    }

    fn note(&self, flight: &Flight) -> Result<(), JournalError> {
        self.put(flight).map_err(JournalError::new)
    }

    fn forget(&self, flight: &Flight) -> Result<(), JournalError> {
        self.remove::<Flight>(&flight.key()).map_err(JournalError::new)
    }

    fn losses(&self) -> Result<Losses, JournalError> {
        self.meta::<Losses>(LOSSES).map(Option::unwrap_or_default).map_err(JournalError::new)
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), JournalError> {
        self.put_meta(LOSSES, losses).map_err(JournalError::new)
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

    fn store(&self) -> Result<Store, JournalError> {
        Store::open(&self.0).map_err(JournalError::new)
    }
}

impl Journal for ClosedStore {
    fn flights(&self) -> Result<Vec<Flight>, JournalError> {
        self.store()?.flights()
    }

    fn note(&self, flight: &Flight) -> Result<(), JournalError> {
        self.store()?.note(flight)
    }

    fn forget(&self, flight: &Flight) -> Result<(), JournalError> {
        self.store()?.forget(flight)
    }

    fn losses(&self) -> Result<Losses, JournalError> {
        Journal::losses(&self.store()?)
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), JournalError> {
        self.store()?.note_losses(losses)
    }
}
