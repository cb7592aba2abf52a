//! Rents, renews and ends a volume's storage leases.

use std::sync::Arc;

use alloy_primitives::{Address, B256, hex};
use sublet_base::phase::OnFailure;
use sublet_buyer::{Buyer, NewBid, hooks::Claim};
use sublet_core::{EngineError, incidents::COPY_LOST, random};
use sublet_infra::BidPolicy;
use sublet_market::{DEFAULT_ACTIVATE_WITHIN, EndReason, MachineSpec, TradeTerms, Traits, storage};
use sublet_store::{
    ChainLease, Ending, Purchase, StoragePlan, Store, StoreError, TOKEN_LABEL, Volume, VolumeCopy,
};

use super::{
    copies::{self, CopyStatus, PATIENCE},
    plan::decide,
};
use crate::volumes::{error::VolumeError, records::Records};

/// The label by which bills show a lease's volume.
pub(super) const LABEL: &str = "volume";
const BID_LIFE: u32 = 120;
/// For how long a provider is not asked after it has declined, after its lease has failed, and after it has lost data; seconds.
const AVOID_DECLINED: u64 = 300;
const AVOID_FAILED: u64 = 3_600;
const AVOID_LOST: u64 = 30 * 86_400;

/// Makes a bid a copy of the volume with this name.
#[derive(Debug)]
struct CopyOf {
    name: String,
    gib: u32,
}

impl Claim for CopyOf {
    fn record(&self, store: &Store, lease: B256) -> Result<(), StoreError> {
        let copy = VolumeCopy { lease, gib: self.gib, ..VolumeCopy::default() };
        store.update::<Volume>(self.name.as_bytes(), |volume| volume.storage.copies.push(copy)).map(drop)
    }
}

pub(crate) fn terms(plan: StoragePlan) -> Result<TradeTerms, EngineError> {
    Ok(TradeTerms {
        unit: storage::UNIT,
        units: plan.gib,
        traits: Traits::new([storage::TRAIT]).map_err(EngineError::input)?,
        max_rate: plan.max_price.saturating_mul(plan.gib.into()),
        min_bond: Some(0),
        min_points: 0,
        duration: plan.prepay,
        max_activate_within: DEFAULT_ACTIVATE_WITHIN,
        provider: None,
        valid_for: BID_LIFE,
    })
}

pub(crate) struct Renter<'a> {
    pub(crate) buyer: &'a Buyer,
    pub(crate) records: &'a Records,
}

impl Renter<'_> {
    /// Lets the buyer pay another half of the prepaid time when half is left. It is allowed earlier, so that missing funds show.
    pub(crate) async fn renew(&self, volume: &Volume) -> Result<(), EngineError> {
        let Some(half) = volume.plan().filter(|plan| plan.copies > 0).map(|plan| plan.prepay / 2) else {
            return Ok(());
        };
        let soon = self.records.0.now() + u64::from(half + half / 5);
        for copy in copies::of(&self.records.0, volume)? {
            let (lease, rate) = (copy.record.lease, u128::from(copy.rate));
            let has_failed = copy.has_failed() && !copy.record.is_current;
            if !has_failed
                && let Some(until) = copy.paid_until.filter(|until| *until < soon)
                && self.buyer.purchase_of(lease)?.policy.top_up_budget < rate
            {
                let ledger = &self.records.0.ledger;
                let _lock = ledger.lock().await;
                if let Some(token) = ledger.token_of_volume(&volume.name)?
                    && ledger.check_token_of_top_up(&token, &self.buyer.purchase_of(lease)?, half).is_err()
                {
                    let what = "will lose a copy, because its token cannot pay for more storage: give it another target";
                    self.records.raise(&volume.name, until, what)?;
                    continue;
                }
                self.buyer.grant(lease, rate * u128::from(half), half)?;
            }
        }
        Ok(())
    }

    /// Ends all of a volume's bids and leases.
    pub(crate) fn release_all(&self, volume: &Volume) -> Result<(), VolumeError> {
        copies::of(&self.records.0, volume)?.iter().try_for_each(|copy| self.end(volume, copy))
    }

    /// Brings the number of copies to the wanted one. The caller holds the volume's lock, and has just polled them.
    pub(super) async fn adjust(&self, name: &str) -> Result<(), VolumeError> {
        let volume = self.forget_ended(self.records.get(name)?)?;
        let mut all = copies::of(&self.records.0, &volume)?;
        let Some(plan) = volume.plan() else {
            let awaits_backup =
                volume.catalog.backups.last().map(|backup| backup.at) < volume.storage.left_at;
            return if awaits_backup { Ok(()) } else { self.release_all(&volume) };
        };
        if plan.copies == 0 {
            return Ok(());
        }
        // It may have been filled after the home was saved.
        for copy in all.iter_mut().filter(|it| volume.storage.is_restored && it.record.error.is_some()) {
            copy.record.serial = copy.record.serial.max(1);
        }
        // A new copy is filled from another, from the earlier target or from the machine.
        let has_source = !volume.is_on_market()
            || !volume.has_data
            || volume.unsaved_since().is_some()
            || all.iter().any(|copy| copy.record.serial > 0);
        if !has_source {
            return self.release_all(&volume);
        }
        let changes = decide(&all, plan.copies.into());
        for copy in all.iter().filter(|copy| changes.end.contains(&copy.record.lease)) {
            self.end(&volume, copy)?;
        }
        if changes.rent { Box::pin(self.rent(&volume, plan, &all)).await } else { Ok(()) }
    }

    async fn rent(&self, volume: &Volume, plan: StoragePlan, all: &[CopyStatus]) -> Result<(), VolumeError> {
        // A provider may replace its own copy by a larger or longer one.
        let is_taken = |it: &&CopyStatus| {
            it.leaving.is_none()
                || it.record.has_lost
                || it.record.error.is_some()
                || it.is_unwanted(self.records.0.now())
        };
        let mut avoid = copies::hosts(&self.records.0, volume)?;
        avoid.extend(all.iter().filter(is_taken).filter_map(|copy| copy.provider));
        avoid.extend(volume.storage.avoid.keys());
        let (mut machine, mut policy) = (MachineSpec::default(), BidPolicy::default());
        // Every manifest has a key, although nobody logs in.
        let key = std::fs::read_to_string(self.buyer.home().ssh_public_key()).map_err(EngineError::input)?;
        (machine.image, machine.ssh_authorized_keys) =
            (storage::IMAGE.to_owned(), vec![key.trim().to_owned()]);
        machine.name = Some(format!("storage-{}", hex::encode(random::<3>()?)));
        policy.on_failure = OnFailure::Keep;
        policy.labels.insert(LABEL.to_owned(), volume.name.clone());
        let token = self.records.0.ledger.token_of_volume(&volume.name)?;
        policy.labels.extend(token.map(|token| (TOKEN_LABEL.to_owned(), token.label)));
        let claim: Arc<dyn Claim> = Arc::new(CopyOf { name: volume.name.clone(), gib: plan.gib });
        let new = NewBid { avoid, claim: Some(claim), ..NewBid::new(terms(plan)?, machine, policy) };
        let quotes = self.buyer.quotes_once_funded(&new.terms, &new.policy)?;
        if quotes.iter().all(|quote| new.avoid.contains(&quote.offer.order.provider)) {
            return Err(VolumeError::NoStorageOffer { gib: plan.gib });
        }
        self.buyer.post_bid(new).await?;
        Ok(())
    }

    fn end(
        &self,
        volume: &Volume,
        CopyStatus { record, provider, .. }: &CopyStatus,
    ) -> Result<(), VolumeError> {
        let avoid_for = if record.has_lost {
            self.report(volume, record.lease, "its provider had lost data, and is rejected")?;
            self.buyer.update(record.lease, |purchase| {
                (purchase.ending, purchase.failure) =
                    (Some(Ending::Reject), Some("its provider has lost data".to_owned()));
            })?;
            AVOID_LOST
        } else if record.failed_for >= PATIENCE {
            self.report(volume, record.lease, "its provider did not serve it, so its lease is closed")?;
            self.buyer.release(record.lease)?;
            AVOID_FAILED
        } else {
            self.buyer.release(record.lease)?;
            if record.notice_at > 0 { AVOID_FAILED } else { 0 }
        };
        self.forget(&volume.name, record.lease, provider.map(|provider| (provider, avoid_for))).map(drop)
    }

    /// Drops the copies whose bids or leases have ended without this service.
    fn forget_ended(&self, mut volume: Volume) -> Result<Volume, VolumeError> {
        let (core, mut ended) = (&self.records.0, volume.storage.copies.clone());
        let open = copies::of(core, &volume)?;
        ended.retain(|copy| open.iter().all(|it| it.record.lease != copy.lease));
        for copy in ended {
            let lease = core.store.find::<ChainLease>(copy.lease.as_slice())?;
            let purchase = core.store.find::<Purchase>(copy.lease.as_slice())?;
            let is_ordered = purchase.as_ref().is_some_and(|it| it.ending.is_some());
            // Otherwise the next bid would expire in the same way, and nobody would be told.
            for decline in purchase.iter().filter(|_| lease.is_none()).flat_map(|it| &it.declines) {
                self.forget(&volume.name, copy.lease, Some((decline.provider, AVOID_DECLINED)))?;
            }
            let has_run_out = lease
                .as_ref()
                .and_then(|it| it.end.as_ref())
                .is_some_and(|end| end.reason == EndReason::Finished);
            if copy.serial > 0 && !is_ordered {
                self.report(
                    &volume,
                    copy.lease,
                    if has_run_out { "its funds ran out" } else { "its lease has ended" },
                )?;
            }
            let avoid = lease.filter(|_| !has_run_out).map(|lease| (lease.view.provider, AVOID_FAILED));
            volume = self.forget(&volume.name, copy.lease, avoid)?;
        }
        volume.storage.avoid.retain(|_, until| *until > core.now());
        Ok(volume)
    }

    fn forget(&self, name: &str, lease: B256, avoid: Option<(Address, u64)>) -> Result<Volume, VolumeError> {
        let now = self.records.0.now();
        self.records.update(name, |Volume { storage, .. }| {
            storage.copies.retain(|copy| copy.lease != lease);
            storage.avoid.retain(|_, until| *until > now);
            if let Some((provider, seconds)) = avoid {
                let until = storage.avoid.entry(provider).or_default();
                *until = (now + seconds).max(*until);
            }
        })
    }

    fn report(&self, Volume { name, .. }: &Volume, lease: B256, why: &str) -> Result<(), StoreError> {
        self.records.0.raise(
            COPY_LOST,
            lease,
            format!("the volume {name} has lost a copy: {why}"),
            format!("sublet volume show {name}"),
        )
    }
}
