//! A provider's package is replaced while somebody pays for a machine: the machine must not notice.
//!
//! The provider is a service of systemd in a container, installed as its users install it. The buyer is on this host.

use std::{path::PathBuf, time::Duration};

use anyhow::ensure;
use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};

use crate::{
    command::{json, succeed, until},
    debian::{self, Debian, FOR_SYSTEMD, NETWORK_FILE, WITH_SYSTEMD},
    images,
    network::{Ended, Tale},
    story::{Story, complain},
};

const SOON: Duration = Duration::from_secs(60);
const BID: [&str; 9] =
    ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "30m", "--wait"];

/// Which packages: `older.deb` is installed first, then `newer.deb`, then the older one again.
pub struct Upgrade {
    packages: PathBuf,
    story: Story,
}

impl Upgrade {
    /// For the packages in a folder.
    #[must_use]
    pub fn new(packages: PathBuf) -> Self {
        Self { packages, story: Story::default() }
    }

    async fn replace(&mut self, provider: &Debian, buyer: &NodeProcess) -> anyhow::Result<()> {
        let bid: Value = json(buyer.binary(), buyer.home().path(), &BID).await?;
        let lease = bid["id"].as_str().unwrap_or_default().to_owned();
        let before = boot(buyer, &lease).await?;
        for package in ["newer.deb", "older.deb"] {
            let replaced = async {
                let apt = "apt-get install -y -qq --no-install-recommends --allow-downgrades";
                provider.root(&format!("{apt} /packages/{package} >/dev/null 2>&1")).await?;
                until_up(provider).await?;
                let said =
                    until("the machine is not reached", SOON, async || Ok(boot(buyer, &lease).await.ok()))
                        .await?;
                ensure!(said == before, "the machine was started anew: {before}, then {said}");
                Ok(((), vec![format!("the same boot of the machine: {said}")]))
            };
            self.story.step(&format!("apt install {package}, while the machine runs"), replaced).await?;
        }
        succeed(buyer.binary(), buyer.home().path(), &["lease", "close", &lease, "--yes"]).await?;
        Ok(())
    }
}

impl Tale for Upgrade {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        deposit(&buyer, BUYER_FUNDS).await?;
        let _doors = debian::open(net, &buyer).await?;
        let images = format!("--volume={}:/images:ro", images()?.display());
        let how = [FOR_SYSTEMD.as_slice(), &[images.as_str()]].concat();
        let provider = Debian::start(&self.packages, net, &how, &WITH_SYSTEMD).await?;
        let done = async {
            self.story.step("a provider is installed as a service, and offers", sell(&provider)).await?;
            self.replace(&provider, &buyer).await
        };
        let done = done.await;
        if done.is_err() {
            let log = provider.root("journalctl --no-pager -n 40; systemctl status sublet --no-pager").await;
            complain(&log.unwrap_or_else(|error| format!("{error:#}")));
        }
        done
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        told
    }
}

async fn sell(provider: &Debian) -> anyhow::Result<((), Vec<String>)> {
    until("systemd is not up", SOON, async || {
        Ok(provider.root("systemctl is-system-running --wait").await.ok())
    })
    .await?;
    provider
        .root("apt-get install -y -qq --no-install-recommends /packages/older.deb >/dev/null 2>&1")
        .await?;
    let capacity = "--capacity-vcpus 1 --capacity-memory 512MiB --capacity-disk 4GiB --overcommit 64";
    let init = format!(
        "sublet-service init --provider --images /images --accel tcg {capacity} --network {NETWORK_FILE}"
    );
    provider.root(&format!("{init} && systemctl start sublet")).await?;
    until_up(provider).await?;
    provider.root("sublet-service faucet && sublet-service wallet deposit 20").await?;
    let offer = provider.root("sublet-service offer post --memory 256MiB --price '0.002 CTK/s'").await?;
    Ok(((), vec![offer.trim().to_owned()]))
}

async fn until_up(provider: &Debian) -> anyhow::Result<()> {
    let look = async || Ok(provider.root("sublet-service node status").await.ok());
    until("the service does not answer", SOON, look).await.map(drop)
}

/// What tells one start of the machine from another.
async fn boot(buyer: &NodeProcess, lease: &str) -> anyhow::Result<String> {
    let ask = ["lease", "ssh", lease, "--", "cat", "/proc/sys/kernel/random/boot_id"];
    Ok(succeed(buyer.binary(), buyer.home().path(), &ask).await?.trim().to_owned())
}
