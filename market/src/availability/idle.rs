//! Whether a host is idle, from samples of the processor load that is not its tenants'.

/// Seconds between two samples.
pub const SAMPLE_SECONDS: u64 = 20;
/// High samples in a row that make a host busy: a minute, so that a cron job evicts nobody.
const BUSY_SAMPLES: u8 = 3;

/// What counts as idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleLimits {
    /// The highest load, in percent of all processors.
    pub load_percent: u8,
    /// How long it must have stayed that low, in seconds.
    pub after: u64,
}

/// What a host's owner is doing with it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Activity {
    /// The load has not been low for long enough, nor high.
    #[default]
    Undecided,
    /// The load has stayed low.
    Idle,
    /// The load has stayed high.
    Busy {
        /// The newest sample.
        load_percent: u8,
    },
}

/// Follows the samples of one host.
#[derive(Clone, Copy, Debug, Default)]
pub struct IdleWatch {
    activity: Activity,
    low_since: Option<u64>,
    high_samples: u8,
}

impl IdleWatch {
    /// As of the newest sample.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.activity
    }

    /// Takes in the load since the last sample. `now` is in seconds.
    pub fn observe(&mut self, load_percent: u8, now: u64, limits: IdleLimits) {
        if load_percent > limits.load_percent {
            (self.low_since, self.high_samples) = (None, self.high_samples.saturating_add(1));
            if self.high_samples >= BUSY_SAMPLES {
                self.activity = Activity::Busy { load_percent };
            }
            return;
        }
        self.high_samples = 0;
        let low_for = now.saturating_sub(*self.low_since.get_or_insert(now));
        if self.activity != Activity::Idle {
            self.activity = if low_for >= limits.after { Activity::Idle } else { Activity::Undecided };
        }
    }
}

/// The share of `total` processor time that was `busy` with something other than `tenants`, in percent. `None` if no time has
/// passed.
#[must_use]
pub fn owner_load_percent(total: u64, busy: u64, tenants: u64) -> Option<u8> {
    let percent = busy.saturating_sub(tenants).saturating_mul(100).checked_div(total)?;
    u8::try_from(percent.min(100)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(loads: &[u8]) -> Activity {
        let mut watch = IdleWatch::default();
        for (sample, load) in (0..).zip(loads) {
            watch.observe(*load, sample * SAMPLE_SECONDS, IdleLimits { load_percent: 10, after: 60 });
        }
        watch.activity()
    }

    #[test]
    fn a_host_is_idle_after_a_quiet_time_and_busy_after_a_minute_of_load() {
        assert_eq!(after(&[0, 0, 0]), Activity::Undecided);
        assert_eq!(after(&[0, 0, 50, 0, 0, 0]), Activity::Undecided, "the quiet time begins again");
        assert_eq!(after(&[0, 10, 0, 0]), Activity::Idle);
        assert_eq!(after(&[0, 0, 0, 0, 90, 90, 0, 90]), Activity::Idle, "bursts do not count");
        assert_eq!(after(&[0, 0, 0, 0, 90, 90, 11]), Activity::Busy { load_percent: 11 });
        assert_eq!(after(&[90, 90, 90, 0]), Activity::Undecided);
    }

    #[test]
    fn the_load_of_tenants_is_not_the_owners() {
        assert_eq!(owner_load_percent(1_000, 1_000, 950), Some(5));
        assert_eq!(owner_load_percent(1_000, 100, 5_000), Some(0));
        assert_eq!(owner_load_percent(0, 0, 0), None);
    }
}
