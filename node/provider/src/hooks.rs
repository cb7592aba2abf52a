//! How services take part in the provider's decisions. The provider names no service.

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use sublet_adapter::LeaseOrder;
use sublet_core::EngineError;
use sublet_market::{
    Bid, Decline, Manifest, Offer, Pass, Traits, TunnelRefusal, TunnelRequest, Usage, Voucher,
};
use sublet_p2p::TunnelStream;

/// By what right somebody comes who does not say that the lease is his own node's.
pub enum Shown {
    /// It comes as the buyer's node.
    Nothing,
    /// A guest's ticket.
    Pass(Pass),
    /// Proof of the account that it speaks for.
    Voucher(Voucher),
}

/// What a provider has measured.
#[async_trait]
pub trait Readings: Sync {
    /// What the machine has used since its lease began.
    async fn usage(&self, lease: B256) -> Result<Usage, EngineError>;

    /// The bytes through its tunnels since the last call.
    fn take_tunnel_bytes(&self, lease: B256) -> u64;
}

/// Every hook is asked. By default it has nothing to add.
#[async_trait]
pub trait ProviderHook: Send + Sync {
    /// Checks and completes the traits of a new offer.
    async fn offer_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        Ok(traits)
    }

    /// Whether an image's earlier trial boot still counts.
    fn trial_stands(&self, _image: &str) -> bool {
        true
    }

    /// Completes the manifest of a trial machine.
    async fn prepare_trial(&self, _manifest: &mut Manifest) -> Result<(), EngineError> {
        Ok(())
    }

    /// Examines a trial machine that has booted, in the place of a login. `None` leaves it to others.
    async fn examine_trial(&self, _order: &LeaseOrder) -> Option<Result<(), EngineError>> {
        None
    }

    /// Called before offers are announced.
    fn announcing(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// May decline a buyer.
    async fn admit(&self, _buyer: Address) -> Result<(), Decline> {
        Ok(())
    }

    /// May decline a bid for an offer.
    async fn admit_to(&self, _offer: &Offer, _bid: &Bid) -> Result<(), Decline> {
        Ok(())
    }

    /// Serves a stream that is meant for the service, or gives it back.
    async fn intercept(
        &self,
        _node: B256,
        _request: &TunnelRequest,
        _shown: &Shown,
        stream: TunnelStream,
    ) -> Option<TunnelStream> {
        Some(stream)
    }

    /// The account for which a peer may probe this lease's machine now. Without a lease: may try units for free.
    async fn inspector(
        &self,
        _node: B256,
        _voucher: &Voucher,
        _lease: Option<B256>,
    ) -> Result<Option<Address>, TunnelRefusal> {
        Ok(None)
    }

    /// Called before a machine migrates or, with `is_last`, is removed. Returns the digest of the service's record of it.
    async fn checkpoint(
        &self,
        _readings: &dyn Readings,
        _lease: B256,
        _is_last: bool,
    ) -> Result<Option<B256>, EngineError> {
        Ok(None)
    }
}
