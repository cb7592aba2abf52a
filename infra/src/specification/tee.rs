//! What a document says of confidential workers: the capability `tee`, and encrypted artifacts.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use serde_json::{Value as Json, json};

use crate::{
    confidential::KeyHolders,
    read::{fields::Fields, values::Values},
    yaml::Node,
};

/// The type of an encrypted artifact.
pub(super) const ENCRYPTED: &str = "sublet.artifacts.Encrypted";

/// A worker template that requires a `tee`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TeeWorker {
    /// Who holds the keys of its artifacts and disks.
    pub holders: KeyHolders,
    /// Its image's measurement.
    pub measurement: Option<String>,
    /// Its launch document, with the shares of the artifacts' key. No host runs it without one.
    pub seal: Option<String>,
    /// By name.
    pub artifacts: BTreeMap<String, EncryptedArtifact>,
}

/// A file that only attested workers can read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncryptedArtifact {
    /// The URL of the encrypted file. Before sealing, it is the path of the plain one.
    pub file: String,
    /// The SHA-256 of the encrypted file, once there is one.
    pub sha256: Option<B256>,
}

impl TeeWorker {
    /// Reads the properties of `tee` other than its kind. 34d856f3 passed over them.
    pub(super) fn read(values: &Values<'_>, fields: &mut Fields<'_>) -> Self {
        let failed = |error| values.scope.findings.new_error(error);
        let mut text = |key| values.plain(fields.take(key)?).map_err(failed).ok();
        let (measurement, seal) = (text("measurement"), text("seal"));
        let threshold =
            fields.take("key_threshold").and_then(|node| values.number(node).map_err(failed).ok());
        let peer = |node: &Node| Ok(values.plain(node).map_err(failed).unwrap_or_default());
        let peers = fields
            .take("key_holders")
            .and_then(|node| values.list(node, "key_holders", peer).map_err(failed).ok());
        let holders = KeyHolders { peers: peers.unwrap_or_default(), threshold };
        Self { holders, measurement, seal, artifacts: BTreeMap::new() }
    }

    /// Writes itself into the node template that it was read from.
    pub(super) fn write(&self, template: &mut Json) {
        template["capabilities"]["tee"] = json!({ "properties": {
            "kind": "sev-snp",
            "key_holders": self.holders.peers,
            "key_threshold": self.holders.needed(),
            "measurement": self.measurement,
            "seal": self.seal,
        } });
        for (name, EncryptedArtifact { file, sha256 }) in &self.artifacts {
            let artifact = &mut template["artifacts"][name];
            artifact["file"] = json!(file);
            artifact["checksum"] = json!(sha256.map(|sum| format!("{sum:x}")));
            artifact["checksum_algorithm"] = json!("SHA-256");
        }
    }
}

/// Where a URL's content is had over HTTP. `None` for IPFS without a gateway.
#[must_use]
pub fn over_http(uri: &str, gateway: Option<&str>) -> Option<String> {
    match uri.strip_prefix("ipfs://") {
        Some(path) => Some(format!("{}/ipfs/{path}", gateway?.trim_end_matches('/'))),
        None => Some(uri.to_owned()),
    }
}
