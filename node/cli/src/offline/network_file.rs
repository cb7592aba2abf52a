//! The network file: all that a newcomer needs to join a market, in one signed piece.
//!
//! Who publishes it signs with the identity of its node, and is known by that peer id: whoever has the peer id from a
//! place that it trusts needs to trust no server that the file comes from.

use std::path::{Path, PathBuf};

use alloy_primitives::hex;
use libp2p::{
    Multiaddr, PeerId,
    identity::{Keypair, ed25519},
};
use serde::{Deserialize, Serialize};
use sublet_base::home::{Home, HomeError, write_atomic};
use sublet_base::text_file;
use sublet_chain::Deployment;
use sublet_daemon::config::BridgeConfig;
use sublet_market::text::is_deceptive;
use sublet_p2p::node_key;

/// What the signature is about, so that it is valid for nothing else.
const CONTEXT: &[u8] = b"sublet network 1\0";
/// Most bytes of a file.
pub const MAX_BYTES: usize = 65_536;
/// Most endpoints, and most peers.
pub const MAX_ENTRIES: usize = 16;
const MAX_NAME_BYTES: usize = 64;
const MAX_URL_BYTES: usize = 512;

/// A market that can be joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// What people call it: a-z, 0-9 and `-`.
    pub name: String,
    /// JSON-RPC endpoints of its chain that everybody may use, best first.
    pub rpc_urls: Vec<String>,
    /// Peers to meet first, as `/ip4/ADDRESS/tcp/PORT/p2p/PEERID`.
    pub bootstrap: Vec<String>,
    /// Its contracts, and the token that it is paid in.
    pub deployment: Deployment,
    /// Web page on which newcomers get tokens and gas money.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faucet: Option<String>,
    /// Web site that shows the chain's transactions, at `/tx/HASH` (EIP-3091).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explorer: Option<String>,
    /// Peers that serve the market's offers over HTTP, at `/offers`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offer_feeds: Vec<String>,
    /// The CID of the console that runs without a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<String>,
    /// The routes to other chains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bridge: Option<BridgeConfig>,
}

/// A network and who vouches for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetworkFile {
    /// The market.
    pub network: Network,
    /// The peer id of the node that has signed.
    pub publisher: String,
    /// ed25519, hexadecimal.
    pub signature: String,
}

/// Why a network file is not used.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// Not such a file.
    #[error("it is not a network file as `sublet network create` writes it: {0}")]
    Format(String),
    /// A value out of its bounds.
    #[error("its {field} {problem}")]
    Value {
        /// Which.
        field: &'static str,
        /// What is wrong, and what would be right.
        problem: String,
    },
    /// The signature is not the publisher's.
    #[error("it is not what {0} has signed: get a new copy from its publisher")]
    Signature(String),
    /// It cannot be written.
    #[error(transparent)]
    Write(#[from] HomeError),
    /// Somebody else's file.
    #[error("it is signed by {found}, not by {wanted}: get it from the publisher that you trust")]
    Publisher {
        /// Who has signed.
        found: String,
        /// Who should have.
        wanted: String,
    },
}

impl Network {
    /// Checks the bounds.
    ///
    /// # Errors
    /// The first value that breaks one.
    pub fn check(&self) -> Result<(), NetworkError> {
        let wrong = |field, problem: &str| Err(NetworkError::Value { field, problem: problem.to_owned() });
        let in_name = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        if !(1..=MAX_NAME_BYTES).contains(&self.name.len()) || !self.name.bytes().all(in_name) {
            return wrong("name", "is not 1 to 64 of a-z 0-9 -: write one like testnet-1");
        }
        let is_http = |url: &String| url.starts_with("http://") || url.starts_with("https://");
        if !(1..=MAX_ENTRIES).contains(&self.rpc_urls.len()) || !self.rpc_urls.iter().all(is_http) {
            return wrong("rpc_urls", "are not 1 to 16 HTTP URLs, like https://rpc.example.org");
        }
        let pages = [("faucet", &self.faucet), ("explorer", &self.explorer)];
        let pages = pages.into_iter().filter_map(|(field, page)| Some((field, page.as_ref()?)));
        for (field, page) in pages.chain(self.offer_feeds.iter().map(|feed| ("offer feed", feed))) {
            if !is_http(page) || page.len() > MAX_URL_BYTES || page.contains(is_deceptive) {
                return wrong(field, "is no HTTP URL, like https://example.org");
            }
        }
        if self.offer_feeds.len() > MAX_ENTRIES {
            return wrong("offer feeds", "are more than 16");
        }
        if self.console.as_ref().is_some_and(|cid| !sublet_ipfs::is_cid(cid)) {
            return wrong("console", "is no CID: give the one that `sublet publish` prints");
        }
        if let Some(fault) = self.bridge.as_ref().and_then(BridgeConfig::fault) {
            return wrong("bridge", fault);
        }
        let mut bridged = self.bridge.iter().flat_map(|bridge| bridge.chains.values());
        if bridged.any(|chain| chain.chain_id == self.deployment.chain_id) {
            return wrong("bridge", "has a route to the market's own chain: correct that chain_id");
        }
        let is_peer = |text: &String| text.parse::<Multiaddr>().is_ok_and(|address| !address.is_empty());
        if self.bootstrap.len() > MAX_ENTRIES || !self.bootstrap.iter().all(is_peer) {
            return wrong("bootstrap", "are not up to 16 peers, like /ip4/ADDRESS/tcp/4001/p2p/PEERID");
        }
        Ok(())
    }

    /// What is signed: the one way in which this code writes it.
    fn signed_bytes(&self) -> Result<Vec<u8>, NetworkError> {
        let text = serde_json::to_vec(self).map_err(|error| NetworkError::Format(error.to_string()))?;
        Ok([CONTEXT, &text].concat())
    }
}

impl NetworkFile {
    /// Where a home keeps the file that it has joined by.
    #[must_use]
    pub fn of_home(home: &Home) -> PathBuf {
        home.network_file()
    }

    /// The network that a home has joined by a file, if it has.
    #[must_use]
    pub fn joined(home: &Home) -> Option<Network> {
        let text = text_file::read(&Self::of_home(home), MAX_BYTES).ok()?;
        Self::read(&text, None).ok().map(|file| file.network)
    }

    /// Signs a network with a node's identity.
    ///
    /// # Errors
    /// A network that breaks its bounds.
    pub fn sign(network: Network, identity: &Keypair) -> Result<Self, NetworkError> {
        network.check()?;
        let publisher = identity.public().to_peer_id().to_string();
        let signed = identity.sign(&network.signed_bytes()?);
        let signature = signed.map_err(|_| NetworkError::Signature(publisher.clone()))?;
        Ok(Self { network, publisher, signature: hex::encode(signature) })
    }

    /// Writes the file whole or not at all.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), NetworkError> {
        let text =
            serde_json::to_string_pretty(self).map_err(|error| NetworkError::Format(error.to_string()))?;
        Ok(write_atomic(path, &format!("{text}\n"), 0o644)?)
    }

    /// Reads a file and checks who has signed it; `publisher` is who must have, where that is known.
    ///
    /// # Errors
    /// Anything but a network within its bounds, signed by its publisher.
    pub fn read(text: &str, publisher: Option<PeerId>) -> Result<Self, NetworkError> {
        if text.len() > MAX_BYTES {
            return Err(NetworkError::Format(format!("it has more than {MAX_BYTES} bytes")));
        }
        let file: Self =
            serde_json::from_str(text).map_err(|error| NetworkError::Format(error.to_string()))?;
        let signer: Option<PeerId> = file.publisher.parse().ok();
        let key = signer.as_ref().and_then(node_key);
        let key = key.and_then(|key| ed25519::PublicKey::try_from_bytes(key.as_slice()).ok());
        let signature = hex::decode(&file.signature).unwrap_or_default();
        let bytes = file.network.signed_bytes()?;
        if !key.is_some_and(|key| key.verify(&bytes, &signature)) {
            return Err(NetworkError::Signature(sublet_market::text::clean(&file.publisher)));
        }
        if let Some(wanted) = publisher.filter(|wanted| Some(*wanted) != signer) {
            return Err(NetworkError::Publisher { found: file.publisher, wanted: wanted.to_string() });
        }
        file.network.check()?;
        Ok(file)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeMap;

    use alloy_primitives::{Address, B256};
    use sublet_chain::CodeHashes;
    use sublet_market::lease::Params;

    use super::*;

    pub(in crate::offline) fn network() -> Network {
        let params = Params { fee_bps: 100, hold: 600, notice: 60, half_life_days: 90, reject_bps: 2_500 };
        let code_hashes = CodeHashes { token: B256::repeat_byte(4), market: B256::repeat_byte(5) };
        Network {
            name: "testnet-1".into(),
            rpc_urls: vec!["https://rpc.example.org".into()],
            bootstrap: vec!["/ip4/192.0.2.7/tcp/4001".into()],
            deployment: Deployment {
                chain_id: 31337,
                token: Address::repeat_byte(1),
                symbol: "CTK".into(),
                decimals: 18,
                market: Address::repeat_byte(2),
                salt: B256::repeat_byte(3),
                block: 2,
                params,
                code_hashes,
                companions: BTreeMap::new(),
            },
            faucet: None,
            explorer: Some("https://explorer.example.org".into()),
            offer_feeds: Vec::new(),
            console: None,
            bridge: None,
        }
    }

    #[test]
    fn only_what_its_publisher_has_signed_is_read() {
        let (us, them) = (Keypair::generate_ed25519(), Keypair::generate_ed25519());
        let file = NetworkFile::sign(network(), &us).unwrap();
        let text = serde_json::to_string_pretty(&file).unwrap();
        let ours = us.public().to_peer_id();
        assert_eq!(NetworkFile::read(&text, Some(ours)).unwrap(), file);

        let said = NetworkFile::read(&text, Some(them.public().to_peer_id())).unwrap_err().to_string();
        assert!(said.contains(&ours.to_string()), "{said}");
        for (from, to) in [
            ("rpc.example.org", "evil.example.org"),
            (&*file.publisher, &*them.public().to_peer_id().to_string()),
            (&*file.signature, "00"),
            (&*file.publisher, "\u{202e}nobody"),
        ] {
            let error = NetworkFile::read(&text.replace(from, to), None).unwrap_err();
            assert!(matches!(error, NetworkError::Signature(_)), "{to}: {error}");
            assert!(!error.to_string().contains('\u{202e}'));
        }
        assert!(matches!(NetworkFile::read("{}", None), Err(NetworkError::Format(_))));
    }

    #[test]
    fn what_no_node_could_use_is_not_signed() {
        let us = Keypair::generate_ed25519();
        for (wrong, field) in [
            (Network { name: "My net".into(), ..network() }, "name"),
            (Network { rpc_urls: vec![], ..network() }, "rpc_urls"),
            (Network { rpc_urls: vec!["ws://a".into()], ..network() }, "rpc_urls"),
            (Network { bootstrap: vec!["here".into()], ..network() }, "bootstrap"),
            (Network { faucet: Some("javascript:alert(1)".into()), ..network() }, "faucet"),
            (Network { offer_feeds: vec!["file:///etc".into()], ..network() }, "offer feed"),
            (Network { console: Some("../x".into()), ..network() }, "console"),
        ] {
            let said = NetworkFile::sign(wrong, &us).unwrap_err().to_string();
            assert!(said.contains(field), "{said}");
        }
    }
}
