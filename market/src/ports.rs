//! The ports of a machine: which are open, and which others than its buyer reach, published to everybody by the provider or by
//! [tickets](super::ticket) to single nodes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    Manifest, ManifestError,
    limits::{MAX_PORTS, SSH_PORT},
};

/// Most ports of one machine that can be published.
pub const MAX_PUBLISHED: usize = 16;

/// Ports of a machine, beside ssh's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PortSet {
    /// TCP ports.
    pub tcp: BTreeSet<u16>,
    /// UDP ports.
    pub udp: BTreeSet<u16>,
}

impl PortSet {
    /// From two lists.
    #[must_use]
    pub fn new(tcp: &[u16], udp: &[u16]) -> Self {
        Self { tcp: tcp.iter().copied().collect(), udp: udp.iter().copied().collect() }
    }

    /// The ports that a machine starts with.
    #[must_use]
    pub fn of(manifest: &Manifest) -> Self {
        Self::new(&manifest.ports, &manifest.udp_ports)
    }

    /// The TCP and the UDP ports, as a manifest lists them.
    #[must_use]
    pub fn lists(&self) -> (Vec<u16>, Vec<u16>) {
        (self.tcp.iter().copied().collect(), self.udp.iter().copied().collect())
    }

    /// Whether it has no port.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tcp.is_empty() && self.udp.is_empty()
    }

    /// Its ports that `other` lacks.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let rest = |ours: &BTreeSet<u16>, theirs| ours.difference(theirs).copied().collect();
        Self { tcp: rest(&self.tcp, &other.tcp), udp: rest(&self.udp, &other.udp) }
    }

    /// Checks that a machine can have these ports.
    ///
    /// # Errors
    /// [`ManifestError::Ports`].
    pub fn check(&self) -> Result<(), ManifestError> {
        let is_valid = self.tcp.len().saturating_add(self.udp.len()) <= MAX_PORTS
            && !(self.tcp.contains(&0) || self.udp.contains(&0) || self.tcp.contains(&SSH_PORT));
        if is_valid { Ok(()) } else { Err(ManifestError::Ports) }
    }
}

/// Ports to open and to close during a lease. It is a difference, so that a buyer who has lost its records closes nothing by
/// accident.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PortChange {
    /// To be open afterwards.
    pub open: PortSet,
    /// To be closed afterwards.
    pub close: PortSet,
}

/// Why a [`PortChange`] cannot be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PortChangeError {
    /// It names port 0, ssh's port, or too many.
    #[error("name up to {MAX_PORTS} ports from 1 to 65535; TCP's {SSH_PORT} is always open")]
    Invalid,
    /// It opens and closes the same port.
    #[error("a port cannot be both opened and closed")]
    Contradictory,
    /// The machine would have too many.
    #[error("a machine has at most {MAX_PORTS} open ports: close one first")]
    TooMany,
}

impl PortChange {
    /// The ports that are open after the change. Applying it again changes nothing.
    ///
    /// # Errors
    /// See [`PortChangeError`].
    pub fn apply(&self, before: &PortSet) -> Result<PortSet, PortChangeError> {
        self.open.check().and(self.close.check()).map_err(|_| PortChangeError::Invalid)?;
        if self.open.without(&self.close) != self.open {
            return Err(PortChangeError::Contradictory);
        }
        let kept = before.without(&self.close);
        let after = PortSet { tcp: &kept.tcp | &self.open.tcp, udp: &kept.udp | &self.open.udp };
        after.check().map(|()| after).map_err(|_| PortChangeError::TooMany)
    }
}

/// What a buyer wants of the ports of its machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PortAction {
    /// To know which are published.
    List,
    /// Everybody is to reach a port.
    Publish {
        /// The machine's TCP port.
        port: u16,
        /// By a name, over HTTP, and not at a public port of its own.
        by_name: bool,
    },
    /// Nobody is to reach a port any more by what was published of it.
    Unpublish(u16),
    /// The ticket of this number is void.
    Withdraw(u64),
}

/// A port that everybody reaches.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The machine's TCP port.
    pub port: u16,
    /// Where it is reached: `203.0.113.7:30001`, or `https://web1-3f2a90c1.example.org`.
    pub at: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tcp(open: &[u16], close: &[u16]) -> PortChange {
        PortChange { open: PortSet::new(open, &[]), close: PortSet::new(close, &[]) }
    }

    #[test]
    fn a_change_touches_only_its_ports_and_can_be_repeated() {
        let (before, change) = (PortSet::new(&[53, 80], &[53]), tcp(&[80, 443], &[53, 9]));
        let after = change.apply(&before).unwrap();
        assert_eq!(after, PortSet::new(&[80, 443], &[53]));
        assert_eq!(change.apply(&after), Ok(after));
    }

    #[test]
    fn no_change_makes_ports_that_a_manifest_could_not_have() {
        let full = PortSet::new(&(100..131).collect::<Vec<_>>(), &[22]);
        for (change, error) in [
            (tcp(&[0], &[]), PortChangeError::Invalid),
            (tcp(&[], &[22]), PortChangeError::Invalid),
            (tcp(&[100], &[100]), PortChangeError::Contradictory),
            (tcp(&[80], &[]), PortChangeError::TooMany),
        ] {
            assert_eq!(change.apply(&full), Err(error), "{change:?}");
        }
        assert!(tcp(&[80], &[100]).apply(&full).unwrap().tcp.contains(&80));
    }
}
