//! Adopts leases that the chain shows as this node's and that its store does not have, as after a restore from a backup.
//!
//! The chain has only hashes of the bid's private parts. The rebuilt record is enough to log in, top up and close. The machine
//! is asked for its name, by which a deployment recognises it.

use alloy_primitives::{Address, B256};
use sublet_base::{
    home::Home,
    phase::{BuyerPhase, OnFailure},
};
use sublet_core::{EngineError, incidents::LEASE_ADOPTED};
use sublet_market::{
    Bid, LeaseState, Manifest, OrderSignature, Resources, Signed, Spec, Traits, limits::MIN_DURATION_SECONDS,
};
use sublet_store::{ChainLease, Purchase};

use super::Purchases;

/// Has the form of a signature and is nobody's: the rebuilt bid is never sent.
const NO_SIGNATURE: [u8; 65] = [27; 65];

impl Purchases {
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

    pub(crate) fn adopt_unknown_leases(&self, home: &Home) -> Result<(), EngineError> {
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
                self.core.store.put(&self.rebuilt(&lease, home)?)?;
            }
        }
        Ok(())
    }

    fn rebuilt(&self, lease: &ChainLease, home: &Home) -> Result<Purchase, EngineError> {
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
        let own_key = std::fs::read_to_string(home.ssh_public_key()).map(|key| key.trim().to_owned());
        let manifest = Manifest { ssh_authorized_keys: own_key.into_iter().collect(), ..Manifest::default() };
        let mut purchase =
            Purchase::new(lease.id, Signed { order, signature, operator: None }, spec, manifest);
        // Whether its owner has stopped it is unknown, so this node does not judge it.
        purchase.policy.on_failure = OnFailure::Keep;
        Ok(Purchase { phase: BuyerPhase::Leased, adopted: true, ..purchase })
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
