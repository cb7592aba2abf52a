//! The start of a reservation, as people type it.

use anyhow::bail;
use sublet_base::{time_text, wall};

use crate::values;

/// Unix seconds of `2027-03-01`, `2027-03-01 18:00` or `2027-03-01T18:00+01:00`, by default in UTC; or of a duration from now, `2d`.
pub(super) fn start(text: &str) -> anyhow::Result<u64> {
    start_after(text, wall::unix_seconds())
}

fn start_after(text: &str, now: u64) -> anyhow::Result<u64> {
    let text = text.trim();
    match (time_text::in_utc_by_default(text), values::duration(text.trim_start_matches('+'))) {
        (Some(time), _) if time < now => bail!("that time has passed: leave --from out to start now"),
        (Some(time), _) => Ok(time),
        (None, Ok(seconds)) => Ok(now + u64::from(seconds)),
        (None, Err(_)) => {
            bail!("write a time in UTC, like 2027-03-01T18:00, or a duration from now, like 2d")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_a_time_in_utc_or_a_duration_from_now() {
        for (text, time) in [
            ("1970-01-02", 86_400),
            ("1970-01-02 01:00", 90_000),
            ("1970-01-02T01:00:05Z", 90_005),
            ("1970-01-02T03:00:00+02:00", 90_000),
            ("2h", 7_300),
            ("+2h", 7_300),
        ] {
            assert_eq!(start_after(text, 100).unwrap(), time, "{text}");
        }
        for text in ["1970-01-01", "1970-02-30", "tomorrow", ""] {
            assert!(start_after(text, 100).is_err(), "{text}");
        }
    }
}
