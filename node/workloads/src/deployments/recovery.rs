//! After the loss of a machine, its kept disk is rented again where that is possible.

use alloy_primitives::B256;
use sublet_core::{Core, EngineError, incidents::DISK_NOT_RESTORED};
use sublet_fleet::{Member, State};
use sublet_infra::Group;
use sublet_store::Loss;

use super::{
    decide::is_current,
    observed::{Machine, Observed},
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

pub(super) fn has_disk(machine: &Machine) -> bool {
    matches!(machine.state, State::Starting | State::Up)
}

fn lost_machine(core: &Core, loss: &Loss) -> Result<Option<Machine>, EngineError> {
    let Some(record) = core.store.find(loss.lease.as_slice())? else { return Ok(None) };
    Ok(Member::read(core, loss.lease, record)?)
}

/// The lost machines whose kept disks their empty places are to rent again.
pub(super) fn awaited_disks(observed: &Observed<'_>) -> Result<Vec<Machine>, EngineError> {
    let mut all = Vec::new();
    for loss in observed.deployment.losses.values().filter(|loss| loss.restore) {
        let Some(old) = lost_machine(observed.core, loss)? else { continue };
        let until = old.lease.as_ref().and_then(|lease| old.purchase.disk_kept_until(lease));
        let is_filled =
            observed.machines.iter().any(|it| has_disk(it) && it.purchase.called() == old.purchase.called());
        all.extend((!is_filled && until.is_none_or(|until| observed.core.now() < until)).then_some(old));
    }
    Ok(all)
}

/// The disk for an empty place. A kept disk that cannot be used is reported.
pub(super) fn disk_for(observed: &Observed<'_>, host: &str, group: &Group) -> Result<Disk, EngineError> {
    let Observed { buyer, core, deployment, .. } = *observed;
    let Some(loss) = deployment.losses.get(host).filter(|loss| loss.restore) else { return Ok(Disk::New) };
    let Some(old) = lost_machine(core, loss)? else { return Ok(Disk::New) };
    let Machine { record, purchase, lease: Some(lease), .. } = &old else { return Ok(Disk::New) };
    let now = core.now();
    let must_avoid = |other: &Machine| {
        !other.record.released
            && deployment.template.are_apart(&record.group, &other.record.group)
            && other.provider() == Some(lease.view.provider)
    };
    let ended_by = loss.at.saturating_add(END_WITHIN).saturating_add(core.chain.params().hold.into());
    let why = match purchase.disk_kept_until(lease) {
        _ if !is_current(record.revision, group) => "its group has changed",
        _ if observed.machines.iter().any(must_avoid) => "a policy keeps it away from its provider",
        None if lease.end.is_none() && now < ended_by => {
            if purchase.ending.is_none() && old.active().is_some_and(|view| !view.is_paid(now)) {
                buyer.endings.close_run_out(purchase)?;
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
    give_up_restore(observed, host, loss.lease, why)?;
    Ok(Disk::New)
}

/// The next machine of a place gets an empty disk, and its owner is notified.
pub(super) fn give_up_restore(
    observed: &Observed<'_>,
    host: &str,
    old: B256,
    why: &str,
) -> Result<(), EngineError> {
    let what = format!("{host} gets an empty disk, as its old one cannot be rented again: {why}");
    let remedy =
        format!("while the disk is kept, `sublet lease revive {old}` rents it as a machine of its own");
    observed.core.raise(DISK_NOT_RESTORED, old, what.clone(), remedy)?;
    observed.update(|deployment| {
        deployment.losses.remove(host);
        deployment.note(observed.core.now(), what);
    })
}
