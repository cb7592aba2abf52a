//! Unattended backups: those that a storage provider fetches from the machine while the owner's node is off.

use alloy_primitives::{B64, B256};
use serde::{Deserialize, Serialize};

use crate::objects::sha256;

const PREFIX: &str = "sublet-receipt ";
const MAX_RECEIPT_BYTES: usize = 320;

/// A backup, as the next one refers to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// What the machine's disk has recorded for it.
    pub mark: B64,
    /// restic's id; zero for none.
    pub snapshot: B256,
}

/// The owner's standing order to a storage provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Leads to the machine's ssh port.
    pub ticket: String,
    /// The login name.
    pub user: String,
    /// The machine's host key.
    pub host_key: String,
    /// When the first backup is due, chain time.
    pub first_at: u64,
    /// Seconds from one to the next.
    pub every: u32,
    /// The owner's newest backup.
    pub after: Link,
}

/// A machine's statement that it has made a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt<'a> {
    /// The backup that its disk descends from.
    pub after: Link,
    /// The new one.
    pub backup: Link,
    /// When it began, by the machine's clock.
    pub at: u64,
    /// The size of its files.
    pub bytes: u64,
    /// As the machine wrote it.
    pub line: &'a str,
}

impl<'a> Receipt<'a> {
    /// Reads `sublet-receipt MARK SNAPSHOT MARK SNAPSHOT TIME BYTES MAC`.
    pub fn parse(line: &'a str) -> Option<Self> {
        let mut words = line.strip_prefix(PREFIX).filter(|_| line.len() <= MAX_RECEIPT_BYTES)?.split(' ');
        let mut link =
            || Some(Link { mark: words.next()?.parse().ok()?, snapshot: words.next()?.parse().ok()? });
        let (after, backup) = (link()?, link()?);
        Some(Self {
            after,
            backup,
            at: words.next()?.parse().ok()?,
            bytes: words.next()?.parse().ok()?,
            line,
        })
    }

    /// Appends the MAC to a statement. It is a nested hash, because a machine may have only `sha256sum`.
    pub fn sign(statement: &str, secret: &str) -> String {
        let inner = sha256(format!("{secret} {statement}").as_bytes());
        format!("{statement} {:x}", sha256(format!("{secret} {inner:x}").as_bytes()))
    }

    /// Whether the machine with this secret has made it, directly after `link`.
    pub fn follows(&self, link: Link, secret: &str) -> bool {
        let statement = self.line.rsplit_once(' ').map_or("", |(statement, _)| statement);
        // A forged parent would supply the content of unchanged files.
        self.after.mark == link.mark
            && [link.snapshot, B256::ZERO].contains(&self.after.snapshot)
            && sha256(Self::sign(statement, secret).as_bytes()) == sha256(self.line.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_holds_only_unchanged_and_in_its_place() {
        let [a, b] = [1, 2].map(|n| Link { mark: B64::repeat_byte(n), snapshot: B256::repeat_byte(n) });
        let statement =
            format!("{PREFIX}{} {:x} {} {:x} 1800000000 77", a.mark, a.snapshot, b.mark, b.snapshot);
        let line = Receipt::sign(&statement, "secret");
        let receipt = Receipt::parse(&line).unwrap();
        assert_eq!((receipt.backup, receipt.bytes, receipt.follows(a, "secret")), (b, 77, true));
        assert!(!receipt.follows(a, "another"));
        assert!(!receipt.follows(Link { mark: b.mark, ..a }, "secret"));
        assert!(!receipt.follows(Link { snapshot: b.snapshot, ..a }, "secret"));
        for at in 0..line.len() {
            let changed = format!("{}{}", &line[..at], &line[at + 1..]);
            assert!(Receipt::parse(&changed).is_none_or(|it| !it.follows(a, "secret")), "{changed}");
        }
    }
}
