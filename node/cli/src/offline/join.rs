//! Which market a new home joins, and with which wallet: the flags that `init`, `up`, `provide` and `network create` share.

use std::{
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
};

use alloy_primitives::Address;
use clap::Args;
use libp2p::PeerId;
use sublet_aws_settings::{KmsAccess, Sdk};
use sublet_base::home::Home;
use sublet_chain::Deployment;
use sublet_daemon::config::{Config, DEFAULT_LISTEN};
use sublet_keys::{
    self as keys, KeyError, NewWallet, Stored,
    passphrase::{self, Passphrase},
    read_wallet_key,
};

use super::{
    network_file::NetworkFile,
    network_source,
    setup::{Setup, init},
    unlock::{self, PassphraseArgs},
};
use crate::{context::Context, errors::refuse, output::note, values};

/// The port of nodes that are not told another one, and how many after it are tried when it is taken.
const PORT: u16 = 4001;
const PORTS_TRIED: u16 = 32;

/// The market.
#[derive(Debug, Args)]
pub(crate) struct MarketArgs {
    /// Join the market that this network file describes.
    ///
    /// Give a path, an HTTP(S) URL, or the name of a network file installed on this host. Publishers write the file
    /// with `sublet network create`.
    #[arg(long, value_name = "FILE|URL|NAME", conflicts_with = "deployment", help_heading = "Network")]
    pub(crate) network: Option<String>,
    /// Peer id of the network file's publisher, from a source that you trust.
    #[arg(long, value_name = "PEERID", requires = "network", help_heading = "Network")]
    publisher: Option<PeerId>,
    /// JSON-RPC endpoint of the EVM chain that has the contracts [default: the network file's, or http://127.0.0.1:8545].
    #[arg(long, value_name = "URL", help_heading = "Chain")]
    rpc_url: Option<String>,
    /// Deployment file written by `sublet chain deploy`; it is copied into the home.
    #[arg(long, value_name = "FILE", help_heading = "Chain")]
    deployment: Option<PathBuf>,
    /// Address to listen on for peers, such as /ip4/0.0.0.0/tcp/4001 (repeatable).
    #[arg(long, value_name = "MULTIADDR", value_parser = values::listen_address, help_heading = "Network")]
    listen: Vec<String>,
    /// Bootstrap peer, as /ip4/ADDRESS/tcp/PORT/p2p/PEERID (repeatable).
    #[arg(long, value_name = "MULTIADDR", value_parser = values::peer_address, help_heading = "Network")]
    bootstrap: Vec<String>,
}

impl MarketArgs {
    /// Whether they say which market it is.
    pub(crate) fn names_one(&self) -> bool {
        self.network.is_some() || self.deployment.is_some()
    }

    /// Refuses another market than that of a home.
    pub(crate) async fn require_own(&self, home: &Home) -> anyhow::Result<()> {
        if !self.names_one() {
            return Ok(());
        }
        let chain = Config::load(home)?.chain;
        if chain.is_embedded() {
            refuse!("{} is for a private market: choose a new directory with --home", home.path().display());
        }
        let asked = self.setup().await?.deployment;
        let own = Deployment::read(&chain.deployment)?;
        if asked.as_ref() == Some(&own) {
            return Ok(());
        }
        let home = home.path().display();
        if asked.is_some_and(|asked| asked.is_same_market(&own)) {
            refuse!("{home} has other contracts of this market: see `sublet network update`");
        }
        refuse!("{home} is on another market: choose a new directory with --home")
    }

    /// Chain, contracts and first peers: those of the network file, unless others are given.
    pub(crate) async fn setup(&self) -> anyhow::Result<Setup> {
        let defaults = Setup::default();
        let Some(source) = &self.network else {
            return Ok(Setup {
                rpc_url: self.rpc_url.clone().unwrap_or(defaults.rpc_url),
                bootstrap: self.bootstrap.clone(),
                listen: listen_or_free(&self.listen),
                ..Setup::of_market(self.deployment.as_deref().map(Deployment::read).transpose()?)
            });
        };
        Ok(self.setup_of(network_source::load_to_join(source, self.publisher).await?))
    }

    /// The same for a private market.
    pub(crate) fn setup_private(&self) -> Setup {
        Setup { bootstrap: self.bootstrap.clone(), listen: listen_or_free(&self.listen), ..Setup::private() }
    }

    /// The same for a network file that is read already.
    pub(crate) fn setup_of(&self, file: NetworkFile) -> Setup {
        let network = file.network.clone();
        // From now on amounts are in its token.
        network.deployment.unit().adopt();
        let mut rpc_urls = self.rpc_url.iter().cloned().chain(network.rpc_urls);
        Setup {
            rpc_url: rpc_urls.next().unwrap_or(Setup::default().rpc_url),
            fallback_rpc_urls: rpc_urls.collect(),
            bootstrap: self.bootstrap.iter().cloned().chain(network.bootstrap).collect(),
            network: Some(file),
            listen: listen_or_free(&self.listen),
            ..Setup::of_market(Some(network.deployment))
        }
    }
}

/// The given addresses, or else the usual ones, on the first port from the usual one on that no other node of this host has.
pub(crate) fn listen_or_free(given: &[String]) -> Vec<String> {
    if !given.is_empty() {
        return given.to_vec();
    }
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok();
    let port = (PORT..PORT + PORTS_TRIED).find(is_free).unwrap_or(PORT);
    if port != PORT {
        note!("note: port {PORT} is taken, so this node listens on {port}");
    }
    let (usual, free) = (format!("/{PORT}"), format!("/{port}"));
    DEFAULT_LISTEN.iter().map(|address| address.replace(&usual, &free)).collect()
}

/// The wallet.
#[derive(Debug, Args)]
pub(crate) struct WalletArgs {
    /// Use this key file (mode 0600, 64 hexadecimal digits) instead of a new wallet key.
    #[arg(long, value_name = "FILE", help_heading = "Wallet")]
    wallet_key: Option<PathBuf>,
    /// Use this keystore and its passphrase.
    ///
    /// The format is Web3 Secret Storage, as written by geth and `cast wallet`.
    #[arg(long, value_name = "FILE", conflicts_with = "wallet_key", help_heading = "Wallet")]
    keystore: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) passphrase: PassphraseArgs,
    /// Store the wallet's key unencrypted, and do not prompt for a passphrase.
    #[arg(long, conflicts_with_all = ["passphrase_file", "keystore"], help_heading = "Wallet")]
    no_passphrase: bool,
    /// Trade for this account, with the node's key as its operator.
    ///
    /// Approve the key with `sublet wallet operator approve` in the account's home.
    #[arg(long, value_name = "ADDRESS", help_heading = "Wallet")]
    pub(crate) maker: Option<Address>,
    #[command(flatten)]
    kms: KmsArgs,
}

/// A wallet key in AWS KMS.
#[derive(Debug, Args)]
struct KmsArgs {
    /// Sign with this AWS KMS key (alias/NAME, key id, or ARN; ECC_SECG_P256K1) instead of a key in the home.
    #[arg(long, conflicts_with_all = ["wallet_key", "keystore", "passphrase_file", "no_passphrase"])]
    #[arg(value_name = "KEY", help_heading = "Wallet")]
    kms_key: Option<String>,
    /// Region of the KMS key; optional if the key is given as an ARN.
    #[arg(long, value_name = "REGION", requires = "kms_key", help_heading = "Wallet")]
    kms_region: Option<String>,
    /// Override the region's KMS endpoint.
    #[arg(long, value_name = "URL", requires = "kms_key", help_heading = "Wallet")]
    kms_endpoint_url: Option<String>,
}

impl WalletArgs {
    /// The wallet that was asked for. The terminal is asked only when nothing else says.
    pub(crate) async fn wallet(&self, sdk: &dyn Sdk) -> anyhow::Result<NewWallet> {
        self.new_wallet(sdk, true).await
    }

    /// The same for a node that must start with nobody there: a new key gets a passphrase only if one is given.
    pub(crate) async fn unattended_wallet(&self, sdk: &dyn Sdk) -> anyhow::Result<NewWallet> {
        self.new_wallet(sdk, false).await
    }

    async fn new_wallet(&self, sdk: &dyn Sdk, offers_passphrase: bool) -> anyhow::Result<NewWallet> {
        if let Some(key) = self.kms.kms_key.clone() {
            let (region, endpoint_url) = (self.kms.kms_region.clone(), self.kms.kms_endpoint_url.clone());
            let access = KmsAccess { region, endpoint_url, ..KmsAccess::default() };
            let address = Stored::Kms { key: key.clone(), access: access.clone() }.address(sdk).await?;
            return Ok(NewWallet::Kms { key, access, address });
        }
        let given = if self.no_passphrase { None } else { self.passphrase.given(None)? };
        let can_ask = passphrase::can_ask() && !self.no_passphrase;
        if let Some(path) = &self.keystore {
            return import(path, given, can_ask).await;
        }
        let key = self.wallet_key.as_deref().map(read_wallet_key).transpose()?;
        let passphrase = match given {
            None if can_ask && offers_passphrase => {
                passphrase::ask_new("Passphrase for the wallet's key (empty: keep it in a plain file): ")?
            }
            given => given,
        };
        Ok(NewWallet::Key { key, passphrase })
    }
}

/// A keystore that another program wrote, tried with its passphrase.
pub(crate) async fn import(
    path: &Path,
    given: Option<Passphrase>,
    can_ask: bool,
) -> anyhow::Result<NewWallet> {
    let open = |passphrase| {
        let path = path.to_path_buf();
        keys::in_background(move || keys::import(&path, &passphrase))
    };
    let keystore = match given {
        Some(given) => unlock::patiently(open(given)).await?,
        None if can_ask => unlock::ask_until(&format!("Passphrase for {}: ", path.display()), open).await?,
        None => return Err(KeyError::NoPassphrase(path.into()).into()),
    };
    Ok(NewWallet::Keystore(Box::new(keystore)))
}

/// The passphrase under which a new wallet is kept, for the node that starts next.
pub(crate) fn passphrase_of(wallet: &NewWallet) -> Option<Passphrase> {
    match wallet {
        NewWallet::Key { passphrase, .. } => passphrase.clone(),
        _ => None,
    }
}

/// Makes the home and returns the wallet's address. Says where a key lies open.
pub(crate) async fn make_home(context: &Context, setup: Setup) -> anyhow::Result<Address> {
    let is_plain = matches!(setup.wallet, NewWallet::Key { passphrase: None, .. });
    let at = context.home.clone();
    let made = tokio::task::spawn_blocking(move || init(&at, &setup));
    let address = unlock::patiently(made).await??;
    if is_plain {
        note!(
            "note: the wallet's key is in a plain file, {} (mode 0600): whoever can read it controls the wallet; `sublet \
             wallet encrypt` protects it with a passphrase",
            context.home.wallet_key().display()
        );
    }
    Ok(address)
}
