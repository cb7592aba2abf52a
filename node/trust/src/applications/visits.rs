//! Lets validators test the workers that run on this host.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_market::TunnelRequest;
use sublet_p2p::TunnelStream;
use sublet_provider::hooks::{ProviderHook, Shown};

use super::{
    health::Health,
    known::{Visit, Workers},
    notices::Notices,
    unfit::Fitness,
};
use crate::{
    confidential::{Confidential, WorkerHost, WorkerReports},
    uptime::UptimeService,
};

/// The applications service. On a host, an [`Orchestrator`](super::Orchestrator) keeps its workers.
pub struct Applications {
    /// Whether this host can run its workers.
    pub fitness: Fitness,
    /// What its application tells this host.
    pub notices: Notices,
    pub(super) health: Mutex<Health>,
    pub(super) uptime: Arc<UptimeService>,
    pub(super) workers: Arc<Workers>,
    pub(super) confidential: Arc<WorkerHost>,
    pub(super) reports: Arc<WorkerReports>,
}

#[async_trait]
impl ProviderHook for Applications {
    async fn intercept(
        &self,
        node: B256,
        request: &TunnelRequest,
        shown: &Shown,
        stream: TunnelStream,
    ) -> Option<TunnelStream> {
        let Some(visit) = self.visit_to_worker(node, request, shown).await else { return Some(stream) };
        visit.answer(&self.uptime.core, &self.reports, stream).await;
        None
    }
}

impl Applications {
    /// `workers` also receives the attestations that `uptime` hears of them.
    pub fn new(uptime: &Arc<UptimeService>, workers: Arc<Workers>, confidential: &Confidential) -> Arc<Self> {
        Arc::new(Self {
            fitness: Fitness::new(Arc::clone(&uptime.core)),
            notices: Notices::default(),
            health: Mutex::default(),
            uptime: Arc::clone(uptime),
            workers,
            confidential: Arc::clone(&confidential.workers),
            reports: Arc::clone(&confidential.reports),
        })
    }

    /// Which worker of this node is down, and why.
    #[must_use]
    pub fn down_worker(&self) -> Option<String> {
        self.health.lock().down_worker()
    }

    /// What else this node keeps failing to do for its application.
    #[must_use]
    pub fn host_failure(&self) -> Option<String> {
        self.health.lock().failure()
    }

    /// Why no host can run a group of confidential workers. The other groups run.
    #[must_use]
    pub fn unsealed_group(&self) -> Option<String> {
        self.health.lock().unsealed.clone()
    }

    /// Whether early epochs keep this host from being paid, which the contracts of releases up to 0.2.0 allow.
    #[must_use]
    pub fn is_host_unpaid(&self) -> bool {
        self.health.lock().is_unpaid
    }

    /// The way to a worker of an application, if the request names one: anybody may try it while there is room, and a validator
    /// of its committee always.
    async fn visit_to_worker(&self, node: B256, request: &TunnelRequest, shown: &Shown) -> Option<Visit> {
        let drawn = match shown {
            Shown::Nothing => None,
            Shown::Pass(_) => return None,
            Shown::Voucher(voucher) => {
                let terms = self.workers.committee_terms(request.lease)?;
                let validator = self.uptime.registry.validator(node, voucher).await.ok()?;
                let is_drawn =
                    self.uptime.registry.is_drawn_now(request.lease, &terms, validator).await.ok()?;
                Some(is_drawn.then_some(validator)?)
            }
        };
        self.workers.visit(request, drawn)
    }
}
