//! Counts the asks that were declined since the last accept, where the operator could do something about their reason.
//!
//! Anybody can have an ask declined, so these counts are only ever notes, and hold no text of a peer. What is true of the host
//! whoever asks is an [obstacle](super::obstacles).

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use sublet_market::{DeclineCode, Rule};
use tokio::time::Instant;

/// Fewer declines are chance.
const MIN_COUNT: u32 = 3;
/// A reason that has not come up for so long is forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(3_600);

/// Asks that were declined for one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeclinedAsks {
    /// The reason.
    pub code: DeclineCode,
    /// How many there were since the last accept.
    pub count: u32,
    /// What the operator can do.
    pub remedy: &'static str,
}

/// How often each reason was given, and when last.
#[derive(Default)]
pub(super) struct Declined(Mutex<BTreeMap<DeclineCode, (u32, Instant)>>);

/// What the operator can do about a reason. It names every code, so a new one must be judged here.
const fn remedy(code: DeclineCode) -> Option<&'static str> {
    use DeclineCode as Code;
    match code {
        Code::ProviderFunds | Code::Rule(Rule::ProviderFunded) => {
            Some("add tokens for the bonds that buyers want, or gas: sublet wallet balance")
        }
        Code::BuyerPoints => Some(
            "to sell to these buyers, lower provider.min_buyer_points or relax [provider.newcomers] in node.toml",
        ),
        Code::Rule(Rule::Credentials) => {
            Some("to sell to these buyers, require fewer credentials in node.toml")
        }
        Code::Mandate => Some("buyers without gas need provider.settle_for_unknown = true in node.toml"),
        Code::Manifest => {
            Some("the buyers want an image, a disk or a feature that is not here: sublet provider check")
        }
        Code::Busy => Some("see the node's log, and sublet doctor"),
        // The offer is sold out or withdrawn, or a condition of its own says why it has no units.
        Code::Capacity | Code::UnknownOffer | Code::ShuttingDown => None,
        // Only the buyer can change these.
        Code::BuyerFunds
        | Code::Malformed
        | Code::NotYours
        | Code::Backoff
        | Code::Unable
        | Code::NotGranted
        | Code::Rule(
            Rule::Resources
            | Rule::Traits
            | Rule::Units
            | Rule::Price
            | Rule::Bond
            | Rule::Duration
            | Rule::Activation
            | Rule::Points
            | Rule::Uptime
            | Rule::Time
            | Rule::Epoch
            | Rule::Distinct
            | Rule::Provider
            | Rule::Arbiter
            | Rule::BuyerFunded,
        ) => None,
    }
}

impl Declined {
    /// Counts an answer; `None` is an accept.
    pub(super) fn note(&self, code: Option<DeclineCode>) {
        let mut all = self.0.lock();
        let Some(code) = code else { return all.clear() };
        let recent = all.get(&code).filter(|(_, at)| at.elapsed() < FORGET_AFTER);
        let count = recent.map_or(0, |(count, _)| *count);
        all.insert(code, (count.saturating_add(1), Instant::now()));
    }

    pub(super) fn notable(&self) -> Vec<DeclinedAsks> {
        let all = self.0.lock();
        let often = all.iter().filter(|(_, (count, at))| *count >= MIN_COUNT && at.elapsed() < FORGET_AFTER);
        often
            .filter_map(|(&code, &(count, _))| Some(DeclinedAsks { code, count, remedy: remedy(code)? }))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_says_of_every_reason_for_a_decline_how_the_provider_is_told() {
        let manual = include_str!("../../../docs/operating/alerts.md");
        let (_, section) = manual.split_once("\n## Declined buyers").unwrap();
        let section = section.split("\n## ").next().unwrap();
        for code in DeclineCode::all() {
            let names_it =
                |row: &&str| row.split('|').nth(1).is_some_and(|cell| cell.contains(&format!("`{code}`")));
            let row = section.lines().find(names_it).unwrap_or_else(|| panic!("{code} has no row"));
            assert_eq!(row.contains("`asks_declined`"), remedy(code).is_some(), "{code}");
        }
    }

    #[test]
    fn repeated_declines_are_noted_until_the_next_accept() {
        let declined = Declined::default();
        let noted = || declined.notable().iter().map(|one| (one.code, one.count)).collect::<Vec<_>>();
        for _ in 0..MIN_COUNT {
            assert!(noted().is_empty());
            declined.note(Some(DeclineCode::BuyerPoints));
            declined.note(Some(DeclineCode::Malformed));
        }
        assert_eq!(noted(), [(DeclineCode::BuyerPoints, MIN_COUNT)]);
        declined.note(None);
        assert!(noted().is_empty());
    }
}
