//! `sublet lease`

use clap::Subcommand;
use sublet_api::{
    extras::FullLease,
    providers::short_name,
    types::{Amount, Isolation, LeaseUptime, Role, SlotInfo},
};
use sublet_market::{
    LeaseState, MarketEvent, PublishedPort, Usage, amount::format_duration, limits::SSH_PORT, sla::Uptime,
};

use super::{
    confidential::{self, Confidential},
    ending::End,
    everyday::Everyday,
    leases::{Which, end_text, state_text},
    machine,
    open_ports::OpenPorts,
    ports::Ports,
    power::Machine,
    revive::Revive,
};
use crate::{
    context::{Context, optional},
    formats::{Ending, bond_to_buyer},
    output::{Output, lower_case, price_paid},
    table::{Facts, Table},
    target::Leases,
    values::{self, Id, LeaseArg, time},
};

/// Running and past leases.
#[derive(Debug, Subcommand)]
pub(crate) enum Lease {
    /// List this node's leases, newest first.
    List(Which),
    /// Show a lease: its machine, addresses, cost and events.
    Show {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// Show the machine's resource usage instead: the host's counters for a provider, the guest's for a buyer. Needs a
        /// running node.
        #[arg(long)]
        usage: bool,
    },
    /// Show the attested uptime of a machine with an uptime promise, slot by slot.
    Uptime(LeaseArg),
    #[command(flatten)]
    Everyday(Everyday),
    #[command(flatten)]
    Machine(Machine),
    #[command(flatten)]
    Confidential(Confidential),
    #[command(flatten)]
    OpenPorts(OpenPorts),
    #[command(flatten)]
    Ports(Ports),
    /// Connect stdin and stdout to a port of a machine, for `ssh -o ProxyCommand`.
    Connect {
        /// The machine's name, its lease's id, or a ticket to a port of another account's machine.
        lease: Id,
        /// A TCP port: 22, or one that was named by --port when the machine was rented.
        #[arg(default_value_t = SSH_PORT, value_parser = clap::value_parser!(u16).range(1..))]
        port: u16,
    },
    /// Fetch the certificate for a login through a context, for the file of `sublet ssh-config`.
    #[command(hide = true)]
    Certificate(LeaseArg),
    /// Disconnect a machine from all networks, as its provider.
    ///
    /// This answers abuse without losing the bond. The buyer is told, and can still log in. The disk of an isolated lease
    /// cannot be revived after its end. An ended lease can be isolated too, which bars its disk.
    Isolate {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// Reconnect it.
        #[arg(long)]
        undo: bool,
    },
    /// Rent a machine with the disk of an ended lease, while its provider keeps that disk.
    Revive(Revive),
    /// End a lease whose machine does not work.
    ///
    /// The pay of the last minutes is burned instead of paid out. Needs no running node.
    Reject(End),
}

impl Lease {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::List(which) => which.run(context).await,
            Self::Show { lease, usage: true } => {
                let id = Leases::open(context).await?.find(&lease).await?.id;
                context.output.print(&context.client()?.usage(id).await?, used)
            }
            Self::Uptime(LeaseArg { lease }) => {
                let id = context.lease_id(&lease).await?;
                context.output.print(&context.client()?.uptime(id).await?, uptime)
            }
            Self::Show { lease, usage: false } => {
                let leases = Leases::open(context).await?;
                let lease = leases.find_detailed(&lease).await?;
                let published = published_ports(context, &leases, &lease).await;
                context.output.print(&lease, |lease| show(lease, &published))
            }
            Self::Everyday(everyday) => everyday.run(context).await,
            Self::Machine(machine) => machine.run(context).await,
            Self::Confidential(confidential) => confidential.run(context).await,
            Self::OpenPorts(ports) => ports.run(context).await,
            Self::Ports(ports) => ports.run(context).await,
            Self::Connect { lease, port } => machine::connect(context, &lease, port).await,
            Self::Certificate(LeaseArg { lease }) => machine::ssh_command(context, &lease).await.map(drop),
            Self::Isolate { lease, undo } => {
                let id = context.lease_id(&lease).await?;
                let now = context.client()?.isolate(id, &Isolation { isolated: !undo }).await?;
                context.output.print(&now, |now| match now.isolated {
                    true => "isolated: the machine has no network, and its disk cannot be revived",
                    false => "the isolation is lifted",
                })
            }
            Self::Revive(revive) => revive.run(context).await,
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
        0 => "not yet: the buyer's node is about to request validators".to_owned(),
        from => time(from),
    };
    let sign = |slot: &SlotInfo| match slot.up {
        Some(true) => '+',
        Some(false) => '-',
        None => '?',
    };
    Facts::of("promised", terms)
        .row("probed since", since)
        .row("attested uptime", Uptime::from(found.uptime))
        .row("credited slots", found.credited)
        .row("slots", found.slots.iter().map(sign).collect::<String>())
        .sparse()
        .to_string()
}

pub(crate) fn used(usage: &Usage) -> Facts {
    let requests = |bytes: u64, count: u64| format!("{bytes} bytes in {count} requests");
    let packets = |bytes: u64, count: u64| format!("{bytes} bytes in {count} packets");
    Facts::of("processor time", format!("{}.{:03} s", usage.cpu_ms / 1000, usage.cpu_ms % 1000))
        .row("memory now", format!("{} MiB", usage.memory_bytes >> 20))
        .row("disk now", format!("{} MiB", usage.disk_bytes >> 20))
        .row("disk, read", requests(usage.disk_read_bytes, usage.disk_reads))
        .row("disk, written", requests(usage.disk_written_bytes, usage.disk_writes))
        .row("network, received", packets(usage.net_received_bytes, usage.net_received_packets))
        .row("network, sent", packets(usage.net_sent_bytes, usage.net_sent_packets))
}

/// The provider knows which ports it publishes. For people, they are shown if it answers at once.
async fn published_ports(context: &Context, leases: &Leases, lease: &FullLease) -> Vec<PublishedPort> {
    let may_have = lease.role == Role::Buyer && lease.access.is_some() && context.output == Output::Text;
    match leases {
        Leases::Node(client) if may_have => optional(client.ports(lease.id)).await.unwrap_or_default(),
        _ => Vec::new(),
    }
}

fn show(lease: &FullLease, published: &[PublishedPort]) -> String {
    let extras = &lease.extras;
    let notice = |seconds: u32| format!("after a notice of {}", format_duration(seconds.into()));
    let addresses = extras.addresses.iter().cloned();
    let addresses = addresses.chain(published.iter().map(|one| format!("{} (port {})", one.at, one.port)));
    let is_storage = values::is_storage(lease);
    let has_started = lease.started_at > 0;
    let deadline = lease.events.iter().find_map(|logged| match logged.event {
        MarketEvent::LeaseOpened { activate_by, .. } if lease.state == LeaseState::Opened => {
            Some(format!("{}, or everything is refunded", time(activate_by.into())))
        }
        _ => None,
    });
    let metered = format!("{}, {}", format_duration(lease.metered_seconds), lease.metered.about());
    let facts = Facts::of("id", lease.id)
        .rows("name", &lease.name)
        .row("role", lower_case(lease.role))
        .row("state", state_text(lease))
        .rows("size", extras.size.as_ref().map(values::describe))
        .rows("stated speed", extras.speed.map(|speed| speed.claimed))
        .rows("measured speed", extras.speed.and_then(super::offers::measured_speed))
        .rows("image", &extras.image)
        .rows("region", &lease.region)
        .rows("confidential", extras.confidential.map(confidential::describe))
        .rows("interruptible", extras.notice.map(notice))
        .row("addresses", addresses.collect::<Vec<_>>().join(", "))
        .rows("private address", extras.private_address)
        .rows("open ports", (!is_storage).then(|| values::port_list(&lease.ports, &lease.udp_ports)))
        .row("buyer", lease.buyer)
        .row("provider", format!("{} {}", short_name(lease.provider), lease.provider))
        .row("price", price_paid(lease.rate, lease.is_reserved()))
        .row("bond", lease.bond.about())
        .sparse()
        .rows("storage of", lease.labels.get("volume").filter(|_| is_storage))
        .rows("must start by", deadline)
        .rows("billing since", has_started.then(|| time(lease.started_at)))
        .rows("metered", has_started.then_some(metered))
        .rows("net earnings", extras.net_earnings.map(super::earnings::signed))
        .rows("funded until", has_started.then(|| time(lease.funded_until)))
        .rows("your roles", lease.granted)
        .rows("instance", &lease.instance)
        .rows(
            "reached at",
            lease.access.as_ref().map(|at| format!("{}@{} port {}", at.user, at.host, at.port)),
        )
        .rows("connection", lease.relayed.then_some(machine::RELAYED))
        .rows("ending", &lease.ending)
        .rows("warning", &lease.warning)
        .rows("last error", &lease.trouble);
    let events = Table::of(&lease.events)
        .column("time", |logged| time(logged.timestamp))
        .column("event", |logged| logged.event.name())
        .column("block", |logged| format!("block {}", logged.block))
        .column("transaction", |logged| logged.tx);
    let text = format!("{}\n\n{events}", with_ending(facts, lease));
    if lease.console.is_empty() {
        return text;
    }
    format!("{text}\n\nlast console lines\n{}", lease.console.join("\n"))
}

/// Adds who was paid what, once the lease has ended.
fn with_ending(facts: Facts, lease: &FullLease) -> Facts {
    let Some((end, why)) = lease.ended.as_ref().zip(end_text(lease)) else { return facts };
    let to_buyer: u128 = lease.events.iter().map(|e| bond_to_buyer(&e.event, lease.bond.0)).sum();
    let burns = lease.events.iter().any(|it| matches!(it.event, MarketEvent::LeaseOpened { burn: true, .. }));
    facts
        .row("ended", format!("{why} at {}", time(end.at)))
        .row(if burns { "provider's pay, burned" } else { "paid to the provider" }, end.paid.about())
        .row("fee, burned", end.fee.about())
        .row("forfeited, burned", end.burned.about())
        .row("refunded", end.refunded.about())
        .row("bond to the provider", end.bond_to_provider.about())
        .rows("bond to the buyer", (to_buyer > 0).then(|| Amount(to_buyer).about()))
        .row("penalty of the buyer", end.penalty.about())
}
