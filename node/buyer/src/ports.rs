//! Letting others reach ports of a machine: single nodes by tickets, everybody by its provider's ingress.
//!
//! A ticket is signed here and needs nobody's consent. That it is withdrawn is on disk before the provider is told, and is
//! said again at each poll of the machine until the provider has confirmed it.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_adapter::support::LeaseLocks;
use sublet_base::home::Home;
use sublet_core::{Core, EngineError, error::AccessError, moves::inquire, node_key, random};
use sublet_market::{
    Pass, PortAction, PublishedPort, Ticket, TradeRequest, TradeResponse,
    inquiry::{Inquiry, Reply},
    limits::SSH_PORT,
    ports::{PortChange, PortSet},
};
use sublet_p2p::peer_id;
use sublet_store::{GivenTicket, Purchase};

use crate::{
    orders::{OrderError, send_order},
    purchases::Purchases,
};

/// The UDP port that a machine needs open to join a private network.
pub const NET_PORT: u16 = 51_820;
/// Tickets of one lease that hold at a time.
const MAX_TICKETS: usize = 64;

/// Refuses a TCP port that is not among the machine's open ones.
pub fn check_open(purchase: &Purchase, port: u16) -> Result<(), AccessError> {
    if purchase.open_ports().tcp.contains(&port) { Ok(()) } else { Err(AccessError::PortClosed { port }) }
}

/// Why a ticket's withdrawal must be repeated.
#[derive(Debug, thiserror::Error)]
enum WithdrawalError {
    #[error(transparent)]
    Provider(#[from] OrderError),
    #[error(transparent)]
    Store(#[from] EngineError),
}

/// Opens, shares and publishes the ports of machines.
pub struct Ports {
    core: Arc<Core>,
    home: Home,
    purchases: Arc<Purchases>,
    /// One change of ports at a time for each machine.
    changes: LeaseLocks,
}

impl Ports {
    pub(crate) fn new(core: &Arc<Core>, home: &Home, purchases: &Arc<Purchases>) -> Self {
        Self {
            core: core.clone(),
            home: home.clone(),
            purchases: purchases.clone(),
            changes: LeaseLocks::default(),
        }
    }

    /// Signs a ticket by which the node `guest` reaches a port of a running lease's machine, for some seconds or as long as
    /// the lease lasts.
    ///
    /// # Errors
    /// No such machine or port, or a key that is no node's.
    pub async fn share(
        &self,
        id: B256,
        port: u16,
        guest: B256,
        seconds: Option<u32>,
    ) -> Result<GivenTicket, EngineError> {
        let (purchase, provider) = self.purchases.started(id).await?;
        if port != SSH_PORT {
            check_open(&purchase, port)?;
        }
        peer_id(guest).map_err(EngineError::input)?;
        if [self.core.node, provider].contains(&guest) {
            return Err(AccessError::NeedsNoTicket.into());
        }
        let now = self.core.now();
        let number = u64::from_be_bytes(random()?);
        let until = seconds.map_or(0, |seconds| now.saturating_add(u64::from(seconds)));
        let signature = node_key::sign(&self.home, &Pass::signed(number, until, id, port, guest))?.0;
        let ticket = Ticket { lease: id, provider, port, pass: Pass { number, until, signature } };
        let given = GivenTicket::new(&ticket, guest);
        let mut has_room = false;
        self.purchases.update(id, |purchase| {
            purchase.tickets.retain(|one| one.until == 0 || one.until > now);
            has_room = purchase.tickets.len() < MAX_TICKETS;
            if has_room {
                purchase.tickets.push(given.clone());
            }
        })?;
        if has_room {
            return Ok(given);
        }
        Err(AccessError::TooManyTickets { max: MAX_TICKETS }.into())
    }

    /// A guest's ticket without an end, which is signed if there is none yet.
    pub async fn lasting_ticket(&self, id: B256, port: u16, guest: B256) -> Result<GivenTicket, EngineError> {
        match self.tickets(id)?.into_iter().find(|it| (it.guest, it.port, it.until) == (guest, port, 0)) {
            Some(ticket) => Ok(ticket),
            None => self.share(id, port, guest, None).await,
        }
    }

    /// The tickets to a lease's machine that hold.
    ///
    /// # Errors
    /// No such lease.
    pub fn tickets(&self, id: B256) -> Result<Vec<GivenTicket>, EngineError> {
        let now = self.core.now();
        let all = self.purchases.running(id)?.0.tickets.into_iter();
        Ok(all.filter(|one| !one.withdrawn && (one.until == 0 || one.until > now)).collect())
    }

    /// Makes a ticket void; streams that it led in end.
    ///
    /// # Errors
    /// No such ticket. Where its provider cannot be reached now, it is told once it can.
    pub async fn unshare(&self, id: B256, number: u64) -> Result<(), EngineError> {
        let (purchase, provider) = self.purchases.running(id)?;
        if !purchase.tickets.iter().any(|one| one.number == number) {
            return Err(AccessError::NoTicket { number, id }.into());
        }
        self.purchases.update(id, |purchase| {
            for ticket in purchase.tickets.iter_mut().filter(|one| one.number == number) {
                ticket.withdrawn = true;
            }
        })?;
        let sent = self.send_withdrawal(id, provider, number).await;
        sent.map_err(|why| AccessError::WithdrawalPending { why: why.to_string() }.into())
    }

    async fn send_withdrawal(&self, lease: B256, provider: B256, number: u64) -> Result<(), WithdrawalError> {
        let order = TradeRequest::Ports { lease, action: PortAction::Withdraw(number) };
        send_order(&self.core, provider, order).await?;
        Ok(self.purchases.update(lease, |purchase| purchase.tickets.retain(|one| one.number != number))?)
    }

    /// Says again which tickets are void, if the provider has not heard it.
    pub(super) async fn repeat_withdrawals(&self, purchase: &Purchase, provider: B256) {
        for ticket in purchase.tickets.iter().filter(|one| one.withdrawn) {
            if let Err(why) = self.send_withdrawal(purchase.id, provider, ticket.number).await {
                tracing::debug!(lease = %purchase.id, %why, "the provider was not told that a ticket is void");
                return;
            }
        }
    }

    /// Publishes ports of a machine, or takes that back, and gives those that everybody reaches then.
    ///
    /// # Errors
    /// No such machine, or why its provider does not do it.
    pub async fn publish(&self, id: B256, action: PortAction) -> Result<Vec<PublishedPort>, EngineError> {
        let (_, provider) = self.purchases.started(id).await?;
        match send_order(&self.core, provider, TradeRequest::Ports { lease: id, action }).await? {
            TradeResponse::Ports(all) => Ok(all),
            _ => Err(AccessError::ProviderAnswerInvalid.into()),
        }
    }

    /// See [`Buyer::change_ports`](crate::Buyer::change_ports).
    pub(crate) async fn change(
        &self,
        id: B256,
        change: &PortChange,
        is_migrating: impl Fn() -> Result<bool, EngineError>,
    ) -> Result<PortSet, EngineError> {
        // The bid for a migration has the ports of the moment at which it was posted.
        let require_settled = || {
            if is_migrating()? { Err(EngineError::from(AccessError::PortsWhileMigrating)) } else { Ok(()) }
        };
        let _turn = self.changes.lock(id).await;
        let (purchase, provider) = self.purchases.started(id).await?;
        let ports = change.apply(&purchase.open_ports()).map_err(EngineError::input)?;
        if purchase.net.is_some() && change.close.udp.contains(&NET_PORT) {
            return Err(AccessError::PortOfNetwork { port: NET_PORT }.into());
        }
        require_settled()?;
        match inquire(&self.core, provider, id, &Inquiry::Ports { lease: id, change: change.clone() }).await {
            Ok((Reply::Noted, _)) => {}
            Ok((why @ Reply::NotNow(_), _)) => {
                return Err(AccessError::ProviderBusy { why: why.to_string() }.into());
            }
            Ok((why, _)) => return Err(AccessError::ProviderRefuses { why: why.to_string() }.into()),
            Err(EngineError::Access(AccessError::PeerUnreachable { why })) => {
                return Err(AccessError::PortsUnconfirmed { why }.into());
            }
            Err(error) => return Err(error),
        }
        self.purchases.update(id, |purchase| purchase.changed_ports = Some(ports.clone()))?;
        require_settled().map(|()| ports)
    }
}
