//! `sublet lease console|snapshot`, what stops and starts a machine, and `sublet snapshot`: the machine of a lease in its buyer's hands.

use std::path::PathBuf;

use alloy_primitives::B256;
use clap::Subcommand;
use sublet_adapter::Connection;
use sublet_api::types::{LeaseInfo, NewSnapshot, PowerOrder, Role};
use sublet_base::wall;
use sublet_market::{Power, Snapshot};

use super::{
    parcel::{self, Parcel},
    volumes,
};
use crate::{
    ask::confirm,
    context::Context,
    offline::host,
    output::{note, price, table},
    target::Leases,
    terminal,
    values::{self, time},
};

/// Power and snapshots of a machine.
#[derive(Debug, Subcommand)]
pub(crate) enum Machine {
    /// Open the machine's serial console, for who has locked itself out of ssh. Ctrl-] ends it.
    Console {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    /// Take a snapshot of the machine's disk while it runs; see `sublet snapshot`.
    Snapshot {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// What it is called: a-z, 0-9, `-`, `_` and `.`; by default after the time.
        #[arg(long)]
        name: Option<String>,
    },
}

impl Machine {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Console { lease } => {
                let lease = Leases::open(context).await?.find(&lease).await?;
                let console = console(context, &lease).await?;
                note("connected; Ctrl-] ends the session, Return may show where it stands");
                Ok(terminal::connect(console).await?)
            }
            Self::Snapshot { lease, name } => {
                let id = context.lease_id(&lease).await?;
                let name = name.unwrap_or_else(|| format!("at-{}", wall::unix_seconds()));
                let body = NewSnapshot { name: name.clone() };
                let all: Vec<Snapshot> = context.client()?.take_snapshot(id, &body).await?;
                context.output.print(&all, |_| {
                    format!("took {name}; go back to it with `sublet snapshot restore {id} {name}`")
                })
            }
        }
    }
}

/// The way to a machine's console: for its buyer through both nodes; on its provider's host through the backend itself, with
/// or without a running node.
async fn console(context: &Context, lease: &LeaseInfo) -> anyhow::Result<Connection> {
    if lease.role == Role::Buyer {
        return Ok(Box::new(context.client()?.connect_to(lease.id, "console").await?));
    }
    host::console(context, lease.id).await
}

/// Snapshots of machines' disks: kept by the provider as long as the disk.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshots {
    /// List a machine's snapshots, the oldest first.
    List {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    /// Set the disk back to a snapshot. What has been written since is lost, and the machine starts anew.
    Restore {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// The snapshot.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Write a snapshot into a file that only this home can read. It can go on at any provider who has a build of its image.
    Download {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// The snapshot.
        name: String,
        /// The new file; by default the snapshot's name with `.snapshot`.
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
        /// Leave the image out: the file is smaller, and goes on only at providers who have the same build.
        #[arg(long)]
        without_image: bool,
    },
    /// Give a machine the disk of a snapshot that was downloaded before. What it has now is lost, its snapshots too, and it
    /// starts anew.
    Upload {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// The file.
        file: PathBuf,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete a snapshot.
    Delete {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// The snapshot.
        name: String,
    },
}

impl Snapshots {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::List { lease } => {
                let id = context.lease_id(&lease).await?;
                let all: Vec<Snapshot> = context.client()?.snapshots(id).await?;
                context.output.print(&all, |all| list(id, all))
            }
            Self::Restore { lease, name, yes } => {
                let id = context.lease_id(&lease).await?;
                note(format!("what the machine has written since {name} will be lost"));
                confirm(yes)?;
                note("setting the disk back…");
                let all: Vec<Snapshot> = context.client()?.restore_snapshot(id, &name).await?;
                context.output.print(&all, |_| format!("the disk is as it was at {name}"))
            }
            Self::Download { lease, name, to, without_image } => {
                let id = context.lease_id(&lease).await?;
                parcel::download(context, id, &name, to, !without_image).await
            }
            Self::Upload { lease, file, yes } => {
                let id = context.lease_id(&lease).await?;
                let parcel = Parcel::open(context, &file)?;
                note("all that the machine's disk has now will be lost");
                confirm(yes)?;
                let client = context.client()?;
                parcel.give(&client, id).await?;
                let lease: LeaseInfo = client.lease(id).await?;
                context.output.print(&lease, |_| format!("the machine has the disk of {}", file.display()))
            }
            Self::Delete { lease, name } => {
                let id = context.lease_id(&lease).await?;
                let all: Vec<Snapshot> = context.client()?.delete_snapshot(id, &name).await?;
                context.output.print(&all, |_| format!("deleted {name}"))
            }
        }
    }
}

fn list(id: B256, all: &[Snapshot]) -> String {
    if all.is_empty() {
        return format!("no snapshots yet: take one with `sublet lease snapshot {id}`");
    }
    table(&["name", "taken"], all.iter().map(|one| vec![one.name.clone(), time(one.taken_at)]))
}

/// Stops, starts or reboots a machine.
pub(crate) async fn switch(context: &Context, lease: &str, power: Power) -> anyhow::Result<()> {
    let id = context.lease_id(lease).await?;
    let client = context.client()?;
    if power == Power::Stop {
        volumes::wait::back_up_all(&client, id).await?;
    }
    note(match power {
        Power::Start => "starting the machine…",
        Power::Stop => "stopping the machine…",
        Power::Reboot => "rebooting the machine…",
    });
    let lease: LeaseInfo = client.power(id, &PowerOrder { power }).await?;
    context.output.print(&lease, |lease| match power {
        Power::Stop => format!(
            "the machine is stopped and its disk is kept. The lease goes on and costs {}: `sublet start {id}` starts the \
             machine, `sublet close {id}` ends the lease",
            price(lease.rate)
        ),
        Power::Start | Power::Reboot => format!("the machine runs: log in with `sublet ssh {id}`"),
    })
}
