//! A machine that goes round three providers on hosts with shaped links: while nodes die at each moment at which something could be
//! lost, while one of them hangs or is cut off, while its owner is away, and while it is full and busy; and a host that is emptied of
//! five. It must never run twice, and have all that was written on it.

mod host;
mod load;
mod machine;

use std::time::Duration;

use anyhow::Context as _;
use serde::Serialize;
use serde_json::{Value, json};
use sublet::devnet::{Devnet, DevnetOptions};
use sublet_chain::anvil::AnvilConfig;

use self::{
    load::Load,
    machine::{Journey, Machine, Mishap},
};
use crate::{
    network::{Ended, Tale},
    reach::Links,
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

/// How many times the full and busy machine moves while nothing fails: once round, back, and on.
const ROUNDS: usize = 5;
/// As near to a chain that mines at once as one can be whose events get deep by themselves.
const BLOCK_TIME: Duration = Duration::from_millis(100);
/// The oldest rules that the contracts run on. Later ones store each block's hash in a contract (EIP-2935), and anvil hashes
/// all storage for each block: after some thousand blocks it cannot keep [`BLOCK_TIME`] on a busy host.
const HARDFORK: &str = "cancun";
/// Of each provider's host, each way.
const LINK_MBIT: u32 = 1_000;
const BUSY: &str = "it moves while it is full and busy";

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
    /// From then until its record was seen in a block.
    recorded_ms: Option<u128>,
    /// From the command to a login in the new place.
    total_ms: u128,
    /// For so long no provider ran the machine, as it was looked at from outside.
    away_ms: u128,
}

/// The test, and what it has seen.
#[derive(Default)]
pub struct Federation {
    story: Story,
    /// Until the machine has them.
    links: Option<Links>,
    rows: Vec<Row>,
    /// What the full machine had on its disk, MiB, and what it wrote to its memory, MiB a second.
    load: Option<(u64, u64)>,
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
            let mut said = vec![format!("away for {away} ms, there after {} ms", row.total_ms)];
            said.extend(row.recorded_ms.map(|ms| format!("on record {ms} ms after the switch")));
            Ok((row, said))
        };
        let row = self.story.step(journey.what, moved).await?;
        self.rows.push(row);
        Ok(())
    }

    /// The moves of a machine that does little, and what goes wrong in them.
    async fn idle_moves(&mut self, net: &mut Devnet, machine: &mut Machine) -> anyhow::Result<()> {
        let dying = "the same, and both nodes die at each step of it";
        let quick = [
            calm("it moves while it runs", true),
            Journey { deaths: LIVE, ..calm(dying, true) },
            calm("it moves standing still", false),
        ];
        let long = [
            Journey { deaths: COLD, ..calm(dying, false) },
            Journey {
                mishap: Some(Mishap::TakerHangs),
                ..calm("the taker hangs in the middle of it", false)
            },
            Journey {
                mishap: Some(Mishap::OwnerAway),
                ..calm("its owner's node is away while it moves", false)
            },
        ];
        let further = if self.quick { &[][..] } else { &long };
        for journey in quick.iter().chain(further) {
            self.moves(net, machine, *journey).await?;
        }
        Ok(())
    }

    async fn busy_moves(&mut self, net: &mut Devnet, machine: &mut Machine) -> anyhow::Result<()> {
        let filled = async { Ok((Load::begin(machine).await?, Vec::new())) };
        let load = self.story.step("its memory and its disk are filled, and it goes to work", filled).await?;
        for round in 0..if self.quick { 1 } else { ROUNDS } {
            // Once it goes back to where it came from.
            machine.turn(round == 3);
            self.moves(net, machine, calm(BUSY, true)).await?;
        }
        if !self.quick {
            let cut = calm("the same, and the taker's host is cut off in the middle of it", true);
            self.moves(net, machine, Journey { mishap: Some(Mishap::Partition), ..cut }).await?;
        }
        let checked = async {
            let (disk, writes) = (load.disk_mib, load.end(machine).await?);
            let moves = machine.check_history().await?;
            let said =
                format!("{disk} MiB on its disk, {writes} MiB/s into its memory; {moves} moves on record");
            Ok(((disk, writes), vec![said]))
        };
        self.load = Some(self.story.step("nothing is lost, and nothing repeated", checked).await?);
        Ok(())
    }

    /// The median and the largest of something, over the moves of one kind.
    fn spread<T: Copy + Ord + Serialize>(&self, what: &str, of: impl Fn(&Row) -> Option<T>) -> Value {
        let mut all: Vec<T> = self.rows.iter().filter(|row| row.what == what).filter_map(of).collect();
        all.sort_unstable();
        json!({ "moves": all.len(), "p50": all.get(all.len() / 2), "max": all.last() })
    }
}

const fn calm(what: &'static str, live: bool) -> Journey {
    Journey { what, live, deaths: NONE, mishap: None }
}

impl Tale for Federation {
    async fn start(&mut self, options: DevnetOptions) -> anyhow::Result<Devnet> {
        self.links = Some(Links::new(host::NAMES.len(), LINK_MBIT)?);
        let extra = vec!["--hardfork".into(), HARDFORK.into()];
        let chain = AnvilConfig { block_time: Some(BLOCK_TIME), extra, ..AnvilConfig::default() };
        Ok(Devnet::start_on(chain, options).await?)
    }

    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let links = self.links.take().context("the hosts were not made")?;
        let rent = async { Ok((Machine::rent(net, links).await?, Vec::new())) };
        let mut machine = self.story.step("three providers, and a machine of the first", rent).await?;
        self.idle_moves(net, &mut machine).await?;
        self.busy_moves(net, &mut machine).await?;
        if self.quick {
            return Ok(());
        }
        let emptied = async {
            let took = host::empty(net, &machine).await?;
            Ok((took, vec![format!("all five run elsewhere after {took} ms")]))
        };
        self.evacuated_ms = Some(self.story.step("a host is emptied of five machines", emptied).await?);
        Ok(())
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let report = json!({
            "verdict": if told.is_ok() { "ok" } else { "failed" },
            "duration_ms": self.story.elapsed_ms(),
            "link_mbit": LINK_MBIT,
            "block_ms": BLOCK_TIME.as_millis(),
            "moves": self.rows,
            "busy": {
                "disk_mib": self.load.map(|(disk, _)| disk),
                "writes_mib_per_second": self.load.map(|(_, writes)| writes),
                "still_ms": self.spread(BUSY, |row| row.still_ms),
                "recorded_ms": self.spread(BUSY, |row| row.recorded_ms),
                "total_ms": self.spread(BUSY, |row| Some(row.total_ms)),
            },
            "evacuation_of_five_ms": self.evacuated_ms,
        });
        let path = write_report("federation", &report);
        let told = told?;
        say(&format!("\nreport: {}", path?.display()))?;
        Ok(told)
    }
}
