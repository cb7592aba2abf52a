//! `[provider.hypervisor]`: the keys of [`HypervisorConfig`] and newer ones, as a released type gets no new fields.

use std::{
    fmt,
    ops::{Deref, DerefMut},
};

use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{
        self, DeserializeSeed, MapAccess, Visitor,
        value::{self, MapAccessDeserializer, StringDeserializer},
    },
};

use crate::{Confidential, HypervisorConfig, TapConfig};

const CONFIDENTIAL: &str = "confidential";
const TAP: &str = "tap";

/// All settings of the hypervisor adapter. It dereferences to its [`HypervisorConfig`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct HypervisorSection {
    /// The other keys of the same table.
    #[serde(flatten)]
    pub config: HypervisorConfig,
    /// Whether this host also sells confidential machines. `"emulated"` protects nothing, and is only for development
    /// chains. See `docs/providing/linux-host.md`.
    #[serde(default)]
    pub confidential: Confidential,
    /// The guests' network device, and IPv6 (`docs/providing/networking.md`). The defaults suit most hosts.
    #[serde(default, skip_serializing_if = "TapConfig::is_default")]
    pub tap: TapConfig,
}

impl From<HypervisorConfig> for HypervisorSection {
    fn from(config: HypervisorConfig) -> Self {
        Self { config, confidential: Confidential::Off, tap: TapConfig::default() }
    }
}

impl Deref for HypervisorSection {
    type Target = HypervisorConfig;

    fn deref(&self) -> &HypervisorConfig {
        &self.config
    }
}

impl DerefMut for HypervisorSection {
    fn deref_mut(&mut self) -> &mut HypervisorConfig {
        &mut self.config
    }
}

/// Not derived: with `flatten`, serde would accept unknown keys, and errors would lose their key and line.
impl<'de> Deserialize<'de> for HypervisorSection {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(SectionVisitor)
    }
}

struct SectionVisitor;

impl<'de> Visitor<'de> for SectionVisitor {
    type Value = HypervisorSection;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("struct HypervisorSection")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<HypervisorSection, A::Error> {
        let mut rest = OtherKeys { map, confidential: Confidential::Off, tap: TapConfig::default() };
        let config = HypervisorConfig::deserialize(MapAccessDeserializer::new(&mut rest))?;
        Ok(HypervisorSection { config, confidential: rest.confidential, tap: rest.tap })
    }
}

/// A table without the newer keys, whose values it keeps.
struct OtherKeys<A> {
    map: A,
    confidential: Confidential,
    tap: TapConfig,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for OtherKeys<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        match self.map.next_key_seed(OtherKey(seed))? {
            None => Ok(None),
            Some(Ok(key)) => Ok(Some(key)),
            Some(Err((key, unused))) => {
                if key == TAP {
                    self.tap = self.map.next_value()?;
                } else {
                    self.confidential = self.map.next_value()?;
                }
                self.map.next_key_seed(unused)
            }
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

/// Reads a key with a seed, or returns both if it is one of the newer keys.
struct OtherKey<K>(K);

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for OtherKey<K> {
    type Value = Result<K::Value, (String, K)>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        let key = String::deserialize(deserializer)?;
        if key == CONFIDENTIAL || key == TAP {
            return Ok(Err((key, self.0)));
        }
        let known = self.0.deserialize(StringDeserializer::<value::Error>::new(key));
        // The error ends with a list of the known keys.
        known.map(Ok).map_err(|unknown| de::Error::custom(format!("{unknown}, `{CONFIDENTIAL}`, `{TAP}`")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: &str = "state_dir = 'm'\nimages_dir = 'i'\n\
        capacity = { vcpus = 1, memory_mib = 1, disk_gib = 1, gpus = 0, disk_iops = 0, net_mbps = 0 }\n";

    #[test]
    fn the_newer_keys_are_like_the_others() {
        let read = |line: &str| toml::from_str::<HypervisorSection>(&format!("{LEAST}{line}"));
        assert_eq!(read("").unwrap().confidential, Confidential::Off);
        let section = read("confidential = 'sev-snp'\ntap.offloads = false\nsnapshots = 7").unwrap();
        assert!(section.tap.enabled && !section.tap.offloads);
        assert_eq!((section.confidential, section.snapshots), (Confidential::SevSnp, 7));
        assert_eq!(toml::from_str(&toml::to_string(&section).unwrap()), Ok(section));
        for (line, hint) in [
            ("confidental = 'off'", "`confidential`"),
            ("confidential = 'tdx'", "`emulated`"),
            ("tap = { ofloads = true }", "`offloads`"),
            ("snapshots = 'many'", "u32"),
        ] {
            let said = read(line).unwrap_err().to_string();
            assert!(said.contains("line 4") && said.contains(hint), "{said}");
        }
        let schema = schemars::schema_for!(HypervisorSection).to_value();
        assert!(
            schema["properties"]["state_dir"].is_object() && schema["properties"][CONFIDENTIAL].is_object()
        );
    }
}
