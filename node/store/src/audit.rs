//! The audit log of a buyer's node: who was given roles on its leases, who has used them, and who was refused.
//!
//! An entry is one line of JSON. It names the SHA-256 of the line before it, so that none can be changed, taken out or put in
//! without all that follow: `sha256sum` alone checks an exported log. Entries are kept for good.

use alloy_primitives::{Address, B256};
use redb::ReadableTable as _;
use ring::digest;
use serde::{Deserialize, Serialize};
use sublet_chain::Grant;

use super::{Row as _, Store, StoreError, decode, definition, encode, put_meta, row};

/// Until which block the chain's part was read.
const READ_KEY: &str = "audit_read_until";

/// One line of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Its place in the log, from 0 on.
    pub number: u64,
    /// Unix seconds of chain time.
    pub at: u64,
    /// The lease that it is about.
    pub lease: B256,
    /// Who has got, lost, used or wanted a role: an account or an organisation.
    pub account: Address,
    /// What has happened.
    #[serde(flatten)]
    pub event: AuditEvent,
    /// The SHA-256 of the line before; zero for the first.
    pub previous: B256,
}

/// What an entry tells of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum AuditEvent {
    /// Roles were granted, by whoever could.
    Granted {
        /// Who did it.
        by: Address,
        /// Which roles, for how long.
        grant: Grant,
        /// The transaction.
        tx: B256,
    },
    /// They were taken back.
    Revoked {
        /// Who did it.
        by: Address,
        /// The transaction.
        tx: B256,
    },
    /// A role was used.
    Used {
        /// For what.
        action: String,
        /// The node that asked.
        node: B256,
        /// So often the same was done within a minute before, and not noted.
        #[serde(default)]
        left_out: u64,
    },
    /// Somebody wanted what he may not.
    Refused {
        /// What he wanted.
        action: String,
        /// The node that asked.
        node: B256,
        /// Why he did not get it.
        why: String,
        /// So many refusals before this one were too many to note.
        left_out: u64,
    },
}

/// What is to be noted.
#[derive(Debug, Clone)]
pub struct AuditNote {
    /// Unix seconds of chain time.
    pub at: u64,
    /// The lease.
    pub lease: B256,
    /// Whose role.
    pub account: Address,
    /// What has happened.
    pub event: AuditEvent,
}

/// A line as it was written: another release would write it in another way.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AuditLine {
    number: u64,
    line: String,
}

row!(AuditLine, "audit", |row| row.number.to_be_bytes().to_vec());

/// What a line is known by: the SHA-256 of its bytes.
#[must_use]
pub fn audit_digest(line: &str) -> B256 {
    B256::from_slice(digest::digest(&digest::SHA256, line.as_bytes()).as_ref())
}

/// What is wrong with a log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuditFault {
    /// A line is no entry.
    #[error("line {line} is no entry of an audit log: {reason}")]
    NoEntry {
        /// The line, from 1 on.
        line: usize,
        /// What is wrong with it.
        reason: String,
    },
    /// A line does not follow from the one before it.
    #[error(
        "line {0} does not follow from the one before it: one of the two was changed, or others stood between them"
    )]
    Broken(usize),
}

/// Reads a log, in its order from the first entry on, and checks that each line follows from the one before.
///
/// # Errors
/// The first line that does not.
pub fn check_audit<'a>(lines: impl IntoIterator<Item = &'a str>) -> Result<Vec<AuditEntry>, AuditFault> {
    let (mut entries, mut previous) = (Vec::new(), B256::ZERO);
    for (at, line) in (1..).zip(lines) {
        let entry: AuditEntry = serde_json::from_str(line)
            .map_err(|error| AuditFault::NoEntry { line: at, reason: error.to_string() })?;
        if entry.previous != previous || usize::try_from(entry.number) != Ok(at - 1) {
            return Err(AuditFault::Broken(at));
        }
        previous = audit_digest(line);
        entries.push(entry);
    }
    Ok(entries)
}

/// The audit log in a store. Its methods fail only when the store does.
#[derive(Debug, Clone, Copy)]
pub struct AuditLog<'a>(pub(crate) &'a Store);

impl AuditLog<'_> {
    /// Adds to the audit log, all or nothing; with `read_until`, also up to which block the chain was read for it.
    pub fn append(&self, notes: Vec<AuditNote>, read_until: Option<u64>) -> Result<(), StoreError> {
        const TABLE: &str = AuditLine::TABLE;
        self.0.0.transact(|tx| {
            let mut table = tx.open_table(definition(TABLE))?;
            let last =
                table.last()?.map(|(_, value)| decode::<AuditLine>(TABLE, value.value())).transpose()?;
            let (first, mut previous) =
                last.map(|last| (last.number + 1, audit_digest(&last.line))).unwrap_or_default();
            for (number, AuditNote { at, lease, account, event }) in (first..).zip(notes) {
                let entry = AuditEntry { number, at, lease, account, event, previous };
                let line = serde_json::to_string(&entry)
                    .map_err(|source| StoreError::Record { table: TABLE, source })?;
                previous = audit_digest(&line);
                let row = AuditLine { number, line };
                table.insert(row.key().as_slice(), encode(TABLE, &row)?.as_slice())?;
            }
            read_until.map_or(Ok(()), |block| put_meta(tx, READ_KEY, &block))
        })
    }

    /// Up to which block the chain was read for the audit log.
    pub fn read_until(&self) -> Result<Option<u64>, StoreError> {
        self.0.meta(READ_KEY)
    }

    /// At most `limit` lines of the audit log, from the entry `first` on.
    pub fn lines(&self, first: u64, limit: usize) -> Result<Vec<String>, StoreError> {
        let rows: Vec<AuditLine> = self.0.range(first.to_be_bytes().as_slice().., limit)?;
        Ok(rows.into_iter().map(|row| row.line).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(account: u8) -> AuditNote {
        let event = AuditEvent::Used { action: "log in".into(), node: B256::ZERO, left_out: 0 };
        AuditNote { at: 1, lease: B256::repeat_byte(1), account: Address::repeat_byte(account), event }
    }

    #[test]
    fn no_line_of_the_log_can_be_changed_taken_out_or_put_in() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        store.audit().append(vec![note(1), note(2)], Some(7)).unwrap();
        store.audit().append(vec![note(3)], None).unwrap();
        assert_eq!(store.audit().read_until().unwrap(), Some(7));
        let lines = store.audit().lines(0, 9).unwrap();
        let check = |lines: &[String]| check_audit(lines.iter().map(String::as_str)).map(|all| all.len());
        assert_eq!(check(&lines), Ok(3));
        assert_eq!(store.audit().lines(1, 1).unwrap(), lines[1..2]);
        let changed = lines[0].replace("log in", "look in");
        assert_eq!(check(&[changed, lines[1].clone()]), Err(AuditFault::Broken(2)));
        assert_eq!(check(&[lines[0].clone(), lines[2].clone()]), Err(AuditFault::Broken(2)));
        assert_eq!(check(&lines[1..]), Err(AuditFault::Broken(1)), "the beginning is missing");
        let said = check(&["x".to_owned()]).unwrap_err().to_string();
        assert!(said.contains("line 1 is no entry"), "{said}");
    }
}
