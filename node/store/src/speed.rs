//! What a buyer's node has measured in the machines that it rented.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use sublet_market::speed::Speed;

use crate::row;

/// The speed test of one lease's machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpeedCheck {
    /// The lease.
    pub lease: B256,
    /// Its provider.
    pub provider: Address,
    /// What its offer stated.
    pub claimed: Speed,
    /// The best reading that counts.
    pub delivered: Option<Speed>,
    /// How many tests have been started.
    pub attempts: u32,
    /// No further test follows.
    pub is_final: bool,
    /// When the last test was started, Unix seconds of chain time.
    pub at: u64,
}

impl SpeedCheck {
    /// How much of the claim was delivered, in percent. `None` until the check is over, or if no reading counts.
    #[must_use]
    pub fn percent(&self) -> Option<u32> {
        self.delivered.filter(|_| self.is_final).map(|delivered| delivered.percent_of(self.claimed))
    }
}

row!(SpeedCheck, "speed_checks", |row| row.lease.to_vec());
