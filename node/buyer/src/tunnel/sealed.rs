//! The way to a machine that is sublet: through its provider's node to that of its host, encrypted from end to end.
//!
//! Who the host is, the chain says: both leases were opened by one transaction. The host tells which ssh host key the machine
//! has and what it was made by, so the provider in between can neither pose as the machine nor order it with a key of its own.
//!
//! Who sublets goes the same way to what it has bought: it does not stand by a machine that its buyer cannot reach.

use std::{io, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_adapter::Connection;
use sublet_core::{EngineError, error::AccessError};
use sublet_market::{Access, MarketEvent, Offer, Signed, TunnelRequest, TunnelTarget, tunnel::Hosted};
use sublet_p2p::{TunnelStream, seal};
use sublet_store::{ChainLease, Host, Purchase, is_sublet};
use tokio::{io::AsyncReadExt as _, time::timeout};

use super::{Tunnels, ask_on};
use crate::mandates::offer_of;

/// For the handshake and what the host says: two round trips through the provider.
const SEALED_WITHIN: Duration = Duration::from_secs(15);

/// The one lease that `provider` has bought, by the events of a transaction.
fn bought_by(provider: Address, events: &[MarketEvent]) -> Option<Host> {
    let mut bought = events.iter().filter_map(|event| match *event {
        MarketEvent::LeaseOpened { id, buyer, provider_node, .. } if buyer == provider => {
            Some(Host { node: provider_node, lease: id })
        }
        _ => None,
    });
    bought.next().filter(|_| bought.next().is_none())
}

fn cheated(how: &str) -> EngineError {
    AccessError::DishonestReseller { how: how.to_owned() }.into()
}

impl Tunnels {
    /// Where the machine of a lease of ours runs, if it is sublet.
    ///
    /// # Errors
    /// The chain does not answer, or names no host.
    pub(super) async fn host_of(&self, lease: &ChainLease) -> Result<Option<(Host, Purchase)>, EngineError> {
        let Some(purchase) = self.core.store.find::<Purchase>(lease.id.as_slice())? else { return Ok(None) };
        let partner = lease.provider_node().filter(|_| purchase.serves.is_some());
        if let Some(host) = purchase.host.or(partner.map(|node| Host { node, lease: lease.id })) {
            return Ok(Some((host, purchase)));
        }
        let says_so = |offer: &Signed<Offer>| is_sublet(&offer.order.traits);
        // Each stream asks, and which offer was taken is found by hashing them.
        let is_sublet = purchase.offer.iter().chain(&purchase.mandated).any(says_so)
            && offer_of(&purchase, lease, &self.core.chain.domain()).as_ref().is_some_and(says_so);
        let Some(settlement) = lease.opening().filter(|_| is_sublet) else { return Ok(None) };
        let events = self.core.chain.history().opened_by(settlement).await?;
        let host = bought_by(lease.view.provider, &events);
        let host = host.ok_or_else(|| cheated("has not shown on the chain whose it is"))?;
        self.core.store.update::<Purchase>(lease.id.as_slice(), |purchase| purchase.host = Some(host))?;
        Ok(Some((host, purchase)))
    }

    /// A stream to what `target` names of a sublet machine, through the node of its `provider`.
    pub(super) async fn open_sealed(
        &self,
        provider: B256,
        (host, purchase): &(Host, Purchase),
        target: TunnelTarget,
    ) -> Result<Connection, EngineError> {
        let (mut stream, _) = self.reach_host(provider, host, purchase).await?;
        ask_on(&mut stream, &TunnelRequest { lease: host.lease, target }.to_bytes())
            .await?
            .ok_or_else(|| EngineError::from(AccessError::HostClosedStream))?;
        Ok(stream)
    }

    /// Fails unless the host of a sublet machine knows the host key that its `provider` has named.
    pub(crate) async fn check_access(
        &self,
        provider: B256,
        lease: &ChainLease,
        access: &Access,
    ) -> Result<(), EngineError> {
        let Some((host, purchase)) = self.host_of(lease).await? else { return Ok(()) };
        if purchase.access.as_ref().is_some_and(|known| known.host_key == access.host_key) {
            return Ok(());
        }
        let (_, said) = self.reach_host(provider, &host, &purchase).await?;
        if said.host_key != expected(&access.host_key, &purchase)?.host_key {
            return Err(cheated("names another ssh host key than its host does"));
        }
        Ok(())
    }

    /// A stream on which the host of a lease's machine waits for a handshake.
    pub(super) async fn open_to_seal(
        &self,
        provider: B256,
        lease: B256,
    ) -> Result<TunnelStream, EngineError> {
        let request = TunnelRequest { lease, target: TunnelTarget::Sealed };
        self.open_with(provider, lease, &request.to_bytes()).await
    }

    /// A sealed stream to the host, who has made the machine by this node's manifest.
    async fn reach_host(
        &self,
        provider: B256,
        host: &Host,
        purchase: &Purchase,
    ) -> Result<(Connection, Hosted), EngineError> {
        let stream = self.open_to_seal(provider, purchase.id).await?;
        let greeted = async {
            let mut stream = seal(host.node, host.lease, stream).await?;
            let mut said = Hosted { host_key: B256::ZERO, manifest: B256::ZERO };
            stream.read_exact(said.host_key.as_mut_slice()).await?;
            stream.read_exact(said.manifest.as_mut_slice()).await?;
            Ok::<_, io::Error>((Box::new(stream), said))
        };
        let greeted = timeout(SEALED_WITHIN, greeted).await.unwrap_or_else(|late| Err(late.into()));
        let (stream, said) =
            greeted.map_err(|error| AccessError::HostUnreachable { error: error.to_string() })?;
        // A host that has lost its store has said it before.
        let is_forgotten = said.manifest.is_zero() && purchase.reached;
        if !is_forgotten && said.manifest != expected("", purchase)?.manifest {
            return Err(cheated("has ordered it with other keys, data or ports than this node asked for"));
        }
        Ok((stream, said))
    }
}

fn expected(host_key: &str, purchase: &Purchase) -> Result<Hosted, EngineError> {
    Hosted::of(host_key, &purchase.manifest).map_err(EngineError::input)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(id: u8, buyer: Address) -> MarketEvent {
        let (id, none) = (B256::repeat_byte(id), B256::ZERO);
        MarketEvent::LeaseOpened {
            id,
            buyer,
            provider: Address::ZERO,
            offer: none,
            buyer_node: none,
            provider_node: !id,
            rate: 1,
            duration: 300,
            max_duration: 300,
            bond_seconds: 0,
            activate_by: 0,
            burn: false,
        }
    }

    #[test]
    fn a_settlement_names_one_host_or_none() {
        let (provider, tenant) = (Address::repeat_byte(1), Address::repeat_byte(2));
        let (sold, bought, decoy) = (opened(1, tenant), opened(2, provider), opened(3, provider));
        let lease = B256::repeat_byte(2);
        assert_eq!(bought_by(provider, &[bought.clone(), sold.clone()]), Some(Host { node: !lease, lease }));
        assert_eq!(bought_by(provider, std::slice::from_ref(&sold)), None);
        assert_eq!(bought_by(provider, &[decoy, bought, sold]), None);
    }
}
