//! The sender's journal, in the store.

use std::path::PathBuf;

use alloy_primitives::Address;
use redb::WriteTransaction;
use sublet_chain::{Flight, Journal, JournalError, Losses, Mined, Sent};

use crate::{Row as _, Store, StoreError, decode, put_open, row, take};

/// The key of the losses on transactions for others.
const LOSSES: &str = "relay_losses";

/// Transactions of one key whose records are kept: 35 MB, and ten years of hourly claims.
const MAX_SENT: u64 = 100_000;

row!(Flight, "flights", |row| key_of(row.from, row.nonce));
row!(Sent, "sent_transactions", |row| key_of(row.from, row.nonce));

fn key_of(from: Address, nonce: u64) -> Vec<u8> {
    [from.as_slice(), &nonce.to_be_bytes()].concat()
}

fn take_sent(tx: &WriteTransaction, key: &[u8]) -> Result<Option<Sent>, StoreError> {
    take(tx, Sent::TABLE, key)?.map(|bytes| decode(Sent::TABLE, &bytes)).transpose()
}

impl Journal for Store {
    fn flights(&self) -> Result<Vec<Flight>, JournalError> {
        self.all().map_err(JournalError::new)
    }

    fn note(&self, flight: &Flight) -> Result<(), JournalError> {
        let key = flight.key();
        let noted = self.0.transact(|tx| {
            if let Some(oldest) = flight.nonce.checked_sub(MAX_SENT) {
                take(tx, Sent::TABLE, &key_of(flight.from, oldest))?;
            }
            put_open(tx, &key, &Sent::with(take_sent(tx, &key)?, flight))?;
            put_open(tx, &key, flight)
        });
        noted.map_err(JournalError::new)
    }

    fn sent(&self, from: Address) -> Result<Vec<Sent>, JournalError> {
        let [first, last] = [0, u64::MAX].map(|nonce| key_of(from, nonce));
        self.range(first.as_slice()..=last.as_slice(), usize::MAX).map_err(JournalError::new)
    }

    fn note_mined(&self, from: Address, receipts: &[(u64, Mined)]) -> Result<(), JournalError> {
        if receipts.is_empty() {
            return Ok(());
        }
        let noted = self.0.transact(|tx| {
            for (nonce, mined) in receipts {
                let key = key_of(from, *nonce);
                if let Some(sent) = take_sent(tx, &key)? {
                    put_open(tx, &key, &Sent { mined: Some(*mined), ..sent })?;
                }
            }
            Ok(())
        });
        noted.map_err(JournalError::new)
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

    fn sent(&self, from: Address) -> Result<Vec<Sent>, JournalError> {
        self.store()?.sent(from)
    }

    fn note_mined(&self, from: Address, receipts: &[(u64, Mined)]) -> Result<(), JournalError> {
        self.store()?.note_mined(from, receipts)
    }

    fn losses(&self) -> Result<Losses, JournalError> {
        Journal::losses(&self.store()?)
    }

    fn note_losses(&self, losses: &Losses) -> Result<(), JournalError> {
        self.store()?.note_losses(losses)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{B256, Bytes, TxKind};
    use sublet_chain::Fees;

    use super::*;

    fn flight(nonce: u64, hash: u8) -> Flight {
        Flight {
            chain_id: 1,
            from: Address::repeat_byte(1),
            nonce,
            call: "claim".into(),
            to: TxKind::Create,
            input: Bytes::new(),
            value: 0,
            gas: 0,
            worth: 0,
            fees: Fees { max: 0, priority: 0 },
            raw: Bytes::new(),
            hashes: vec![B256::repeat_byte(hash)],
            relayed: None,
        }
    }

    #[test]
    fn every_version_of_a_nonce_outlives_its_flight_until_it_is_the_oldest_of_too_many() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        let from = flight(0, 0).from;
        for hash in [1, 2] {
            store.note(&flight(7, hash)).unwrap();
            store.forget(&flight(7, hash)).unwrap();
        }
        let mined = Mined { tx: B256::repeat_byte(1), block: 9, fee_wei: 5, failed: false, is_final: false };
        store.note_mined(from, &[(7, mined), (8, mined)]).unwrap();
        let hashes = [1, 2].map(B256::repeat_byte).to_vec();
        let expected = Sent { from, nonce: 7, call: "claim".into(), hashes, mined: Some(mined) };
        assert_eq!(store.sent(from).unwrap(), [expected]);
        assert!(store.sent(Address::ZERO).unwrap().is_empty());

        store.note(&flight(7 + MAX_SENT, 3)).unwrap();
        assert!(store.sent(from).unwrap().iter().map(|sent| sent.nonce).eq([7 + MAX_SENT]));
    }
}
