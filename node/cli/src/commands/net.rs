//! `sublet net …`: private networks of the machines that this node leases.

use clap::Subcommand;
use sublet_api::nets::{CreateNet, NetInfo};

use crate::{
    context::Context,
    output::{or_empty, short},
    table::Table,
};

/// `sublet net …`
#[derive(Debug, Subcommand)]
pub(crate) enum NetCommand {
    /// Create a private network.
    ///
    /// Add machines to it with `sublet rent --net NAME`.
    Create {
        /// Up to 12 characters from a-z, 0-9 and -, starting with a letter.
        name: String,
    },
    /// List private networks and their connectivity.
    List,
    /// Delete a private network that has no machines.
    Delete {
        /// The network's name.
        name: String,
    },
}

impl NetCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Create { name } => {
                let net = client.create_net(&CreateNet { name }).await?;
                context.output.print(&net, |net| {
                    format!(
                        "the network {} has the addresses {}\nadd a machine:  sublet rent --net {} --name web1",
                        net.name, net.subnet, net.name
                    )
                })
            }
            Self::List => context.output.print(&client.nets().await?, |nets| list(nets)),
            Self::Delete { name } => {
                let done = client.delete_net(&name).await?;
                context.output.print(&done, |_| format!("the network {name} is deleted"))
            }
        }
    }
}

fn list(nets: &[NetInfo]) -> String {
    // A network without machines has a row of its own.
    let rows = nets.iter().flat_map(|net| {
        let machines = net.machines.iter().map(Some).chain(net.machines.is_empty().then_some(None));
        machines.map(move |machine| (net, machine))
    });
    Table::of(rows)
        .column("network", |(net, _)| &net.name)
        .column("machine", |(_, machine)| or_empty(machine.map(|it| &it.name)))
        .column("address", |(net, machine)| machine.map_or(net.subnet.clone(), |it| it.address.to_string()))
        .column("lease", |(_, machine)| or_empty(machine.map(|it| short(&it.lease))))
        .column("state", |(_, machine)| match machine {
            None => "no machines",
            Some(machine) if machine.connected => "connected",
            Some(machine) => machine.trouble.as_deref().unwrap_or("not connected yet"),
        })
        .or("no networks yet: see `sublet net create`")
}
