//! `sublet lease`

use clap::Subcommand;
use sublet_api::types::{Amount, Isolation, LeaseInfo, LeaseUptime, Revive, Role, SlotInfo};
use sublet_market::{Usage, limits::SSH_PORT, sla::Uptime};

use super::{
    ending::End,
    everyday::Everyday,
    follow,
    leases::Which,
    machine::{self, Forward},
    migrate::Migrate,
    open_ports::OpenPorts,
    ports::Ports,
    power::Machine,
    top_up::TopUp,
};
use crate::{
    context::Context,
    formats::{Ending, bond_to_buyer},
    output::{facts, price, table},
    target::Leases,
    values::{self, time},
};

/// Running and past leases.
#[derive(Debug, Subcommand)]
pub(crate) enum Lease {
    /// List this node's leases, newest first.
    #[command(visible_alias = "ls")]
    List(Which),
    /// Show one lease: money, time, machine, events.
    Show {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// Show what the machine has used instead, with a running node: as its host counts it for its provider, as it counts itself for
        /// its buyer.
        #[arg(long)]
        usage: bool,
    },
    /// Show what validators have found of the machine, slot by slot, where its provider promises uptime.
    Uptime {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    #[command(flatten)]
    Everyday(Everyday),
    #[command(flatten)]
    Machine(Machine),
    #[command(flatten)]
    OpenPorts(OpenPorts),
    #[command(flatten)]
    Ports(Ports),
    /// Let ports of this host lead to ports of the machine, until Ctrl-C: `sublet lease forward web1 8080:80`.
    Forward {
        /// The lease's id or its first digits, the machine's name, or the ticket to a port of another's machine.
        #[arg(value_parser = values::id)]
        lease: String,
        /// LOCAL:REMOTE, or one number for both; local port 0 takes a free one. For UDP: udp/5353:53.
        #[arg(required = true, value_parser = machine::forward, value_name = "PORTS")]
        ports: Vec<Forward>,
    },
    /// Connect stdin and stdout with a port of the machine: what `ssh -o ProxyCommand` needs.
    Connect {
        /// The lease's id or its first digits, the machine's name, or the ticket to a port of another's machine.
        #[arg(value_parser = values::id)]
        lease: String,
        /// A TCP port: 22, or one that was named by --port when the machine was rented.
        #[arg(default_value_t = SSH_PORT, value_parser = clap::value_parser!(u16).range(1..))]
        port: u16,
    },
    /// Cut a machine off from every network, as its provider: the answer to abuse that costs no bond. Its buyer still
    /// reaches it.
    Isolate {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// Give it back the network that it had.
        #[arg(long)]
        undo: bool,
    },
    /// Move the machine to another provider, for the rest of its time: with its disk, host key, name and private address. The
    /// old lease is closed once the machine runs there. Snapshots stay behind, so download those that you need first.
    Migrate(Migrate),
    /// Rent again with the disk of an ended lease, from the same provider, while it keeps the disk.
    Revive {
        /// The ended lease's id, or its first digits.
        #[arg(value_parser = values::id)]
        lease: String,
        /// How long, from 5m to 366d; paid in advance into escrow, what is not used comes back.
        #[arg(long = "for", default_value = "1h", value_parser = values::lease_duration)]
        #[arg(value_name = "DURATION")]
        duration: u32,
        /// Top rate, for example 9/h; by default that of the first lease's bid.
        #[arg(long, value_parser = values::rate, value_name = "PRICE")]
        max_rate: Option<u64>,
        /// Wait until the machine accepts logins.
        #[arg(long)]
        wait: bool,
    },
    /// Top up: pay for more time of a running lease. Needs no running node.
    TopUp(TopUp),
    /// Reject: end a lease whose machine does not work; the last minutes' pay is burned, not paid.
    /// Needs no running node.
    Reject(End),
}

impl Lease {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::List(which) => which.run(context).await,
            Self::Show { lease, usage: true } => {
                let id = Leases::open(context).await?.find(&lease).await?.id;
                let usage: Usage = context.client()?.usage(id).await?;
                context.output.print(&usage, used)
            }
            Self::Uptime { lease } => {
                let id = context.lease_id(&lease).await?;
                let found: LeaseUptime = context.client()?.uptime(id).await?;
                context.output.print(&found, uptime)
            }
            Self::Show { lease, usage: false } => {
                let lease = Leases::open(context).await?.find(&lease).await?;
                context.output.print(&lease, show)
            }
            Self::Everyday(everyday) => everyday.run(context).await,
            Self::Machine(machine) => machine.run(context).await,
            Self::OpenPorts(ports) => ports.run(context).await,
            Self::Ports(ports) => ports.run(context).await,
            Self::Forward { lease, ports } => machine::forward_all(context, &lease, &ports).await,
            Self::Connect { lease, port } => machine::connect(context, &lease, port).await,
            Self::Isolate { lease, undo } => {
                let id = context.lease_id(&lease).await?;
                let now: Isolation = context.client()?.isolate(id, &Isolation { isolated: !undo }).await?;
                context.output.print(&now, |now| {
                    let network = if now.isolated { "no network any more" } else { "its network again" };
                    format!("the machine has {network}")
                })
            }
            Self::Migrate(migrate) => migrate.run(context).await,
            Self::Revive { lease, duration, max_rate, wait } => {
                let id = context.lease_id(&lease).await?;
                let body = Revive { duration, max_rate };
                let (client, waits) = (context.client()?, follow::Wait::WhileThereIsHope.when(wait));
                follow::place(context, &client, client.revive(id, &body), None, waits).await
            }
            Self::TopUp(top_up) => top_up.run(context).await,
            Self::Reject(end) => end.run(context, Ending::Reject).await,
        }
    }
}

/// A character for each slot, the newest last.
fn uptime(found: &LeaseUptime) -> String {
    let Some(terms) = &found.terms else {
        return "its provider promises no uptime: rent with `--uptime 99.5` for that".into();
    };
    let since = match found.counts_from {
        0 => "nobody yet: its buyer's node asks for validators in a moment".to_owned(),
        from => time(from),
    };
    let sign = |slot: &SlotInfo| match slot.up {
        Some(true) => '+',
        Some(false) => '-',
        None => '?',
    };
    facts(&[
        ("promised", terms.clone()),
        ("validators look since", since),
        ("found up", Uptime::from(found.uptime).to_string()),
        ("credited slots", found.credited.to_string()),
        ("slots", found.slots.iter().map(sign).collect()),
    ])
}

pub(crate) fn used(usage: &Usage) -> String {
    let (read, written) = (usage.disk_read_bytes, usage.disk_written_bytes);
    let (received, sent) = (usage.net_received_bytes, usage.net_sent_bytes);
    facts(&[
        ("processor time", format!("{}.{:03} s", usage.cpu_ms / 1000, usage.cpu_ms % 1000)),
        ("memory now", format!("{} MiB", usage.memory_bytes >> 20)),
        ("disk now", format!("{} MiB", usage.disk_bytes >> 20)),
        ("disk, read", format!("{read} bytes in {} requests", usage.disk_reads)),
        ("disk, written", format!("{written} bytes in {} requests", usage.disk_writes)),
        ("network, received", format!("{received} bytes in {} packets", usage.net_received_packets)),
        ("network, sent", format!("{sent} bytes in {} packets", usage.net_sent_packets)),
    ])
}

fn show(lease: &LeaseInfo) -> String {
    let mut rows = vec![
        ("id", lease.id.to_string()),
        ("role", if lease.role == Role::Buyer { "buyer" } else { "provider" }.to_owned()),
        ("state", lease.state.to_string()),
        ("name", lease.name.clone().unwrap_or_default()),
        ("open ports", values::port_list(&lease.ports, &lease.udp_ports)),
        ("buyer", lease.buyer.to_string()),
        ("provider", lease.provider.to_string()),
        ("price", price(lease.rate)),
        ("bond", lease.bond.to_string()),
    ];
    if values::is_storage(lease) {
        rows.retain(|(name, _)| *name != "open ports");
        rows.extend(lease.labels.get("volume").map(|name| ("storage of", name.clone())));
    }
    if lease.started_at > 0 {
        rows.push(("billing since", time(lease.started_at)));
        rows.push(("metered", format!("{} s, {}", lease.metered_seconds, lease.metered)));
        rows.push(("funded until", time(lease.funded_until)));
    }
    rows.extend(lease.granted.map(|roles| ("your roles", roles.to_string())));
    rows.extend(lease.instance.clone().map(|instance| ("machine", instance)));
    rows.extend(
        lease.access.as_ref().map(|a| ("reached at", format!("{}@{} port {}", a.user, a.host, a.port))),
    );
    rows.extend(lease.relayed.then(|| ("connection", machine::RELAYED.to_owned())));
    rows.extend(lease.ending.clone().map(|ending| ("ending", ending)));
    rows.extend(lease.warning.clone().map(|warning| ("warning", warning)));
    rows.extend(lease.trouble.clone().map(|trouble| ("last problem", trouble)));
    if let Some(end) = &lease.ended {
        rows.push(("ended", format!("{} at {}", end.reason, time(end.at))));
        rows.push(("paid to the provider", end.paid.to_string()));
        rows.push(("fee, burned", end.fee.to_string()));
        rows.push(("burned besides", end.burned.to_string()));
        rows.push(("back to the buyer", end.refunded.to_string()));
        rows.push(("bond to the provider", end.bond_to_provider.to_string()));
        let to_buyer: u128 = lease.events.iter().map(|e| bond_to_buyer(&e.event, lease.bond.0)).sum();
        rows.extend((to_buyer > 0).then(|| ("bond to the buyer", Amount(to_buyer).to_string())));
        rows.push(("penalty of the buyer", end.penalty.to_string()));
    }
    let events = lease.events.iter().map(|e| {
        vec![time(e.timestamp), e.event.name().to_owned(), format!("block {}", e.block), e.tx.to_string()]
    });
    let mut text =
        format!("{}\n\n{}", facts(&rows), table(&["time", "event", "block", "transaction"], events));
    if !lease.console.is_empty() {
        text = format!("{text}\n\nlast console lines\n{}", lease.console.join("\n"));
    }
    text
}
