//! Opens and closes ports of a machine during its lease.

use alloy_primitives::B256;
use sublet_core::{EngineError, error::AccessError, moves::inquire};
use sublet_market::{
    inquiry::{Inquiry, Reply},
    ports::{PortChange, PortSet},
};

use super::{Buyer, NET_PORT};

impl Buyer {
    /// Has the provider make the change, and returns the ports that are open then. After an error it may have been made all the
    /// same, and can be repeated.
    ///
    /// # Errors
    /// No such machine, it is migrating, it cannot have these ports, or its provider does not answer.
    pub async fn change_ports(&self, id: B256, change: &PortChange) -> Result<PortSet, EngineError> {
        let _turn = self.port_changes.lock(id).await;
        let (purchase, provider) = self.started(id).await?;
        let ports = change.apply(&purchase.open_ports()).map_err(EngineError::input)?;
        if purchase.net.is_some() && change.close.udp.contains(&NET_PORT) {
            return Err(AccessError::PortOfNetwork { port: NET_PORT }.into());
        }
        self.require_settled(id)?;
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
        self.update(id, |purchase| purchase.changed_ports = Some(ports.clone()))?;
        self.require_settled(id).map(|()| ports)
    }

    /// The bid for a migration has the ports of the moment at which it was posted.
    fn require_settled(&self, id: B256) -> Result<(), EngineError> {
        if self.handovers.has_destination(self, id)? {
            Err(AccessError::PortsWhileMigrating.into())
        } else {
            Ok(())
        }
    }
}
