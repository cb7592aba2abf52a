//! `[validator]`

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use sublet_chain::Version;
use sublet_trust::uptime::Staking;

/// `[validator]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ValidatorConfig {
    /// Whether to lock the stake of 100 tokens and validate. With `false` the node leaves the validator set and
    /// withdraws the stake a week later.
    pub stay: bool,
    /// The contract versions in which the node locks a stake, one in each. It leaves the other versions. Without this
    /// key it validates in those that hold its stake, or else in the newest. See `docs/operating/updates.md`.
    #[serde(deserialize_with = "versions", skip_serializing_if = "Option::is_none")]
    pub versions: Option<Vec<u8>>,
}

impl Default for ValidatorConfig {
    fn default() -> Self {
        Self { stay: true, versions: None }
    }
}

impl ValidatorConfig {
    /// Where the node is to have stakes.
    pub(crate) fn staking(&self) -> Staking {
        match (self.stay, &self.versions) {
            (false, _) => Staking::In(Vec::new()),
            (true, None) => Staking::Once,
            (true, Some(numbers)) => Staking::In(numbers.iter().copied().filter_map(version).collect()),
        }
    }
}

fn version(number: u8) -> Option<Version> {
    [Version::First, Version::Second].into_iter().find(|version| version.number() == number)
}

fn versions<'de, D: Deserializer<'de>>(reader: D) -> Result<Option<Vec<u8>>, D::Error> {
    let numbers = Vec::<u8>::deserialize(reader)?;
    if numbers.is_empty() || numbers.iter().any(|number| version(*number).is_none()) {
        return Err(D::Error::custom("write [2], [1] or [1, 2]; to leave all versions, set stay = false"));
    }
    Ok(Some(numbers))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_validator_names_versions_that_exist() {
        let read = |text| toml::from_str::<ValidatorConfig>(text).map(|config| config.staking());
        assert_eq!(read("").unwrap(), Staking::Once);
        assert_eq!(read("versions = [2]").unwrap(), Staking::In(vec![Version::Second]));
        assert_eq!(read("stay = false\nversions = [2]").unwrap(), Staking::In(Vec::new()));
        for wrong in ["versions = []", "versions = [3]"] {
            assert!(read(wrong).unwrap_err().to_string().contains("[1, 2]"), "{wrong}");
        }
    }
}
