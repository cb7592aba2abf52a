//! What a bid says about a confidential machine.

use alloy_primitives::Bytes;
use serde::{Deserialize, Serialize};
use sublet_market::{
    MachineSpec,
    manifest::{Environment, Files},
};

/// The key of the trait by which a bid asks for a confidential machine, and an offer has one.
pub const TEE: &str = "tee";
/// That trait for AMD SEV-SNP.
pub const SEV_SNP: &str = "tee=sev-snp";
/// The image of a confidential machine unless another is named.
pub const IMAGE: &str = "confidential";

/// Who holds the key of a confidential machine's disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyHolders {
    /// The peer ids of their nodes. Without any, the buyer's node alone holds the key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
    /// How many of them unlock the disk; by default more than half.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<u8>,
}

impl KeyHolders {
    /// The threshold, or its default.
    #[must_use]
    pub fn needed(&self) -> u8 {
        let majority = (self.peers.len() / 2).saturating_add(1);
        self.threshold.unwrap_or(u8::try_from(majority).unwrap_or(u8::MAX))
    }
}

/// What a manifest would show its provider. A confidential machine gets it from the buyer's node, once it is attested.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Withheld {
    /// The script that runs once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data: Option<String>,
    /// Environment variables.
    #[serde(skip_serializing_if = "Environment::is_empty")]
    pub env: Environment,
    /// Files.
    #[serde(skip_serializing_if = "Files::is_empty")]
    pub files: Files,
}

impl Withheld {
    /// Whether there is nothing to deliver.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Moves a machine's user data, variables and files here, and leaves it one public file.
    pub fn take_from(&mut self, machine: &mut MachineSpec, public: (&str, Bytes)) {
        let (path, content) = public;
        machine.files.remove(path);
        self.user_data = machine.user_data.take().or(self.user_data.take());
        self.env.append(&mut machine.env);
        self.files.append(&mut machine.files);
        machine.files.insert(path.to_owned(), sublet_market::manifest::MachineFile { content, mode: 0o644 });
    }
}

#[cfg(test)]
mod tests {
    use sublet_market::manifest::MachineFile;

    use super::*;

    #[test]
    fn more_than_half_of_the_holders_are_needed_by_default() {
        let needed =
            |count: usize| KeyHolders { peers: vec![String::new(); count], threshold: None }.needed();
        assert_eq!([0, 1, 2, 3, 4, 5].map(needed), [1, 1, 2, 2, 3, 3]);
    }

    #[test]
    fn a_successor_keeps_what_was_withheld_and_shows_only_its_own_public_file() {
        let mut machine = MachineSpec::default();
        machine.user_data = Some("#!/bin/sh".into());
        machine.env.insert("A".into(), "secret".into());
        machine.files.insert("/key".into(), MachineFile { content: vec![1].into(), mode: 0o600 });
        let mut withheld = Withheld::default();
        withheld.take_from(&mut machine, ("/launch", vec![2].into()));
        let first = withheld.clone();
        withheld.take_from(&mut machine, ("/launch", vec![3].into()));
        assert_eq!(withheld, first);
        assert!(first.user_data.is_some() && first.env.len() == 1 && first.files.keys().eq(["/key"]));
        assert!(machine.user_data.is_none() && machine.env.is_empty() && machine.files.len() == 1);
        assert_eq!(machine.files["/launch"].content[..], [3]);
    }
}
