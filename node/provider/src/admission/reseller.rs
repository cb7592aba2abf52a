//! The hook for resale.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::Connection;
use sublet_chain::Call;
use sublet_core::EngineError;
use sublet_market::{Accept, Decline, Signed};
use sublet_runtime::Jobs;
use sublet_store::Promise;

use super::{Admission, Request};
use crate::{commitments::Commitments, offers::Offers};

/// The service behind offers whose machines run at another provider.
#[async_trait]
pub trait Reseller: Send + Sync {
    /// Answers an ask for a resold machine.
    async fn sell(
        &self,
        admission: &Admission,
        request: Request,
        mandate: Option<Signed<Accept>>,
    ) -> Result<Signed<Accept>, Decline>;

    /// Whether one more machine may be resold.
    async fn check_share(
        &self,
        offers: &Offers,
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

    /// Called in every pass. `jobs` runs one transaction at a time for each lease.
    fn reconcile(self: Arc<Self>, jobs: &Arc<Jobs>) -> Result<(), EngineError>;
}
