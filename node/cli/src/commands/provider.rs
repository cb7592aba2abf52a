//! `sublet provider`: any provider's record, and this host as a provider.

use std::time::{Duration, Instant};

use clap::Subcommand;
use sublet_api::{extras::FullDrain, types::RemainingMachine};

use super::provider_record;
use crate::{
    context::Context,
    errors::Shown,
    offline::host,
    output::{Room, note, short},
    table::Table,
    values::time,
};

/// What a provider asks of its own host.
#[derive(Debug, Subcommand)]
pub(crate) enum Provider {
    /// Show a provider's record: paid hours, attested uptime and failures.
    Show {
        /// Its address. The short name or the first digits will do for one that has an offer in the book.
        provider: String,
    },
    /// Check that this host can run machines as configured.
    ///
    /// Checks programs, images, KVM, isolation and GPUs. Needs no running node.
    Check {
        /// Also write the results and a description of the hardware to this file, for a bug report.
        #[arg(long, num_args = 0..=1, default_missing_value = "sublet-host-report.txt", value_name = "FILE")]
        report: Option<std::path::PathBuf>,
    },
    /// Show recent bids by size and price: won, lost on price, or unfit and why.
    ///
    /// Ends with the one change that would have earned most.
    Demand(super::demand::Demand),
    /// Stop selling, and empty this host for maintenance.
    ///
    /// Buyers who have allowed it migrate their machines to other providers. The others get a maintenance notice, and wait as long
    /// as the offer stated. Lists the machines that are left and what else is promised. Exits with 4 while there are machines, or
    /// reservations that have begun.
    Drain {
        /// Wait until all machines that can leave have left.
        #[arg(long)]
        wait: bool,
    },
    /// Take an interruptible machine back, after its notice and at no cost.
    ///
    /// The notice goes on chain at once. When it has run out, the node closes the lease and removes the machine.
    Reclaim(super::reclaim::Reclaim),
    /// Announce maintenance ahead, so that buyers move in time or wait for their machines.
    #[command(subcommand)]
    Maintenance(super::maintenance::Maintenance),
    /// Sell again after `drain`, or end a maintenance window early.
    Resume,
    /// Show the net earnings of a month or a period, and how they add up to the change in the balance.
    ///
    /// Also shows the gas of all of this node's transactions, and with [provider.power] in node.toml the profit.
    Earnings(super::earnings::Options),
    /// Find the lease behind a complaint.
    ///
    /// Give a port, name or address of this host, or the address that one of its machines contacted. Both directions are searched.
    Who(super::abuse::Who),
    /// Sell nothing more to an account.
    ///
    /// It gets no new lease, revival, arriving migration, storage, gateway route or function here. Its running leases and its
    /// reservations go on: `sublet lease isolate` cuts a machine off.
    Block(super::abuse::Block),
    /// Lift a block.
    Unblock {
        /// The account's whole address, or the lease by which it was blocked.
        #[arg(value_name = "ACCOUNT|LEASE")]
        who: String,
    },
    /// List the blocked accounts.
    Blocks,
    /// Plan and audit an AWS account whose instances are sold.
    #[command(subcommand)]
    Aws(crate::offline::aws::AwsCommand),
    /// Manage an Incus or LXD server whose machines are sold.
    #[command(subcommand)]
    Incus(crate::offline::incus::IncusCommand),
}

impl Provider {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Show { provider } => provider_record::show(context, &provider).await,
            Self::Check { report } => host::check(context, report.as_deref()).await,
            Self::Demand(demand) => demand.run(context).await,
            Self::Drain { wait } => drain(context, wait).await,
            Self::Reclaim(reclaim) => reclaim.run(context).await,
            Self::Maintenance(command) => command.run(context).await,
            Self::Resume => {
                let drain = context.client()?.stop_drain().await?;
                context.output.print(&drain, |_| "this host sells again".to_owned())
            }
            Self::Earnings(options) => options.run(context).await,
            Self::Who(who) => who.run(context).await,
            Self::Block(block) => block.run(context).await,
            Self::Unblock { who } => super::abuse::unblock(context, &who).await,
            Self::Blocks => super::abuse::list(context).await,
            Self::Aws(command) => Box::pin(command.run(context)).await,
            Self::Incus(command) => Box::pin(command.run(context)).await,
        }
    }
}

/// How often the machines that are left are polled.
const POLL: Duration = Duration::from_millis(500);

/// How long the buyers' answers to the maintenance notice are waited for.
const NOTICE_WITHIN: Duration = Duration::from_secs(5);

async fn drain(context: &Context, wait: bool) -> anyhow::Result<()> {
    let client = context.client()?;
    let mut drain: FullDrain = client.start_drain().await?;
    let deadline = Instant::now() + NOTICE_WITHIN;
    let is_pending = |drain: &FullDrain| {
        let awaits_answer =
            |lease| !drain.extras.waits_until.contains_key(lease) && Instant::now() < deadline;
        drain.machines.iter().any(|machine| machine.leaves && (wait || awaits_answer(&machine.lease)))
    };
    let mut shown = Vec::new();
    while is_pending(&drain) {
        if wait {
            progress(&shown, &drain.machines).iter().for_each(note);
            shown.clone_from(&drain.machines);
        }
        tokio::time::sleep(POLL).await;
        drain = client.drain().await?;
    }
    context.output.print(&drain, |drain| left(context.room(), drain) + &promised(drain))?;
    match drain.machines.len() {
        0 if needs_node(&drain) => {
            Err(Shown("no machine is left, but this node is still needed: see above".into()).into())
        }
        0 => Ok(()),
        left => Err(Shown(format!("machines that are still here: {left}")).into()),
    }
}

/// The lines that say what has changed since the machines were last `shown`. The first of all says what is waited for.
fn progress(shown: &[RemainingMachine], now: &[RemainingMachine]) -> Vec<String> {
    let first = shown.is_empty().then(|| {
        let count = now.iter().filter(|one| one.leaves).count();
        format!("waiting for {count} machine(s) to leave; draining goes on after Ctrl-C")
    });
    let gone = shown.iter().filter(|old| now.iter().all(|one| one.lease != old.lease));
    let changed =
        now.iter().filter(|one| !shown.iter().any(|old| old.lease == one.lease && old.state == one.state));
    first
        .into_iter()
        .chain(gone.map(|old| format!("{}: it is gone", short(&old.lease))))
        .chain(changed.map(|one| format!("{}: {}", short(&one.lease), one.state)))
        .collect()
}

fn needs_node(drain: &FullDrain) -> bool {
    drain.extras.obligations.iter().any(|one| one.needs_node)
}

/// The lines on what draining does not end.
fn promised(drain: &FullDrain) -> String {
    let all = &drain.extras.obligations;
    let mut lines: Vec<String> = all.iter().map(|one| format!("\nstill promised: {}", one.what)).collect();
    if all.iter().any(|one| one.kind == "reservations") {
        lines.push(
            "\nHolders of reservations are still served, and one that gets no answer for an hour costs you its bond. Unsold \
             hours stay on sale until `sublet reserve retire NUMBER`"
                .to_owned(),
        );
    }
    lines.concat()
}

fn left(room: Room, drain: &FullDrain) -> String {
    let machines = &drain.machines;
    if machines.is_empty() && needs_node(drain) {
        return "this host has withdrawn its offers, and no machine is left. `sublet provider resume` sells again".to_owned();
    }
    if machines.is_empty() {
        return "this host sells nothing more, and no machine is left: it can be restarted. `sublet provider resume` sells again"
            .to_owned();
    }
    let table = Table::within(room, machines)
        .column("lease", |one| room.hex(one.lease))
        .optional(
            "paid until",
            1,
            |one| if one.paid_until == 0 { String::new() } else { time(one.paid_until) },
        )
        .column("buyer waits until", |one| {
            drain
                .extras
                .waits_until
                .get(&one.lease)
                .map_or_else(|| "no notice".to_owned(), |until| time(*until))
        })
        .optional("state", 2, |one| &one.state);
    let leaving = if machines.iter().any(|one| one.leaves) {
        "\nBuyers of storage move their copies by themselves: --wait waits for that"
    } else {
        ""
    };
    format!(
        "{table}\n\nthis host sells nothing more. What stays starts again after a restart. A buyer without a notice rejects a \
         machine that is down for two minutes; `sublet lease close` gives a lease up, with its bond.{leaving}"
    )
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_host_with_running_reservations_is_not_called_ready_for_a_restart() {
        let said = |needs_node: bool| {
            let obligations =
                json!([{ "kind": "reservations", "what": "series 3", "needs_node": needs_node }]);
            let drain = json!({ "draining": true, "machines": [], "obligations": obligations });
            let drain: FullDrain = serde_json::from_value(drain).unwrap();
            left(Room::of(80), &drain) + &promised(&drain)
        };
        assert!(!said(true).contains("can be restarted") && said(true).contains("series 3"));
        assert!(said(false).contains("can be restarted") && said(false).contains("reserve retire"));
    }

    #[test]
    fn a_drain_that_waits_says_each_change_once() {
        let machine = |byte: u8, leaves: bool, state: &str| RemainingMachine {
            lease: B256::repeat_byte(byte),
            paid_until: 0,
            leaves,
            state: state.to_owned(),
        };
        let first = [machine(1, true, "asked"), machine(2, true, "asked"), machine(3, false, "it stays")];
        let said = progress(&[], &first);
        assert!(said.len() == 4 && said[0].starts_with("waiting for 2 machine(s) to leave"), "{said:?}");
        assert!(progress(&first, &first).is_empty());
        assert_eq!(
            progress(&first, &[machine(2, true, "it is leaving"), machine(3, false, "it stays")]),
            ["0x01010101…0101: it is gone", "0x02020202…0202: it is leaving"]
        );
    }
}
