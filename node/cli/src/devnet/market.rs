//! The small market that the demo shows and `sublet devnet` includes: three providers at different prices, one buyer.
//!
//! The cheapest is too small for the demo's bid. The next fits and declines, because its host does not have the
//! image that the bid's private manifest names. The dearest takes it.

use std::path::{Path, PathBuf};

use sublet_adapter_hypervisor::Network;
use sublet_api::types::{Amount, MoveTokens, PostOffer, Transaction};
use sublet_market::{OfferTerms, Resources, Traits, amount::BASE_UNITS_PER_CTK};

use super::{DevChain, Devnet, DevnetError, NodeProcess, process::ProcessError};
use crate::offline::setup::{Backend, ProviderSetup};

pub use sublet_daemon::backend::default_images;

/// The nodes of a devnet share one host, and none knows of the others' machines.
pub const OVERCOMMIT: u32 = 64;
/// The image that the demo boots; a folder of the images directory.
pub const IMAGE: &str = "tiny";
/// Public ports of the hosts. They are bound on demand and busy ones are skipped, so hosts and devnets can share them.
const INGRESS_PORTS: &str = "30000-30999";
/// 0.0001 CTK, in base units.
const TENTH_OF_MILLI: u64 = 100_000_000_000_000;

/// What a provider of the small market sells.
#[derive(Debug, Clone)]
pub struct Seller {
    /// The node's name.
    pub name: &'static str,
    /// Memory of its one unit, MiB.
    pub memory_mib: u32,
    /// Base units a second.
    pub price_per_second: u64,
    /// The only image that its host has, if not all.
    pub only_image: Option<&'static str>,
}

impl Seller {
    /// Its provider settings.
    pub(super) fn setup(
        &self,
        net: &Devnet<impl DevChain>,
        images: &Path,
    ) -> Result<ProviderSetup, DevnetError> {
        let images_dir = match self.only_image {
            Some(name) => images_with_one(net, self.name, name, images)?,
            None => images.to_path_buf(),
        };
        let capacity = Resources { vcpus: 1, memory_mib: 512, disk_gib: 4, ..Resources::default() };
        Ok(emulated_host(images_dir, capacity))
    }

    /// Its one offer.
    pub fn offer(&self) -> PostOffer {
        let unit = Resources { vcpus: 1, memory_mib: self.memory_mib, disk_gib: 1, ..Resources::default() };
        offer_of(unit, self.price_per_second, false)
    }
}

/// The three providers, cheapest first.
pub const SELLERS: [Seller; 3] = [
    Seller { name: "ada", memory_mib: 128, price_per_second: 10 * TENTH_OF_MILLI, only_image: None },
    Seller {
        name: "ben",
        memory_mib: 256,
        price_per_second: 20 * TENTH_OF_MILLI,
        only_image: Some("debian-other"),
    },
    Seller { name: "cleo", memory_mib: 256, price_per_second: 25 * TENTH_OF_MILLI, only_image: None },
];

/// What each provider puts into the Market for its bonds.
pub const SELLER_FUNDS: u128 = 20 * BASE_UNITS_PER_CTK;
/// What the buyer starts with.
pub const BUYER_FUNDS: u128 = 50 * BASE_UNITS_PER_CTK;

/// Starts a provider, funds it, and posts its offer. Also returns the transactions of its deposit.
pub async fn add_seller(
    net: &mut Devnet<impl DevChain>,
    seller: &Seller,
    images: &Path,
) -> Result<(NodeProcess, Vec<Transaction>), DevnetError> {
    let setup = seller.setup(net, images)?;
    let node = net.add_node(seller.name, SELLER_FUNDS, Some(setup)).await?;
    let deposited = deposit(&node, SELLER_FUNDS).await?;
    post_offer(&node, &seller.offer()).await?;
    Ok((node, deposited))
}

/// A provider whose machines run under software emulation and have no network.
pub fn emulated_host(images_dir: PathBuf, capacity: Resources) -> ProviderSetup {
    let (accel, network) = ("tcg".into(), Network::None);
    let backend = Backend::Hypervisor { images_dir, capacity, overcommit: OVERCOMMIT, accel, network };
    ProviderSetup { claim_every: "30s".into(), backend }
}

/// Ingress on loopback. Browsers and curl resolve every name under `localhost` to it (RFC 6761).
pub fn ingress_sections(host: &str, http_port: u16) -> String {
    format!(
        "\n[provider.ingress]\nhost = \"127.0.0.1\"\nlisten = \"127.0.0.1\"\nports = \"{INGRESS_PORTS}\"\n\
         \n[provider.ingress.http]\ndomain = \"{host}.localhost\"\nlisten = \"127.0.0.1:{http_port}\"\ngateway_routes = 8\nfunctions = 16\n"
    )
}

/// Seconds within which an emulated host starts the image `docker`, even if it is busy.
pub const SLOW_START: u32 = 600;

/// A `node.toml` whose QEMU machines have nearly that long to boot, and time to shut down.
pub fn with_slow_boots(config: &str) -> String {
    let table = "[provider.hypervisor]\n";
    config.replace(table, &format!("{table}boot_timeout = \"9m\"\nstop_timeout = \"2m\"\n"))
}

/// A `node.toml` whose node sends the deposits and withdrawals of wallets without gas.
pub fn relaying(config: &str) -> String {
    let price = format!("[chain]\nnative_price = \"10 {}\"\n", sublet_market::Token::adopted());
    config.replacen("[chain]\n", &price, 1) + "\n[gasless]\nrelay = true\n"
}

/// Posts an offer through a provider's node.
pub(super) async fn post_offer(node: &NodeProcess, offer: &PostOffer) -> Result<(), ProcessError> {
    node.client()?.post_offer(offer).await?;
    Ok(())
}

/// An offer of storage at about 0.01 tokens for a GiB and month.
pub fn storage_offer(gib: u32) -> Result<PostOffer, sublet_market::TraitError> {
    let mut offer = offer_of(sublet_market::storage::UNIT, 3_858_024_691, false);
    (offer.terms.units, offer.terms.max_duration) = (gib, sublet_market::limits::MAX_DURATION_SECONDS);
    offer.terms.traits = sublet_market::Traits::new([sublet_market::storage::TRAIT])?;
    Ok(offer)
}

/// An offer of one unit with the market's usual terms.
pub fn offer_of(unit: Resources, price_per_second: u64, burn: bool) -> PostOffer {
    let terms = OfferTerms {
        unit,
        units: 1,
        price_per_second,
        bond_seconds: 600,
        min_duration: 300,
        max_duration: 30 * 86_400,
        activate_within: 300,
        burn,
        traits: Traits::default(),
    };
    PostOffer { terms }
}

/// Moves tokens of a node's wallet into the Market.
pub async fn deposit(node: &NodeProcess, amount: u128) -> Result<Vec<Transaction>, DevnetError> {
    let body = MoveTokens { amount: Amount(amount) };
    let client = node.client().map_err(ProcessError::Api)?;
    Ok(client.deposit(&body).await.map_err(ProcessError::Api)?.into_iter().map(|sent| sent.base).collect())
}

/// An images folder in which the demo's image has another name.
fn images_with_one(
    net: &Devnet<impl DevChain>,
    node: &str,
    image: &str,
    images: &Path,
) -> Result<PathBuf, DevnetError> {
    let dir = net.dir().join(format!("images-{node}"));
    let made = std::fs::create_dir_all(&dir)
        .and_then(|()| std::os::unix::fs::symlink(images.join(IMAGE), dir.join(image)));
    made.map_err(|source| DevnetError::Io { path: dir.clone(), source })?;
    Ok(dir)
}
