//! One step for one address: tell its ingress, and record the answer.

use std::{sync::Arc, time::Duration};

use alloy_primitives::{B256, keccak256};
use sublet_buyer::check_open;
use sublet_core::{EngineError, error::AccessError, moves::inquire};
use sublet_market::{
    clean_text,
    function::FUNCTIONS,
    inquiry::{Inquiry, Reply},
    is_host,
    route::{GATEWAY, Route, RouteStatus},
};
use sublet_runtime::JobEnd;
use sublet_store::{GivenTicket, PublicAddress};
use tokio_util::sync::CancellationToken;

use super::{Addresses, error::AddressError, takes_routes};

/// Between two requests for an address that works. They restore a route that its ingress has lost.
const SERVED_PAUSE: Duration = Duration::from_secs(60);
/// Between two requests for one that waits for its machine, for DNS or for a certificate.
const WAITING_PAUSE: Duration = Duration::from_secs(10);
/// Seconds for which an address stays at a former provider's ingress that does not answer: enough for a restart.
const INGRESS_PATIENCE: u64 = 120;

impl Addresses {
    pub(super) async fn reconcile(self: Arc<Self>, label: String, stop: CancellationToken) -> JobEnd {
        let step = async {
            let _turn = self.turns.lock(keccak256(&label)).await;
            match self.find(&label)? {
                None => Ok(JobEnd::Done),
                Some(address) if address.ending => self.withdraw(&address).await.map(|()| JobEnd::Done),
                // The lease has its own alarms.
                Some(address)
                    if !address.route.is_function()
                        && self.buyer.purchases.running(address.route.lease).is_err() =>
                {
                    Ok(JobEnd::Later(WAITING_PAUSE))
                }
                Some(address) => self.register(&address).await.map(|status| {
                    JobEnd::Later(if status.problem.is_some() { WAITING_PAUSE } else { SERVED_PAUSE })
                }),
            }
        };
        stop.run_until_cancelled(step).await.map_or(JobEnd::Done, |end| end.unwrap_or(JobEnd::Failed))
    }

    /// Has an ingress serve the address, and records how that went. The caller has the address's turn.
    pub(super) async fn register(&self, address: &PublicAddress) -> Result<RouteStatus, EngineError> {
        let served = Box::pin(self.choose_and_ask(address)).await;
        let now = self.core.now();
        let mut new = address.clone();
        match &served {
            Ok(served) => (new.served, new.failure) = (Some(served.clone()), None),
            Err(error) => {
                new.failure = Some((address.failure.as_ref().map_or(now, |it| it.0), error.to_string()))
            }
        }
        if let Some((before, old)) = &address.served
            && let Ok((_, status)) = &served
            // Its owner knows of a change that it has ordered.
            && address.via.is_none_or(|via| via == *before)
            && old.host != status.host
        {
            let name = &address.route.label;
            let remedy = match &address.route.domain {
                Some(domain) => format!("point the DNS record of {domain} to {}", status.host),
                None => "update what points to the old address".to_owned(),
            };
            let what = format!("the address {name} is now {}", status.url(&status.host));
            self.core.report_addresses(address.route.lease, what, remedy)?;
        }
        if new != *address {
            self.core.store.update::<PublicAddress>(address.route.label.as_bytes(), |stored| {
                (stored.served, stored.failure) = (new.served, new.failure);
            })?;
        }
        let (ingress, status) = served?;
        if let Err(error) = self.release_all(&address.route.label, Some(ingress)).await {
            tracing::debug!(%error, "an earlier ingress keeps a route until the next request");
        }
        Ok(status)
    }

    /// The ingress is the one that the owner has chosen, else the last one while it takes the route, else the provider's.
    async fn choose_and_ask(&self, address: &PublicAddress) -> Result<(B256, RouteStatus), EngineError> {
        if let Some(via) = address.via.filter(|_| address.route.is_function()) {
            return Ok((via, self.ask(address, via, via).await?));
        }
        let (purchase, provider) = self.buyer.purchases.running(address.route.lease)?;
        check_open(&purchase, address.route.port)?;
        let has_ingress = takes_routes(&purchase);
        let may_move = address.via.is_none() && has_ingress;
        let last = address.served.as_ref().filter(|(_, status)| status.is_gateway).map(|(node, _)| *node);
        let first = address.via.or(last).unwrap_or(provider);
        if first == provider && !has_ingress {
            return Err(AddressError::NoIngress.into());
        }
        let is_patient = address
            .failure
            .as_ref()
            .is_none_or(|(since, _)| self.core.now() < since.saturating_add(INGRESS_PATIENCE));
        match self.ask(address, first, provider).await {
            Err(error) if may_move && first != provider && !(error.is_passing() && is_patient) => {
                Ok((provider, self.ask(address, provider, provider).await.map_err(|_| error)?))
            }
            asked => Ok((first, asked?)),
        }
    }

    async fn ask(
        &self,
        address: &PublicAddress,
        ingress: B256,
        provider: B256,
    ) -> Result<RouteStatus, EngineError> {
        let mut route = address.route.clone();
        if !address.asked.contains(&ingress) {
            self.core.store.update::<PublicAddress>(route.label.as_bytes(), |it| it.asked.push(ingress))?;
        }
        if ingress != provider {
            route.ticket =
                Some(self.buyer.ports.lasting_ticket(route.lease, route.port, ingress).await?.text);
        }
        let inquiry = if route.is_function() {
            Inquiry::Function { route, voucher: self.buyer.tunnels.others.voucher().await? }
        } else {
            Inquiry::Route(route)
        };
        match self.tell(ingress, address.route.lease, &inquiry).await? {
            Reply::Route(mut status) if is_host(&status.host) => {
                status.problem = status.problem.as_deref().map(clean_text);
                Ok(status)
            }
            other => Err(AddressError::Refused {
                why: other.to_string(),
                wanted: if address.route.is_function() { FUNCTIONS } else { GATEWAY },
            }
            .into()),
        }
    }

    async fn tell(&self, ingress: B256, lease: B256, inquiry: &Inquiry) -> Result<Reply, EngineError> {
        match inquire(&self.core, ingress, lease, inquiry).await {
            Ok((reply @ Reply::NotNow(_), _)) => {
                Err(AddressError::Unavailable { why: reply.to_string() }.into())
            }
            Ok((reply, _)) => Ok(reply),
            Err(EngineError::Access(AccessError::PeerUnreachable { why })) => {
                Err(AddressError::Unavailable { why }.into())
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes an address once its ingress cannot serve it any more. The caller has the address's turn.
    pub(super) async fn withdraw(&self, address: &PublicAddress) -> Result<(), EngineError> {
        self.release_all(&address.route.label, None).await?;
        Ok(self.core.store.remove::<PublicAddress>(address.route.label.as_bytes())?)
    }

    async fn release_all(&self, label: &str, except: Option<B256>) -> Result<(), EngineError> {
        let Some(PublicAddress { route, asked, .. }) = self.find(label)? else { return Ok(()) };
        // One that cannot be notified must not keep the route at the others.
        let mut outcome = Ok(());
        for ingress in asked.into_iter().filter(|ingress| Some(*ingress) != except) {
            let released = Box::pin(self.release(&route, ingress)).await;
            if released.is_ok() {
                self.core
                    .store
                    .update::<PublicAddress>(label.as_bytes(), |it| it.asked.retain(|one| *one != ingress))?;
            }
            outcome = outcome.and(released);
        }
        outcome
    }

    /// Takes a route from an ingress. Only the machine's own provider must confirm that: any other loses its ticket.
    async fn release(&self, route: &Route, ingress: B256) -> Result<(), EngineError> {
        let tickets = self.buyer.ports.tickets(route.lease).unwrap_or_default();
        for ticket in tickets.into_iter().filter(|ticket| is_for(ticket, route, ingress)) {
            self.buyer.ports.unshare(route.lease, ticket.number).await?;
        }
        let notified =
            self.tell(ingress, route.lease, &Inquiry::RemoveRoute { label: route.label.clone() }).await;
        let is_provider =
            self.buyer.purchases.running(route.lease).is_ok_and(|(_, provider)| provider == ingress);
        if is_provider { notified.map(drop) } else { Ok(()) }
    }
}

fn is_for(ticket: &GivenTicket, route: &Route, ingress: B256) -> bool {
    (ticket.guest, ticket.port, ticket.until) == (ingress, route.port, 0)
}
