//! `sublet net …`: private networks of the machines that this node leases.

use clap::Subcommand;
use sublet_api::nets::{CreateNet, NetInfo};

use crate::{
    context::Context,
    output::{short, table},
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
                let net: NetInfo = client.create_net(&CreateNet { name }).await?;
                context.output.print(&net, |net| {
                    format!(
                        "the network {} has the addresses {}\nadd a machine:  sublet rent --net {} --name web1",
                        net.name, net.subnet, net.name
                    )
                })
            }
            Self::List => {
                let nets: Vec<NetInfo> = client.nets().await?;
                context.output.print(&nets, |nets| list(nets))
            }
            Self::Delete { name } => {
                let done = client.delete_net(&name).await?;
                context.output.print(&done, |_| format!("the network {name} is deleted"))
            }
        }
    }
}

fn list(nets: &[NetInfo]) -> String {
    if nets.is_empty() {
        return "no networks yet: see `sublet net create`".into();
    }
    let rows = nets.iter().flat_map(|net| {
        let machines = net.machines.iter().map(move |machine| {
            let state = match (&machine.trouble, machine.connected) {
                (_, true) => "connected",
                (Some(trouble), false) => trouble.as_str(),
                (None, false) => "not connected yet",
            };
            let address = machine.address.to_string();
            vec![net.name.clone(), machine.name.clone(), address, short(&machine.lease), state.to_owned()]
        });
        let empty =
            vec![net.name.clone(), String::new(), net.subnet.clone(), String::new(), "no machines".into()];
        machines.chain(net.machines.is_empty().then_some(empty))
    });
    table(&["network", "machine", "address", "lease", "state"], rows)
}
