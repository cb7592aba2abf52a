//! `sublet provider maintenance`

use std::time::{Duration, Instant};

use anyhow::Context as _;
use clap::Subcommand;
use sublet_api::maintenance::{AffectedLease, HostMaintenance, NewWindow, WindowPhase};
use sublet_base::time_text;
use sublet_market::amount::{format_about, format_duration};

use crate::{
    context::Context,
    output::Room,
    table::{Facts, Table},
    values::{self, time},
};

const POLL: Duration = Duration::from_millis(250);
/// How long the buyers' answers are waited for before they are printed.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// The start of a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// Unix seconds.
    At(u64),
    /// Seconds from now, which the node counts by its chain.
    In(u32),
}

fn start(text: &str) -> anyhow::Result<Start> {
    let relative = || values::duration(text.trim().trim_start_matches('+')).ok();
    time_text::in_utc_by_default(text).map(Start::At).or_else(|| relative().map(Start::In)).context(
        "write a time like 2027-03-01T18:00 in UTC or 2027-03-01T19:00+01:00, or a duration from now like 2d",
    )
}

#[derive(Debug, Subcommand)]
pub(crate) enum Maintenance {
    /// Announce a time in which this host's machines may be down.
    ///
    /// Buyers move what they can before it, and wait for the rest. They do so for a window of at most a day, once in 14 days. It
    /// needs an hour's notice, and a day's if it is longer than an hour. Until then the host sells only leases that end in time.
    /// It drains an hour ahead, and sells again afterwards.
    Schedule {
        /// The start: a time like 2027-03-01T18:00, in UTC unless it has an offset, or a duration from now like 3d.
        #[arg(long, value_parser = start, value_name = "TIME")]
        at: Start,
        /// How long it takes until the machines run again.
        #[arg(long = "for", value_parser = values::duration, value_name = "DURATION")]
        duration: u32,
        /// Schedule it although buyers will not wait, or reservations have hours in it. That can cost bonds.
        #[arg(long)]
        force: bool,
    },
    /// Show the window, which buyers have acknowledged it, and what is at risk.
    #[command(visible_alias = "list")]
    Show,
    /// Cancel the window, or end it early if it has begun.
    Cancel,
}

impl Maintenance {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let shown = match self {
            Self::Show => client.host_maintenance().await?,
            Self::Cancel => {
                let shown = client.cancel_maintenance().await?;
                let said = "no maintenance is scheduled any more, and buyers are being told";
                return context.output.print(&shown, |_| said.to_owned());
            }
            Self::Schedule { at, duration, force } => {
                let mut new = NewWindow::default();
                match at {
                    Start::At(from) => new.from = Some(from),
                    Start::In(seconds) => new.starts_in = Some(seconds),
                }
                new.duration = duration;
                new.force = force;
                let mut shown = client.schedule_maintenance(&new).await?;
                let deadline = Instant::now() + ANSWERS_WITHIN;
                while shown.leases.iter().any(|one| !one.acknowledged) && Instant::now() < deadline {
                    tokio::time::sleep(POLL).await;
                    shown = client.host_maintenance().await?;
                }
                shown
            }
        };
        context.output.print(&shown, |shown| describe(context.room(), shown))
    }
}

fn answer(lease: &AffectedLease) -> String {
    match &lease.objection {
        Some(why) => format!("does not wait: {why}"),
        None if lease.acknowledged => "waits".to_owned(),
        None => "none yet".to_owned(),
    }
}

fn describe(room: Room, shown: &HostMaintenance) -> String {
    let Some(window) = &shown.window else {
        let next = shown.next_from.map(|at| format!("; buyers wait out the next one from {}", time(at)));
        return format!("no maintenance is scheduled{}", next.unwrap_or_default());
    };
    let state = match window.phase {
        WindowPhase::UnderWay => "under way: the host may be down".to_owned(),
        WindowPhase::Draining => "draining: keep the host running until the window begins".to_owned(),
        _ => format!("scheduled: the host drains at {}", time(window.drains_at)),
    };
    let length = format_duration(window.until.saturating_sub(window.from));
    let facts = Facts::of("from", time(window.from))
        .row("until", format!("{} ({length})", time(window.until)))
        .row("state", state)
        .row("at risk", format_about(shown.at_risk.0))
        .rows("warning", window.objection.iter().map(|why| format!("buyers do not wait, because {why}")))
        .rows(
            "warning",
            shown.reservations.iter().map(|it| format!("the reservations of series {it} have hours in it")),
        );
    let table = Table::within(room, &shown.leases)
        .column("lease", |one| room.hex(one.lease))
        .column("buyer", |one| room.account(one.buyer))
        .optional("paid until", 1, |one| time(one.funded_until))
        .column("answer", answer)
        .or("no lease can last into it");
    let mut text = format!("{facts}\n\n{table}");
    if shown.leases.iter().any(|one| !one.acknowledged) {
        text += "\n\nA node without an answer is offline or too old, and is asked twice a minute. Unless it answers, it may \
                 reject a machine that is down for longer than its offer stated; `sublet lease close` gives a lease up for less";
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_start_is_a_time_in_utc_or_a_duration_from_now() {
        assert_eq!(start("1970-01-02 01:00").unwrap(), Start::At(90_000));
        assert_eq!(start("+2d").unwrap(), Start::In(172_800));
        assert!(start("tomorrow").unwrap_err().to_string().contains("like 2d"));
    }

    #[test]
    fn a_provider_sees_who_waits_and_what_silence_means() {
        let lease = |byte: u8, acknowledged: bool, objection: Option<&str>| {
            let mut lease = AffectedLease::default();
            lease.lease = alloy_primitives::B256::repeat_byte(byte);
            lease.acknowledged = acknowledged;
            lease.objection = objection.map(str::to_owned);
            lease
        };
        let mut shown = HostMaintenance::default();
        assert_eq!(describe(Room::of(200), &shown), "no maintenance is scheduled");
        let window = json!({ "from": 7_200, "until": 21_600, "announced_at": 0, "drains_at": 3_600, "phase": "scheduled" });
        shown.window = Some(serde_json::from_value(window).unwrap());
        shown.leases = vec![lease(1, true, None), lease(2, true, Some("it is resold"))];
        let said = describe(Room::of(200), &shown);
        assert!(said.contains("(4h)") && said.contains("does not wait: it is resold"), "{said}");
        assert!(!said.contains("offline"), "{said}");
        shown.leases.push(lease(3, false, None));
        assert!(describe(Room::of(200), &shown).contains("offline or too old"));
    }
}
