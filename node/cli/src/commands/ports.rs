//! `sublet lease share|shares|unshare|publish|unpublish`: ports of a machine for others than its buyer.

use alloy_primitives::B256;
use clap::Subcommand;
use sublet_api::types::{NewTicket, PublishPort, TicketInfo};
use sublet_market::PublishedPort;

use super::address::warn_of_address;
use crate::{
    context::Context,
    output::note,
    table::Table,
    target::Leases,
    values::{self, Id, LeaseArg, time},
};

/// Ports of a machine for others.
#[derive(Debug, Subcommand)]
pub(crate) enum Ports {
    /// Share a machine's port with another node.
    ///
    /// Prints a ticket that only that node can use.
    Share {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// TCP port 22, or an open TCP port.
        #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
        port: u16,
        /// The other node's key or peer id, as shown by its `sublet node status`.
        #[arg(long, value_name = "NODE", value_parser = values::node)]
        to: B256,
        /// How long it is valid, such as 8h; by default until the lease ends.
        #[arg(long = "for", value_name = "DURATION", value_parser = values::duration)]
        duration: Option<u32>,
    },
    /// List a machine's valid tickets.
    Shares(LeaseArg),
    /// Revoke a ticket and close its connections.
    Unshare {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The ticket's id, as shown by `sublet lease shares`.
        ticket: String,
    },
    /// Publish a machine's port on the internet.
    ///
    /// Uses a provider with the trait `ingress=tcp`, and prints HOST:PORT. Without a port, lists the published ports.
    Publish {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// An open TCP port.
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        port: Option<u16>,
        /// Publish over HTTP under a host name, and print the URL.
        ///
        /// Uses a provider with the trait `ingress=http`.
        #[arg(long, requires = "port")]
        http: bool,
    },
    /// Stop publishing a machine's port.
    Unpublish {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The machine's port.
        port: u16,
    },
}

impl Ports {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let (Self::Share { lease, .. }
        | Self::Shares(LeaseArg { lease })
        | Self::Unshare { lease, .. }
        | Self::Publish { lease, .. }
        | Self::Unpublish { lease, .. }) = &self;
        let id = Leases::Node(client.clone()).find(lease).await?.id;
        match self {
            Self::Share { lease, port, to, duration: seconds } => {
                let body = NewTicket { port, to, seconds };
                let given = client.create_ticket(id, &body).await?;
                context.output.print(&given, |given| &given.ticket)?;
                note!(
                    "the other node reaches the port with `sublet lease forward TICKET 8080:{port}`; withdraw the ticket with \
                     `sublet lease unshare {lease} {}`",
                    given.id
                );
                Ok(())
            }
            Self::Shares(_) => context.output.print(&client.tickets(id).await?, |all| list(all)),
            Self::Unshare { ticket, .. } => {
                let port = client.tickets(id).await?.iter().find(|one| one.id == ticket).map(|one| one.port);
                let left = client.revoke_ticket(id, &ticket).await?;
                if let Some(port) = port {
                    warn_of_address(&client, id, port).await;
                }
                context.output.print(&left, |_| "the ticket is revoked".to_owned())
            }
            Self::Publish { port: Some(port), http, .. } => {
                let all = client.publish_port(id, &PublishPort { port, http }).await?;
                let is_new = |one: &&PublishedPort| one.port == port && one.at.contains("://") == http;
                context
                    .output
                    .print(&all, |all| all.iter().find(is_new).map(|one| one.at.clone()).unwrap_or_default())
            }
            Self::Publish { port: None, .. } => {
                context.output.print(&client.ports(id).await?, |all| published(all))
            }
            Self::Unpublish { port, .. } => {
                let left = client.unpublish_port(id, port).await?;
                warn_of_address(&client, id, port).await;
                context.output.print(&left, |_| format!("port {port} is not published any more"))
            }
        }
    }
}

fn list(all: &[TicketInfo]) -> String {
    Table::of(all)
        .column("id", |one| &one.id)
        .column("port", |one| one.port)
        .column("to", |one| one.to)
        .column("until", |one| one.until.map_or_else(|| "the lease's end".to_owned(), time))
        .or("no tickets: make one with `sublet lease share LEASE --port 80 --to NODE`")
}

fn published(all: &[PublishedPort]) -> String {
    let table = Table::of(all).column("port", |one| one.port).column("reached at", |one| &one.at);
    table.or("no port is published: publish one with `sublet lease publish LEASE 80`")
}
