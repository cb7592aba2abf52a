//! Adopts leases that the chain shows as this node's and that its store does not have, as after a restore from a backup.
//!
//! The chain has only hashes of the bid's private parts. The rebuilt record is enough to log in, top up and close. The machine
//! is asked for its name, by which a deployment recognises it.

use alloy_primitives::{Address, B256};
use sublet_base::phase::{BuyerPhase, OnFailure};
use sublet_core::{EngineError, error::LeaseError, incidents::LEASE_ADOPTED};
use sublet_market::{
    Access, Bid, LeaseState, Manifest, OrderSignature, Resources, Signed, Spec, Traits,
    limits::MIN_DURATION_SECONDS, manifest::check_host_name,
};
use sublet_store::{ChainLease, Purchase};

use super::Buyer;

/// Has the form of a signature and is nobody's: the rebuilt bid is never sent.
const NO_SIGNATURE: [u8; 65] = [27; 65];

impl Buyer {
    /// Open leases of this buyer without a purchase, or whose bid was closed before the node had read of its settlement.
    pub fn unknown_leases(&self) -> Result<Vec<ChainLease>, EngineError> {
        let mut unknown = Vec::new();
        for lease in self.core.store.all::<ChainLease>()? {
            let is_ours =
                (lease.view.buyer, lease.buyer_node()) == (self.core.account.maker(), Some(self.core.node));
            let is_open = matches!(lease.view.state, LeaseState::Opened | LeaseState::Active);
            let is_unsettled = |it: Purchase| matches!(it.phase, BuyerPhase::Expired | BuyerPhase::Cancelled);
            if is_ours
                && is_open
                && self.core.store.find::<Purchase>(lease.id.as_slice())?.is_none_or(is_unsettled)
            {
                unknown.push(lease);
            }
        }
        Ok(unknown)
    }

    pub(super) fn adopt_unknown_leases(&self) -> Result<(), EngineError> {
        for lease in self.unknown_leases()? {
            let id = lease.id;
            tracing::warn!(lease = %id, "adopting a lease of this node that its store did not have");
            let what = format!(
                "the lease {id} is paid by this account and was missing in the store, as after a restore from a backup; the \
                 node has adopted it"
            );
            let remedy = format!("look at it with `sublet ssh {id}`, or end it with `sublet close {id}`");
            self.core.raise(LEASE_ADOPTED, id, what, remedy)?;
            let reopen = |purchase: &mut Purchase| purchase.phase = BuyerPhase::Settled;
            if !self.core.store.restore(id.as_slice(), reopen)?
                && self.core.store.update(id.as_slice(), reopen)?.is_none()
            {
                self.core.store.put(&self.rebuilt(&lease)?)?;
            }
        }
        Ok(())
    }

    fn rebuilt(&self, lease: &ChainLease) -> Result<Purchase, EngineError> {
        let view = &lease.view;
        let order = Bid {
            buyer: view.buyer,
            settler: Address::ZERO,
            provider: view.provider,
            arbiter: Address::ZERO,
            spec: B256::ZERO,
            node: self.core.node,
            max_rate: view.rate,
            min_bond: 0,
            min_points: 0,
            duration: view.duration.max(MIN_DURATION_SECONDS),
            max_activate_within: 0,
            valid_until: 0,
            epoch: 0,
            salt: 0,
        };
        let signature = OrderSignature::from_bytes(NO_SIGNATURE).map_err(EngineError::input)?;
        let spec =
            Spec { unit: Resources::default(), units: 1, traits: Traits::default(), manifest: B256::ZERO };
        let own_key = std::fs::read_to_string(self.home.ssh_public_key()).map(|key| key.trim().to_owned());
        let manifest = Manifest { ssh_authorized_keys: own_key.into_iter().collect(), ..Manifest::default() };
        let mut purchase =
            Purchase::new(lease.id, Signed { order, signature, operator: None }, spec, manifest);
        // Whether its owner has stopped it is unknown, so this node does not judge it.
        purchase.policy.on_failure = OnFailure::Keep;
        Ok(Purchase { phase: BuyerPhase::Leased, adopted: true, ..purchase })
    }

    /// Records that an adopted lease is for storage.
    pub(super) fn note_storage(&self, id: B256) -> Result<(), EngineError> {
        self.machines.forget(&id);
        self.update(id, |purchase| {
            (purchase.spec.unit, purchase.trouble) = (sublet_market::storage::UNIT, None);
            purchase.manifest.hostname = Some(format!("storage-{}", alloy_primitives::hex::encode(&id[..3])));
        })
    }

    /// Asks the machine of an adopted lease for its name. The next poll asks again if it does not answer.
    pub(super) async fn learn_name(&self, id: B256, access: &Access) -> Result<(), EngineError> {
        let said = self.guest_at(id, access.clone()).run("cat /proc/sys/kernel/hostname").await;
        match said.map(|name| name.trim().to_owned()) {
            Ok(name) if check_host_name(&name).is_ok() => {
                self.update(id, |p| p.manifest.hostname = Some(name))
            }
            other => {
                tracing::debug!(lease = %id, ?other, "an adopted machine has not told its name");
                Ok(())
            }
        }
    }

    /// A lease that may be the machine called `name`, and that neither a deployment nor the owner has accounted for.
    pub fn unaccounted_for(&self, name: &str) -> Result<Option<B256>, EngineError> {
        if let Some(lease) = self.unknown_leases()?.first() {
            return Ok(Some(lease.id));
        }
        for purchase in self.core.store.all::<Purchase>()? {
            let may_be_it = purchase.manifest.hostname.as_deref().is_none_or(|called| called == name);
            if purchase.adopted
                && may_be_it
                && purchase.ending.is_none()
                && self.manager.managed(purchase.id)?.is_none()
                && self.core.is_unacknowledged(LEASE_ADOPTED, purchase.id)?
            {
                return Ok(Some(purchase.id));
            }
        }
        Ok(None)
    }
}

/// Refuses a lease of storage.
pub(super) fn require_machine(purchase: &Purchase) -> Result<(), EngineError> {
    if purchase.is_storage() { Err(LeaseError::IsStorage.into()) } else { Ok(()) }
}

/// Refuses what needs the terms of the original bid, or would be paid outside a job's budget.
pub fn require_terms(purchase: &Purchase) -> Result<(), EngineError> {
    require_machine(purchase)?;
    if purchase.pooled {
        return Err(LeaseError::IsPooled.into());
    }
    if !purchase.adopted {
        return Ok(());
    }
    Err(LeaseError::TermsUnknown { id: purchase.id }.into())
}
