//! Adds the machine's size, image and addresses to a lease.

use sublet_api::{
    extras::FullLease,
    providers::short_name,
    types::{LeaseInfo, Role},
};
use sublet_market::{Manifest, Resources, Spec};
use sublet_store::{Promise, PublicAddress, Purchase, StoreError};

use super::leases::Records;

impl Records<'_> {
    /// A lease with what the store knows of its machine.
    pub fn detailed(&self, lease: LeaseInfo) -> Result<FullLease, StoreError> {
        let mut full = FullLease::from(lease);
        let (lease, extras) = (&full.base, &mut full.extras);
        extras.provider_name = short_name(lease.provider);
        // The offer's unit is what runs, and may be more than the bid asked for.
        let mut describe = |unit: Resources, spec: &Spec, manifest: Manifest| {
            if unit != sublet_market::storage::UNIT {
                (extras.size, extras.image) = (unit.checked_mul(spec.units), Some(manifest.image));
            }
        };
        let key = lease.id.as_slice();
        if lease.role == Role::Provider {
            if let Some(promise) = self.store.find::<Promise>(key)? {
                describe(promise.offer.order.unit, &promise.spec, promise.manifest);
            }
        } else if let Some(purchase) = self.store.find::<Purchase>(key)?.filter(|it| !it.adopted) {
            let unit = purchase.offer.map_or(purchase.spec.unit, |offer| offer.order.unit);
            describe(unit, &purchase.spec, purchase.manifest);
            if lease.ended.is_none() {
                extras.private_address = purchase.net.map(|place| place.address);
                let its =
                    self.store.all_where(|it: &PublicAddress| it.route.lease == lease.id && !it.ending)?;
                extras.addresses = its.iter().flat_map(PublicAddress::urls).collect();
            }
        }
        Ok(full)
    }
}
