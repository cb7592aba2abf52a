//! How services take part in the provider's decisions. The provider names no service.

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use sublet_adapter::{Connection, InstanceState, LeaseOrder};
use sublet_chain::Call;
use sublet_market::{
    Accept, Bid, Decline, Manifest, MoveProgress, Offer, Pass, Signed, Traits, TunnelRefusal, TunnelRequest,
    Usage, Voucher,
};
use sublet_p2p::TunnelStream;
use sublet_store::Promise;

use super::{Provider, ask::Request, commitments::Commitments, step::Step};
use crate::EngineError;

/// By what right somebody comes who does not say that the lease is his own node's.
pub(crate) enum Shown {
    Nothing,
    Pass(Pass),
    Voucher(Voucher),
}

/// What a provider has measured.
#[async_trait]
pub(crate) trait Readings: Sync {
    /// What the machine has used since its lease began.
    async fn usage(&self, lease: B256) -> Result<Usage, EngineError>;

    /// The bytes through its tunnels since the last call.
    fn take_tunnel_bytes(&self, lease: B256) -> u64;
}

/// Every hook is asked. By default it has nothing to add.
#[async_trait]
pub(crate) trait ProviderHook: Send + Sync {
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

/// The service that carries machines to and from other providers.
#[async_trait]
pub(crate) trait Transfers: Send + Sync {
    /// The next step for a paid machine, if it is leaving. `now` is chain time.
    fn while_leaving(&self, promise: &Promise, instance: Option<&InstanceState>, now: u64) -> Option<Step>;

    /// How far a machine's copy is.
    fn progress(&self, lease: B256) -> Option<MoveProgress>;

    /// Brings the machine here from its source.
    async fn fetch(&self, provider: &Provider, lease: B256) -> Result<(), EngineError>;

    /// Called before a machine that has arrived is started.
    async fn ready_to_start(&self, provider: &Provider, lease: B256) -> Result<(), EngineError>;

    /// Starts the billing of a machine that has arrived.
    async fn activate(&self, provider: &Provider, lease: B256) -> Result<(), EngineError>;

    /// Packs a stopped machine for its destination.
    async fn pack(&self, provider: &Provider, lease: B256) -> Result<(), EngineError>;

    /// Lets a machine run here again that has not begun at its destination.
    async fn take_back(&self, provider: &Provider, lease: B256) -> Result<(), EngineError>;

    /// Called in every pass, with the open promises.
    fn tend(&self, provider: &Arc<Provider>, open: &[Promise]) -> Result<(), EngineError>;
}

/// The service behind offers whose machines run at another provider.
#[async_trait]
pub(crate) trait Reseller: Send + Sync {
    /// Answers an ask for a resold machine.
    async fn sell(
        &self,
        provider: &Provider,
        request: Request,
        mandate: Option<Signed<Accept>>,
    ) -> Result<Signed<Accept>, Decline>;

    /// Whether one more machine may be resold.
    async fn check_share(
        &self,
        provider: &Provider,
        request: &Request,
        commitments: &Commitments,
    ) -> Result<(), Decline>;

    /// The call that opens both leases, unless the host's accept has lapsed.
    fn settlement_of(&self, promise: Promise, mandate: Signed<Accept>) -> Result<Option<Call>, EngineError>;

    /// Records the transaction that has opened both leases.
    fn note_bought(&self, lease: B256, tx: B256) -> Result<(), EngineError>;

    /// Gives up what was bought for a lease.
    fn release(&self, lease: B256) -> Result<(), EngineError>;

    /// A stream to the machine's host, for the lease's buyer to seal.
    async fn open_host(&self, lease: B256) -> Result<Connection, EngineError>;

    /// Called in every pass.
    fn tend(self: Arc<Self>, provider: &Provider) -> Result<(), EngineError>;
}

/// All that services hook into a provider.
pub(crate) struct Hooks {
    pub(crate) hooks: Vec<Arc<dyn ProviderHook>>,
    pub(crate) transfers: Box<dyn Transfers>,
    pub(crate) reseller: Arc<dyn Reseller>,
}
