//! What the buyer of a machine wants of its ports: opened or closed, published to everybody, or a ticket withdrawn.

use std::collections::HashSet;

use alloy_primitives::B256;
use sublet_market::{
    Decline, DeclineCode, PortAction, PublishedPort,
    limits::SSH_PORT,
    ports::{MAX_PUBLISHED, PortChange},
};
use sublet_store::{OpenPorts, Promise, PublicWay, Publication};

use super::Ingress;
use crate::{
    declines::{adapter_decline, busy, decline},
    promises,
};

/// Numbers of withdrawn tickets that are kept for one lease: far more than its buyer's node gives out at a time.
const MAX_WITHDRAWN: usize = 1_024;

fn unable(why: &str) -> Decline {
    decline(DeclineCode::Unable, why)
}

impl Ingress {
    /// Does what the peer that the bid names wants with its machine's ports, and gives those that are published then.
    ///
    /// # Errors
    /// Whose machine it is not, or why that cannot be had here.
    pub async fn set_ports(
        &self,
        node: B256,
        lease: B256,
        action: PortAction,
    ) -> Result<Vec<PublishedPort>, Decline> {
        // One at a time, so that no two machines get one public port, and none more than its share.
        let _turn = self.turn.lock().await;
        let promise = promises::running(&self.core.store, node, lease)?;
        match action {
            PortAction::List => return Ok(self.published(&promise.ports)),
            PortAction::Publish { port, by_name } => self.publish(&promise, port, by_name).await?,
            PortAction::Unpublish(port) => {
                self.update_ports(lease, |ports| ports.published.retain(|one| one.port != port))?;
            }
            PortAction::Withdraw(number) => self.withdraw(&promise, number)?,
        }
        self.wake();
        let promise = promises::running(&self.core.store, node, lease)?;
        Ok(self.published(&promise.ports))
    }

    /// Opens and closes ports for the peer that the bid names. A closed port is no longer published, and its streams end.
    ///
    /// # Errors
    /// Whose machine it is not, or why it cannot have these ports.
    pub async fn change_ports(&self, node: B256, lease: B256, change: &PortChange) -> Result<(), Decline> {
        let after = |promise: &Promise| {
            change.apply(&promise.open_ports()).map_err(|error| unable(&error.to_string()))
        };
        promises::running(&self.core.store, node, lease)?;
        let _machine = self.port_changes.lock(lease).await;
        after(&promises::running(&self.core.store, node, lease)?)?;
        let changed = async { self.adapter.capabilities().port_changes()?.change_ports(lease, change).await };
        changed.await.map_err(|error| adapter_decline(&error))?;
        // Only now: all machines share this turn, and a backend may be slow.
        let _turn = self.turn.lock().await;
        let open = after(&promises::running(&self.core.store, node, lease)?)?;
        self.update_ports(lease, |ports| {
            ports.published.retain(|one| !change.close.tcp.contains(&one.port));
            ports.changed = Some(open);
        })?;
        self.wake();
        Ok(())
    }

    fn published(&self, ports: &OpenPorts) -> Vec<PublishedPort> {
        let one =
            |Publication { port, way }: &Publication| PublishedPort { port: *port, at: self.place(way) };
        ports.published.iter().take(MAX_PUBLISHED).map(one).collect()
    }

    fn update_ports(&self, lease: B256, change: impl FnOnce(&mut OpenPorts)) -> Result<(), Decline> {
        promises::update(&self.core.store, lease, |promise| change(&mut promise.ports)).map_err(|e| busy(&e))
    }

    fn withdraw(&self, promise: &Promise, number: u64) -> Result<(), Decline> {
        let withdrawn = &promise.ports.withdrawn;
        if withdrawn.contains(&number) {
            return Ok(());
        }
        if withdrawn.len() >= MAX_WITHDRAWN {
            return Err(unable(
                "too many tickets of this lease were withdrawn: let new ones end by themselves",
            ));
        }
        self.update_ports(promise.id, |ports| ports.withdrawn.push(number))
    }

    async fn publish(&self, promise: &Promise, port: u16, by_name: bool) -> Result<(), Decline> {
        let Some(settings) = &self.settings else {
            return Err(unable(
                "this provider publishes no ports: rent from one that does, with --trait ingress=tcp",
            ));
        };
        if by_name && settings.names.is_none() {
            return Err(unable("this provider has no names for HTTP: publish a port, without --http"));
        }
        if port != SSH_PORT && !promise.open_ports().tcp.contains(&port) {
            return Err(unable("the port is not open: open it with `sublet lease open-port`"));
        }
        let is_name = |way: &PublicWay| matches!(way, PublicWay::Name(_));
        let published = &promise.ports.published;
        if published.iter().any(|one| one.port == port && is_name(&one.way) == by_name) {
            return Ok(());
        }
        let max = settings.most_of_machine.min(MAX_PUBLISHED);
        if published.len() >= max {
            let why = format!("a machine has at most {max} public ports and names here: unpublish one");
            return Err(unable(&why));
        }
        if by_name {
            let way = PublicWay::Name(name(promise, port));
            return self.update_ports(promise.id, |ports| ports.published.push(Publication { port, way }));
        }
        let all = self.core.store.all::<Promise>().map_err(|e| busy(&e))?;
        let ways = all.iter().flat_map(|promise| &promise.ports.published).map(|one| &one.way);
        let taken: HashSet<u16> = ways
            .filter_map(|way| match way {
                PublicWay::Port(public) => Some(*public),
                PublicWay::Name(_) => None,
            })
            .collect();
        let Some((public, listener)) = self.open_free(&taken).await else {
            return Err(decline(DeclineCode::Busy, "all public ports of this provider are taken"));
        };
        let way = PublicWay::Port(public);
        let key = (promise.id, port, public);
        // First, or whoever compares would find the port taken.
        self.hand_over(key, listener);
        let noted = self.update_ports(promise.id, |ports| ports.published.push(Publication { port, way }));
        if let Err(decline) = noted {
            self.take_over(key);
            return Err(decline);
        }
        tracing::info!(lease = %promise.id, port, public, "a port of a machine is published");
        Ok(())
    }
}

/// A host name for a port: the machine's own, and enough of the lease's id that nobody else's is the same, or can be made
/// so: ids are digests of what their buyers choose, and who finds one with a few equal bytes would be sent another's clients.
fn name(promise: &Promise, port: u16) -> String {
    /// With all parts, the longest label of a host name (63, RFC 1035) is not reached.
    const MAX_OF_NAME: usize = 36;
    let own = promise.manifest.hostname.as_deref().unwrap_or("machine");
    let own = own.get(..MAX_OF_NAME).unwrap_or(own).trim_end_matches('-');
    let id = promise.id.get(..10).map(alloy_primitives::hex::encode).unwrap_or_default();
    if port == 80 { format!("{own}-{id}") } else { format!("{own}-{port}-{id}") }
}

#[cfg(test)]
mod tests {
    use sublet_base::phase::ProviderPhase;

    use super::*;
    use sublet_core::samples::promise;

    #[test]
    fn machines_of_one_name_have_different_public_names() {
        let mut one = promise(ProviderPhase::Leased);
        one.manifest.hostname = Some("w".repeat(63));
        let mut other = one.clone();
        other.id = B256::repeat_byte(0xab);
        assert!(name(&other, 65_535).ends_with("-65535-abababababababababab"));
        assert_eq!(name(&other, 65_535).len(), 63);
        assert_ne!(name(&one, 80), name(&other, 80));
        let mut forged = other.clone();
        forged.id.0[9] = 0;
        assert_ne!(name(&forged, 80), name(&other, 80), "nine equal bytes are not enough");
        one.manifest.hostname = None;
        assert!(name(&one, 80).starts_with("machine-"));
    }
}
