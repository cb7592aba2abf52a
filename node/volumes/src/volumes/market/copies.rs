//! A volume's copies, with what the buyer and the chain know of their leases.

use alloy_primitives::Address;
use sublet_buyer::Notices;
use sublet_core::Core;
use sublet_fleet::Member;
use sublet_store::{ChainLease, Purchase, StoragePlan, StoreError, Volume, VolumeCopy};

/// How long a copy may fail before the volume goes on without it, seconds. It is longer than the usual maintenance.
pub(super) const PATIENCE: u64 = 900;

/// One open bid or lease for storage.
#[derive(Debug, Clone, Default)]
pub struct CopyStatus {
    /// What the last poll has found.
    pub record: VolumeCopy,
    /// Known once its lease is settled.
    pub provider: Option<Address>,
    /// Its size.
    pub gib: u32,
    /// Base units a second.
    pub rate: u64,
    /// Chain time; `None` before its lease has begun.
    pub paid_until: Option<u64>,
    /// Why it is to be replaced.
    pub leaving: Option<&'static str>,
}

impl CopyStatus {
    /// Whether the volume no longer counts on it.
    pub(crate) fn has_failed(&self) -> bool {
        self.record.has_lost || self.record.failed_for >= PATIENCE
    }

    /// Whether its provider wants it to leave, at the chain time `now`.
    pub(super) fn is_unwanted(&self, now: u64) -> bool {
        now < self.record.notice_at + Notices::HOLD_FOR
    }

    /// Whether it has answered the last poll, and had the newest backup.
    pub fn is_current(&self) -> bool {
        self.record.is_current && self.record.error.is_none() && self.paid_until.is_some()
    }
}

/// The providers that run a volume's machine: the seller, and the host if it is resold.
pub(super) fn hosts(core: &Core, volume: &Volume) -> Result<Vec<Address>, StoreError> {
    let Some(holder) = &volume.holder else { return Ok(Vec::new()) };
    let seller = core.store.get::<ChainLease>(holder.lease.as_slice())?.map(|lease| lease.view.provider);
    let mut all = Vec::from_iter(seller);
    if let Some(host) = core.store.get::<Purchase>(holder.lease.as_slice())?.and_then(|it| it.host) {
        let book = core.book.lock();
        all.extend(
            book.offers()
                .chain(book.taken())
                .filter(|(_, it)| it.order.node == host.node)
                .map(|(_, it)| it.order.provider),
        );
    }
    Ok(all)
}

/// A volume's copies that are neither over nor ending.
pub fn of(core: &Core, volume: &Volume) -> Result<Vec<CopyStatus>, StoreError> {
    let hosts = hosts(core, volume)?;
    let mut all = Vec::new();
    for record in &volume.storage.copies {
        let member = Member::read(core, record.lease, ())?;
        let Some(member) = member.filter(|it| it.purchase.is_open() && it.purchase.ending.is_none()) else {
            continue;
        };
        let mut copy = CopyStatus {
            record: record.clone(),
            provider: member.settled().map(|view| view.provider),
            gib: member.purchase.spec.units,
            rate: member.settled().map_or(0, |view| view.rate),
            paid_until: member.active().map(|view| view.funded_until.into()),
            leaving: None,
        };
        if let Some((view, plan)) = member.active().zip(volume.plan()) {
            let left = u64::from(view.max_end).saturating_sub(core.now());
            copy.leaving = why_leaving(&copy, plan, left, &hosts, core.now());
        }
        all.push(copy);
    }
    Ok(all)
}

/// `left` is for how many seconds its lease can still run.
fn why_leaving(
    copy: &CopyStatus,
    plan: StoragePlan,
    left: u64,
    hosts: &[Address],
    now: u64,
) -> Option<&'static str> {
    let reasons = [
        (copy.record.has_lost, "its provider has lost data"),
        (copy.record.failed_for >= PATIENCE, "its provider has failed for 15 minutes"),
        (copy.is_unwanted(now), "its provider drains its host"),
        (copy.provider.is_some_and(|it| hosts.contains(&it)), "its provider also runs the machine"),
        (copy.gib != plan.gib, "it has another size"),
        (copy.rate > plan.max_price.saturating_mul(copy.gib.into()), "it costs more than the highest price"),
        (left < u64::from(plan.prepay / 2), "its lease cannot be extended"),
    ];
    reasons.into_iter().find_map(|(holds, why)| holds.then_some(why))
}
