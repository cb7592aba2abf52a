//! `[provider.overflow]`: machines of other providers that this node lets once its own host is full.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_market::Traits;
use sublet_mobility::resale::ResaleSettings;

use super::problem::{Problem, number, wrong};

/// `[provider.overflow]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OverflowConfig {
    /// Whether new machines are resold. Existing ones keep running when this is off.
    #[serde(default)]
    pub enabled: bool,
    /// Markup on the upstream provider's price, in percent; at most 1,000.
    #[serde(default = "default_margin_percent")]
    pub margin_percent: u32,
    /// Maximum capacity resold at a time, in percent of this host's own; 1 to 100.
    #[serde(default = "default_max_share")]
    pub max_share: u8,
    /// Traits that upstream offers must have, such as `["region=eu-north-1"]`.
    #[serde(default)]
    #[schemars(extend("format" = "trait"))]
    pub allow: Vec<String>,
}

/// The gas of two settlements, and something for the risk that the partner fails.
fn default_margin_percent() -> u32 {
    10
}

fn default_max_share() -> u8 {
    50
}

impl OverflowConfig {
    pub(super) fn check(&self) -> Result<(), Problem> {
        number("provider.overflow.margin_percent", self.margin_percent, 0, 1_000, 10)?;
        number("provider.overflow.max_share", self.max_share, 1, 100, 50)?;
        match Traits::new(self.allow.clone()) {
            Ok(_) => Ok(()),
            Err(error) => wrong("provider.overflow.allow", format!("cannot be used: {error}")),
        }
    }

    pub(crate) fn settings(&self) -> Option<ResaleSettings> {
        let allow = Traits::new(self.allow.clone()).ok().filter(|_| self.enabled)?;
        Some(ResaleSettings { margin_percent: self.margin_percent, max_share: self.max_share, allow })
    }
}
