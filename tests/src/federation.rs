//! A machine that goes round three providers, while nodes die at each moment at which something could be lost, while
//! one of them hangs, and while its owner is away; and a host that is emptied of five. It must never run twice, and have all that was
//! written on it.

mod host;
mod machine;

use serde::Serialize;
use serde_json::json;
use sublet::devnet::Devnet;

use self::machine::{Journey, Machine};
use crate::{
    network::{Ended, Tale},
    story::{Story, say},
    write_report,
};

/// Where nodes die on the way of one machine: the giver's, and the taker's, each at all of its places in this order.
#[derive(Debug, Clone, Copy)]
struct Deaths {
    giver: &'static [&'static str],
    taker: &'static [&'static str],
}

const NONE: Deaths = Deaths { giver: &[], taker: &[] };

/// Of a machine that runs until it is there: what dies here costs it nothing that it has in memory.
const LIVE: Deaths = Deaths {
    giver: &[
        "provider.leave_running.noted",
        "provider.serve.copied",
        "provider.serve.sent",
        "provider.sign_record.checked",
    ],
    taker: &[
        "provider.arrive.ready",
        "provider.arrive.here",
        "provider.fetch.released",
        "sender.recordMove.signed",
    ],
};

/// Of one that stands still on its way.
const COLD: Deaths = Deaths {
    giver: &[
        "provider.leave.noted",
        "hypervisor.packed",
        "provider.pack.made",
        "provider.send.block",
        "provider.release.fenced",
        "provider.release.signed",
    ],
    taker: &[
        "provider.arrival.noted",
        "provider.fetch.expected",
        "provider.fetch.block",
        "provider.fetch.received",
        "hypervisor.unpacked",
        "provider.fetch.unpacked",
        "provider.fetch.released",
    ],
};

/// The places at which this test ends nodes.
pub fn places() -> impl Iterator<Item = &'static str> {
    [LIVE, COLD].into_iter().flat_map(|deaths| deaths.giver.iter().chain(deaths.taker).copied())
}

/// How many times the machine moves while it runs, and nothing fails: once round, back, and on.
const ROUNDS: usize = 5;
const QUICK_ROUNDS: usize = 2;

/// One move of the report.
#[derive(Debug, Serialize)]
struct Row {
    what: &'static str,
    /// Nodes that died on the way.
    deaths: usize,
    /// It ran until it was there.
    live: bool,
    /// For so long it stood still then, by what both nodes have measured; the way of one message counts twice.
    still_ms: Option<u64>,
    /// From the command to a login in the new place.
    total_ms: u128,
    /// For so long no provider ran the machine, as it was looked at from outside.
    away_ms: u128,
}

/// The test, and what it has seen.
#[derive(Default)]
pub struct Federation {
    story: Story,
    rows: Vec<Row>,
    /// How long it took to empty a host of five machines.
    evacuated_ms: Option<u128>,
    quick: bool,
}

impl Federation {
    /// With `quick` fewer moves, and no host that is emptied.
    #[must_use]
    pub fn new(quick: bool) -> Self {
        Self { quick, ..Self::default() }
    }

    async fn moves(
        &mut self,
        net: &mut Devnet,
        machine: &mut Machine,
        journey: Journey,
    ) -> anyhow::Result<()> {
        let moved = async {
            let row = machine.move_on(net, journey).await?;
            let away = row.still_ms.map_or(row.away_ms, u128::from);
            let said = format!("away for {away} ms, there after {} ms", row.total_ms);
            Ok((row, vec![said]))
        };
        let row = self.story.step(journey.what, moved).await?;
        self.rows.push(row);
        Ok(())
    }
}

impl Tale for Federation {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let rent = async { Ok((Machine::rent(net).await?, Vec::new())) };
        let mut machine = self.story.step("three providers, and a machine of the first", rent).await?;
        let calm = |what, live| Journey { what, live, deaths: NONE, hangs: false, alone: false };
        for round in 0..if self.quick { QUICK_ROUNDS } else { ROUNDS } {
            // Once it goes back to where it came from.
            machine.turn(round == 3);
            self.moves(net, &mut machine, calm("it moves while it runs", true)).await?;
        }
        let live = Journey { deaths: LIVE, ..calm("the same, and both nodes die at each step of it", true) };
        self.moves(net, &mut machine, live).await?;
        self.moves(net, &mut machine, calm("it moves standing still", false)).await?;
        if self.quick {
            return Ok(());
        }
        let cold = Journey { deaths: COLD, ..calm("the same, and both nodes die at each step of it", false) };
        self.moves(net, &mut machine, cold).await?;
        let hangs = Journey { hangs: true, ..calm("the taker hangs in the middle of it", false) };
        self.moves(net, &mut machine, hangs).await?;
        let alone = Journey { alone: true, ..calm("its owner's node is away while it moves", false) };
        self.moves(net, &mut machine, alone).await?;
        let emptied = async {
            let took = host::empty(net, &machine).await?;
            Ok((took, vec![format!("all five run elsewhere after {took} ms")]))
        };
        self.evacuated_ms = Some(self.story.step("a host is emptied of five machines", emptied).await?);
        Ok(())
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let calm = |live| self.rows.iter().filter(move |row| row.live == live && row.deaths == 0);
        let mut still: Vec<u64> = calm(true).filter_map(|row| row.still_ms).collect();
        let mut total: Vec<u128> = calm(true).map(|row| row.total_ms).collect();
        let mut away: Vec<u128> = calm(false).map(|row| row.away_ms).collect();
        still.sort_unstable();
        total.sort_unstable();
        away.sort_unstable();
        let report = json!({
            "verdict": if told.is_ok() { "ok" } else { "failed" },
            "duration_ms": self.story.elapsed_ms(),
            "moves": self.rows,
            // Of so few moves, the longest stands for the 99th of a hundred.
            "live_still_p50_ms": still.get(still.len() / 2),
            "live_still_p99_ms": still.last(),
            "live_total_p50_ms": total.get(total.len() / 2),
            "cold_away_p50_ms": away.get(away.len() / 2),
            "evacuation_of_five_ms": self.evacuated_ms,
        });
        let path = write_report("federation", &report);
        let told = told?;
        say(&format!("\nreport: {}", path?.display()))?;
        Ok(told)
    }
}
