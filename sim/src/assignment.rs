//! An application as the final blocks show it. The contract computes who runs what, so none of the nodes' code takes part.

use std::collections::BTreeMap;

use alloy::{
    primitives::{Address, U256},
    rpc::types::Log,
    sol_types::SolEvent as _,
};
use sublet_contracts::{
    Application::{self, EpochClosed, EpochOpened},
    Application2,
    IApplication::HostView,
    Infra,
    Treasury::{self, Found, Funded, Missed},
};
use sublet_infra::allot::Worker;
use sublet_market::amount::BASE_UNITS_PER_CTK;

use crate::{
    fake::chain::{Block, FakeChain},
    history::{self, violate},
};

/// The length of an application's epoch, seconds.
pub const EPOCH: u64 = 300;
/// The pay of a worker for a round, base units.
pub(crate) const PAY: u128 = BASE_UNITS_PER_CTK / 10;

/// A finding against a host.
#[derive(Debug, Clone, Copy)]
pub struct Miss {
    /// Whose worker was missing.
    pub host: Address,
    /// When the first epoch of its round began.
    pub round_began: u64,
    /// The host left or was blocked before its first report, so validators cannot learn its node, and this miss burns nothing.
    pub is_excused: bool,
}

/// The present epoch of an application, and all findings.
#[derive(Debug, Clone, Default)]
pub struct Assignment {
    application: Address,
    factory: Address,
    /// Its number; 0 before the first.
    pub epoch: u32,
    /// Hosts are paid once in each.
    pub round: u32,
    /// Of its document.
    pub version: u32,
    /// When it began.
    pub opened_at: u64,
    /// Each worker's host, by the worker's name.
    pub workers: BTreeMap<String, Address>,
    /// Those that have a stake.
    pub hosts: Vec<HostView>,
    /// The oldest first.
    pub misses: Vec<Miss>,
    /// How often a worker was found up in an epoch.
    pub paid: u64,
    /// What each host has earned and not collected, as of the last finding. Base units.
    pub earned: BTreeMap<Address, u128>,
    /// Hosts that have not left and have a forfeit against them, with the time of its announcement.
    pub(crate) forfeits: BTreeMap<Address, u64>,
    rounds_began: BTreeMap<u32, u64>,
    /// The most workers that an epoch of each round has had.
    most_workers: BTreeMap<u32, u128>,
    funded: U256,
    most_misses: u32,
}

impl Assignment {
    pub(crate) fn new(application: Address, factory: Address) -> Self {
        Self { application, factory, ..Self::default() }
    }

    /// Whether a host has a stake, and has not left.
    pub(crate) fn is_staying(&self, host: Address) -> bool {
        self.hosts.iter().any(|it| it.host == host && it.freeAt == 0)
    }

    pub(crate) fn is_expelled(&self, chain: &FakeChain, block: &Block, host: Address) -> bool {
        chain.ask(block, self.application, &Application::isBlockedCall { what: host.into_word() })
            == Some(true)
    }

    pub(crate) fn follow(&mut self, chain: &FakeChain, block: &Block) {
        let application = self.application;
        if block.logs.iter().any(|log| log.address() == application) && self.read(chain, block).is_none() {
            violate("script", "the application cannot be read".to_owned());
        }
        block.logs.iter().for_each(|log| self.apply(chain, block, log));
        if let Some(log) = block.logs.iter().find(|log| is_finding(log))
            && self.read_pay(chain, block, log.address()).is_none()
        {
            violate("script", "the treasury cannot be read".to_owned());
        }
    }

    fn read(&mut self, chain: &FakeChain, block: &Block) -> Option<()> {
        let application = self.application;
        let epoch = chain.ask(block, application, &Application::epochCall {})?;
        (self.epoch, self.version, self.opened_at) = (epoch.number, epoch.version, epoch.startedAt);
        self.round = epoch.round;
        self.rounds_began.entry(epoch.round).or_insert(epoch.startedAt);
        self.most_misses = chain.ask(block, application, &Application::settingsCall {})?.mostMisses.into();
        self.hosts = chain.ask(block, application, &Application::hostsCall {})?;
        if epoch.number > 0 {
            let workers = chain.ask(block, self.factory, &Infra::allotmentCall { application })?;
            let named = |it: Worker| (format!("node-{}-{}", it.instance + 1, it.worker + 1), it.host);
            self.workers = workers.into_iter().map(Worker::unpack).map(named).collect();
            let most = self.most_workers.entry(epoch.round).or_default();
            *most = (*most).max(self.workers.len() as u128);
        }
        let before = std::mem::take(&mut self.forfeits);
        for host in self.hosts.iter().filter(|it| it.freeAt == 0).map(|it| it.host) {
            if !chain.ask(block, application, &Application2::forfeitsCall { host })?.coins.is_zero() {
                self.forfeits.insert(host, before.get(&host).copied().unwrap_or(block.header.timestamp));
            }
        }
        Some(())
    }

    /// Reads the hosts' pay after a finding, and checks that no round has cost more than its workers' pay.
    fn read_pay(&mut self, chain: &FakeChain, block: &Block, treasury: Address) -> Option<()> {
        let application = self.application;
        for host in self.hosts.iter().map(|it| it.host) {
            let account = chain.ask(block, treasury, &Treasury::accountCall { application, host })?;
            self.earned.insert(host, (account.due + account.pending).to());
        }
        let spent =
            self.funded.saturating_sub(chain.ask(block, treasury, &Treasury::potCall { application })?);
        let most = self.most_workers.values().sum::<u128>() * PAY;
        if spent > U256::from(most) {
            violate(
                "rounds_pay_once",
                format!("the pool has paid {spent} for workers that are worth {most}"),
            );
        }
        Some(())
    }

    /// An epoch that is closed after its round's time must be followed by a new round.
    fn check_close(&self, chain: &FakeChain, block: &Block) {
        let Some(epoch) = chain.ask(block, self.application, &Application::epochCall {}) else { return };
        let is_over = block.header.timestamp >= self.rounds_began[&epoch.round] + EPOCH;
        if is_over && epoch.drawBlock > 0 && epoch.nextRound == epoch.round {
            violate(
                "rounds_pay_once",
                format!("round {} is over, and its next epoch is unpaid", epoch.round),
            );
        }
    }

    fn describe(&self) -> String {
        self.workers.iter().map(|(name, host)| format!("{name} at {host:#}")).collect::<Vec<_>>().join(", ")
    }

    fn apply(&mut self, chain: &FakeChain, block: &Block, log: &Log) {
        let (what, detail) = if EpochOpened::decode_log(&log.inner).is_ok() {
            ("epoch", format!("{}, version {}: {}", self.epoch, self.version, self.describe()))
        } else if let Ok(found) = Found::decode_log(&log.inner)
            && found.application == self.application
        {
            self.paid += 1;
            ("found", format!("{:#} seat {}", found.host, found.seat))
        } else if let Ok(missed) = Missed::decode_log(&log.inner)
            && missed.application == self.application
        {
            let (host, round_began) = (missed.host, self.rounds_began[&missed.round]);
            let has_reported = self.hosts.iter().any(|it| it.host == host && it.reportedIn > 0);
            let is_harmless = || missed.misses < self.most_misses && self.is_expelled(chain, block, host);
            let is_excused = !has_reported && (!self.is_staying(host) || is_harmless());
            self.misses.push(Miss { host, round_began, is_excused });
            ("missed", format!("{:#} seat {}", missed.host, missed.seat))
        } else {
            if let Ok(funded) = Funded::decode_log(&log.inner)
                && funded.application == self.application
            {
                self.funded += funded.amount;
            } else if EpochClosed::decode_log(&log.inner).is_ok() {
                self.check_close(chain, block);
            }
            return;
        };
        history::note("chain", format!("application: {what} {detail}"));
        history::count(format!("application.{what}"));
    }
}

fn is_finding(log: &Log) -> bool {
    Found::decode_log(&log.inner).is_ok() || Missed::decode_log(&log.inner).is_ok()
}
