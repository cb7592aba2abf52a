//! What a buyer can judge a provider by.

use alloy_primitives::{Address, keccak256};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{schema, types::AttestedUptime};

/// A provider's record on the market.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ProviderProfile {
    /// Its account.
    #[schemars(with = "schema::Address")]
    pub address: Address,
    /// A short name derived from the address. Two providers can have the same one.
    pub name: String,
    /// Its reputation points.
    pub points: u64,
    /// What validators have attested of its machines in thirty days.
    pub uptime: AttestedUptime,
    /// The leases that it has sold.
    pub leases: u32,
    /// Those that have not ended.
    pub running: u32,
    /// The accounts that have bought them.
    pub buyers: u32,
    /// The time for which it has been paid, summed over its leases.
    pub paid_seconds: u64,
    /// Leases whose machine it did not start.
    pub never_started: u32,
    /// Leases that the buyer has rejected.
    pub rejected: u32,
    /// Leases that it has ended early.
    pub given_up: u32,
    /// Since when leases were counted, in Unix seconds; null if all were.
    pub counted_since: Option<u64>,
}

impl ProviderProfile {
    /// Leases that never started, were rejected or were given up.
    #[must_use]
    pub fn failures(&self) -> u32 {
        self.never_started.saturating_add(self.rejected).saturating_add(self.given_up)
    }
}

/// 128 words each. Users remember the names, so the lists must not change.
const ADJECTIVES: &str = "\
    able agile airy alert amber ample arctic ashen azure balmy bold brave breezy brief bright brisk broad bronze busy calm \
    candid cheery civic clear clever coastal cobalt cool coral cosmic cosy crimson crisp curly daring deft dewy dusky eager \
    early earnest easy even fair fancy fleet fluent fond frank fresh frosty gentle giant glad glossy golden grand green \
    handy happy hardy hazel hearty humble icy indigo ivory jade jolly keen kind lean level light lilac little lively lofty \
    lucid lucky lunar mellow merry mighty mild misty modest mossy neat nimble noble olive pale patient plain plucky polar \
    polite proud quick quiet rapid rare ready rosy round ruby rustic sandy scarlet serene sharp shiny silent silver sleek \
    snowy solar spry steady sunny swift tall tidy vivid warm wild witty";
const NOUNS: &str = "\
    acorn alder aspen badger basil bay beach bear beaver beech birch bison brook camel canyon cedar cliff cloud clover comet \
    condor cove crane creek crow daisy deer delta dove dune eagle egret elk elm falcon fern ferret field finch fir fjord \
    forest fox gecko glade goose grove gull harbor hare hawk heath heron hill holly ibex ibis iris island ivy jay kelp kite \
    kiwi koala lagoon lake larch lark lemur lily linden lion llama lotus lynx magpie maple marsh marten meadow mesa moon \
    moose newt oak oasis ocean orca osprey otter owl palm panda peak pine plover pond poplar puffin puma quail raven reed \
    reef ridge river robin rowan salmon seal shore sparrow spruce star stork swan tern thrush tiger trout tulip valley \
    walrus whale willow wolf wren";

/// A name such as `calm-heron`, the same on every node. It is a memory aid only: anybody can find an address with a given name.
/// A member of a private market has [its own](crate::private_market::names) instead.
#[must_use]
pub fn short_name(address: Address) -> String {
    if let Some(name) = crate::private_market::names::of(address) {
        return name;
    }
    let hash = keccak256(address);
    let word =
        |words: &'static str, byte: u8| words.split(' ').nth(usize::from(byte >> 1)).unwrap_or_default();
    format!("{}-{}", word(ADJECTIVES, hash[0]), word(NOUNS, hash[1]))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_hash_has_a_name_and_names_never_change() {
        for words in [ADJECTIVES, NOUNS] {
            assert_eq!(words.split(' ').collect::<BTreeSet<_>>().len(), 128);
        }
        // The hash of twenty zero bytes begins with 0x5380.
        assert_eq!(short_name(Address::ZERO), "easy-koala");
    }
}
