//! Whether the machines of an offer's provider were found up as much as a bid wants.
//!
//! As with credentials, what is wanted stays on this node: each node has heard other attestations.

use std::collections::HashMap;

use alloy_primitives::Address;
use sublet_infra::BidPolicy;
use sublet_market::sla::{Percent, Uptime};

use super::Buyer;

/// What this node knows of providers, and what is wanted of them.
pub(super) struct Proved {
    least: Percent,
    uptimes: HashMap<Address, Uptime>,
}

impl Proved {
    pub(super) fn has(&self, provider: &Address) -> bool {
        self.of(provider).proves(self.least)
    }

    pub(super) fn why_not(&self, provider: &Address) -> Option<String> {
        let (known, least) = (self.of(provider), self.least);
        (!self.has(provider)).then(|| match known.slots {
            0 => "nobody has attested anything of its provider's machines".to_owned(),
            _ => format!("its provider's machines were up {known} slots, which does not prove {least}%"),
        })
    }

    fn of(&self, provider: &Address) -> Uptime {
        self.uptimes.get(provider).copied().unwrap_or_default()
    }
}

impl Buyer {
    pub(super) fn attested(&self, policy: &BidPolicy) -> Proved {
        let least = Percent(policy.min_uptime_bps);
        let uptimes = if least == Percent(0) { HashMap::new() } else { self.uptimes() };
        Proved { least, uptimes }
    }

    fn uptimes(&self) -> HashMap<Address, Uptime> {
        self.core.uptimes().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read which providers were found up");
            HashMap::new()
        })
    }
}
