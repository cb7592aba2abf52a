//! Features that a market must be set up for. Each returns the fields of a bid that uses it.

use std::rc::Rc;

use serde_json::{Value, json};
use sublet_market::sla::SlaTerms;

use crate::{
    clock::sleep,
    node::Node,
    users::{buyer::Buyer, provider::Provider},
    world::{RATE, TOKEN, World},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Feature {
    Uptime,
    Credentials,
    PrivateNetwork,
    Resale,
    Ingress,
    Storage,
    Payments,
    Reservations,
    Confidential,
    Application,
}

/// The settings of a node that rents confidential machines, and holds keys for others.
pub const CONFIDENTIAL: &str = "[confidential]\ntrust_emulated = true\nhold_keys = true\n";

/// Seconds of notice of the interruptible offer.
pub(crate) const NOTICE: u64 = 120;

/// A new validator can be drawn from the third following epoch on, and a lease is checked from the second.
pub(crate) const UNTIL_DRAWN: u64 = 1_200;

impl World {
    /// Adds three validators, and waits until they can serve the leases that begin from then on.
    pub async fn validators(&self) -> anyhow::Result<()> {
        for name in ["val", "vic", "viv"] {
            self.node(name, "[validator]\nstay = true", 1).await?;
        }
        sleep(UNTIL_DRAWN).await;
        Ok(())
    }

    pub(crate) fn ingress_of(&self, host: &str) -> Option<Rc<Node>> {
        self.nodes().into_iter().find(|node| host.ends_with(&format!(".{}.test", node.host.name)))
    }

    /// Whether a visitor of an address's URL reaches a machine.
    pub async fn visit(&self, url: &str) -> bool {
        let host = url.trim_start_matches("http://");
        match self.ingress_of(host) {
            Some(node) => node.serves(host.to_owned()).await,
            None => false,
        }
    }
}

/// The settings of the provider `name` for an ingress that serves so many machines of others, and as many functions.
pub fn ingress(name: &str, gateway_routes: u64) -> String {
    format!(
        "\n[provider.ingress]\nhost = '{name}.test'\nports = '1-1'\n\
         http = {{ domain = '{name}.test', listen = '0.0.0.0:80', gateway_routes = {gateway_routes}, functions = {gateway_routes} }}\n"
    )
}

/// Has the providers offer an uptime promise on these terms.
pub async fn uptime(providers: &[Provider<'_>], terms: &str) -> anyhow::Result<Value> {
    let traits = [terms.parse::<SlaTerms>()?.uptime_trait()];
    for provider in providers {
        provider.offer(json!({ "traits": traits })).await?;
    }
    Ok(json!({ "traits": traits, "duration": 1_800 }))
}

/// The issuer certifies the providers.
pub async fn credentials(issuer: &Buyer<'_>, providers: &[Provider<'_>]) -> anyhow::Result<Value> {
    for provider in providers {
        let request = json!({ "subject": provider.node.address, "kind": "ProviderCredential", "claims": { "audit": "passed" }, "valid_for": 86_400 });
        let issued = issuer.node.post("credentials", request).await?;
        let held = provider.node.post("credentials/held", json!({ "jwt": issued["jwt"] })).await?;
        provider.offer(json!({ "traits": [held["named"]] })).await?;
    }
    let identity: Value = issuer.node.get("identity").await?;
    Ok(json!({ "require": { "claims": ["audit=passed"], "issuers": [identity["account"]["did"]] } }))
}

pub(crate) async fn private_network(buyers: &[Buyer<'_>]) -> anyhow::Result<Value> {
    for buyer in buyers {
        buyer.node.post("nets", json!({ "name": "office" })).await?;
    }
    Ok(json!({ "net": "office" }))
}

/// Adds three providers of storage, and moves each buyer's first volume there.
pub(crate) async fn storage<'a>(world: &'a World, buyers: &[Buyer<'_>]) -> anyhow::Result<Vec<Provider<'a>>> {
    let mut providers = Vec::new();
    for name in ["sam", "sue", "sid"] {
        providers.push(world.storage_provider(name).await?);
    }
    for buyer in buyers {
        buyer.create_on_market(&format!("{}1", buyer.node.host.name), crate::dice::between(1..=2)).await?;
    }
    Ok(providers)
}

pub(crate) fn resale(reseller: &Provider<'_>) -> Value {
    json!({ "provider": reseller.node.address, "max_activate_within": 600, "max_rate": (RATE * 3 / 2).to_string() })
}

/// Adds a relayer, a buyer without gas and a voucher's holder, and has the first provider offer interruptible machines too.
pub(crate) async fn payments<'a>(
    world: &'a World,
    provider: &Provider<'a>,
    buyers: &mut Vec<Buyer<'a>>,
) -> anyhow::Result<Value> {
    world.node("rel", "native_price = '10 CTK'\n[gasless]\nrelay = true", 1).await?;
    let terms = json!({ "amount": (200 * TOKEN).to_string(), "daily_limit": (100 * TOKEN).to_string() });
    let holder = buyers[0].sponsor("hal", terms).await?;
    let owner = world.buyer_without_gas("gil", "", 300).await?;
    sleep(10).await;
    owner.node.post("wallet/deposit", json!({ "amount": (200 * TOKEN).to_string() })).await?;
    buyers.extend([holder, owner]);
    world.add_freeloaders().await?;
    provider
        .offer(json!({ "price_per_second": (RATE / 2).to_string(), "traits": [format!("interruptible={NOTICE}s")] }))
        .await?;
    Ok(json!({ "interruptible": true }))
}

/// Has a provider issue a unit for each holder, and each of them buy it.
pub(crate) async fn reservations(provider: &Provider<'_>, holders: &[Buyer<'_>]) -> anyhow::Result<Value> {
    let terms = json!({ "unit": crate::users::unit(), "units": holders.len(), "hours": 24, "price": TOKEN.to_string() });
    provider.node.post("provider/reservations", terms).await?;
    for holder in holders {
        holder
            .node
            .post("reservations", json!({ "id": "1:0-24", "max_cost": (24 * TOKEN).to_string() }))
            .await?;
    }
    Ok(json!({ "reservation": "1:0-24" }))
}

/// Adds three key holders, of which two unlock a disk.
pub async fn key_holders(world: &World) -> anyhow::Result<(Vec<Rc<Node>>, Value)> {
    let (mut nodes, mut peers) = (Vec::new(), Vec::new());
    for name in ["kai", "kit", "kyo"] {
        let node = world.node(name, CONFIDENTIAL, 1).await?;
        world.model().account(node.address).holds_keys = true;
        peers.push(node.home().node_identity()?.public().to_peer_id().to_string());
        nodes.push(node);
    }
    Ok((
        nodes,
        json!({ "image": "confidential", "env": { "TOKEN": "secret" }, "key_holders": { "peers": peers } }),
    ))
}
