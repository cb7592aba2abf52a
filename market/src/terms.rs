//! What a provider or a buyer asks for, before anything is signed: one shape for the command line, the local
//! API, the engines and the disk. The signed orders have the same fields, in the order that EIP-712 wants,
//! beside what the engines add.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

use crate::{
    Offer, Resources, Traits,
    bounds::{self, OutOfBounds},
    manifest::{Environment, Files},
    storage::is_storage,
    text_number,
};

/// What an offer offers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferTerms {
    /// What one unit is.
    pub unit: Resources,
    /// How many units there are when nothing is leased, or are left.
    pub units: u32,
    /// Price of one unit, base units a second.
    #[serde(with = "text_number")]
    pub price_per_second: u64,
    /// The bond, in seconds of the rate.
    pub bond_seconds: u32,
    /// Shortest lease, seconds.
    pub min_duration: u32,
    /// Longest lease with its top-ups, seconds.
    pub max_duration: u32,
    /// Seconds from settlement until the machine must run.
    pub activate_within: u32,
    /// Earnings are burned instead of paid out.
    pub burn: bool,
    /// `key=value` facts about the machines.
    pub traits: Traits,
}

/// A version of an offer: what the engine adds to the terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfferVersion {
    /// Whose capacity, balance and points stand behind it.
    pub provider: Address,
    /// ed25519 key of the peer to ask.
    pub node: B256,
    /// The maker's own number for this line of offers.
    pub series: u64,
    /// Version within the series.
    pub seq: u64,
    /// Last second at which it counts, Unix time.
    pub valid_until: u64,
}

impl Resources {
    /// Whether a machine can be of this size.
    ///
    /// # Errors
    /// It has no processor or no memory.
    pub fn check_unit(&self) -> Result<(), OutOfBounds> {
        bounds::VCPUS.check(self.vcpus)?;
        bounds::MEMORY.check(self.memory_mib)
    }
}

impl OfferTerms {
    /// Whether this can be offered.
    ///
    /// # Errors
    /// The first value that is out of bounds.
    pub fn check(&self) -> Result<(), OutOfBounds> {
        if !is_storage(&self.unit, &self.traits) {
            self.unit.check_unit()?;
        }
        bounds::UNITS.check(self.units)?;
        bounds::RATE.check(self.price_per_second)?;
        bounds::BOND.check(self.bond_seconds)?;
        bounds::LEASE.check(self.min_duration)?;
        bounds::LEASE.check(self.max_duration)?;
        bounds::ACTIVATION.check(self.activate_within)
    }

    /// The offer to sign, as one version.
    #[must_use]
    pub fn offer(self, version: OfferVersion) -> Offer {
        let OfferVersion { provider, node, series, seq, valid_until } = version;
        let Self {
            unit,
            units,
            price_per_second,
            bond_seconds,
            min_duration,
            max_duration,
            activate_within,
            burn,
            traits,
        } = self;
        Offer {
            provider,
            node,
            unit,
            units,
            price_per_second,
            bond_seconds,
            min_duration,
            max_duration,
            activate_within,
            burn,
            traits,
            series,
            seq,
            valid_until,
        }
    }
}

impl Offer {
    /// What it offers.
    #[must_use]
    pub fn terms(&self) -> OfferTerms {
        OfferTerms {
            unit: self.unit,
            units: self.units,
            price_per_second: self.price_per_second,
            bond_seconds: self.bond_seconds,
            min_duration: self.min_duration,
            max_duration: self.max_duration,
            activate_within: self.activate_within,
            burn: self.burn,
            traits: self.traits.clone(),
        }
    }
}

/// What a bid asks for, with what its machine is to be. The node itself uses [`TradeTerms`] and
/// [`MachineSpec`](crate::MachineSpec).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BidTerms {
    /// What one unit must have at least.
    pub unit: Resources,
    /// How many units, in one machine.
    pub units: u32,
    /// `key=value` facts that the offer must have.
    pub traits: Traits,
    /// Top rate for all units, base units a second.
    #[serde(with = "text_number")]
    pub max_rate: u64,
    /// Least bond that the provider must lock, base units; 10 minutes of the top rate if it is not given.
    #[serde(default, with = "text_number::option", skip_serializing_if = "Option::is_none")]
    pub min_bond: Option<u128>,
    /// Reputation that the provider must have.
    pub min_points: u64,
    /// Seconds to pay in advance.
    pub duration: u32,
    /// Longest time that the provider may take to start the machine, seconds.
    #[serde(default = "default_activate_within")]
    pub max_activate_within: u32,
    /// The only provider that may serve the bid; anyone if it is not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<Address>,
    /// Seconds that the bid stands (at most 600).
    pub valid_for: u32,
    /// Image to boot: a provider's by its name, or the buyer's own by its address and digest ([`check_image`]).
    ///
    /// [`check_image`]: crate::manifest::check_image
    pub image: String,
    /// OpenSSH public keys that may log in.
    pub ssh_authorized_keys: Vec<String>,
    /// What the machine does at its first start: cloud-init's user data, or a script that begins with `#!`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_data: Option<String>,
    /// Variables of the machine's environment.
    #[serde(default, skip_serializing_if = "Environment::is_empty")]
    pub env: Environment,
    /// Files that the machine has from its first start on.
    #[serde(default, skip_serializing_if = "Files::is_empty")]
    pub files: Files,
}

/// What a bid gives a provider to start the machine unless it says otherwise, seconds.
pub const DEFAULT_ACTIVATE_WITHIN: u32 = 600;
/// The bond that a bid wants unless it says otherwise, in seconds of its own top rate: in those of the provider's rate, who
/// asks for next to nothing would risk as little.
pub const DEFAULT_BOND_SECONDS: u32 = 600;

fn default_activate_within() -> u32 {
    DEFAULT_ACTIVATE_WITHIN
}

/// The public part of a bid: size, price and time. Offers are matched against it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TradeTerms {
    /// What one unit must have at least.
    pub unit: Resources,
    /// How many units, in one machine.
    pub units: u32,
    /// `key=value` facts that the offer must have.
    pub traits: Traits,
    /// Top rate for all units, base units a second.
    #[serde(with = "text_number")]
    pub max_rate: u64,
    /// Least bond that the provider must lock, base units; 10 minutes of the top rate if it is not given.
    #[serde(default, with = "text_number::option", skip_serializing_if = "Option::is_none")]
    pub min_bond: Option<u128>,
    /// Reputation that the provider must have.
    pub min_points: u64,
    /// Seconds to pay in advance.
    pub duration: u32,
    /// Longest time that the provider may take to start the machine, seconds.
    #[serde(default = "default_activate_within")]
    pub max_activate_within: u32,
    /// The only provider that may serve the bid; anyone if it is not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<Address>,
    /// Seconds that the bid stands (at most 600).
    pub valid_for: u32,
}

impl TradeTerms {
    /// The least bond of the bid, in base units.
    #[must_use]
    pub fn least_bond(&self) -> u128 {
        let default = || u128::from(self.max_rate).saturating_mul(u128::from(DEFAULT_BOND_SECONDS));
        self.min_bond.unwrap_or_else(default)
    }

    /// Whether this can be asked for.
    ///
    /// # Errors
    /// The first value that is out of bounds.
    pub fn check(&self) -> Result<(), OutOfBounds> {
        if !is_storage(&self.unit, &self.traits) {
            self.unit.check_unit()?;
        }
        bounds::UNITS.check(self.units)?;
        bounds::RATE.check(self.max_rate)?;
        bounds::LEASE.check(self.duration)?;
        bounds::ACTIVATION.check(self.max_activate_within)?;
        bounds::BID_LIFE.check(self.valid_for)
    }
}

impl BidTerms {
    /// See [`TradeTerms::least_bond`].
    #[must_use]
    pub fn least_bond(&self) -> u128 {
        self.trade().least_bond()
    }

    /// See [`TradeTerms::check`].
    ///
    /// # Errors
    /// The first value that is out of bounds.
    pub fn check(&self) -> Result<(), OutOfBounds> {
        self.trade().check()
    }

    fn trade(&self) -> TradeTerms {
        TradeTerms {
            unit: self.unit,
            units: self.units,
            traits: self.traits.clone(),
            max_rate: self.max_rate,
            min_bond: self.min_bond,
            min_points: self.min_points,
            duration: self.duration,
            max_activate_within: self.max_activate_within,
            provider: self.provider,
            valid_for: self.valid_for,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terms() -> OfferTerms {
        OfferTerms {
            unit: Resources { vcpus: 1, memory_mib: 2, disk_gib: 3, ..Resources::default() },
            units: 4,
            price_per_second: u64::MAX,
            bond_seconds: 5,
            min_duration: 6,
            max_duration: 7,
            activate_within: 8,
            burn: true,
            traits: Traits::new(["region=eu"]).unwrap(),
        }
    }

    #[test]
    fn an_offer_keeps_its_terms() {
        let version = OfferVersion {
            provider: Address::repeat_byte(1),
            node: B256::repeat_byte(2),
            series: 3,
            seq: 4,
            valid_until: 5,
        };
        let offer = terms().offer(version);
        assert_eq!(offer.terms(), terms());
        assert_eq!((offer.provider, offer.node), (version.provider, version.node));
        assert_eq!((offer.series, offer.seq, offer.valid_until), (3, 4, 5));
    }

    #[test]
    fn a_bid_that_says_no_more_wants_ten_minutes_of_its_own_top_rate_within_ten_minutes() {
        let given = serde_json::json!({
            "unit": Resources::default(), "units": 1, "traits": [], "max_rate": "1000", "min_points": 0, "duration": 600,
            "valid_for": 300, "image": "debian", "ssh_authorized_keys": [],
        });
        let terms: BidTerms = serde_json::from_value(given).unwrap();
        assert_eq!((terms.least_bond(), terms.max_activate_within, terms.provider), (600_000, 600, None));
        assert_eq!(BidTerms { min_bond: Some(7), ..terms }.least_bond(), 7);
    }

    #[test]
    fn prices_are_decimal_strings_in_json() {
        let json = serde_json::to_value(terms()).unwrap();
        assert_eq!(json["price_per_second"], "18446744073709551615");
        assert_eq!(json["traits"], serde_json::json!(["region=eu"]));
        assert_eq!(serde_json::from_value::<OfferTerms>(json).unwrap(), terms());
    }
}
