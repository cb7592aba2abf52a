//! A lease that is over comes back: a new lease of the same provider, with the disk that it has kept.

use alloy_primitives::{Address, B256};
use sublet_core::{EngineError, error::LeaseError, incidents::DISK_NOT_RESTORED};
use sublet_market::{
    Explanation, LeaseState,
    limits::{MAX_HOST_NAME_BYTES, MIN_DURATION_SECONDS},
};
use sublet_store::{ChainLease, Ending, Purchase};

use super::{
    Buyer, NewBid,
    adopt::require_terms,
    rebid::{like, time_left},
};

impl Buyer {
    /// Bids for a machine as the lease `id` had it, with its disk, at its top rate or another.
    pub async fn revive(
        &self,
        id: B256,
        duration: u32,
        max_rate: Option<u64>,
    ) -> Result<(Purchase, Explanation), EngineError> {
        let new = self.revival(id, duration, max_rate).await?;
        Box::pin(self.post_bid(NewBid { by_owner: true, ..new })).await
    }

    async fn revival(&self, id: B256, duration: u32, max_rate: Option<u64>) -> Result<NewBid, EngineError> {
        let old = self.core.store.find::<Purchase>(id.as_slice())?.ok_or(LeaseError::BidUnknown { id })?;
        require_terms(&old)?;
        let has_disk = |next: &Purchase| {
            next.manifest.disk_of == Some(id)
                && next.is_open()
                && next.accept.is_some()
                && next.ending.is_none()
        };
        if let Some(next) = self.core.store.successors(id)?.into_iter().find(has_disk) {
            return Err(LeaseError::RevivedAlready { id, by: next.called() }.into());
        }
        if old.is_open() {
            // Its funds may have run out. Nobody else can end it before the hold period is over.
            let lease = self.core.chain.lease(id).await?;
            if lease.state == LeaseState::Active && !lease.is_paid(self.core.now()) {
                Box::pin(self.end(id, Ending::Close)).await?;
            }
        }
        let mut new = NewBid { disk_of: Some(id), ..like(&old, duration) };
        if let Some(name) = &new.machine.name {
            new.machine.name = Some(self.free_name(name, id)?);
        }
        // A successor keeps the volumes that it has. The disk's own versions can then be read beside them.
        for other in
            self.core.store.all::<Purchase>()?.iter().filter(|other| other.id != id && other.ending.is_none())
        {
            new.policy.volumes.retain(|name, _| !other.policy.volumes.contains_key(name));
        }
        // It has been done on that disk.
        new.machine.user_data = None;
        match max_rate {
            Some(max_rate) => new.terms.max_rate = max_rate,
            None => new.policy.reservation = old.policy.reservation,
        }
        Ok(new)
    }

    /// The name of the ended lease `id`, or if another machine has it by now, the first free one of `NAME-old`, `NAME-old2`, …
    fn free_name(&self, name: &str, id: B256) -> Result<String, EngineError> {
        let (mut free, mut tried) = (name.to_owned(), 0_u32);
        while self.core.store.purchases_called(&free)?.iter().any(|other| other.id != id) {
            tried += 1;
            let suffix = if tried == 1 { "-old".to_owned() } else { format!("-old{tried}") };
            free = format!("{name:.0$}{suffix}", MAX_HOST_NAME_BYTES - suffix.len());
        }
        Ok(free)
    }

    /// Rents the disk of an ended lease again for the time that was left, where a failed migration asks for that. A deployment
    /// does it for its own machines.
    pub(super) async fn restore_disk(&self, id: B256) -> Result<(), EngineError> {
        let (store, purchase) = (&self.core.store, self.purchase_of(id)?);
        if !purchase.restore || self.manager.managed(id)?.is_some() {
            return Ok(());
        }
        // A crash may have come after the bid was stored.
        let is_done = store.successors(id)?.iter().any(|one| one.manifest.disk_of == Some(id));
        let Some(lease) = store.get::<ChainLease>(id.as_slice())?.filter(|_| !is_done) else { return Ok(()) };
        let duration = time_left(&purchase, &lease).max(MIN_DURATION_SECONDS);
        let revived = async { Box::pin(self.post_bid(self.revival(id, duration, None).await?)).await };
        match revived.await {
            Ok(_) => Ok(()),
            Err(error) if error.is_passing() => Err(error),
            Err(error) => {
                let what = format!("{}: its disk could not be rented again: {error}", purchase.called());
                Ok(self.core.raise(DISK_NOT_RESTORED, id, what, format!("sublet lease revive {id}"))?)
            }
        }
    }

    /// The provider of a lease of ours that is over, and its node: nobody else has the disk.
    pub(super) fn keeper_of(&self, id: B256) -> Result<(Address, B256), EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?;
        let lease = lease
            .filter(|lease| lease.view.buyer == self.core.account.maker())
            .ok_or(LeaseError::NotBought { id })?;
        if lease.view.state != LeaseState::Ended {
            return Err(LeaseError::NotOver { id }.into());
        }
        let node = lease.provider_node().ok_or(LeaseError::FormerProviderUnknown { id })?;
        Ok((lease.view.provider, node))
    }
}
