//! The list of leases: `sublet lease list`, and `sublet ps` for the machines that run.

use std::cmp::Reverse;

use clap::{Args, ValueEnum};
use sublet_api::{
    confidential::Confidentiality,
    extras::FullLease,
    types::{LeaseInfo, Role},
};
use sublet_base::wall;
use sublet_market::{
    LeaseState,
    amount::format_duration,
    manifest::{is_own, split_image},
};

use crate::{
    context::Context,
    ids,
    output::{Room, hourly, lower_case, or_empty},
    table::Table,
    target::Leases,
    values,
};

/// Where a lease stands, for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    /// Paid for, and the machine has not started yet.
    Opened,
    /// The machine runs.
    Active,
    /// The machine is stopped, and billed.
    Stopped,
    /// The lease has ended.
    Ended,
}

/// Which side of a lease this home is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Side {
    /// Leases that it pays for.
    Buyer,
    /// Leases whose machines it runs.
    Provider,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Order {
    /// The newest first.
    Newest,
    /// The most expensive first.
    Price,
    /// Those whose funds end soonest first.
    End,
}

/// Which leases are listed, in which order.
#[derive(Debug, Args)]
pub(crate) struct Which {
    /// Only those in this state; may be given several times.
    #[arg(long, value_enum, value_name = "STATE")]
    state: Vec<State>,
    /// Only those in which this account has this role.
    #[arg(long, value_enum, value_name = "SIDE")]
    role: Option<Side>,
    /// Sort order.
    #[arg(long, value_enum, default_value_t = Order::Newest, value_name = "ORDER")]
    sort: Order,
    /// Maximum number of leases to list.
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

/// `sublet ps`: what runs.
#[derive(Debug, Args)]
pub(crate) struct Ps {
    /// Include ended leases.
    #[arg(long, short)]
    all: bool,
}

fn state(lease: &LeaseInfo) -> Option<State> {
    match lease.state {
        _ if lease.ended.is_some() => Some(State::Ended),
        LeaseState::Opened => Some(State::Opened),
        LeaseState::Active if lease.stopped => Some(State::Stopped),
        LeaseState::Active => Some(State::Active),
        LeaseState::Ended => Some(State::Ended),
        LeaseState::None => None,
    }
}

/// As `ps` sees it: the chain may show an end before this node has its details.
pub(super) fn is_open(lease: &LeaseInfo) -> bool {
    state(lease) != Some(State::Ended)
}

/// The state on chain, unless the buyer has asked for something else.
pub(super) fn state_text(lease: &LeaseInfo) -> String {
    match (&lease.ending, lease.stopped) {
        (Some(_), _) => "closing".to_owned(),
        (None, true) => "stopped".to_owned(),
        (None, false) => lease.state.to_string(),
    }
}

/// Why a lease has ended.
pub(super) fn end_text(lease: &FullLease) -> Option<String> {
    let end = lease.ended.as_ref()?;
    Some(if lease.extras.reclaimed { "reclaimed".to_owned() } else { end.reason.to_string() })
}

impl Ps {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let running = vec![State::Opened, State::Active, State::Stopped];
        let state = if self.all { Vec::new() } else { running };
        let none = |had| {
            format!("no machine runs: `{}` shows your {had} ended lease(s)", context.command("ps --all"))
        };
        Which { state, role: None, sort: Order::Newest, limit: None }.print(context, none).await
    }
}

impl Which {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let none =
            |had| format!("none of your {had} leases matches: `{}` shows all", context.command("lease list"));
        self.print(context, none).await
    }

    /// `none` has the words for a home with so many leases, none of which is chosen.
    async fn print(self, context: &Context, none: impl Fn(usize) -> String) -> anyhow::Result<()> {
        let all = Leases::open(context).await?.all_detailed().await?;
        let had = all.len();
        let leases = self.of(all);
        context.output.print(&leases, |leases| match (leases.is_empty(), had) {
            (true, 0) => format!("no leases yet: rent a machine with `{}`", context.command("rent --for 1h")),
            (true, had) => none(had),
            _ => list(context.room(), leases),
        })
    }

    fn of(&self, mut leases: Vec<FullLease>) -> Vec<FullLease> {
        let role = self.role.map(|side| if side == Side::Buyer { Role::Buyer } else { Role::Provider });
        leases.retain(|lease| {
            role.is_none_or(|role| lease.role == role)
                && (self.state.is_empty() || state(lease).is_some_and(|state| self.state.contains(&state)))
        });
        match self.sort {
            // As they come.
            Order::Newest => {}
            Order::Price => leases.sort_by_key(|lease| Reverse(lease.rate)),
            Order::End => leases.sort_by_key(|lease| (lease.ended.is_some(), lease.funded_until)),
        }
        leases.truncate(self.limit.unwrap_or(usize::MAX));
        leases
    }
}

pub(crate) fn list(room: Room, leases: &[FullLease]) -> String {
    let now = wall::unix_seconds();
    let id = ids::listed(leases.iter().map(|lease| lease.id), room);
    let table = Table::within(room, leases)
        .column("id", |lease| id(lease.id))
        .optional("name", 1, |lease| lease.name.clone().unwrap_or_default())
        .column("state", |lease| end_text(lease).unwrap_or_else(|| state_text(lease)))
        .optional("size", 3, |lease| lease.extras.size.map(|it| values::size(&it, room)).unwrap_or_default())
        .optional("image", 5, |lease| match lease.extras.image.as_deref() {
            Some(image) if is_own(image) => "custom",
            image => image.map_or("", |image| split_image(image).0),
        })
        .optional("region", 6, |lease| lease.region.clone().unwrap_or_default())
        .optional("price", 2, |lease| hourly(lease.rate, lease.is_reserved()))
        .optional("paid for", 4, |lease| match lease.funded_until.saturating_sub(now) {
            left if left > 0 && lease.ended.is_none() => roughly(left),
            _ => String::new(),
        })
        .optional("cost", 7, |lease| lease.metered.about())
        .optional("net earnings", 7, |lease| or_empty(lease.extras.net_earnings.map(super::earnings::signed)))
        .optional("private address", 8, |lease| or_empty(lease.extras.private_address))
        .optional("role", 9, |lease| lower_case(lease.role))
        .optional("with", 10, |lease| match lease.role {
            Role::Buyer => room.provider(lease.provider),
            Role::Provider => room.account(lease.buyer),
        });
    let mut lines = vec![table.sparse().to_string()];
    // URLs are too long for a column.
    for lease in leases {
        let id = id(lease.id);
        let name = lease.name.as_ref().unwrap_or(&id);
        let verb = if is_well(lease) { "is served at" } else { "has the address" };
        lines.extend(lease.extras.addresses.iter().map(|url| format!("{name} {verb} {url}")));
        let is_emulated = lease.extras.confidential == Some(Confidentiality::Emulated);
        lines.extend(is_emulated.then(|| format!("{name} is not confidential: its report is emulated")));
        lines.extend(lease.ending.as_ref().map(|ending| format!("{name} is closing: {ending}")));
        lines.extend(lease.warning.as_ref().map(|warning| format!("warning, lease {id}: {warning}")));
    }
    lines.join("\n")
}

/// Whether its machine runs, and the node knows of nothing that is wrong with it.
fn is_well(lease: &LeaseInfo) -> bool {
    state(lease) == Some(State::Active)
        && lease.ending.is_none()
        && lease.trouble.is_none()
        && lease.warning.is_none()
}

/// `3d4h`, `59m`: two parts are enough.
fn roughly(seconds: u64) -> String {
    format_duration(match seconds {
        0..60 => seconds,
        60..86_400 => seconds / 60 * 60,
        _ => seconds / 3_600 * 3_600,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::{Address, B256};
    use serde_json::json;

    use super::*;

    pub(in crate::commands) fn lease(number: u8, role: &str, state: &str, rate: u64) -> FullLease {
        serde_json::from_value(json!({
            "id": B256::repeat_byte(number), "name": format!("machine-{number}"), "role": role, "state": state,
            "buyer": Address::ZERO, "provider": Address::ZERO, "rate": rate.to_string(), "started_at": 1,
            "paid_until": 1, "funded_until": 1_000 - u64::from(number), "metered_seconds": 60, "metered": "1000000000000000000",
            "bond": "0", "ended": null, "provider_phase": null, "instance": null, "access": null, "trouble": null,
            "console": [], "events": [], "size": {"vcpus": 2, "memory_mib": 4096, "disk_gib": 20},
            "image": format!("debian-12@sha256:{}", "0".repeat(64)), "region": "eu-north-1"
        }))
        .unwrap()
    }

    #[test]
    fn leases_are_filtered_sorted_and_cut() {
        let all = vec![
            lease(1, "buyer", "active", 5),
            lease(2, "provider", "active", 9),
            lease(3, "buyer", "opened", 7),
        ];
        let ask = |state: &[State], role, sort, limit| {
            let listed = Which { state: state.to_vec(), role, sort, limit }.of(all.clone());
            listed.iter().map(|lease| lease.id[0]).collect::<Vec<_>>()
        };
        assert_eq!(ask(&[], None, Order::Newest, None), [1, 2, 3]);
        assert_eq!(ask(&[State::Active], None, Order::Price, None), [2, 1]);
        assert_eq!(ask(&[], Some(Side::Buyer), Order::End, Some(1)), [3]);
        assert!(ask(&[State::Ended], None, Order::Newest, None).is_empty());
    }

    #[test]
    fn a_list_shows_size_image_region_and_addresses() {
        let mut web = lease(1, "buyer", "active", 2_500_000_000_000_000);
        web.extras.addresses = vec!["https://shop.example.org".into()];
        let text = list(Room::of(80), &[web]);
        for part in
            ["2 vCPU 4GiB", " debian-12 ", "eu-north-1", "machine-1 is served at https://shop.example.org"]
        {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn a_machine_that_does_not_answer_is_not_said_to_be_served() {
        let mut web = lease(1, "buyer", "active", 5);
        web.extras.addresses = vec!["https://shop.example.org".into()];
        web.base.trouble = Some("it does not answer".into());
        let text = list(Room::of(80), &[web]);
        assert!(!text.contains("is served") && text.contains("has the address https://shop"), "{text}");
    }

    #[test]
    fn a_list_fits_the_terminal_and_keeps_what_matters() {
        let leases = [lease(1, "buyer", "active", 2_500_000_000_000_000), lease(2, "provider", "active", 9)];
        for columns in [60, 80, 200] {
            let text = list(Room::of(columns), &leases);
            assert!(text.lines().all(|line| line.chars().count() <= columns), "{text}");
            assert!(
                text.contains("01010101") && text.contains("active") && text.contains("9 CTK/h"),
                "{text}"
            );
        }
        let wide = list(Room::wide(), &leases);
        assert!(wide.contains(&B256::repeat_byte(1).to_string()) && wide.contains("WITH"), "{wide}");
        assert_eq!(
            (roughly(93_700), roughly(3_700), roughly(59)),
            ("1d2h".into(), "1h1m".into(), "59s".into())
        );
    }

    #[test]
    fn a_list_shows_a_close_that_is_queued() {
        let mut web = lease(1, "buyer", "opened", 5);
        web.base.ending = Some("it is closed once it has started".into());
        let text = list(Room::of(80), &[web]);
        assert!(
            !text.contains("opened") && text.contains("machine-1 is closing: it is closed once"),
            "{text}"
        );
    }
}
