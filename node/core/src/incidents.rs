//! The kinds of [`Incident`] that the engines raise. Each is an event in docs/operating/alerts.md.

use alloy_primitives::B256;
use sublet_store::{Incident, StoreError};

use crate::Core;

/// This node ended a lease or replaced its machine, or funds ran out that it was to renew.
pub const MACHINE_LOST: &str = "machine_lost";
/// The provider gave a lease up.
pub const MACHINE_DOWN: &str = "machine_down";
/// A machine is far slower than its offer states.
pub const MACHINE_SLOW: &str = "machine_slow";
/// The provider of an interruptible lease has given notice.
pub const MACHINE_INTERRUPTED: &str = "machine_interrupted";
/// A machine did not start at the destination of its migration.
pub const MIGRATION_FAILED: &str = "migration_failed";
/// A kept disk was to be rented again, and could not be.
pub const DISK_NOT_RESTORED: &str = "disk_not_restored";
/// The provider of a confidential machine has replaced its disk with an empty one.
pub const DISK_REPLACED: &str = "disk_replaced";
/// A migration changed or ended the public addresses of a machine.
pub const PORTS_CHANGED: &str = "ports_changed";
/// A container in the background exited with an error, and its machine was given up.
pub const CONTAINER_EXITED: &str = "container_exited";
/// A volume has left its machine without a last backup.
pub const VOLUME_BEHIND: &str = "volume_behind";
/// A storage lease with a copy of a volume's backups has failed.
pub const COPY_LOST: &str = "copy_lost";
/// The chain shows a lease of this node that its store did not have.
pub const LEASE_ADOPTED: &str = "lease_adopted";
/// A lease that this node served cost some of its bond, or of its pay.
pub const BOND_LOST: &str = "bond_lost";
/// An arbiter has moved some of a bond of this node to the buyer.
pub const BOND_PENALIZED: &str = "bond_penalized";
/// The provider of a reservation has not honoured it, and its price is back.
pub const RESERVATION_REFUNDED: &str = "reservation_refunded";
/// This node cannot honour a reservation, or has not.
pub const RESERVATION_UNSERVED: &str = "reservation_unserved";
/// A holder has given hours of this node back, so they are not paid.
pub const RESERVATION_RETURNED: &str = "reservation_returned";
/// The token refuses a refund or pay that is due to this account.
pub const PAYMENT_BLOCKED: &str = "payment_blocked";
/// A transfer to or from another chain was not sent before its signature expired.
pub const BRIDGE_EXPIRED: &str = "bridge_expired";
/// The bridge has refunded a transfer that nobody has delivered.
pub const BRIDGE_REFUNDED: &str = "bridge_refunded";
/// The endpoint had pruned the logs of blocks that this node had not read.
pub const EVENTS_MISSED: &str = "events_missed";

impl Core {
    /// Records an incident of a lease, once.
    pub fn raise(&self, kind: &str, lease: B256, what: String, remedy: String) -> Result<(), StoreError> {
        self.store.incidents().raise(&self.incident(kind, lease, what, remedy))
    }

    /// Records an incident that a lease can have again, in the place of an earlier one, acknowledged or not.
    pub fn raise_anew(
        &self,
        kind: &str,
        lease: B256,
        what: String,
        remedy: String,
    ) -> Result<(), StoreError> {
        self.store.put(&self.incident(kind, lease, what, remedy))
    }

    /// Records an incident in the place of an earlier one, unless that says the same.
    pub fn raise_if_changed(
        &self,
        kind: &str,
        lease: B256,
        what: String,
        remedy: String,
    ) -> Result<(), StoreError> {
        match self.store.find::<Incident>(&Incident::key_of(kind, &lease.to_string()))? {
            Some(earlier) if earlier.what == what => Ok(()),
            _ => self.raise_anew(kind, lease, what, remedy),
        }
    }

    /// Records the latest change of a machine's public addresses.
    pub fn report_addresses(&self, lease: B256, mut what: String, remedy: String) -> Result<(), StoreError> {
        if self.is_unacknowledged(PORTS_CHANGED, lease)? {
            what += "; other addresses of the machine may have changed too";
        }
        self.raise_anew(PORTS_CHANGED, lease, what, remedy)
    }

    fn incident(&self, kind: &str, lease: B256, what: String, remedy: String) -> Incident {
        Incident { kind: kind.to_owned(), subject: lease.to_string(), at: self.now(), what, remedy }
    }

    /// Whether an incident waits for its owner's acknowledgement.
    pub fn is_unacknowledged(&self, kind: &str, lease: B256) -> Result<bool, StoreError> {
        Ok(self.store.get::<Incident>(&Incident::key_of(kind, &lease.to_string()))?.is_some())
    }
}
