//! Whom this node has written to. Some routers let in those alone, so only a stranger who gets through proves that everybody
//! does; AutoNAT's tests come from peers that we know.

use std::{collections::HashSet, net::IpAddr};

use parking_lot::Mutex;

/// Hosts that are remembered. Whoever writes to more has been found by strangers long before.
const MAX_HOSTS: usize = 4_096;

/// Hosts that were dialled since the start.
#[derive(Debug, Default)]
pub(crate) struct Contacted(Mutex<HashSet<IpAddr>>);

impl Contacted {
    /// This node dials a host.
    pub(crate) fn add(&self, host: IpAddr) {
        let mut hosts = self.0.lock();
        if hosts.len() < MAX_HOSTS {
            hosts.insert(host);
        }
    }

    /// Whether a host was surely never dialled.
    pub(crate) fn is_stranger(&self, host: IpAddr) -> bool {
        let hosts = self.0.lock();
        hosts.len() < MAX_HOSTS && !hosts.contains(&host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_a_stranger_any_more_to_who_has_written_to_very_many() {
        let (contacted, host) =
            (Contacted::default(), |n: usize| IpAddr::from(u32::try_from(n).unwrap().to_be_bytes()));
        contacted.add(host(0));
        assert!(contacted.is_stranger(host(1)) && !contacted.is_stranger(host(0)));
        (0..2 * MAX_HOSTS).for_each(|n| contacted.add(host(n)));
        assert!(!contacted.is_stranger(host(9 * MAX_HOSTS)));
    }
}
