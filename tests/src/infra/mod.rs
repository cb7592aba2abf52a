//! `make infra-test`: eight hosts with real machines run an application that is specified on chain, and three validators look
//! whether they do. A specification is voted in, its workers fall to hosts by lot, one host dies and its worker is replaced,
//! another vote grows a group, the next epoch deals all workers anew, hosts are paid, and the chain gives the document back as it
//! was.

mod cloud;
mod measure;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde::Serialize;
use serde_json::Value;
use sublet::{
    devnet::{Devnet, NodeProcess, market::OVERCOMMIT},
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_chain::Version;
use sublet_contracts::Application as Contract;
use sublet_infra::Specification;
use sublet_market::{Resources, amount::BASE_UNITS_PER_CTK, sla::EPOCH as COMMITTEES};

use crate::{
    command::{json, succeed, until},
    images,
    network::{Ended, Tale},
    story::say,
    write_report,
};

/// For each step: several machines boot at once under emulation.
const LIMIT: Duration = Duration::from_secs(150);
const HOSTS: [&str; 8] = ["ada", "ben", "cleo", "dora", "emil", "fay", "gus", "hal"];
const VALIDATORS: [&str; 3] = ["vera", "vito", "vivian"];
/// A validator's stake, and gas money's worth more.
const VALIDATOR_FUNDS: u128 = 110 * BASE_UNITS_PER_CTK;
/// Seconds of an epoch; the chain's clock is moved, so nobody waits for it.
const EPOCH: u64 = 1_200;
/// How far the clock goes with each look at the network: a slot has six of these.
const STEP: u64 = EPOCH / 8 / 6;
const ROOM: &str = "{ vcpus = 2, memory_mib = 256, disk_gib = 4 }";

/// What was seen, for `reports/infra.json`. Times in seconds.
#[derive(Debug, Default, Serialize)]
struct Report {
    hosts: usize,
    validators: usize,
    /// From the last vote's delay to all workers of the new specification up and reported.
    voted_in_s: f64,
    /// From then on until validators agree on all of them.
    attested_s: f64,
    /// From the death of a host to its worker up at another, without waiting for the end of the epoch.
    replaced_s: f64,
    /// From the vote that grows a group to the new worker.
    grown_s: f64,
    /// Workers that an epoch has brought to other hosts.
    moved: usize,
    /// What a host was paid, CTK.
    paid_ctk: f64,
    /// Workers at the end.
    workers: usize,
    /// Epochs that have begun.
    epochs: u64,
    /// All of it.
    total_s: f64,
}

/// What `make bench ONLY=infra` tells: what the literature measures, and `with_ec2` its instances of EC2.
///
/// # Errors
/// A part of it does not work.
pub async fn bench(with_ec2: bool) -> anyhow::Result<Value> {
    let mut seen = serde_json::to_value(measure::measure().await?)?;
    if with_ec2 && let Some(seen) = seen.as_object_mut() {
        seen.insert("ec2".to_owned(), serde_json::to_value(cloud::measure().await?)?);
    }
    Ok(seen)
}

/// The story.
#[derive(Debug, Default)]
pub struct Infra {
    report: Report,
}

fn document(groups: &[(&str, u32)]) -> String {
    let group = |(name, workers): &(&str, u32)| {
        format!(
            "    {name}:\n      type: sublet.nodes.Group\n      properties: {{ workers: {workers} }}\n      requirements: [ composed_of: node ]\n"
        )
    };
    let mut all: String = groups.iter().map(group).collect();
    // One group is asked inside as well.
    if groups.iter().any(|(name, _)| *name == "db") {
        all += "    checks:\n      type: sublet.nodes.Validator\n      properties: { tests: [ tcp 22, command test -d /data, work 24 1 20 ] }\n      requirements: [ validates: db ]\n";
    }
    format!(
        "tosca_definitions_version: tosca_simple_yaml_1_3
metadata: {{ template_name: shop }}
imports: [ infra_types.yaml ]
topology_template:
  node_templates:
    hosts: {{ type: sublet.nodes.Operator }}
    node:
      type: sublet.nodes.Worker
      capabilities: {{ host: {{ properties: {{ num_cpus: 1, mem_size: 128 MiB, disk_size: 1 GiB }} }} }}
      requirements: [ operated_by: hosts ]
{all}  policies:
    - stake: {{ type: sublet.policies.Stake, properties: {{ seat: 1 CTK }} }}
    - lot: {{ type: sublet.policies.Decentralization, properties: {{ epoch: 20m }} }}
    - pay: {{ type: sublet.policies.Pay, properties: {{ worker: 0.5 CTK }} }}
"
    )
}

impl Tale for Infra {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let begun = Instant::now();
        let founder = net.add_node("founder", 20 * BASE_UNITS_PER_CTK, None).await?;
        let mut shop = Shop {
            file: net.dir().join("shop.yaml"),
            application: String::new(),
            founder,
            hosts: Vec::new(),
        };
        shop.found().await?;
        add_validators(net).await?;
        for name in HOSTS {
            shop.hosts.push(add_host(net, name, &shop.application).await?);
        }
        (self.report.hosts, self.report.validators) = (HOSTS.len(), VALIDATORS.len());
        say("eight hosts have staked for a seat each, and three validators watch")?;
        shop.until_up(net, 1).await?;

        self.report.voted_in_s = shop.vote_in(net, &[("db", 1), ("web", 2)], "two groups").await?;
        let after = self.report.voted_in_s;
        say(&format!("a vote has brought two groups: their workers are up after {after:.0} s"))?;
        self.report.attested_s = shop.until_attested(net).await?;
        say(&format!("the validators have found all of them {:.0} s later", self.report.attested_s))?;
        self.replace(net, &mut shop).await?;
        self.report.grown_s = shop.vote_in(net, &[("db", 1), ("web", 3)], "more visitors").await?;
        say(&format!("another vote has grown a group: its worker is up after {:.0} s", self.report.grown_s))?;
        self.reshuffle(net, &shop).await?;
        self.pay(net, &shop).await?;

        let exported =
            succeed(shop.founder.binary(), shop.founder.home().path(), &["infra", "export", "shop"]).await?;
        let imported = Specification::read(&fs::read_to_string(&shop.file)?)?;
        ensure!(exported == imported.text, "the chain gives another document back:\n{exported}");
        let verified = shop.run(&shop.founder, &["infra", "verify", "shop"]).await?;
        self.report.workers = shop.workers().await?.len();
        self.report.epochs = verified["epoch"].as_u64().unwrap_or_default();
        self.report.total_s = begun.elapsed().as_secs_f64();
        Ok(say("the chain gives the document back as it was")?)
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let ended = told?;
        say(&format!("report: {}", write_report("infra", &self.report)?.display()))?;
        Ok(ended)
    }
}

impl Infra {
    /// A host dies with its machines. Validators miss its worker, and another host gets it.
    async fn replace(&mut self, net: &Devnet, shop: &mut Shop) -> anyhow::Result<()> {
        let workers = shop.workers().await?;
        let victim = host_of(workers.first().context("there is a worker")?);
        let is_victim =
            |node: &NodeProcess| node.address().is_ok_and(|address| format!("{address:#x}") == victim);
        let at = shop.hosts.iter().position(is_victim).context("it is one of the hosts")?;
        let dead = shop.hosts.remove(at);
        say(&format!("{} dies with its machines", dead.name()))?;
        let begun = Instant::now();
        cut_power(&dead)?;
        let count = workers.len();
        until("the dead host keeps its worker", LIMIT, async || {
            // Validators look once in a slot.
            pass(net).await?;
            skip_to_draws(net).await?;
            let now = shop.workers().await?;
            let is_moved = now.iter().all(|worker| host_of(worker) != victim);
            Ok((is_moved && now.len() == count).then_some(()))
        })
        .await?;
        shop.until_up(net, count).await?;
        self.report.replaced_s = begun.elapsed().as_secs_f64();
        let status = shop.status().await?;
        let hosts = status["hosts"].as_array().context("hosts")?;
        let own = hosts.iter().find(|host| host_of(host) == victim).context("it has its place still")?;
        ensure!(own["misses"] == 1, "it was not held against its host: {own}");
        Ok(say(&format!("its worker runs elsewhere after {:.0} s", self.report.replaced_s))?)
    }

    /// The next epoch deals all workers anew. That all stay where they are happens once in 840 times: then one more.
    async fn reshuffle(&mut self, net: &Devnet, shop: &Shop) -> anyhow::Result<()> {
        while self.report.moved == 0 {
            let before = places(&shop.workers().await?);
            shop.next_epoch(net).await?;
            shop.until_up(net, before.len()).await?;
            let after = places(&shop.workers().await?);
            self.report.moved = after.iter().filter(|(name, host)| before.get(*name) != Some(host)).count();
        }
        Ok(say(&format!("the next epoch has brought {} of the workers to other hosts", self.report.moved))?)
    }

    /// What was earned two epochs ago can be collected.
    async fn pay(&mut self, net: &Devnet, shop: &Shop) -> anyhow::Result<()> {
        shop.next_epoch(net).await?;
        let status = shop.status().await?;
        let hosts = status["hosts"].as_array().context("hosts")?;
        let due = |host: &&NodeProcess| {
            let own = format!("{:#x}", host.address().ok()?);
            let found = hosts.iter().find(|one| host_of(one) == own)?;
            found["due"].as_str().filter(|due| *due != "0").map(str::to_owned)
        };
        let earned = shop.hosts.iter().find_map(|host| Some((host, due(&host)?)));
        let (host, due) = earned.context("nobody has earned anything")?;
        let wallet = async || -> anyhow::Result<u128> {
            let told = shop.run(host, &["wallet", "balance"]).await?;
            Ok(told["wallet"].as_str().context("a balance")?.parse()?)
        };
        let before = wallet().await?;
        shop.run(host, &["infra", "collect", "shop"]).await?;
        let paid = wallet().await?.saturating_sub(before);
        ensure!(due == paid.to_string(), "{paid} were paid of {due}");
        self.report.paid_ctk = paid as f64 / BASE_UNITS_PER_CTK as f64;
        Ok(say(&format!("{} is paid {} CTK", host.name(), self.report.paid_ctk))?)
    }
}

/// Lets validators look: they do once in a slot, and say what they found within some seconds of this machine's time.
pub async fn pass(net: &Devnet) -> anyhow::Result<()> {
    tokio::time::sleep(Duration::from_secs(3)).await;
    Ok(net.chain.advance(STEP).await?)
}

/// Moves the clock to the validators' next epoch, if an application waits for its random number.
pub async fn skip_to_draws(net: &Devnet) -> anyhow::Result<()> {
    for address in net.bank.infra().applications().await? {
        let drawn_in =
            net.bank.infra().application(address).await?.ask(Contract::epochCall {}).await?.drawBlock;
        let wait = (drawn_in * COMMITTEES).saturating_sub(net.bank.head().await?.timestamp);
        if wait > 0 {
            net.chain.advance(wait).await?;
        }
    }
    Ok(())
}

/// Accounts are written in two ways.
fn host_of(one: &Value) -> String {
    one["host"].as_str().unwrap_or_default().to_lowercase()
}

fn places(workers: &[Value]) -> BTreeMap<String, String> {
    workers.iter().map(|one| (one["name"].to_string(), host_of(one))).collect()
}

struct Shop {
    file: PathBuf,
    application: String,
    founder: NodeProcess,
    hosts: Vec<NodeProcess>,
}

impl Shop {
    fn write(&self, groups: &[(&str, u32)]) -> anyhow::Result<()> {
        Ok(fs::write(&self.file, document(groups))?)
    }

    /// Makes the application, which votes decide about from then on, and fills its pot.
    async fn found(&mut self) -> anyhow::Result<()> {
        self.write(&[("web", 1)])?;
        let file = self.file.to_string_lossy().into_owned();
        let rules = ["--voting-delay", "1s", "--voting-period", "60s", "--execution-delay", "60s"];
        let create = [&["infra", "create", &file][..], &rules].concat();
        let made = self.run(&self.founder, &create).await?;
        self.application = made["application"].as_str().context("an address")?.to_owned();
        self.run(&self.founder, &["infra", "fund", "shop", "20 CTK"]).await?;
        self.run(&self.founder, &["infra", "entrust", "shop", "topology", "governance"]).await?;
        Ok(())
    }

    async fn run(&self, node: &NodeProcess, arguments: &[&str]) -> anyhow::Result<Value> {
        json(node.binary(), node.home().path(), arguments).await
    }

    async fn status(&self) -> anyhow::Result<Value> {
        self.run(&self.founder, &["infra", "status", "shop"]).await
    }

    async fn workers(&self) -> anyhow::Result<Vec<Value>> {
        Ok(self.status().await?["workers"].as_array().cloned().unwrap_or_default())
    }

    /// All hosts vote for these groups. Gives how long it takes from then on until the workers are up.
    async fn vote_in(&self, net: &Devnet, groups: &[(&str, u32)], why: &str) -> anyhow::Result<f64> {
        self.write(groups)?;
        let proposer = self.hosts.first().context("there are hosts")?;
        let file = self.file.to_string_lossy();
        net.chain.advance(2).await?;
        let proposed = self.run(proposer, &["infra", "propose", "shop", &file, "--why", why]).await?;
        let id = proposed["proposal"].as_str().context("an id")?;
        net.chain.advance(5).await?;
        for host in &self.hosts {
            self.run(host, &["infra", "vote", "shop", id, "for"]).await?;
        }
        for _ in 0..2 {
            net.chain.advance(65).await?;
            self.run(proposer, &["infra", "execute", "shop", id]).await?;
        }
        let begun = Instant::now();
        let count: u32 = groups.iter().map(|(_, workers)| workers).sum();
        self.until_up(net, usize::try_from(count)?).await?;
        Ok(begun.elapsed().as_secs_f64())
    }

    /// Waits until so many workers are up, and says who runs them.
    async fn until_up(&self, net: &Devnet, count: usize) -> anyhow::Result<BTreeSet<String>> {
        let begun = Instant::now();
        loop {
            skip_to_draws(net).await?;
            let workers = self.workers().await?;
            let up = workers.iter().filter(|worker| worker["alive"] == true);
            if workers.len() == count && up.count() == count {
                let hosts = workers.iter().filter_map(|worker| Some(worker["host"].as_str()?.to_lowercase()));
                return Ok(hosts.collect());
            }
            ensure!(
                begun.elapsed() < LIMIT,
                "not {count} workers within {} s: {workers:#?}",
                LIMIT.as_secs()
            );
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Waits until validators have found all workers, and says how long that took.
    async fn until_attested(&self, net: &Devnet) -> anyhow::Result<f64> {
        let begun = Instant::now();
        until("validators do not agree on the workers", LIMIT, async || {
            pass(net).await?;
            let workers = self.workers().await?;
            Ok(workers.iter().all(|worker| worker["attested"] == "found").then_some(()))
        })
        .await?;
        Ok(begun.elapsed().as_secs_f64())
    }

    /// Lets the epoch end once the workers are up and their hosts have said that they go on.
    async fn next_epoch(&self, net: &Devnet) -> anyhow::Result<()> {
        let before = self.status().await?["epoch"].as_u64().unwrap_or_default();
        self.until_up(net, self.workers().await?.len()).await?;
        // Who has nothing but reserves says so within a pass or two.
        tokio::time::sleep(Duration::from_secs(3)).await;
        net.chain.advance(EPOCH).await?;
        until("the next epoch does not begin", LIMIT, async || {
            skip_to_draws(net).await?;
            Ok((self.status().await?["epoch"].as_u64() > Some(before)).then_some(()))
        })
        .await
    }
}

/// Three nodes that look at machines, and have joined so long ago that they are drawn.
pub async fn add_validators(net: &mut Devnet) -> anyhow::Result<()> {
    let mut addresses = Vec::new();
    for name in VALIDATORS {
        let path = net.add_node(name, VALIDATOR_FUNDS, None).await?.home().config();
        fs::write(&path, fs::read_to_string(&path)? + "\n[validator]\nstay = true\n")?;
        let node = net.restart(name, None)?;
        node.wait_until_up().await?;
        addresses.push(node.address()?);
    }
    for address in addresses {
        until("a node with [validator] does not join", LIMIT, async || {
            Ok(net.bank.validators().validator(Version::Second, address).await?.0.then_some(()))
        })
        .await?;
    }
    Ok(net.chain.advance(2 * COMMITTEES).await?)
}

/// A host with a seat, whose node runs what falls to them.
async fn add_host(net: &mut Devnet, name: &str, application: &str) -> anyhow::Result<NodeProcess> {
    let capacity = Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, ..Resources::default() };
    let (accel, network) = ("tcg".into(), Network::None);
    let backend =
        Backend::Hypervisor { images_dir: images()?, capacity, overcommit: OVERCOMMIT, accel, network };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let node = net.add_node(name, 10 * BASE_UNITS_PER_CTK, Some(setup)).await?;
    let _: Value = json(node.binary(), node.home().path(), &["infra", "join", application]).await?;
    let path = node.home().config();
    let section = format!("\n[orchestrator]\napplication = \"{application}\"\ncapacity = {ROOM}\n");
    fs::write(&path, fs::read_to_string(&path)? + &section)?;
    let node = net.restart(name, None)?;
    node.wait_until_up().await?;
    Ok(node)
}

/// A node's process and those of its workers die, as with the power of the host.
fn cut_power(node: &NodeProcess) -> anyhow::Result<()> {
    node.kill();
    for entry in fs::read_dir(node.home().path().join("machines/workers"))? {
        let Ok(pid) = fs::read_to_string(entry?.path().join("pid")) else { continue };
        kill(Pid::from_raw(pid.trim().parse()?), Signal::SIGKILL)?;
    }
    Ok(())
}
