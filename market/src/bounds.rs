//! The bounds of each kind of input value. The command line, the local API and the engines all check input against these.

use crate::{
    amount::{format_duration, format_mib},
    limits::{
        MAX_ACTIVATE_WITHIN_SECONDS, MAX_BID_LIFE_SECONDS, MAX_BOND_SECONDS, MAX_DURATION_SECONDS,
        MIN_ACTIVATE_WITHIN_SECONDS, MIN_BID_LIFE_SECONDS, MIN_DURATION_SECONDS,
    },
};

/// The minimum and maximum of one kind of value.
#[derive(Clone, Copy, Debug)]
pub struct ValueBounds {
    /// The name of the value in messages, with its article.
    what: &'static str,
    min: u64,
    /// `u64::MAX` for none.
    max: u64,
    write: fn(u64) -> String,
}

/// The released name of [`ValueBounds`].
pub use self::ValueBounds as Given;

/// A value outside its bounds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} cannot be {value}: give {bounds}, for example {nearest}")]
pub struct OutOfBounds {
    what: &'static str,
    value: String,
    bounds: String,
    nearest: String,
}

/// How long a lease is.
pub const LEASE: ValueBounds = seconds("a lease", MIN_DURATION_SECONDS, MAX_DURATION_SECONDS);
/// Time that is added to a lease.
pub const TOP_UP: ValueBounds = seconds("a top-up", 1, MAX_DURATION_SECONDS);
/// A bond, in time of the rate.
pub const BOND: ValueBounds = seconds("a bond", 0, MAX_BOND_SECONDS);
/// From settlement to the running machine.
pub const ACTIVATION: ValueBounds =
    seconds("the time to activate", MIN_ACTIVATE_WITHIN_SECONDS, MAX_ACTIVATE_WITHIN_SECONDS);
/// How long a bid stands.
pub const BID_LIFE: ValueBounds = ValueBounds {
    what: "the life of a bid",
    min: MIN_BID_LIFE_SECONDS,
    max: MAX_BID_LIFE_SECONDS,
    write: format_duration,
};
/// Units of an offer or a bid.
pub const UNITS: ValueBounds = count("the number of units");
/// Virtual CPUs of a unit.
pub const VCPUS: ValueBounds = count("the number of vCPUs");
/// Memory of a unit, MiB.
pub const MEMORY: ValueBounds =
    ValueBounds { what: "the memory of a unit", min: 1, max: u64::MAX, write: mebibytes };
/// A price or top rate, base units a second.
pub const RATE: ValueBounds = count("a rate in base units a second");
/// A provider's minimum attested uptime, in 1/10,000.
pub const UPTIME: ValueBounds = ValueBounds { min: 0, max: 10_000, ..count("min_uptime_bps") };

/// A port as people write it, `80`, `80/tcp`, `53/udp` or `udp/53`: its number, and whether it is of UDP.
///
/// # Errors
/// The text is not a port. The error is a `String` because this signature is released.
pub fn parse_port(text: &str) -> Result<(u16, bool), String> {
    let (first, second) = text.trim().rsplit_once('/').unwrap_or((text.trim(), "tcp"));
    let (number, protocol) =
        if first.starts_with(char::is_alphabetic) { (second, first) } else { (first, second) };
    let is_udp = protocol.eq_ignore_ascii_case("udp");
    let number =
        number.parse().ok().filter(|number| *number > 0 && (is_udp || protocol.eq_ignore_ascii_case("tcp")));
    let wrong = || format!("{text:?} is no port from 1 to 65535; for example 80, or 53/udp");
    number.map(|number| (number, is_udp)).ok_or_else(wrong)
}

const fn seconds(what: &'static str, min: u32, max: u32) -> ValueBounds {
    ValueBounds { what, min: min as u64, max: max as u64, write: format_duration }
}

const fn count(what: &'static str) -> ValueBounds {
    ValueBounds { what, min: 1, max: u64::MAX, write: |number| number.to_string() }
}

fn mebibytes(mib: u64) -> String {
    format_mib(u32::try_from(mib).unwrap_or(u32::MAX))
}

impl ValueBounds {
    /// Checks that a value is within the bounds.
    ///
    /// # Errors
    /// It is out of bounds; the error names it, the bounds and the nearest one within.
    pub fn check(&self, value: impl Into<u64>) -> Result<(), OutOfBounds> {
        let value = value.into();
        if (self.min..=self.max).contains(&value) {
            return Ok(());
        }
        let min = (self.write)(self.min);
        let max = (self.write)(self.max);
        let bounds = match (self.min, self.max) {
            (0, _) => format!("at most {max}"),
            (_, u64::MAX) => format!("at least {min}"),
            _ => format!("from {min} to {max}"),
        };
        let nearest = (self.write)(value.clamp(self.min, self.max));
        Err(OutOfBounds { what: self.what, value: (self.write)(value), bounds, nearest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_out_of_bounds_is_named_with_the_bounds_and_the_nearest_value() {
        for (bounds, value, said) in [
            (LEASE, 240_u64, "a lease cannot be 4m: give from 5m to 366d, for example 5m"),
            (BOND, 90_000, "a bond cannot be 1d1h: give at most 1d, for example 1d"),
            (BID_LIFE, 5, "the life of a bid cannot be 5s: give from 15s to 10m, for example 15s"),
            (VCPUS, 0, "the number of vCPUs cannot be 0: give at least 1, for example 1"),
            (MEMORY, 0, "the memory of a unit cannot be 0MiB: give at least 1MiB, for example 1MiB"),
        ] {
            assert_eq!(bounds.check(value).unwrap_err().to_string(), said);
        }
    }

    #[test]
    fn a_port_has_its_protocol_on_either_side() {
        for (text, port) in
            [("80", (80, false)), ("tcp/80", (80, false)), ("53/udp", (53, true)), ("UDP/53", (53, true))]
        {
            assert_eq!(parse_port(text), Ok(port));
        }
        for text in ["udp/53/udp", "udp/", "udp", "53/54", "sctp/53", "udp/0"] {
            assert!(parse_port(text).unwrap_err().starts_with(&format!("{text:?} is no port")));
        }
    }

    #[test]
    fn both_bounds_are_taken() {
        for bounds in [LEASE, TOP_UP, BOND, ACTIVATION, BID_LIFE, UNITS, VCPUS, MEMORY, RATE, UPTIME] {
            for value in [bounds.min, bounds.max] {
                assert_eq!(bounds.check(value), Ok(()));
            }
        }
    }
}
