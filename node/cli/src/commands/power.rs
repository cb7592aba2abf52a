//! `sublet lease console|snapshot`, what stops and starts a machine, and `sublet snapshot`: the machine of a lease in its buyer's hands.

use std::path::PathBuf;

use clap::Subcommand;
use sublet_adapter::Connection;
use sublet_api::types::{LeaseInfo, NewSnapshot, PowerOrder, Role};
use sublet_base::wall;
use sublet_market::{Power, Snapshot};

use super::{
    machine::starting::explained,
    parcel::{self, Parcel},
    volumes,
};
use crate::{
    ask::confirm,
    context::Context,
    offline::host,
    output::{note, price_paid},
    table::Table,
    target::Leases,
    terminal,
    values::{Id, LeaseArg, time},
};

/// Power and snapshots of a machine.
#[derive(Debug, Subcommand)]
pub(crate) enum Machine {
    /// Attach to a machine's serial console. Ctrl-] detaches.
    Console(LeaseArg),
    /// Take a snapshot of a machine's disk, as `sublet snapshot create` does.
    Snapshot {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The snapshot's name: a-z, 0-9, `-`, `_` and `.`; by default made from the time.
        #[arg(long)]
        name: Option<String>,
    },
}

impl Machine {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Console(LeaseArg { lease }) => {
                let lease = Leases::open(context).await?.find(&lease).await?;
                let console = console(context, &lease).await?;
                note("connected; Ctrl-] ends the session, Return may show where it stands");
                Ok(terminal::connect(console).await?)
            }
            Self::Snapshot { lease, name } => create(context, &lease, name).await,
        }
    }
}

async fn create(context: &Context, lease: &str, name: Option<String>) -> anyhow::Result<()> {
    let id = context.lease_id(lease).await?;
    let name = name.unwrap_or_else(|| format!("at-{}", wall::unix_seconds()));
    let (client, new) = (context.client()?, NewSnapshot { name: name.clone() });
    let all = explained(&client, id, lease, client.take_snapshot(id, &new)).await?;
    context.output.print(&all, |_| {
        format!(
            "took {name}, without the writes that the machine had not synced to its disk; restore it with `{}`",
            context.command(&format!("snapshot restore {lease} {name}"))
        )
    })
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
    /// Take a snapshot of a running machine's disk.
    Create {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The snapshot's name: a-z, 0-9, `-`, `_` and `.`; by default made from the time.
        name: Option<String>,
        /// The name, as `lease snapshot` takes it.
        #[arg(long = "name", id = "name_flag", conflicts_with = "name", hide = true)]
        name_flag: Option<String>,
    },
    /// List a machine's snapshots, the oldest first.
    List(LeaseArg),
    /// Restore a snapshot. Everything written since is lost, and the machine reboots.
    Restore {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The snapshot.
        name: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Download a snapshot into a file that only this home can decrypt.
    ///
    /// `sublet rent --from-snapshot FILE` starts it at any provider that has a build of its image.
    Download {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The snapshot.
        name: String,
        /// The new file; by default the snapshot's name with `.snapshot`.
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
        /// Leave the base image out. The file is smaller, but starts only at providers with the same build.
        #[arg(long)]
        without_image: bool,
    },
    /// Replace a machine's disk with a downloaded snapshot.
    ///
    /// Its current disk and its snapshots are lost, and it reboots.
    Upload {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The file.
        file: PathBuf,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete a snapshot.
    Delete {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The snapshot.
        name: String,
    },
}

impl Snapshots {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Create { lease, name, name_flag } => create(context, &lease, name.or(name_flag)).await,
            Self::List(LeaseArg { lease }) => {
                let id = context.lease_id(&lease).await?;
                let client = context.client()?;
                let all: Vec<Snapshot> = explained(&client, id, &lease, client.snapshots(id)).await?;
                context.output.print(&all, |all| list(&lease, all))
            }
            Self::Restore { lease, name, yes } => {
                let id = context.lease_id(&lease).await?;
                note!("what the machine has written since {name} will be lost");
                confirm(yes)?;
                note("restoring the disk…");
                let client = context.client()?;
                let all: Vec<Snapshot> =
                    explained(&client, id, &lease, client.restore_snapshot(id, &name)).await?;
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
                let lease = client.lease(id).await?;
                context.output.print(&lease, |_| format!("the machine has the disk of {}", file.display()))
            }
            Self::Delete { lease, name } => {
                let id = context.lease_id(&lease).await?;
                let client = context.client()?;
                let all: Vec<Snapshot> =
                    explained(&client, id, &lease, client.delete_snapshot(id, &name)).await?;
                context.output.print(&all, |_| format!("deleted {name}"))
            }
        }
    }
}

fn list(lease: &str, all: &[Snapshot]) -> String {
    let table = Table::of(all).column("name", |one| &one.name).column("created", |one| time(one.taken_at));
    table.or(format!("no snapshots yet: take one with `sublet snapshot create {lease}`"))
}

/// Stops, starts or reboots a machine.
pub(crate) async fn switch(context: &Context, name: &str, power: Power) -> anyhow::Result<()> {
    let id = context.lease_id(name).await?;
    let client = context.client()?;
    if power == Power::Stop {
        volumes::wait::back_up_all(&client, id).await?;
    }
    note(match power {
        Power::Start => "starting the machine…",
        Power::Stop => "stopping the machine…",
        Power::Reboot => "rebooting the machine…",
    });
    let lease: LeaseInfo = explained(&client, id, name, client.power(id, &PowerOrder { power })).await?;
    let is_reserved = power == Power::Stop && client.lease(id).await.is_ok_and(|lease| lease.is_reserved());
    context.output.print(&lease, |lease| match power {
        Power::Stop => format!(
            "the machine is stopped and its disk is kept. The lease goes on and costs {}: `sublet start {name}` starts the \
             machine, `sublet close {name}` ends the lease",
            price_paid(lease.rate, is_reserved)
        ),
        Power::Start | Power::Reboot => format!("the machine runs: log in with `sublet ssh {name}`"),
    })
}
