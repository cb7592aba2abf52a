//! The chain, the nodes and their machines, advanced one tick at a time.

use std::{
    cell::{Cell, OnceCell, Ref, RefCell, RefMut},
    rc::Rc,
};

use alloy::{
    eips::Encodable2718 as _,
    primitives::{Address, B256, Bytes, keccak256},
    signers::local::PrivateKeySigner,
};
use anyhow::{Context as _, ensure};
use parking_lot::MutexGuard;
use serde_json::json;
use sublet_adapter::InstanceState;
use sublet_chain::{Call, Chain, DeployOptions};
use tempfile::TempDir;

use crate::{
    assignment::Assignment,
    clock::{self, sleep},
    fake::machines::{Machine, Machines},
    host::{Host, Power},
    lease::Lease,
    ledger::Ledger,
    model::Model,
    node::{Node, Outside, RPC_URL},
    process::Process,
};

/// Base units of one token.
pub(crate) const TOKEN: u128 = 10_u128.pow(18);
/// The usual price of a second: 3.6 tokens an hour.
pub const RATE: u64 = 10_u64.pow(15);
const BLOCK_SECONDS: u64 = 2;

/// Everything that is simulated.
pub struct World {
    pub(crate) outside: Outside,
    /// No blocks are made.
    pub halted: Cell<bool>,
    /// The share of new nodes whose chain watcher may rest, as it does by default. The others follow every block.
    pub resting_percent: Cell<u64>,
    /// The account of a node that never returns.
    pub(crate) departed: Cell<Option<Address>>,
    nodes: RefCell<Vec<Rc<Node>>>,
    ledger: RefCell<Ledger>,
    model: RefCell<Model>,
    /// Deploys the contracts and hands out tokens.
    founder: (Host, Process, OnceCell<Chain>),
    folder: TempDir,
}

impl World {
    pub(crate) fn new() -> anyhow::Result<Self> {
        let host = Host::new("founder", 0);
        host.state().power = Power::On;
        Ok(Self {
            outside: Outside::default(),
            halted: Cell::default(),
            resting_percent: Cell::new(0),
            departed: Cell::default(),
            nodes: RefCell::default(),
            ledger: RefCell::default(),
            model: RefCell::default(),
            founder: (host.clone(), Process::new(&host)?, OnceCell::new()),
            // With frozen clocks, all processes would choose the same random name.
            folder: TempDir::with_prefix(format!("sublet-sim-{:07}-", std::process::id()))?,
        })
    }

    pub(crate) async fn deploy_contracts(&self, as_released: bool) -> anyhow::Result<()> {
        let ((host, process, client), key) =
            (&self.founder, PrivateKeySigner::from_bytes(&keccak256("founder"))?);
        self.outside.chain.lock().fund(key.address());
        self.outside.chain.lock().mine();
        let chain = self.outside.chain_options(host);
        let options =
            DeployOptions { salt: Some(B256::ZERO), chain: chain.clone(), ..DeployOptions::default() };
        let deployed = process.handle().spawn(async move {
            let (mut deployment, _) = Box::pin(sublet_chain::deploy(RPC_URL, key.clone(), options)).await?;
            if as_released {
                let options = chain.clone();
                Box::pin(sublet_chain::deploy_released(RPC_URL, key.clone(), options, &mut deployment))
                    .await?;
            }
            Box::pin(Chain::connect_with(&[RPC_URL], deployment, key, chain)).await
        });
        let connected = deployed.await??;
        let deployment = client.get_or_init(|| connected).deployment();
        self.ledger.borrow_mut().market = deployment.market;
        Ok(deployment.write(&self.folder.path().join("deployment.json"))?)
    }

    /// Starts a new node with 1,000 tokens in its wallet, and deposits `deposit` of them in the Market.
    pub async fn node(&self, name: &str, settings: &str, deposit: u128) -> anyhow::Result<Rc<Node>> {
        let node = self.install(name, settings, None)?;
        self.outside.chain.lock().fund(node.address);
        self.give(node.address, 1_000).await?;
        self.start(&node).await?;
        node.post("wallet/deposit", json!({ "amount": (deposit * TOKEN).to_string() })).await?;
        Ok(node)
    }

    /// Makes the home of a node that has nothing. It trades for `account`, or for its key's own.
    pub(crate) fn install(
        &self,
        name: &str,
        settings: &str,
        account: Option<Address>,
    ) -> anyhow::Result<Rc<Node>> {
        let host = Host::new(name, u8::try_from(self.nodes.borrow().len() + 1)?);
        let tempo = if crate::dice::chance(self.resting_percent.get()) { "" } else { "idle_poll = '0s'\n" };
        let settings = format!("{tempo}{settings}");
        let install = || Node::install(host.clone(), self.folder.path(), &settings, &self.outside);
        let mut node = sublet_base::simulation::on(Rc::new(host.clone()), install)?;
        node.address = account.unwrap_or(node.address);
        let node = Rc::new(node);
        self.nodes.borrow_mut().push(Rc::clone(&node));
        self.model().account(node.address).observe(true);
        Ok(node)
    }

    pub(crate) async fn give(&self, to: Address, tokens: u128) -> anyhow::Result<()> {
        let (_, process, chain) = &self.founder;
        let (chain, gift) =
            (chain.get().context("no contracts")?.clone(), Call::Transfer { to, amount: tokens * TOKEN });
        process.handle().spawn(async move { chain.execute(gift).await }).await??;
        Ok(())
    }

    pub(crate) async fn start(&self, node: &Node) -> anyhow::Result<()> {
        node.start()?;
        self.until("the node's API", 60, || node.api().is_some()).await
    }

    /// Returns whether a new second has begun.
    pub(crate) fn step(&self) -> bool {
        self.founder.1.step();
        self.nodes.borrow().iter().for_each(|node| node.step());
        clock::tick();
        if clock::elapsed().subsec_millis() != 0 {
            return false;
        }
        self.machines().advance();
        if clock::now().is_multiple_of(BLOCK_SECONDS) && !self.halted.get() {
            let mut chain = self.outside.chain.lock();
            chain.mine();
            self.ledger.borrow_mut().follow(&chain);
        }
        true
    }

    /// Where users keep their files, beside the homes.
    pub(crate) fn folder(&self) -> &std::path::Path {
        self.folder.path()
    }

    /// All that have not departed.
    pub(crate) fn nodes(&self) -> Vec<Rc<Node>> {
        self.nodes.borrow().iter().filter(|node| !self.has_departed(node.address)).cloned().collect()
    }

    pub(crate) fn has_departed(&self, account: Address) -> bool {
        self.departed.get() == Some(account)
    }

    pub(crate) fn name_of(&self, address: Address) -> String {
        self.nodes
            .borrow()
            .iter()
            .filter(|node| node.address == address)
            .map(|node| &*node.host.name)
            .collect()
    }

    pub(crate) fn ledger(&self) -> Ref<'_, Ledger> {
        self.ledger.borrow()
    }

    pub(crate) fn model(&self) -> RefMut<'_, Model> {
        self.model.borrow_mut()
    }

    /// The chain's blocks that have transactions: each with its time, and those as they were signed.
    pub fn signed_blocks(&self) -> Vec<(u64, Vec<Bytes>)> {
        let chain = self.outside.chain.lock();
        let signed = |hash: &B256| Bytes::from(chain.mined[hash].tx.encoded_2718());
        let used = chain.blocks.values().filter(|block| !block.transactions.is_empty());
        used.map(|block| (block.header.timestamp, block.transactions.iter().map(signed).collect())).collect()
    }

    /// The machines of all hosts.
    pub fn machines(&self) -> MutexGuard<'_, Machines> {
        self.outside.machines.lock()
    }

    /// The machines of the application's workers.
    pub fn workers(&self) -> MutexGuard<'_, Machines> {
        self.outside.workers.lock()
    }

    /// The application as the final blocks show it; the default if there is none.
    pub fn assignment(&self) -> Assignment {
        self.ledger().assignment.clone().unwrap_or_default()
    }

    pub(crate) fn follow_application(&self, application: Address) -> anyhow::Result<()> {
        let factory = self.founder.2.get().context("no contracts")?.deployment().companion("infra2")?;
        self.ledger.borrow_mut().assignment = Some(Assignment::new(application, factory));
        Ok(())
    }

    /// Keeps all machines on a node's host from booting, or ends that.
    pub fn break_host(&self, node: &Node, is_broken: bool) {
        for mut machines in [self.machines(), self.workers()] {
            let (broken, number) = (&mut machines.broken, node.host.number);
            _ = if is_broken { broken.insert(number) } else { broken.remove(&number) };
        }
    }

    /// A lease's machine or kept disk.
    pub fn machine(&self, lease: B256) -> Option<Machine> {
        self.machines().iter().find(|machine| machine.order.lease == lease).cloned()
    }

    /// A lease as the final blocks show it; the default before it is opened.
    pub fn lease(&self, id: B256) -> Lease {
        self.ledger().leases.get(&id).cloned().unwrap_or_default()
    }

    /// Makes a lease's machine stop answering for good, while its provider goes on billing it.
    pub fn sabotage(&self, lease: B256) {
        self.model().lease(lease).sabotaged = true;
        self.machines().hang(lease);
    }

    /// As [`Self::sabotage`], but the machine still accepts connections.
    pub fn stall(&self, lease: B256) {
        self.sabotage(lease);
        for machine in self.machines().all.values_mut().filter(|machine| machine.order.lease == lease) {
            machine.stalls = true;
        }
    }

    /// Powers a lease's machine off from inside, as one does that has finished its work.
    pub fn power_off(&self, lease: B256) {
        self.model().release(lease);
        for machine in self.machines().all.values_mut().filter(|machine| machine.order.lease == lease) {
            machine.set(InstanceState::Stopped);
        }
    }

    /// Replaces the newest blocks, more than nodes wait for. Their transactions are mined again.
    pub fn reorganise(&self) {
        self.outside.chain.lock().reorganise(crate::fake::chain::FINALITY);
    }

    /// Ends a node and the machines on its host.
    pub fn cut_power(&self, node: &Node) {
        node.kill();
        for mut machines in [self.machines(), self.workers()] {
            for machine in
                machines.all.values_mut().filter(|it| it.host.number == node.host.number && it.state.is_up())
            {
                machine.set(InstanceState::Failed { reason: "the host lost power".into() });
            }
        }
    }

    /// As [`Self::cut_power`], for good: the others must end their leases with it by themselves.
    pub(crate) fn depart(&self, node: &Node) {
        crate::history::note(&node.host.name, "departs");
        self.cut_power(node);
        self.departed.set(Some(node.address));
    }

    /// Waits at most so many seconds for a condition.
    pub async fn until(&self, what: &str, limit: u64, condition: impl Fn() -> bool) -> anyhow::Result<()> {
        let end = clock::now() + limit;
        while !condition() {
            ensure!(clock::now() < end, "waited {limit} s for {what}");
            sleep(1).await;
        }
        Ok(())
    }

    /// Waits until a lease is billed and its machine answers.
    pub async fn until_running(&self, lease: B256) -> anyhow::Result<()> {
        let runs = || {
            self.lease(lease).is_active(clock::now())
                && self.machine(lease).is_some_and(|machine| machine.answers())
        };
        self.until("the machine", 120, runs).await
    }
}
