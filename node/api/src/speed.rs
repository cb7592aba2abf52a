//! The measured speed of offers and of rented machines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::{OfferTerms, speed::Speed};

/// The speed of an offer that states one.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OfferSpeed {
    /// What its provider says that it has measured.
    #[schemars(with = "SpeedFigures")]
    pub claimed: Speed,
    /// The same, or less if machines of its provider have lately delivered less to this node. `min_speed` is compared with
    /// its `single`.
    #[schemars(with = "SpeedFigures")]
    pub expected: Speed,
    /// The expected speed of all vCPUs of one unit, divided by the unit's price in tokens an hour.
    pub value: Option<f64>,
}

impl OfferSpeed {
    /// The speed of an offer with these terms.
    #[must_use]
    pub fn new(claimed: Speed, expected: Speed, terms: &OfferTerms) -> Self {
        Self { claimed, expected, value: expected.value(terms) }
    }
}

/// The speed of a rented machine whose offer stated one.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LeaseSpeed {
    /// What its offer stated.
    #[schemars(with = "SpeedFigures")]
    pub claimed: Speed,
    /// What this node has measured in it. Null until then, and if the machine was busy or could not run the test.
    #[schemars(with = "Option<SpeedFigures>")]
    pub delivered: Option<Speed>,
    /// That as a part of the claim, in percent.
    pub percent: Option<u32>,
}

impl LeaseSpeed {
    /// A claim, and what was measured.
    #[must_use]
    pub fn new(claimed: Speed, delivered: Option<Speed>) -> Self {
        Self { claimed, delivered, percent: delivered.map(|delivered| delivered.percent_of(claimed)) }
    }
}

/// The result of the speed test. All speeds are MiB a second.
#[derive(JsonSchema)]
#[non_exhaustive]
pub struct SpeedFigures {
    /// What one vCPU generates of the kernel's ChaCha20 stream.
    pub single: u32,
    /// What `vcpus` generate together.
    pub all: u32,
    /// How many vCPUs worked together.
    pub vcpus: u32,
    /// What one vCPU writes to memory; 0 if that was not measured.
    pub memory: u32,
    /// What is written and flushed to the disk; 0 if that was not measured.
    pub disk: u32,
}
