//! Opens ports of a machine during its lease.
//!
//! A port's place in the record decides which port of the namespace leads to it. Places are only added: a connection that was
//! admitted to a port must never reach another. A closed port keeps its place, as only the node can enter the namespace.

use alloy_primitives::B256;
use sublet_adapter::AdapterError;
use sublet_market::ports::PortSet;

use crate::{
    arguments::forward_rule,
    confidential, qmp,
    shared::Shared,
    uplink::{inner_ports, inner_udp_ports},
};

/// Different ports that one lease can have had. Each is a socket of QEMU.
const MAX_PLACES: usize = 256;

impl Shared {
    pub(crate) async fn open_ports(&self, lease: B256, ports: &PortSet) -> Result<(), AdapterError> {
        let _guard = self.locks.lock(lease).await;
        let mut record = self.known(lease).await?;
        if record.confidential {
            confidential::check_ports(&ports.tcp)?;
        }
        let new = ports.without(&PortSet::new(&record.ports, &record.udp_ports));
        if new.is_empty() {
            return Ok(());
        }
        if !record.confined {
            return Err(AdapterError::permanent("this host forwards only ssh", "use `ssh -L`"));
        }
        // On a tap, every port of the guest can be reached from the namespace already.
        let needs_forwards = self.process(lease).await?.is_some_and(|it| self.tap_of(lease, &it).is_none());
        // QEMU was started with `restrict=on`, which drops the answers to datagrams.
        if needs_forwards && self.config.network.restricts(&record.udp_ports) && !new.udp.is_empty() {
            return Err(AdapterError::permanent(
                "a running machine without a network cannot get its first UDP port",
                "stop it, open the port, and start it",
            ));
        }
        record.ports.extend(&new.tcp);
        record.udp_ports.extend(&new.udp);
        if record.ports.len() + record.udp_ports.len() > MAX_PLACES {
            let problem = format!("a lease can have had at most {MAX_PLACES} different ports");
            return Err(AdapterError::permanent(problem, "open one that was open before"));
        }
        let tcp =
            inner_ports(&record.ports).filter(|(_, port)| new.tcp.contains(port)).map(|pair| ("tcp", pair));
        let udp = inner_udp_ports(&record.udp_ports).filter(|(_, port)| new.udp.contains(port));
        let forwards: Vec<_> = tcp.chain(udp.map(|pair| ("udp", pair))).filter(|_| needs_forwards).collect();
        let dir = self.state.lease_dir(lease);
        for (protocol, pair) in forwards {
            qmp::forward(&dir, &forward_rule(protocol, pair)).await.map_err(|error| {
                AdapterError::retryable(format!("cannot open port {}: {error}", pair.1), "try again")
            })?;
        }
        // Last, so that nothing connects to a place that an interrupted call has given to another port.
        self.save(&record).await
    }
}
