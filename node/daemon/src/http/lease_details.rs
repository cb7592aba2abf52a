//! Adds the machine's size, image and addresses to a lease.

use alloy_primitives::B256;
use sublet_api::{
    confidential::Confidentiality,
    extras::FullLease,
    providers::short_name,
    speed::LeaseSpeed,
    types::{LeaseInfo, Role},
};
use sublet_market::{Traits, interruptible::notice_of, speed::Speed};
use sublet_store::{LeaseEnd, Promise, PublicAddress, Purchase, SpeedCheck, Store, StoreError};
use sublet_trust::confidential::{Attestation, launch_of};

use crate::{bill::earnings, notices};

/// This node's own record of a lease. It has at most one of them.
pub(super) struct Trade {
    pub(super) purchase: Option<Purchase>,
    pub(super) promise: Option<Promise>,
    /// Whether this node takes back what it has sold.
    pub(super) is_reclaiming: bool,
    /// Of a confidential machine that this node has rented and verified.
    attestation: Option<Attestation>,
    /// Of a machine that this node has rented and tested.
    speed_check: Option<SpeedCheck>,
}

impl Trade {
    pub(super) fn read(store: &Store, id: B256, role: Role) -> Result<Self, StoreError> {
        Ok(match role {
            Role::Buyer => {
                let purchase = store.find::<Purchase>(id.as_slice())?;
                let attestation = purchase.as_ref().map(|it| Attestation::of(store, it)).transpose()?;
                Self {
                    purchase,
                    promise: None,
                    is_reclaiming: false,
                    attestation: attestation.flatten(),
                    speed_check: store.get(id.as_slice())?,
                }
            }
            Role::Provider => Self {
                purchase: None,
                promise: store.find(id.as_slice())?,
                is_reclaiming: notices::is_reclaiming(store, id)?,
                attestation: None,
                speed_check: None,
            },
        })
    }
}

/// Until a report is verified, the offer says whether it will be emulated.
fn confidentiality(attestation: Option<&Attestation>, offer: Option<&Traits>) -> Confidentiality {
    match attestation.map(|it| it.report.emulated) {
        Some(false) => Confidentiality::Verified,
        Some(true) => Confidentiality::Emulated,
        None if offer.is_some_and(|traits| traits.contains("attester=emulated")) => Confidentiality::Emulated,
        None => Confidentiality::Unverified,
    }
}

/// `addresses` may include those of other leases.
pub(super) fn with_details(lease: LeaseInfo, trade: &Trade, addresses: &[PublicAddress]) -> FullLease {
    let mut full = FullLease::from(lease);
    full.extras.resold_as = trade.purchase.as_ref().and_then(|it| Some(it.serves?.lease));
    full.extras.net_earnings = earnings::net_of(&full);
    let (lease, extras) = (&full.base, &mut full.extras);
    extras.provider_name = short_name(lease.provider);
    extras.isolated = lease.ended.is_none()
        && (trade.promise.as_ref().is_some_and(|it| it.ports.isolated)
            || trade.purchase.as_ref().is_some_and(|it| it.isolated));
    if let Some(promise) = trade.promise.as_ref().filter(|it| !it.is_storage()) {
        (extras.size, extras.image) = (Some(promise.machine()), Some(promise.manifest.image.clone()));
        extras.notice = notice_of(&promise.offer.order.traits);
        extras.confidential =
            launch_of(&promise.manifest).map(|_| confidentiality(None, Some(&promise.offer.order.traits)));
        extras.reserved = Some(promise.is_reserved());
    }
    if let Some(purchase) = &trade.purchase {
        let offer = purchase.offer.as_ref().map(|offer| &offer.order.traits);
        let delivered = trade.speed_check.as_ref().filter(|it| it.is_final).and_then(|it| it.delivered);
        extras.speed = offer.and_then(Speed::of).map(|claimed| LeaseSpeed::new(claimed, delivered));
        extras.confidential =
            launch_of(&purchase.manifest).map(|_| confidentiality(trade.attestation.as_ref(), offer));
    }
    let Some(purchase) = trade.purchase.as_ref().filter(|it| !it.adopted) else { return full };
    if !purchase.is_storage() {
        let unit = purchase.sold_unit().unwrap_or(purchase.spec.unit);
        extras.size = unit.checked_mul(purchase.spec.units);
        extras.image = Some(purchase.manifest.image.clone());
        extras.notice = purchase.notice();
        extras.reserved = Some(purchase.policy.reservation.is_some());
    }
    extras.reclaimed = lease
        .ended
        .as_ref()
        .is_some_and(|end| purchase.was_reclaimed(&LeaseEnd { reason: end.reason, at: end.at }));
    if lease.ended.is_none() {
        extras.notice_ends = purchase.notice_ends;
        extras.private_address = purchase.net.as_ref().map(|place| place.address);
        let its = addresses.iter().filter(|it| it.leases().contains(&lease.id) && !it.ending);
        extras.addresses = its.flat_map(PublicAddress::urls).collect();
    }
    full
}
