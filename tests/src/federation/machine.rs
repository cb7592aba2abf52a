//! The machine that moves, and who looks on.

use std::time::{Duration, Instant, SystemTime};

use alloy_primitives::B256;
use anyhow::{Context as _, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};

use super::{
    Deaths, Row,
    host::{self, NAMES, running},
};
use crate::{
    command::{self, until},
    reach::Links,
};

/// What a move may take on a busy machine, with all nodes that die.
const SOON: Duration = Duration::from_secs(180);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// For how long a node hangs, or a host is cut off.
const HANGS_FOR: Duration = Duration::from_secs(10);
/// Whom all know.
const HUB: &str = "hub";
const BUYER: &str = "buyer";

/// Another one after each start.
const BOOT: &str = "cat /proc/sys/kernel/random/boot_id";

/// One move, and what happens on the way.
#[derive(Debug, Clone, Copy)]
pub(super) struct Journey {
    pub(super) what: &'static str,
    pub(super) live: bool,
    pub(super) deaths: Deaths,
    pub(super) mishap: Option<Mishap>,
}

/// What else goes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    /// The taker's node does nothing for a while, once the machine stands still.
    TakerHangs,
    /// The owner's node ends once the machine stands still, and comes back when it has arrived.
    OwnerAway,
    /// The taker's host loses its link for a while, once a part of the machine is there.
    Partition,
}

pub(super) struct Machine {
    pub(super) buyer: NodeProcess,
    links: Links,
    lease: String,
    /// Which of the providers has it.
    at: usize,
    /// It goes round the other way.
    back: bool,
    /// How many lines it must know.
    lines: usize,
}

pub(super) async fn ask(node: &NodeProcess, arguments: &[&str]) -> anyhow::Result<Value> {
    command::json(node.binary(), node.home().path(), arguments).await
}

impl Machine {
    pub(super) async fn rent(net: &mut Devnet, links: Links) -> anyhow::Result<Self> {
        links.settle(net, &NAMES, [HUB, BUYER])?;
        net.add_node(HUB, 0, None).await?;
        for name in NAMES {
            host::add(net, name).await?;
        }
        let buyer = net.add_node(BUYER, BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        let provider = host::of(net, 0)?.status().await?.address.to_string();
        let rent =
            ["bid", "post", "--memory", "256MiB", "--max-rate", "0.0004 CTK/s", "--for", "1h", "--wait"];
        let bid = ask(&buyer, &[&rent[..], &["--provider", &provider]].concat()).await?;
        let lease = bid["id"].as_str().context("a bid without an id")?.to_owned();
        Ok(Self { buyer, links, lease, at: 0, back: false, lines: 0 })
    }

    /// The provider that it goes to next.
    pub(super) fn next(&self) -> usize {
        (self.at + if self.back { NAMES.len() - 1 } else { 1 }) % NAMES.len()
    }

    /// Which way round it goes from now on.
    pub(super) fn turn(&mut self, back: bool) {
        self.back = back;
    }

    pub(super) async fn run(&self, script: &str) -> anyhow::Result<String> {
        until("the machine does not answer", SOON, || async {
            let arguments = ["lease", "ssh", &self.lease, "--", script];
            let login = command::sublet(self.buyer.binary(), self.buyer.home().path(), &arguments).await?;
            // Nothing moves or dies meanwhile.
            let said = &login.stderr;
            ensure!(!said.contains("closed by remote host"), "a session was cut off: {script}\n{said}");
            Ok((login.code == Some(0)).then(|| login.stdout.trim().to_owned()))
        })
        .await
    }

    /// Writes a line, and moves on.
    pub(super) async fn move_on(&mut self, net: &mut Devnet, journey: Journey) -> anyhow::Result<Row> {
        let Journey { what, live, deaths, mishap } = journey;
        self.lines += 1;
        let written = self.run("date >> /data/lines && sync && wc -l < /data/lines").await?;
        let boot = self.run(BOOT).await?;
        ensure!(written == self.lines.to_string(), "{} lines were written, {written} are there", self.lines);
        let next = self.next();
        let mut fates = [Fate::of(self.at, deaths.giver), Fate::of(next, deaths.taker)];
        for fate in &fates {
            fate.arm(net).await?;
        }
        let to = host::of(net, next)?.status().await?.address.to_string();
        let begun = Instant::now();
        let way = if live { "--live" } else { "--cold" };
        let moved = ask(&self.buyer, &["lease", "migrate", &self.lease, way, "--to", &to]).await?;
        self.lease = moved["id"].as_str().context("a bid without an id")?.to_owned();
        if let Some(mishap) = mishap {
            self.suffer(net, mishap).await?;
        }
        let away_ms = watch(net, next, &mut fates).await?;
        let recorded = until_recorded(net, self.lease.parse()?).await?;
        if mishap == Some(Mishap::OwnerAway) {
            self.buyer = net.restart(BUYER, None)?;
            self.buyer.wait_until_up().await?;
        }
        self.at = next;
        let there = self.run("wc -l < /data/lines").await?;
        let total_ms = begun.elapsed().as_millis();
        ensure!(there == self.lines.to_string(), "of {} lines {there} have arrived", self.lines);
        ensure!(!live || self.run(BOOT).await? == boot, "the machine was started anew");
        let switch = switch_of(&host::of(net, next)?, &self.lease)?;
        let still_ms = switch.map(|(_, still_ms)| still_ms);
        let recorded_ms = switch.and_then(|(at, _)| Some(recorded.duration_since(at).ok()?.as_millis()));
        let deaths = deaths.giver.len() + deaths.taker.len();
        Ok(Row { what, deaths, live, still_ms, recorded_ms, total_ms, away_ms })
    }

    /// Lets something go wrong in the move that has begun.
    async fn suffer(&self, net: &Devnet, mishap: Mishap) -> anyhow::Result<()> {
        let taker = host::of(net, self.next())?;
        match mishap {
            Mishap::TakerHangs => {
                until_still(net).await?;
                hang(&taker).await
            }
            Mishap::OwnerAway => until_still(net).await.map(|()| self.buyer.kill()),
            Mishap::Partition => {
                until_under_way(&taker, &self.lease).await?;
                self.links.set_cut_off(self.next(), true)?;
                tokio::time::sleep(HANGS_FOR).await;
                let counts = running(net).await?;
                ensure!(counts[self.at] == 1, "it does not run on where it was: providers run {counts:?}");
                self.links.set_cut_off(self.next(), false)
            }
        }
    }

    /// Sees that the chain has all of its moves, and nothing that speaks against them. Gives how many.
    pub(super) async fn check_history(&self) -> anyhow::Result<usize> {
        let life = ask(&self.buyer, &["machine", "history", &self.lease, "--verify"]).await?;
        let places = life["places"].as_array().map_or(0, Vec::len);
        // It has written a line before each move.
        ensure!(places == self.lines + 1, "after {} moves, the chain knows {places} places", self.lines);
        Ok(self.lines)
    }
}

/// When a machine went on that has come to a node in this lease while it ran, and for how many ms it had stood still, as the log has
/// it. A node that has died at that moment could not say.
fn switch_of(node: &NodeProcess, lease: &str) -> anyhow::Result<Option<(SystemTime, u64)>> {
    let log = std::fs::read_to_string(node.home().path().join("node.log"))?;
    let said = log.lines().filter(|line| line.contains(lease)).find_map(|line| line.split_once("away_ms="));
    let Some((head, rest)) = said else { return Ok(None) };
    let at = humantime::parse_rfc3339(head.split_whitespace().next().unwrap_or_default())?;
    Ok(Some((at, rest.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default().parse()?)))
}

/// When the move into a lease was first seen in a block.
async fn until_recorded(net: &Devnet, lease: B256) -> anyhow::Result<SystemTime> {
    let deadline = Instant::now() + SOON;
    while net.bank.migrations().moves_of(lease).await?.is_empty() {
        ensure!(Instant::now() < deadline, "the move is not on record");
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(SystemTime::now())
}

/// Waits until the taker of a machine has 100 MiB of it or more.
async fn until_under_way(taker: &NodeProcess, lease: &str) -> anyhow::Result<()> {
    let copied = |said: &str| said.split_once(" MiB are copied")?.0.rsplit(' ').next()?.parse::<u64>().ok();
    until("nothing of the machine comes", SOON, || async {
        let shown = command::sublet(taker.binary(), taker.home().path(), &["lease", "show", lease]).await?;
        Ok(copied(&shown.stdout).filter(|mib| *mib >= 100).map(drop))
    })
    .await
}

async fn until_still(net: &Devnet) -> anyhow::Result<()> {
    until("the machine does not stop", SOON, || async {
        Ok((running(net).await?.iter().sum::<usize>() == 0).then_some(()))
    })
    .await
}

/// To all others, the node is silent.
async fn hang(node: &NodeProcess) -> anyhow::Result<()> {
    let pid = Pid::from_raw(node.pid().try_into()?);
    kill(pid, Signal::SIGSTOP)?;
    tokio::time::sleep(HANGS_FOR).await;
    Ok(kill(pid, Signal::SIGCONT)?)
}

/// Where a provider's node is still to die.
struct Fate {
    which: usize,
    places: std::slice::Iter<'static, &'static str>,
    next: Option<&'static str>,
}

impl Fate {
    fn of(which: usize, places: &'static [&'static str]) -> Self {
        let mut places = places.iter();
        Self { which, next: places.next().copied(), places }
    }

    /// Starts the node so that it dies at its next place.
    async fn arm(&self, net: &mut Devnet) -> anyhow::Result<()> {
        if let (Some(place), Some(name)) = (self.next, NAMES.get(self.which)) {
            net.restart(name, Some(place))?.wait_until_up().await?;
        }
        Ok(())
    }

    /// Starts the node again if it has died.
    async fn go_on(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let Some(place) = self.next else { return Ok(()) };
        let node = host::of(net, self.which)?;
        if node.exited().is_none() {
            return Ok(());
        }
        let said = node.log_tail();
        ensure!(said.contains(place), "the node died elsewhere than at {place}: {said}");
        self.next = self.places.next().copied();
        if let Some(name) = NAMES.get(self.which) {
            // It may come by its next place before it answers.
            net.restart(name, self.next)?;
        }
        Ok(())
    }
}

/// Looks on until the machine runs in its new place, and starts nodes again that die. Gives for how long it ran nowhere.
async fn watch(net: &mut Devnet, next: usize, fates: &mut [Fate; 2]) -> anyhow::Result<u128> {
    let (deadline, mut away) = (Instant::now() + SOON, None);
    loop {
        let mut counts = running(net).await?;
        if counts.iter().sum::<usize>() > 1 {
            // It may have gone over between the looks at two hosts.
            counts = running(net).await?;
        }
        ensure!(counts.iter().sum::<usize>() <= 1, "the machine runs in two places");
        if counts.iter().all(|count| *count == 0) {
            away.get_or_insert_with(Instant::now);
        }
        let left: Vec<_> = fates.iter().filter_map(|fate| fate.next).collect();
        if counts[next] == 1 && left.is_empty() {
            return Ok(away.map_or(0, |since: Instant| since.elapsed().as_millis()));
        }
        for fate in fates.iter_mut() {
            fate.go_on(net).await?;
        }
        ensure!(Instant::now() < deadline, "the machine has not arrived; providers run {counts:?}, {left:?}");
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
