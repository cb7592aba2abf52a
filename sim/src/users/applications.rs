//! An application's manager and hosts, who send what `sublet infra` would.

use std::rc::Rc;

use alloy::{
    primitives::{Address, B256, Bytes, U256, aliases::U96, keccak256},
    sol_types::SolCall,
};
use anyhow::Context as _;
use serde_json::{Value, json};
use sublet_api::infra::{ApplicationInfo, ApplicationStatus};
use sublet_chain::{Voting, create_call, settings_of, specify};
use sublet_contracts::{Application, Treasury};
use sublet_infra::Specification;
use sublet_market::Token;

use super::act;
pub use crate::assignment::EPOCH;
use crate::{
    clock::{self, sleep},
    dice,
    node::Node,
    world::{TOKEN, World},
};

/// Of each host.
const SEATS: u16 = 2;

/// The account that has created an application, and manages all its modules.
pub struct Manager<'a> {
    /// The manager's node.
    pub node: Rc<Node>,
    /// The application's address.
    pub application: Address,
    most_misses: u64,
    world: &'a World,
}

/// Every second version of the document needs new machines.
pub(crate) fn revision(version: u32) -> String {
    (version / 2).to_string()
}

fn specification(version: u32, workers: u64, most_misses: u64) -> anyhow::Result<Specification> {
    let policy = |kind: &str, properties: Value| json!({ kind.to_lowercase(): { "type": format!("sublet.policies.{kind}"), "properties": properties } });
    let document = json!({
        "tosca_definitions_version": "tosca_simple_yaml_1_3", "imports": ["infra_types.yaml"],
        "metadata": { "template_name": "shop" },
        "topology_template": {
            "node_templates": {
                "hosts": { "type": "sublet.nodes.Operator" },
                "machine": {
                    "type": "sublet.nodes.Worker",
                    "properties": { "image": "tiny", "environment": { "REVISION": revision(version) } },
                    "capabilities": { "host": { "properties": { "num_cpus": 1, "mem_size": "512 MiB", "disk_size": "2 GiB" } } },
                    "requirements": [{ "operated_by": "hosts" }],
                },
                "node": {
                    "type": "sublet.nodes.Group", "properties": { "workers": workers },
                    "requirements": [{ "composed_of": "machine" }],
                },
                "checks": {
                    "type": "sublet.nodes.Validator", "properties": { "tests": ["tcp 22", "command true"] },
                    "requirements": [{ "validates": "node" }],
                },
            },
            "policies": [
                policy("Stake", json!({ "seat": "1 CTK", "leave_after": "1m", "most_misses": most_misses })),
                policy("Decentralization", json!({ "epoch": format!("{EPOCH}s") })),
                policy("Pay", json!({ "worker": "0.1 CTK" })),
            ],
        },
    });
    Ok(Specification::read(&document.to_string())?)
}

/// `stake` is in tokens.
async fn send<C: SolCall>(
    node: &Node,
    (application, part): (Option<Address>, &str),
    call: &C,
    stake: u128,
) -> anyhow::Result<()> {
    let (data, stake) = (Bytes::from(call.abi_encode()), (stake * TOKEN).to_string());
    let body = json!({ "application": application, "part": part, "data": data, "stake": stake });
    let name = C::SIGNATURE.split('(').next().unwrap_or_default();
    act(node, &format!("infra.{name}"), "", node.post("wallet/infra", body)).await.map(drop)
}

impl World {
    /// Adds a manager, who creates and funds an application of so many workers. A world has at most one.
    pub async fn application(&self, workers: u64, most_misses: u64) -> anyhow::Result<Manager<'_>> {
        let (node, first) = (self.node("max", "", 1).await?, specification(1, workers, most_misses)?);
        let settings = settings_of(&first.terms, &Token::default(), 1);
        let voting = Voting { delay: 60, period: 600, execution_delay: 60, quorum_percent: 40 };
        let create = create_call(&first.name, &settings, voting, node.address);
        send(&node, (None, "factory"), &create, 0).await?;
        let all: Vec<ApplicationInfo> = node.get("applications").await?;
        let application = all.first().context("no application was made")?.application;
        self.follow_application(application)?;
        let manager = Manager { node, application, most_misses, world: self };
        manager.call(&manager.node, &specify(&first, 0, "")).await?;
        let fund = Treasury::fundCall { application, amount: U256::from(100 * TOKEN) };
        send(&manager.node, (Some(application), "treasury"), &fund, 100).await?;
        Ok(manager)
    }
}

impl Manager<'_> {
    /// The section of node.toml for a host with room for so many workers.
    pub fn hosting(&self, room: u64) -> String {
        format!(
            "\n[orchestrator]\napplication = '{}'\ncapacity = {{ vcpus = {room}, memory_mib = 4096, disk_gib = 20 }}\n",
            self.application
        )
    }

    async fn call(&self, node: &Node, call: &impl SolCall) -> anyhow::Result<()> {
        send(node, (Some(self.application), "application"), call, 0).await
    }

    /// The DID with which a host joins.
    pub fn did(host: &Node) -> String {
        format!("did:web:{}.example", host.host.name)
    }

    /// The hash of the certificate with which a host joins.
    pub fn certificate(host: &Node) -> B256 {
        keccak256(host.address)
    }

    /// Has a host stake for two seats.
    pub async fn join(&self, host: &Node) -> anyhow::Result<()> {
        crate::history::note(&host.host.name, format!("is the host {:#}", host.address));
        let join = Application::joinCall {
            seats: SEATS,
            did: Self::did(host),
            certificate: Self::certificate(host),
        };
        send(host, (Some(self.application), "application"), &join, SEATS.into()).await
    }

    /// Has a host give its seats up.
    pub async fn leave(&self, host: &Node) -> anyhow::Result<()> {
        self.call(host, &Application::resignCall {}).await
    }

    /// Has a host take its stake back.
    pub async fn withdraw(&self, host: &Node) -> anyhow::Result<()> {
        self.call(host, &Application::withdrawCall {}).await
    }

    /// Has a host take its pay.
    pub async fn collect(&self, host: &Node) -> anyhow::Result<()> {
        let call = Treasury::collectCall { application: self.application };
        send(host, (Some(self.application), "treasury"), &call, 0).await
    }

    /// Removes a host, and takes none of its stake.
    pub async fn expel(&self, account: Address) -> anyhow::Result<()> {
        self.call(&self.node, &Application::expelCall { account, forfeit: Default::default() }).await
    }

    /// Removes a host, and announces the largest forfeit.
    pub async fn expel_and_burn(&self, account: Address) -> anyhow::Result<()> {
        self.call(&self.node, &Application::expelCall { account, forfeit: U96::MAX }).await
    }

    /// Ends the present epoch with a new document, so many seconds before its time if that is still to come.
    pub async fn cut_short(&self, seconds: u64) -> anyhow::Result<()> {
        let assignment = self.world.assignment();
        sleep((assignment.opened_at + EPOCH - seconds).saturating_sub(clock::now())).await;
        self.import(u64::try_from(assignment.workers.len())?.max(1)).await?;
        // A host's node may be quicker.
        let _ = self.call(&self.node, &Application::closeEpochCall {}).await;
        Ok(())
    }

    /// Has a host let one worker hang, so that its miss forces a new assignment.
    fn force_miss(&self, host: &Node) {
        let mut workers = self.world.workers();
        let own = workers.iter().filter(|it| it.host.number == host.host.number && it.answers());
        if let Some(worker) = dice::pick(own.map(|it| it.order.lease)) {
            workers.hang(worker);
        }
    }

    /// Has the contract refuse reports, or accept them again. `what` is an account as a word, or the hash of a DID, a
    /// certificate or a worker's address.
    pub async fn block(&self, what: B256, is_blocked: bool) -> anyhow::Result<()> {
        self.call(&self.node, &Application::setBlockedCall { what, blocked_: is_blocked }).await
    }

    /// Imports the next version of the document, with so many workers.
    pub async fn import(&self, workers: u64) -> anyhow::Result<()> {
        let now: ApplicationStatus = self.node.get(&format!("applications/{}", self.application)).await?;
        let next = specification(now.version + 1, workers, self.most_misses)?;
        self.call(&self.node, &specify(&next, now.version, &now.document)).await
    }

    /// The manager and the hosts do random things, selfish ones among them.
    pub(crate) async fn operate(&self, hosts: &[Rc<Node>], until: u64) {
        loop {
            sleep(dice::between(30..=400).min(until.saturating_sub(clock::now()))).await;
            let Some(host) = dice::pick(hosts).filter(|_| clock::now() < until) else { return };
            // Refusals are expected, and are in the history.
            let _ = match dice::between(1..=29) {
                1..=7 => self.import(dice::between(1..=4)).await,
                8..=11 => self.collect(host).await,
                12..=14 => self.withdraw(host).await,
                15..=17 => self.join(host).await,
                18..=19 => self.leave(host).await,
                20 => self.block(host.address.into_word(), true).await,
                21 => self.expel(host.address).await,
                22 => self.expel_and_burn(host.address).await,
                23..=27 => self.cut_short(dice::pick([6, 20, EPOCH / 2, EPOCH]).unwrap_or(EPOCH)).await,
                _ => {
                    self.force_miss(host);
                    Ok(())
                }
            };
        }
    }

    /// Has every host leave, and then take its stake back. `end` is when they give up.
    pub(crate) async fn wind_up(&self, end: u64) {
        while clock::now() < end {
            let assignment = self.world.assignment();
            let has_stake = |node: &Rc<Node>| assignment.hosts.iter().any(|it| it.host == node.address);
            let hosts: Vec<Rc<Node>> = self.world.nodes().into_iter().filter(has_stake).collect();
            let Some(first) = hosts.first() else { return };
            // The nodes must end the epoch in which they have workers by themselves. A stake may wait for further ones, which
            // `sublet infra withdraw` begins. What is refused is tried again.
            if hosts.iter().all(|node| !assignment.workers.values().any(|host| *host == node.address)) {
                let _ = self.call(first, &Application::closeEpochCall {}).await;
                let _ = self.call(first, &Application::openEpochCall { header: Bytes::new() }).await;
            }
            for host in &hosts {
                let is_staying = assignment.is_staying(host.address);
                let _ = if is_staying { self.leave(host).await } else { self.withdraw(host).await };
            }
            sleep(60).await;
        }
    }
}
