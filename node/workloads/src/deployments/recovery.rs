//! What follows the loss of a machine: its kept disk is rented again where that is possible, and a place whose machines fail one
//! after another backs off and then pauses.

use alloy_primitives::B256;
use sublet_core::{EngineError, incidents::DISK_NOT_RESTORED};
use sublet_infra::Group;
use sublet_market::LeaseState;
use sublet_store::{ChainLease, DeployedMachine, Deployment, Purchase};

use super::{
    Deployments,
    decide::is_current,
    sight::{Known, provider_of},
};

/// Seconds that a bid for a kept disk stands. Only one provider is asked, and the place is empty meanwhile.
pub(super) const RESTORE_BID_LIFE: u32 = 60;
/// How long the end of the old lease is waited for, beyond the market's HOLD. Seconds.
const END_WITHIN: u64 = 300;

/// The disk of the next machine of a place.
pub(super) enum Disk {
    New,
    /// The one that the provider of `lease` keeps. `bond` and `units` are what that lease's bid required; the bond is in base units.
    Kept {
        lease: B256,
        bond: u128,
        units: u32,
    },
    /// The old lease has not ended yet, so its disk cannot be had yet.
    Undecided,
}

impl Deployments {
    /// The disk for an empty place. A kept disk that cannot be used is reported.
    pub(super) fn disk_for(
        &self,
        deployment: &Deployment,
        known: &[Known],
        (host, group): (&str, &Group),
    ) -> Result<Disk, EngineError> {
        let Some(loss) = deployment.losses.get(host).filter(|loss| loss.restore) else {
            return Ok(Disk::New);
        };
        let (store, key, now) = (&self.core.store, loss.lease.as_slice(), self.core.now());
        let records = (
            store.find::<DeployedMachine>(key)?,
            store.find::<Purchase>(key)?,
            store.find::<ChainLease>(key)?,
        );
        let (Some(machine), Some(purchase), Some(lease)) = records else { return Ok(Disk::New) };
        let must_avoid = |other: &Known| {
            !other.machine.released
                && deployment.template.are_apart(&machine.group, &other.machine.group)
                && provider_of(&other.purchase) == Some(lease.view.provider)
        };
        let ended_by =
            loss.at.saturating_add(END_WITHIN).saturating_add(self.core.chain.params().hold.into());
        let why = match purchase.disk_kept_until(&lease) {
            _ if !is_current(machine.revision, group) => "its group has changed",
            _ if known.iter().any(must_avoid) => "a policy keeps it away from its provider",
            None if lease.end.is_none() && now < ended_by => {
                if purchase.ending.is_none()
                    && lease.view.state == LeaseState::Active
                    && !lease.view.is_paid(now)
                {
                    self.buyer.close_run_out(&purchase)?;
                }
                return Ok(Disk::Undecided);
            }
            Some(until) if now < until => {
                return Ok(Disk::Kept {
                    lease: loss.lease,
                    bond: purchase.bid.order.min_bond,
                    units: purchase.spec.units,
                });
            }
            _ => "its provider no longer keeps it",
        };
        self.give_up_restore(&deployment.template.name, host, loss.lease, why)?;
        Ok(Disk::New)
    }

    /// The next machine of a place gets an empty disk, and its owner is told.
    pub(super) fn give_up_restore(
        &self,
        name: &str,
        host: &str,
        old: B256,
        why: &str,
    ) -> Result<(), EngineError> {
        let what = format!("{host} gets an empty disk, as its old one cannot be rented again: {why}");
        let remedy =
            format!("while the disk is kept, `sublet lease revive {old}` rents it as a machine of its own");
        self.core.raise(DISK_NOT_RESTORED, old, what.clone(), remedy)?;
        self.core.store.update::<Deployment>(name.as_bytes(), |deployment| {
            deployment.losses.remove(host);
            deployment.note(self.core.now(), what);
        })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use sublet_store::Loss;

    use super::*;
    use crate::deployments::back_off::STABLE_AFTER;
    use crate::deployments::back_off::failures_after;
    use crate::deployments::back_off::held_back;

    #[test]
    fn a_place_backs_off_and_pauses_while_its_machines_fail_young() {
        let loss = |failures| Loss {
            lease: B256::ZERO,
            at: 1_000,
            why: "no login".into(),
            failures,
            restore: false,
        };
        let waits = |failures, now| held_back("app-db-1", &loss(failures), now, false);
        assert_eq!(
            (waits(0, 1_000), waits(1, 1_000), waits(2, 1_060), waits(3, 1_240)),
            (None, None, None, None)
        );
        assert!(waits(2, 1_059).unwrap().contains("no login") && waits(3, 1_239).is_some());
        assert!(waits(4, u64::MAX).unwrap().contains("sublet deploy apply"));
        assert_eq!(failures_after(Some(&loss(3)), true, STABLE_AFTER - 1), 4);
        assert_eq!(failures_after(Some(&loss(3)), true, STABLE_AFTER), 1, "it had run well");
        assert_eq!(failures_after(Some(&loss(3)), false, 1), 0, "its funds ended");
    }
}
