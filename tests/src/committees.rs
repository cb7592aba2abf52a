//! What liars and bad days make of the word of committees: a thousand validators, drawn as the contracts draw them.
//!
//! The liars act as one. Of a machine that is up they say that it is down, and of one that is down nothing. What is too rare to be
//! seen in so many slots is computed beside it, by the binomial distribution.

use alloy_primitives::keccak256;
use serde::Serialize;
use sublet_market::sla::{SlaTerms, seats};

const VALIDATORS: usize = 1_000;
/// Validators share so many data centres, which fail and are cut off as a whole.
const SITES: usize = 10;
const TERMS: [&str; 2] = ["99.5/1d/10m/3of5/5000ms", "99.5/1d/10m/48of71/5000ms"];
/// Slots of these terms in a million days.
const SLOTS_OF_A_MILLION_DAYS: f64 = 144e6;

/// What is wrong with the validators, all the time.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Faults {
    /// So many lie: they are hostile, or take a bribe once they are drawn.
    pub liars: usize,
    /// Honest ones in so many data centres are away, and say nothing.
    pub sites_away: usize,
    /// Those in so many others reach their peers but not the provider, and truly find its machine down.
    pub sites_cut_off: usize,
}

const fn faults(liars: usize, sites_away: usize, sites_cut_off: usize) -> Faults {
    Faults { liars, sites_away, sites_cut_off }
}

const FAULTS: [Faults; 8] = [
    faults(100, 0, 0),
    faults(200, 0, 0),
    faults(333, 0, 0),
    faults(100, 1, 0),
    faults(100, 3, 0),
    faults(100, 0, 3),
    faults(333, 0, 1),
    faults(333, 0, 3),
];

/// What came of one kind of committee under some faults.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// As terms name it: `48of71`.
    pub committee: String,
    /// What was wrong.
    #[serde(flatten)]
    pub faults: Faults,
    /// Slots that were drawn.
    pub slots: u32,
    /// In so many of them a machine that was up would have been credited.
    pub false_credits: u32,
    /// The same for a million days of a lease, computed.
    pub false_credits_per_million_days: f64,
    /// In so many a machine that was down would have been.
    pub true_credits: u32,
}

impl Faults {
    /// Whether a validator says "down" of a machine that is up, and of one that is down.
    fn says_down(&self, validator: usize) -> (bool, bool) {
        let site = validator % SITES;
        if validator < self.liars {
            (true, false)
        } else {
            (site >= SITES - self.sites_cut_off, site >= self.sites_away)
        }
    }
}

/// Each kind of committee under each set of faults, for so many slots. The same each time.
///
/// # Errors
/// The terms above are none.
pub fn simulate(slots: u32) -> anyhow::Result<Vec<Outcome>> {
    let mut all = Vec::new();
    for terms in TERMS {
        let terms: SlaTerms = terms.parse()?;
        let needed = terms.needed(terms.committee.into());
        let mut outcomes = FAULTS.map(|faults| Outcome {
            committee: format!("{}of{}", terms.quorum, terms.committee),
            faults,
            slots,
            false_credits: 0,
            false_credits_per_million_days: false_quorum(&faults, &terms) * SLOTS_OF_A_MILLION_DAYS,
            true_credits: 0,
        });
        for slot in 0..slots {
            let (seed, lease) = (keccak256(slot.to_be_bytes()), keccak256("lease"));
            let drawn: Vec<_> = seats(seed, (lease, slot.into()), terms.committee, VALIDATORS).collect();
            for Outcome { faults, false_credits, true_credits, .. } in &mut outcomes {
                let words = drawn.iter().map(|validator| faults.says_down(*validator));
                *false_credits += u32::from(words.clone().filter(|word| word.0).count() >= needed);
                *true_credits += u32::from(words.filter(|word| word.1).count() >= needed);
            }
        }
        all.extend(outcomes);
    }
    Ok(all)
}

/// The chance that a quorum calls a machine down that is up.
fn false_quorum(faults: &Faults, terms: &SlaTerms) -> f64 {
    let share =
        (0..VALIDATORS).filter(|validator| faults.says_down(*validator).0).count() as f64 / VALIDATORS as f64;
    let seats = i32::from(terms.committee);
    let exactly = |count: i32| {
        let ways: f64 = (1..=count).map(|nth| f64::from(seats - count + nth) / f64::from(nth)).product();
        ways * share.powi(count) * (1.0 - share).powi(seats - count)
    };
    (terms.quorum.into()..=seats).map(exactly).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committees_that_are_drawn_lie_as_often_as_is_computed() {
        let all = simulate(2_000).unwrap();
        for one in &all {
            let expected =
                one.false_credits_per_million_days / SLOTS_OF_A_MILLION_DAYS * f64::from(one.slots);
            assert!((f64::from(one.false_credits) - expected).abs() <= 4.0 * expected.sqrt(), "{one:?}");
        }
        let of_a_third =
            |committee| all.iter().find(|one| one.committee == committee && one.faults.liars == 333).unwrap();
        assert!(of_a_third("3of5").false_credits > 300);
        assert!(of_a_third("48of71").false_credits_per_million_days < 1.0);
    }
}
