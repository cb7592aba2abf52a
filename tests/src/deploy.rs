//! `make deploy-test`: two tiers over three providers from one file, with real machines. One group grows with real load and
//! shrinks again, a provider dies, a machine is replaced elsewhere, and the budget holds to the last token.

use std::{
    cell::Cell,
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
    devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, OVERCOMMIT, SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::{
    deployments::{DeployedMachineInfo, DeployedMachineState, DeploymentInfo, DeploymentState},
    types::{OfferInfo, Wallet},
};
use sublet_market::{OfferTerms, Resources};

use crate::{
    command::{json, sublet, until},
    ctk, images,
    network::{Ended, Tale},
    story::say,
    write_report,
};

/// For each step: a machine boots within twenty seconds under emulation, several at once take longer.
const LIMIT: Duration = Duration::from_secs(100);
/// Base units a second of the cheapest provider.
const PRICE: u64 = 1_000_000_000_000_000;
/// What the whole may cost: `total` in the file below.
const BUDGET: u128 = 20_000_000_000_000_000_000;
/// The most machines of the group that scales.
const MOST: usize = 3;
/// Short periods, so that load becomes machines within half a minute.
const FILE: &str = "tosca_definitions_version: tosca_simple_yaml_1_3
metadata: { template_name: shop }
imports: [ sublet_types.yaml ]
topology_template:
  node_templates:
    db:
      type: sublet.nodes.Machine
      properties: { max_price: 5 CTK/h, lease: 10m }
      capabilities: { host: { properties: { mem_size: 128 MiB } } }
    web:
      type: sublet.nodes.Machine
      properties: { max_price: 5 CTK/h, lease: 10m, environment: { DATABASE: { get_attribute: [ db, host_name ] } } }
      capabilities:
        host: { properties: { mem_size: 128 MiB } }
        scalable: { properties: { min_instances: 1, max_instances: 3 } }
      requirements: [ { connection: db } ]
  policies:
    - apart: { type: sublet.policies.Placement, targets: [ web ], properties: { spread: provider } }
    - load: { type: sublet.policies.Scaling, targets: [ web ], properties: { period: 5s, cool_down: 10s } }
    - money: { type: sublet.policies.Budget, properties: { total: 20 CTK } }
";

/// What was seen, for `reports/deploy.json`. Times in seconds.
#[derive(Debug, Default, Serialize)]
struct Report {
    /// From `apply` to both tiers up.
    up_s: f64,
    /// From load on one machine to another one that is up.
    grown_s: f64,
    /// The most machines that the group had, under full load.
    most_machines: usize,
    /// From the death of a provider to the successors of its machines.
    replaced_s: f64,
    /// From the end of the load to one machine.
    shrunk_s: f64,
    /// What the deployment might cost.
    budget_ctk: String,
    /// What its node has counted.
    counted_ctk: String,
    /// What is gone from the buyer's account.
    paid_ctk: String,
    /// All of it.
    total_s: f64,
}

/// The story, from one file to the last token.
#[derive(Debug, Default)]
pub struct Deploy {
    report: Report,
}

impl Tale for Deploy {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let begun = Instant::now();
        net.add_node("hub", 0, None).await?;
        for (name, price) in [("ada", PRICE), ("ben", PRICE * 11 / 10), ("cleo", PRICE * 12 / 10)] {
            add_host(net, name, price).await?;
        }
        let path = net.add_node("buyer", BUYER_FUNDS, None).await?.home().config();
        fs::write(&path, fs::read_to_string(&path)? + "\n[buyer]\ngive_up_after = \"10s\"\n")?;
        let buyer = net.restart("buyer", None)?;
        buyer.wait_until_up().await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        until("the buyer does not hear of the offers", LIMIT, async || {
            let offers: Vec<OfferInfo> = buyer.client()?.get("/v1/offers").await?;
            Ok((offers.len() == 3).then_some(()))
        })
        .await?;
        let shop = Shop { buyer, file: net.dir().join("shop.yaml") };
        fs::write(&shop.file, FILE)?;
        self.rise(&shop).await?;
        self.replace(net, &shop).await?;
        self.shrink(&shop).await?;
        self.settle(&shop).await?;
        self.report.total_s = begun.elapsed().as_secs_f64();
        Ok(())
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let ended = told?;
        say(&format!("report: {}", write_report("deploy", &self.report)?.display()))?;
        Ok(ended)
    }
}

impl Deploy {
    async fn rise(&mut self, shop: &Shop) -> anyhow::Result<()> {
        let begun = Instant::now();
        shop.run(&["deploy", "apply", &shop.file.to_string_lossy(), "--yes"]).await?;
        let up = shop.until("both tiers are up", |shop| shop.state == DeploymentState::Running).await?;
        self.report.up_s = begun.elapsed().as_secs_f64();
        say(&format!("both tiers are up after {:.0} s", self.report.up_s))?;
        let sees_db = "until grep -q shop-db-1 /etc/hosts; do sleep 1; done; ping -c 1 -w 20 $DATABASE";
        shop.exec("shop-web-1", sees_db).await?;
        ensure!(machines(&up, "web").len() == 1, "one web server at first");

        let begun = Instant::now();
        shop.burn("shop-web-1").await?;
        shop.until("load becomes a second machine", |shop| is_up(shop, "web", 2)).await?;
        self.report.grown_s = begun.elapsed().as_secs_f64();
        say(&format!("load has become a second web server after {:.0} s", self.report.grown_s))?;
        shop.burn("shop-web-2").await?;
        let three = shop.until("more load becomes a third one", |shop| is_up(shop, "web", MOST)).await?;
        let mut providers: Vec<_> = machines(&three, "web").iter().filter_map(|one| one.provider).collect();
        providers.sort_unstable();
        providers.dedup();
        ensure!(providers.len() == MOST, "three web servers at {} providers", providers.len());
        shop.burn("shop-web-3").await
    }

    /// The provider of the database dies with all of its machines, under full load.
    async fn replace(&mut self, net: &Devnet, shop: &Shop) -> anyhow::Result<()> {
        let before = shop.look().await?;
        let old = *machines(&before, "db").first().context("there is a database")?;
        let provider = old.provider.context("it has a provider")?;
        let node = net.nodes().iter().find(|node| node.address().ok() == Some(provider));
        let node = node.context("the provider is a node of the network")?;
        say(&format!("{}, which has the database, dies", node.name()))?;
        let begun = Instant::now();
        cut_power(node)?;
        let mut most = 0;
        let after = shop
            .until("the lost machines are replaced", |shop| {
                let serving = |one: &&DeployedMachineInfo| one.state != DeployedMachineState::Leaving;
                most = most.max(machines(shop, "web").into_iter().filter(serving).count());
                let all = machines(shop, "db").into_iter().chain(machines(shop, "web"));
                let up =
                    all.filter(|one| one.state == DeployedMachineState::Up && one.provider != Some(provider));
                up.count() == 1 + MOST
            })
            .await?;
        self.report.replaced_s = begun.elapsed().as_secs_f64();
        self.report.most_machines = most;
        ensure!(most <= MOST, "{most} web servers under full load");
        let new = machines(&after, "db").into_iter().find(|one| one.state == DeployedMachineState::Up);
        ensure!(
            new.is_some_and(|new| new.host_name == old.host_name),
            "the new database has the name of the old one"
        );
        say(&format!("its machines run elsewhere after {:.0} s", self.report.replaced_s))?;
        Ok(())
    }

    async fn shrink(&mut self, shop: &Shop) -> anyhow::Result<()> {
        let begun = Instant::now();
        for one in machines(&shop.look().await?, "web") {
            if one.state == DeployedMachineState::Up {
                shop.exec(&one.lease.to_string(), "rm -f /tmp/burn").await?;
            }
        }
        shop.until("the group shrinks", |shop| machines(shop, "web").len() == 1 && is_up(shop, "web", 1))
            .await?;
        self.report.shrunk_s = begun.elapsed().as_secs_f64();
        say(&format!("one web server is left {:.0} s after the load", self.report.shrunk_s))?;
        Ok(())
    }

    /// All goes, and the money is counted.
    async fn settle(&mut self, shop: &Shop) -> anyhow::Result<()> {
        shop.run(&["deploy", "destroy", "shop", "--yes"]).await?;
        let counted = Cell::new(shop.look().await?.spent.0);
        until("the deployment goes", LIMIT, async || {
            let all: Vec<DeploymentInfo> = shop.buyer.client()?.get("/v1/deployments").await?;
            all.first().inspect(|shop| counted.set(shop.spent.0));
            Ok(all.is_empty().then_some(()))
        })
        .await?;
        let counted = counted.get();
        let wallet: Wallet = shop.buyer.client()?.get("/v1/wallet").await?;
        let paid = BUYER_FUNDS.saturating_sub(wallet.free.0);
        self.report.budget_ctk = ctk(BUDGET);
        self.report.counted_ctk = ctk(counted);
        self.report.paid_ctk = ctk(paid);
        ensure!(
            paid > 0 && paid <= counted && counted <= BUDGET,
            "paid {paid}, counted {counted}, budget {BUDGET}"
        );
        say(&format!("paid {} CTK of a budget of {}", ctk(paid), ctk(BUDGET)))?;
        Ok(())
    }
}

/// The buyer and the file of the deployment.
struct Shop {
    buyer: NodeProcess,
    file: PathBuf,
}

impl Shop {
    async fn run(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        json(self.buyer.binary(), self.buyer.home().path(), arguments).await
    }

    async fn exec(&self, machine: &str, command: &str) -> anyhow::Result<()> {
        let arguments = ["exec", machine, "--", "sh", "-c", command];
        let out = sublet(self.buyer.binary(), self.buyer.home().path(), &arguments).await?;
        ensure!(out.code == Some(0), "{machine}: {command}: {}", out.stderr);
        Ok(())
    }

    /// Keeps the machine's processor busy as long as its file is there.
    async fn burn(&self, machine: &str) -> anyhow::Result<()> {
        let burn = "touch /tmp/burn; (while [ -e /tmp/burn ]; do :; done) >/dev/null 2>&1 </dev/null &";
        self.exec(machine, burn).await
    }

    /// The deployment now; its budget holds at every look.
    async fn look(&self) -> anyhow::Result<DeploymentInfo> {
        let shop: DeploymentInfo = self.buyer.client()?.get("/v1/deployments/shop").await?;
        ensure!(shop.spent.0 <= BUDGET, "{} is promised of a budget of {}", ctk(shop.spent.0), ctk(BUDGET));
        Ok(shop)
    }

    async fn until(
        &self,
        what: &str,
        mut is_so: impl FnMut(&DeploymentInfo) -> bool,
    ) -> anyhow::Result<DeploymentInfo> {
        let begun = Instant::now();
        loop {
            let shop = self.look().await?;
            if is_so(&shop) {
                return Ok(shop);
            }
            ensure!(begun.elapsed() < LIMIT, "{what}: not within {} s: {shop:#?}", LIMIT.as_secs());
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }
}

fn machines<'a>(shop: &'a DeploymentInfo, group: &str) -> Vec<&'a DeployedMachineInfo> {
    shop.groups.iter().filter(|one| one.group == group).flat_map(|one| &one.machines).collect()
}

fn is_up(shop: &DeploymentInfo, group: &str, count: usize) -> bool {
    machines(shop, group).iter().filter(|one| one.state == DeployedMachineState::Up).count() == count
}

/// A provider with room for four small machines.
async fn add_host(net: &mut Devnet, name: &str, price: u64) -> anyhow::Result<()> {
    let capacity = Resources { vcpus: 4, memory_mib: 512, disk_gib: 4, ..Resources::default() };
    let (accel, network) = ("tcg".into(), Network::None);
    let backend =
        Backend::Hypervisor { images_dir: images()?, capacity, overcommit: OVERCOMMIT, accel, network };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let node = net.add_node(name, SELLER_FUNDS, Some(setup)).await?;
    deposit(&node, SELLER_FUNDS).await?;
    let unit = Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, ..Resources::default() };
    let mut offer = offer_of(unit, price, false);
    offer.terms = OfferTerms { units: 4, ..offer.terms };
    let _: OfferInfo = node.client()?.post("/v1/offers", &offer).await?;
    Ok(())
}

/// A node's process and those of its machines die, as with the power of the host.
fn cut_power(node: &NodeProcess) -> anyhow::Result<()> {
    node.kill();
    for entry in fs::read_dir(node.home().path().join("machines"))? {
        let Ok(pid) = fs::read_to_string(entry?.path().join("pid")) else { continue };
        kill(Pid::from_raw(pid.trim().parse()?), Signal::SIGKILL)?;
    }
    Ok(())
}
