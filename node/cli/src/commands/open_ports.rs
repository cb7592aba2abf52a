//! `sublet lease open-port|close-port`

use anyhow::ensure;
use clap::{Args, Subcommand};
use sublet_api::types::{ChangePorts, PortLists};
use sublet_market::{limits::SSH_PORT, ports::PortSet};

use super::address::warn_of_address;
use crate::{
    context::Context,
    output::note,
    target::Leases,
    values::{self, Id},
};

/// Changes of a machine's ports.
#[derive(Debug, Subcommand)]
pub(crate) enum OpenPorts {
    /// Open more ports of a machine.
    ///
    /// Has the same effect as --port when renting.
    OpenPort(Named),
    /// Close ports of a machine.
    ///
    /// Their connections are closed, and the ports are unpublished.
    ClosePort(Named),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Machine name, lease id or id prefix.
    lease: Id,
    /// Ports, such as 8080 or 53/udp.
    #[arg(required = true, value_parser = port, value_name = "PORT")]
    ports: Vec<values::OpenPort>,
}

fn port(text: &str) -> anyhow::Result<values::OpenPort> {
    let port = values::port(text)?;
    let (tcp, udp) = values::ports(&[port]);
    ensure!(!tcp.is_empty() || !udp.is_empty(), "port {SSH_PORT} is always open");
    Ok(port)
}

impl OpenPorts {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (client, mut change) = (context.client()?, ChangePorts::default());
        let (named, lists) = match self {
            Self::OpenPort(named) => (named, &mut change.open),
            Self::ClosePort(named) => (named, &mut change.close),
        };
        (lists.tcp, lists.udp) = values::ports(&named.ports);
        let id = Leases::Node(client.clone()).find(&named.lease).await?.id;
        let before = client.lease(id).await?;
        let open = client.change_ports(id, &change).await?;
        let unknown = PortSet::from(&change.close).without(&PortSet::new(&before.ports, &before.udp_ports));
        unknown.tcp.iter().for_each(|port| note!("warning: port {port}/tcp was not open"));
        unknown.udp.iter().for_each(|port| note!("warning: port {port}/udp was not open"));
        for port in change.close.tcp {
            warn_of_address(&client, id, port).await;
        }
        context
            .output
            .print(&open, |PortLists { tcp, udp }| format!("open ports: {}", values::port_list(tcp, udp)))
    }
}
