//! Lets validators test the workers that run on this host.

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::TunnelRequest;
use sublet_p2p::TunnelStream;
use sublet_provider::hooks::{ProviderHook, Shown};

use super::{
    health::Exclusion,
    known::{Visit, Workers},
};
use crate::{
    confidential::{Confidential, WorkerHost, WorkerReports},
    uptime::UptimeService,
};

/// The applications service. On a host, an [`Orchestrator`](super::Orchestrator) keeps its workers.
pub struct Applications {
    pub uptime: Arc<UptimeService>,
    pub(crate) workers: Arc<Workers>,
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
    pub fn new(uptime: &Arc<UptimeService>, workers: Arc<Workers>, confidential: &Confidential) -> Arc<Self> {
        let (reports, confidential) = (Arc::clone(&confidential.reports), Arc::clone(&confidential.workers));
        Arc::new(Self { uptime: Arc::clone(uptime), workers, confidential, reports })
    }

    /// Which worker of this node is down, and why.
    #[must_use]
    pub fn down_worker(&self) -> Option<String> {
        self.workers.health().down_worker()
    }

    /// What else this node keeps failing to do for its application.
    #[must_use]
    pub fn host_failure(&self) -> Option<String> {
        self.workers.health().failure()
    }

    /// Why its application leaves this host out.
    #[must_use]
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.workers.health().exclusion
    }

    /// Whether early epochs keep this host from being paid, which the contracts of releases up to 0.2.0 allow.
    #[must_use]
    pub fn is_host_unpaid(&self) -> bool {
        self.workers.health().is_unpaid
    }

    /// The way to a worker of an application, if the request names one: anybody may try it while there is room, and a validator
    /// of its committee always.
    async fn visit_to_worker(&self, node: B256, request: &TunnelRequest, shown: &Shown) -> Option<Visit> {
        let workers = &self.workers;
        let drawn = match shown {
            Shown::Nothing => None,
            Shown::Pass(_) => return None,
            Shown::Voucher(voucher) => {
                let (slot, terms) = workers.committee_terms(request.lease)?;
                let validator = self.uptime.validator(node, voucher).await.ok()?;
                let is_drawn =
                    self.uptime.is_drawn_now((request.lease, slot), &terms, validator).await.ok()?;
                Some(is_drawn.then_some(validator)?)
            }
        };
        workers.visit(request, drawn)
    }
}
