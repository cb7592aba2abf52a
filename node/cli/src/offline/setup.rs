//! Making a node's home: keys and a commented `node.toml`.

use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use sublet_adapter::AdapterError;
use sublet_adapter_hypervisor::Network;
use sublet_base::home::{Home, HomeError, write_atomic};
use sublet_chain::{ChainError, Deployment, Finality, Preset};
use sublet_daemon::config::{Config, ConfigError, DEFAULT_LISTEN, EMBEDDED};
use sublet_keys::NewWallet;
use sublet_market::Resources;

use super::network_file::{NetworkError, NetworkFile};

/// What can keep `init` from making a home.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The settings cannot be written as TOML.
    #[error("the settings cannot be written as TOML: {0}")]
    Toml(#[from] toml::ser::Error),
    /// Directory, keys, files.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The deployment file does not read.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// What was asked for would make a configuration that no node reads.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The network file cannot be kept.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The host does not have what it is to sell.
    #[error(transparent)]
    Host(#[from] AdapterError),
}

/// How the node shall be.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The chain's JSON-RPC endpoint.
    pub rpc_url: String,
    /// Further ones of the same chain.
    pub fallback_rpc_urls: Vec<String>,
    /// The market's contracts; a deployment file with them goes into the home.
    pub deployment: Option<Deployment>,
    /// The network file that told of the market; the home keeps it.
    pub network: Option<NetworkFile>,
    /// Addresses to listen on.
    pub listen: Vec<String>,
    /// Peers to meet first.
    pub bootstrap: Vec<String>,
    /// How often the head is asked for, as `1s`.
    pub poll: String,
    /// Blocks on top of an event before the node acts on it.
    pub confirmations: u64,
    /// Which blocks count as confirmed sooner.
    pub finality: Finality,
    /// Whether a provider tries its images before it sells them.
    pub trial_boot: bool,
    /// The wallet.
    pub wallet: NewWallet,
    /// The file in which the node looks for the keystore's passphrase.
    pub passphrase_file: Option<PathBuf>,
    /// Whose account the node trades with, when its wallet is only an operator's.
    pub maker: Option<Address>,
    /// For nodes that sell.
    pub provider: Option<ProviderSetup>,
}

/// How a provider's machines shall be.
#[derive(Debug, Clone)]
pub struct ProviderSetup {
    /// How often pay is claimed, as `1h`.
    pub claim_every: String,
    /// What runs them.
    pub backend: Backend,
}

/// What runs a provider's machines.
#[derive(Debug, Clone)]
pub enum Backend {
    /// QEMU on this host.
    Hypervisor {
        /// Where the guest images are.
        images_dir: PathBuf,
        /// All that leases may use together.
        capacity: Resources,
        /// How many times over this host's cores, memory and disk may be leased.
        overcommit: u32,
        /// `auto`, `kvm` or `tcg`.
        accel: String,
        /// What the machines reach.
        network: Network,
    },
    /// An Incus or LXD server or cluster.
    Incus(Box<sublet_adapter_incus::IncusConfig>),
    /// An AWS account.
    Aws(Box<sublet_aws_settings::AwsConfig>),
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            rpc_url: "http://127.0.0.1:8545".into(),
            fallback_rpc_urls: Vec::new(),
            deployment: None,
            network: None,
            listen: DEFAULT_LISTEN.map(Into::into).to_vec(),
            bootstrap: Vec::new(),
            poll: "1s".into(),
            confirmations: 2,
            finality: Finality::Depth,
            trial_boot: true,
            wallet: NewWallet::default(),
            passphrase_file: None,
            maker: None,
            provider: None,
        }
    }
}

impl Setup {
    /// The defaults for a private market, whose blocks are final at once.
    pub(super) fn private() -> Self {
        Self { rpc_url: EMBEDDED.into(), poll: "250ms".into(), confirmations: 0, ..Self::default() }
    }

    /// The defaults for a market, with its chain's preset if there is one.
    #[must_use]
    pub fn of_market(deployment: Option<Deployment>) -> Self {
        let preset = deployment.as_ref().and_then(|deployment| Preset::of_chain(deployment.chain_id));
        let defaults = Self { deployment, ..Self::default() };
        let Some(Preset { poll_seconds, confirmations, finality, .. }) = preset else { return defaults };
        Self { poll: format!("{poll_seconds}s"), confirmations, finality, ..defaults }
    }
}

/// Makes `home` and returns the wallet's address.
pub fn init(home: &Home, setup: &Setup) -> Result<Address, SetupError> {
    // Read and checked before anything is written: a mistake leaves no half-made home.
    let config = node_toml(setup)?;
    let parsed = Config::parse(&home.config(), &config)?;
    if let Some(hypervisor) = parsed.provider.and_then(|provider| provider.hypervisor) {
        hypervisor.check_host()?;
    }
    let (wallet, address) = setup.wallet.prepare()?;
    home.create(&wallet)?;
    if let Some(deployment) = &setup.deployment {
        deployment.write(&home.path().join("deployment.json"))?;
    }
    if let Some(network) = &setup.network {
        network.write(&NetworkFile::of_home(home))?;
    }
    // Last: a home with a node.toml is complete.
    write_atomic(&home.config(), &config, 0o600)?;
    Ok(address)
}

fn node_toml(setup: &Setup) -> Result<String, SetupError> {
    let list = |items: &[String]| items.iter().map(|item| quote(item)).collect::<Vec<_>>().join(", ");
    let fallbacks = match list(&setup.fallback_rpc_urls) {
        none if none.is_empty() => none,
        some => format!("# Further endpoints of the same chain, best first.\nfallback_rpc_urls = [{some}]\n"),
    };
    let finality = match setup.finality {
        Finality::Depth => String::new(),
        tag => {
            format!("# Blocks with this tag count as confirmed sooner.\nfinality = {}\n", quote(tag.as_str()))
        }
    };
    let mut text = format!(
        "# A Sublet node. Unknown keys are errors; every key and its default is explained in docs/reference/configuration.md.\n\
         \n\
         [chain]\n\
         # JSON-RPC of the EVM chain that has the contracts, or \"embedded\" in a private market.\n\
         rpc_url = {}\n\
         {}\
         # The market's contracts, from whoever runs it.\n\
         deployment = \"deployment.json\"\n\
         # How often to ask for the newest block.\n\
         poll = {}\n\
         # Confirmations: blocks on top of an event before this node acts on it.\n\
         confirmations = {}\n\
         {finality}\
         \n\
         [p2p]\n\
         # Addresses to listen on, where peers reach this node.\n\
         listen = [{}]\n\
         # Bootstrap peers, dialled first, as /ip4/ADDRESS/tcp/PORT/p2p/PEERID.\n\
         bootstrap = [{}]\n",
        quote(&setup.rpc_url),
        fallbacks,
        quote(&setup.poll),
        setup.confirmations,
        list(&setup.listen),
        list(&setup.bootstrap),
    );
    text.push_str(&wallet_toml(setup)?);
    if let Some(provider) = &setup.provider {
        text.push_str(&provider_toml(provider, setup.trial_boot)?);
    }
    Ok(text)
}

fn wallet_toml(setup: &Setup) -> Result<String, SetupError> {
    let mut text = String::new();
    if let Some(maker) = setup.maker {
        text.push_str("# The account that this node trades for; its own key is only an operator.\n");
        text.push_str(&format!("maker = {}\n", quote(&maker.to_string())));
    }
    if let Some(file) = &setup.passphrase_file {
        text.push_str("# File whose first line is the passphrase of keystore.json.\n");
        text.push_str(&format!("passphrase_file = {}\n", quote(&absolute(file).display().to_string())));
    }
    if let NewWallet::Kms { key, access, .. } = &setup.wallet {
        text.push_str("# The wallet's key never leaves AWS KMS.\n");
        text.push_str(&format!("kms_key = {}\n\n[wallet.aws]\n{}", quote(key), toml::to_string(access)?));
    }
    Ok(if text.is_empty() { text } else { format!("\n[wallet]\n{text}") })
}

fn provider_toml(provider: &ProviderSetup, trial_boot: bool) -> Result<String, SetupError> {
    let untried = if trial_boot { "" } else { "# Images are sold untried.\ntrial_boot = false\n" };
    let backend = backend_toml(&provider.backend)?;
    Ok(format!(
        "\n\
         [provider]\n\
         # How often pay is claimed from a running lease.\n\
         claim_every = {}\n\
         {untried}\
         \n\
         {backend}",
        quote(&provider.claim_every),
    ))
}

/// A backend's section of node.toml.
pub(super) fn backend_toml(backend: &Backend) -> Result<String, SetupError> {
    match backend {
        Backend::Hypervisor { images_dir, capacity, overcommit, accel, network } => {
            Ok(hypervisor_toml(images_dir, capacity, *overcommit, accel, *network))
        }
        Backend::Aws(aws) => section("aws", aws),
        Backend::Incus(incus) => section("incus", incus),
    }
}

/// A backend's settings as they are, under `[provider.NAME]`.
fn section(name: &str, settings: &impl serde::Serialize) -> Result<String, SetupError> {
    let table = toml::Table::from_iter([(name.to_owned(), toml::Value::try_from(settings)?)]);
    let provider = toml::Table::from_iter([("provider".to_owned(), toml::Value::Table(table))]);
    Ok(toml::to_string(&provider)?.replace("[provider]\n", ""))
}

fn hypervisor_toml(
    images_dir: &Path,
    capacity: &Resources,
    overcommit: u32,
    accel: &str,
    network: Network,
) -> String {
    format!(
        "[provider.hypervisor]\n\
         # Images, one folder each, made by `sublet image`.\n\
         images_dir = {}\n\
         # Disks, keys and consoles of the machines.\n\
         state_dir = \"machines\"\n\
         # kvm, or tcg to sell emulated machines; auto falls back to those.\n\
         accel = {}\n\
         # Total capacity for leases.\n\
         capacity = {{ vcpus = {}, memory_mib = {}, disk_gib = {}, gpus = {}, disk_iops = {}, net_mbps = {} }}\n\
         # How many times over this host's cores, memory and disk may be leased; offers say it.\n\
         overcommit = {overcommit}\n\
         # What machines reach: none, or the internet, but never this host or a private network. docs/trust/threats.md says more.\n\
         network = {}\n",
        quote(&absolute(images_dir).display().to_string()),
        quote(accel),
        capacity.vcpus,
        capacity.memory_mib,
        capacity.disk_gib,
        capacity.gpus,
        capacity.disk_iops,
        capacity.net_mbps,
        quote(network.as_str()),
    )
}

/// A relative path is meant from where the command runs, not from the home.
pub(super) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

fn quote(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_init_writes_is_what_the_node_reads() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("provider"));
        let capacity = Resources { vcpus: 2, memory_mib: 1024, disk_gib: 10, ..Resources::default() };
        let provider = ProviderSetup {
            claim_every: "1m".into(),
            backend: Backend::Hypervisor {
                images_dir: "images \"of\" mine".into(),
                capacity,
                overcommit: 64,
                accel: "tcg".into(),
                network: Network::None,
            },
        };
        init(&home, &Setup { provider: Some(provider), ..Setup::default() }).unwrap();
        let config = Config::load(&home).unwrap();
        let hypervisor = config.provider.unwrap().hypervisor.unwrap();
        assert_eq!((hypervisor.capacity, hypervisor.overcommit), (capacity, 64));
        assert!(hypervisor.state_dir.starts_with(home.path()));
        assert!(hypervisor.images_dir.ends_with("images \"of\" mine"));
    }

    #[test]
    fn a_host_that_has_less_than_it_is_to_sell_gets_no_home() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("provider"));
        let capacity = Resources { vcpus: 1, memory_mib: 256, disk_gib: 9_000_000, ..Resources::default() };
        let (images_dir, accel, network) = ("images".into(), "tcg".into(), Network::None);
        let backend = Backend::Hypervisor { images_dir, capacity, overcommit: 1, accel, network };
        let provider = Some(ProviderSetup { claim_every: "1m".into(), backend });
        let said = init(&home, &Setup { provider, ..Setup::default() }).unwrap_err().to_string();
        assert!(said.contains("9000000 GiB of disk") && said.contains("set overcommit = "), "{said}");
        assert!(!home.path().exists());
    }

    #[test]
    fn a_second_init_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path());
        let address = init(&home, &Setup::default()).unwrap();
        let said = init(&home, &Setup::default()).unwrap_err().to_string();
        assert!(said.contains("already holds a node"), "{said}");
        assert_eq!(sublet_keys::read_wallet_key(&home.wallet_key()).unwrap().address(), address);
    }

    #[test]
    fn what_no_node_could_read_is_refused_before_anything_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("node"));
        let garbage = || vec!["somewhere".to_owned()];
        for setup in [
            Setup { listen: garbage(), ..Setup::default() },
            Setup { bootstrap: garbage(), ..Setup::default() },
            Setup { rpc_url: "chain".into(), ..Setup::default() },
            Setup { poll: "1ms".into(), ..Setup::default() },
        ] {
            let said = init(&home, &setup).unwrap_err().to_string();
            assert!(said.contains("node.toml"), "{said}");
            assert!(!home.path().exists(), "{said}");
        }
    }
}
