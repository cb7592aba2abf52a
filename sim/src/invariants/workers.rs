//! An application's workers run where the chain has put them, and a host that works is never missed and forfeits nothing.

use sublet_api::types::Condition;

use crate::{
    assignment::Assignment,
    clock,
    fake::machines::{Machine, Machines},
    history::violate,
    node::Node,
    users::applications::revision,
    world::World,
};

/// Seconds that a working node may take to start or remove a worker.
const REACTION: u64 = 120;
/// Seconds that a running node may take to warn of a worker that is down, or of its exclusion.
const NOTICE: u64 = 180;
/// Seconds before a round in which a fault can keep its workers from starting in time.
const AFTERMATH: u64 = 60;

#[derive(Default)]
pub(super) struct Workers {
    /// How many misses have been checked.
    misses: usize,
}

impl Workers {
    pub(super) fn check(&mut self, world: &World) {
        let ledger = world.ledger();
        let Some(assignment) = &ledger.assignment else { return };
        for node in world.nodes() {
            check_host(world, assignment, &node);
        }
        for miss in &assignment.misses[std::mem::replace(&mut self.misses, assignment.misses.len())..] {
            let model = world.model();
            let host = &model.accounts[&miss.host];
            if host.impaired_at.max(host.worker_hung_at) + AFTERMATH < miss.round_began && !miss.is_excused {
                let name = world.name_of(miss.host);
                violate(
                    "no_honest_forfeit",
                    format!("validators missed a worker, although {name} did nothing wrong"),
                );
            }
        }
    }
}

fn machines_of<'a>(all: &'a Machines, node: &Node) -> impl Iterator<Item = &'a Machine> {
    let number = node.host.number;
    all.iter().filter(move |it| it.host.number == number)
}

fn check_host(world: &World, assignment: &Assignment, node: &Node) {
    let (all, mut model, now) = (world.workers(), world.model(), clock::now());
    let (account, revision) = (model.account(node.address), revision(assignment.version));
    let is_wanted = |it: &&Machine| {
        assignment.workers.get(it.name()) == Some(&node.address)
            && it.order.manifest.env["REVISION"] == revision
    };
    let mut own = assignment.workers.iter().filter(|(_, host)| **host == node.address).map(|(name, _)| name);
    let down = own
        .find(|name| !machines_of(&all, node).filter(is_wanted).any(|it| it.name() == *name && it.answers()));
    // Old workers serve until the new ones do.
    let surplus = machines_of(&all, node).find(|it| down.is_none() && !is_wanted(it));
    if down.is_none() || node.api().is_none() {
        account.workers_fine_at = now;
    }
    if surplus.is_none() {
        account.no_surplus_at = now;
    }
    if machines_of(&all, node).any(|it| it.hangs) {
        account.worker_hung_at = now;
    }
    let is_late = |since: u64| now > since.max(account.impaired_at).max(assignment.opened_at) + REACTION;
    if let Some(name) = down.filter(|_| is_late(account.workers_fine_at.max(account.worker_hung_at))) {
        violate("workers_run", format!("{} does not run its worker {name}", node.host.name));
    }
    if assignment.forfeits.get(&node.address).is_some_and(|since| is_late(*since)) {
        violate("no_honest_forfeit", format!("{} stays, although that forfeits stake", node.host.name));
    }
    if let Some(machine) = surplus.filter(|_| is_late(account.no_surplus_at)) {
        violate(
            "workers_run",
            format!("{} keeps {}, which is not its worker", node.host.name, machine.name()),
        );
    }
}

/// What a host's `status` should show, and does not.
pub(super) fn concealed(world: &World, node: &Node, conditions: &[Condition]) -> Option<String> {
    let (ledger, model, now) = (world.ledger(), world.model(), clock::now());
    let (assignment, account) = (ledger.assignment.as_ref()?, &model.accounts[&node.address]);
    let shows = |kinds: &[&str]| conditions.iter().any(|it| kinds.contains(&it.kind.as_str()));
    let is_due = |since: u64| now > since.max(assignment.opened_at) + NOTICE;
    if is_due(account.workers_fine_at) && !shows(&["worker_down", "host_trouble", "host_expelled"]) {
        return Some("a worker is down".to_owned());
    }
    let own = assignment.hosts.iter().find(|it| it.host == node.address && it.freeAt == 0)?;
    if own.present || !is_due(account.impaired_at) || shows(&["host_missed", "host_expelled"]) {
        return None;
    }
    let chain = world.outside.chain.lock();
    let is_expelled = assignment.is_expelled(&chain, &chain.blocks[&chain.head()], node.address);
    (is_expelled || assignment.misses.iter().any(|miss| miss.host == node.address))
        .then(|| "its application leaves it out".to_owned())
}

/// A worker or a stake that remains after all hosts have left.
pub(super) fn leftover(world: &World) -> Option<String> {
    let (assignment, all) = (world.assignment(), world.workers());
    world.nodes().iter().find_map(|node| {
        let worker = machines_of(&all, node).next().map(|it| format!("the worker {}", it.name()));
        let stake = assignment.hosts.iter().any(|it| it.host == node.address).then(|| "a stake".to_owned());
        Some(format!("{} still has {}", node.host.name, worker.or(stake)?))
    })
}
