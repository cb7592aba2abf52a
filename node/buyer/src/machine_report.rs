//! A provider's report on the state of a machine.

use sublet_market::{Access, MOVING};

/// What providers of every release say of a machine that has ended, and of one that they boot again.
const ENDED: [&str; 2] = ["the machine has ended by itself", "the machine is starting"];

/// What a provider says of a machine.
#[derive(Debug)]
pub enum Report {
    /// It runs, and is reached there.
    Runs(Access),
    /// It does not run, and why.
    DoesNotRun(String),
    /// The provider says nothing of it.
    None {
        /// Why.
        why: String,
        /// Its node has answered all the same: it does not stand by the machine.
        answered: bool,
    },
}

impl Report {
    /// Whether a machine that was running has ended since, and is not merely halted or on its way elsewhere.
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::DoesNotRun(why) if ENDED.iter().any(|text| why.contains(text)))
    }

    /// Whether the machine has stopped for a migration, or has migrated.
    pub fn has_left(&self) -> bool {
        matches!(self, Self::DoesNotRun(why) if why.contains(MOVING))
    }
}
