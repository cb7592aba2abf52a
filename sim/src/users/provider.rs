//! What a provider's operator can do.

use std::rc::Rc;

use anyhow::Context as _;
use serde_json::{Value, json};
use sublet_api::{payments::InterruptibleInfo, types::LeaseInfo};

use super::{act, merged, unit};
use crate::{
    clock::{self, sleep},
    dice,
    history::short,
    node::Node,
    world::{RATE, World},
};

/// Seconds for which providers keep disks.
pub(crate) const KEEP_DISKS: u64 = 600;

/// A user who sells machines.
pub struct Provider<'a> {
    /// The user's node.
    pub node: Rc<Node>,
    /// Of its first offer.
    pub series: String,
    world: &'a World,
}

impl World {
    /// Adds a provider with an offer of six units. `settings` continue the `[provider]` section of its node.toml.
    pub async fn provider(&self, name: &str, settings: &str) -> anyhow::Result<Provider<'_>> {
        self.seller(name, settings, 6).await
    }

    /// Adds a provider of one unit, which resells machines of others once that is taken.
    pub async fn reseller(&self, name: &str) -> anyhow::Result<Provider<'_>> {
        self.seller(name, "[provider.overflow]\nenabled = true\nmax_share = 100", 1).await
    }

    /// Adds a provider that offers storage, and no machines.
    pub async fn storage_provider(&self, name: &str) -> anyhow::Result<Provider<'_>> {
        let mut provider = self.provider(name, "").await?;
        provider.node.delete(&format!("offers/{}", provider.series)).await?;
        provider.series = provider.offer_storage().await?;
        Ok(provider)
    }

    pub(crate) async fn seller(
        &self,
        name: &str,
        settings: &str,
        units: u32,
    ) -> anyhow::Result<Provider<'_>> {
        let settings = format!(
            "[provider]\ntrial_boot = false\nunknown_buyers_percent = 100\nkeep_disk_for = '{KEEP_DISKS}s'\n{settings}\n\
             [provider.hypervisor]\nimages_dir = 'images'\nstate_dir = 'machines'\n\
             capacity = {{ vcpus = {units}, memory_mib = {}, disk_gib = 200 }}\n",
            1_024 * units.max(6)
        );
        self.selling(name, &settings, units).await
    }

    /// Adds a provider of confidential machines, and of no others.
    pub async fn confidential_provider(&self, name: &str) -> anyhow::Result<Provider<'_>> {
        let settings = format!(
            "[provider]\nunknown_buyers_percent = 100\nkeep_disk_for = '{KEEP_DISKS}s'\n\
             [provider.hypervisor]\nimages_dir = 'images'\nstate_dir = 'machines'\nconfidential = 'emulated'\n\
             capacity = {{ vcpus = 6, memory_mib = 6144, disk_gib = 200 }}\n"
        );
        self.selling(name, &settings, 6).await
    }

    async fn selling(&self, name: &str, settings: &str, units: u32) -> anyhow::Result<Provider<'_>> {
        let mut provider =
            Provider { node: self.node(name, settings, 500).await?, series: String::new(), world: self };
        provider.series = provider.offer(json!({ "units": units })).await?;
        Ok(provider)
    }
}

impl Provider<'_> {
    /// Posts another offer, in which `options` replace fields of the request. Returns its series.
    pub async fn offer(&self, options: Value) -> anyhow::Result<String> {
        let usual = json!({
            "unit": unit(), "units": 6, "traits": [], "price_per_second": RATE.to_string(), "burn": false,
            "bond_seconds": 1_800, "min_duration": 300, "max_duration": 86_400, "activate_within": 300,
        });
        let offer =
            act(&self.node, "offer", &options, self.node.post("offers", merged(usual, &options))).await?;
        Ok(offer["series"].as_str().context("an offer has a series")?.to_owned())
    }

    /// Offers 100 GiB.
    pub async fn offer_storage(&self) -> anyhow::Result<String> {
        let price = (RATE / 1_000).to_string();
        self.offer(json!({ "unit": sublet_market::storage::UNIT, "units": 100, "traits": [sublet_market::storage::TRAIT], "price_per_second": price })).await
    }

    pub(crate) async fn reprice(&self) -> anyhow::Result<Value> {
        let body = json!({ "price_per_second": (RATE / 10 * dice::between(6..=10)).to_string() });
        act(&self.node, "reprice", body.to_string(), self.node.post(&format!("offers/{}", self.series), body))
            .await
    }

    /// Records that its node is about to take an interruptible machine back, although nobody orders that now.
    pub fn expect_reclaim(&self, lease: alloy::primitives::B256) {
        self.world.model().release(lease);
    }

    /// Gives notice for a random interruptible lease. Its buyer has not given the disk up, and must be told of its loss.
    pub async fn reclaim(&self) -> anyhow::Result<Value> {
        let all: Vec<InterruptibleInfo> = self.node.get("provider/reclaims").await?;
        let id = dice::pick(all).context("no interruptible lease")?.lease;
        self.world.model().lease(id).reclaimed_at.get_or_insert(clock::now());
        act(&self.node, "reclaim", short(id), self.node.post("provider/reclaims", json!({ "lease": id })))
            .await
    }

    /// Gives up a lease at the price of its bond.
    pub(crate) async fn evict(&self) -> anyhow::Result<Value> {
        let leases: Vec<LeaseInfo> = self.node.get("leases?role=provider&open=true").await?;
        let id = dice::pick(leases).context("no lease")?.id;
        self.world.model().lease(id).sabotaged = true;
        act(&self.node, "evict", short(id), self.node.post(&format!("leases/{id}/close"), Value::Null)).await
    }

    /// Drains the host, and turns it off for so many seconds. That is announced if every buyer has promised to wait.
    pub async fn maintain(&self, seconds: u64) -> anyhow::Result<()> {
        let node = &self.node;
        let _ = act(node, "drain", "", node.post("provider/drain", Value::Null)).await;
        sleep(90).await;
        if let Ok(drain) = node.get::<Value>("provider/drain").await {
            let deadline = |machine: &Value| {
                drain["waits_until"][machine["lease"].as_str().unwrap_or_default()].as_u64().unwrap_or(0)
            };
            let back = clock::now() + seconds + 10;
            if drain["machines"].as_array().into_iter().flatten().all(|machine| deadline(machine) > back + 60)
            {
                self.world.model().account(node.address).maintenance_until = back;
            }
            self.world.cut_power(node);
            sleep(seconds).await;
            node.start()?;
        }
        self.world.until("the node's API", 900, || node.api().is_some()).await?;
        act(node, "resume", "", node.delete("provider/drain")).await.map(drop)
    }
}
