//! Things that go wrong. A host has one fault at a time, and each fault ends but for one provider's departure.

use alloy::sol_types::SolEvent as _;
use sublet_contracts::Market::LeaseEnded;

use crate::{
    clock::{self, sleep},
    dice,
    fake::{chain::FINALITY, machines::Machines},
    history,
    host::{Power, State},
    node::Node,
    users::provider::Provider,
    world::World,
};

/// The nodes' default `chain.confirmations`. Some reorganisations are deeper.
const CONFIRMATIONS: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Fault {
    Failpoint,
    Kill,
    Sleep,
    Partition,
    RpcDown,
    RpcLag,
    RpcLoss,
    ClockJump,
    FullDisk,
    Restore,
    Reorg,
    ChainHalt,
    PowerCut,
    NoBoot,
    HungMachine,
    Eviction,
    Maintenance,
    Reprice,
    Reclaim,
    Departure,
}

/// Prefixes of failpoints, so that rare places are hit as well as frequent ones.
const OF_BUYERS: [&str; 5] = ["buyer", "buyer.post", "deploy", "sender", "follower"];
const OF_PROVIDERS: [&str; 9] = [
    "infra",
    "provider",
    "provider.ask",
    "provider.fetch",
    "provider.re",
    "provider.p",
    "provider.a",
    "sender",
    "follower",
];

/// Injects random ones of `faults` on a node's host.
pub(crate) async fn torment(
    world: &World,
    node: &Node,
    provider: Option<&Provider<'_>>,
    faults: &[Fault],
    until: u64,
) -> anyhow::Result<()> {
    while !world.has_departed(node.address) {
        sleep(dice::between(10..=500).min(until.saturating_sub(clock::now()))).await;
        let Some(&fault) = dice::pick(faults).filter(|_| clock::now() < until) else { return Ok(()) };
        let seconds = dice::between(1..=dice::pick([10, 120, 700]).unwrap_or(1));
        let needs_machines = matches!(
            fault,
            Fault::PowerCut
                | Fault::NoBoot
                | Fault::HungMachine
                | Fault::Eviction
                | Fault::Maintenance
                | Fault::Reprice
                | Fault::Reclaim
                | Fault::Departure
        );
        let is_present = (fault == Fault::ChainHalt && world.halted.get())
            || (fault == Fault::Departure && world.departed.get().is_some());
        if (provider.is_some() || !needs_machines) && !is_present {
            history::note(&node.host.name, format!("FAULT {fault:?}, {seconds} s"));
            history::count(format!("fault.{fault:?}"));
            inject(world, node, provider, fault, seconds).await?;
        }
    }
    Ok(())
}

async fn inject(
    world: &World,
    node: &Node,
    provider: Option<&Provider<'_>>,
    fault: Fault,
    seconds: u64,
) -> anyhow::Result<()> {
    let (host, number) = (&node.host, node.host.number);
    match (fault, provider) {
        (Fault::Kill, _) => node.kill(),
        (Fault::PowerCut, _) => world.cut_power(node),
        (Fault::Sleep, _) => host.state().power = Power::Asleep,
        (Fault::Partition, _) => host.state().side = number,
        (Fault::RpcDown, _) => host.state().rpc_down = true,
        (Fault::RpcLag, _) => host.state().rpc_lag = dice::between(1..=2),
        (Fault::RpcLoss, _) => host.state().rpc_loss_percent = dice::between(5..=30),
        (Fault::ClockJump, _) => {
            host.state().clock_offset = dice::pick([-86_400, -300, 300, 86_400]).unwrap_or(0)
        }
        (Fault::FullDisk, _) => host.state().disk_full = true,
        (Fault::NoBoot, _) => world.break_host(node, true),
        (Fault::ChainHalt, _) => world.halted.set(true),
        (Fault::Failpoint, None) => return crash(world, node, &OF_BUYERS).await,
        (Fault::Failpoint, Some(_)) => return crash(world, node, &OF_PROVIDERS).await,
        (Fault::Restore, _) => return restore(world, node, seconds).await,
        (Fault::Departure, _) => {
            depart(world, node).await;
            return Ok(());
        }
        (Fault::Reorg, _) => return reorganise(world).await,
        (Fault::HungMachine, _) => {
            let pick = |machines: &Machines| {
                dice::pick(
                    machines
                        .iter()
                        .filter(|it| it.host.number == number && it.answers())
                        .map(|it| it.order.lease),
                )
            };
            let (lease, worker) = (pick(&world.machines()), pick(&world.workers()));
            match worker.filter(|_| dice::chance(50)) {
                Some(worker) => world.workers().hang(worker),
                None => lease.into_iter().for_each(|lease| world.sabotage(lease)),
            }
            return Ok(());
        }
        (Fault::Maintenance, Some(provider)) => return provider.maintain(dice::between(30..=300)).await,
        // Refusals are in the history.
        (Fault::Eviction, Some(provider)) => return provider.evict().await.map(drop).or(Ok(())),
        (Fault::Reprice, Some(provider)) => return provider.reprice().await.map(drop).or(Ok(())),
        (Fault::Reclaim, Some(provider)) => return provider.reclaim().await.map(drop).or(Ok(())),
        (Fault::Maintenance | Fault::Eviction | Fault::Reprice | Fault::Reclaim, None) => {}
    }
    sleep(seconds).await;
    history::note(&host.name, format!("FAULT {fault:?} is over"));
    world.halted.set(world.halted.get() && fault != Fault::ChainHalt);
    world.break_host(node, false);
    let State { power, starts, .. } = std::mem::take(&mut *host.state());
    *host.state() = State { power: Power::On, starts, ..State::default() };
    if power == Power::Off { node.start() } else { Ok(()) }
}

/// Crashes the node at a failpoint, if it comes by one soon, and restarts it as a service manager would.
async fn crash(world: &World, node: &Node, prefixes: &[&str]) -> anyhow::Result<()> {
    node.host.state().crash_at =
        dice::pick(prefixes).map(|prefix| ((*prefix).to_owned(), dice::between(1..=6)));
    if world.until("the crash", 300, || !node.host.is_on()).await.is_ok() {
        sleep(dice::between(0..=5)).await;
        node.start()?;
    }
    node.host.state().crash_at = None;
    Ok(())
}

/// Backs a node up, and restores it so many seconds later. Its user's orders return as they were.
async fn restore(world: &World, node: &Node, seconds: u64) -> anyhow::Result<()> {
    let backup = node.backup();
    let backed_up_at = clock::now();
    let mut stopped = world.model().stopped.clone();
    stopped.retain(|machine| machine.starts_with(&*node.host.name));
    sleep(seconds).await;
    let model = &mut *world.model();
    model.account(node.address).gaps.push(backed_up_at..=clock::now());
    model.stopped.extend(stopped);
    for (name, deployment) in &mut model.deployments {
        if deployment.owner == node.address && deployment.changed_at >= backed_up_at {
            deployment.machines = None;
            model.undone.insert(name.clone());
        }
    }
    node.restore(backup)
}

/// Ends a provider for good. In half of the cases it first waits for a lease that is paid and has not started.
async fn depart(world: &World, node: &Node) {
    let is_starting = || {
        let ledger = world.ledger();
        ledger
            .leases
            .values()
            .any(|it| it.provider == node.address && it.started_at.is_none() && it.end.is_none())
    };
    if dice::chance(50) {
        world.break_host(node, true);
        // Without such a lease it leaves all the same.
        let _ = world.until("a new lease", 300, is_starting).await;
        world.break_host(node, false);
    }
    if world.departed.get().is_none() {
        world.depart(node);
    }
}

/// Waits for a block with transactions, and replaces it and those after it.
async fn reorganise(world: &World) -> anyhow::Result<()> {
    let (chain, depth) = (&world.outside.chain, dice::between(1..=FINALITY));
    let has_transactions = || {
        let chain = chain.lock();
        !chain.blocks[&(chain.head() + 1 - depth)].transactions.is_empty()
    };
    if world.until("a transaction", 120, has_transactions).await.is_ok() {
        history::note("chain", format!("FAULT {depth} blocks are replaced"));
        note_reverted_ends(world, depth);
        chain.lock().reorganise(depth);
    }
    Ok(())
}

fn note_reverted_ends(world: &World, depth: u64) {
    let chain = world.outside.chain.lock();
    let confirmed = chain.blocks.range(chain.head() + 1 - depth..).rev().skip(CONFIRMATIONS);
    for end in confirmed.flat_map(|(_, block)| &block.logs).flat_map(|log| LeaseEnded::decode_log(&log.inner))
    {
        if let Some(lease) = world.ledger().leases.get(&end.id) {
            world
                .model()
                .accounts
                .entry(lease.provider)
                .and_modify(|it| it.ends_reverted_at.push(clock::now()));
        }
    }
}
