//! The id of a reservation token.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// A range of a series' hours, written `SERIES:FROM-UNTIL`. It includes the hour `from`, and not `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ReservationId {
    /// The series' number.
    pub series: u32,
    /// The first hour.
    pub from: u16,
    /// The hour after the last.
    pub until: u16,
}

/// A text that is no [`ReservationId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no reservation: write it as `sublet reserve list` does, like 3:0-24")]
pub struct IdError(String);

impl ReservationId {
    /// Its ERC-1155 id.
    pub fn token(self) -> u64 {
        (u64::from(self.series) << 32) | (u64::from(self.from) << 16) | u64::from(self.until)
    }

    /// The inverse of [`ReservationId::token`].
    pub fn of_token(token: u64) -> Self {
        let [a, b, c, d, e, f, g, h] = token.to_be_bytes();
        let (from, until) = (u16::from_be_bytes([e, f]), u16::from_be_bytes([g, h]));
        Self { series: u32::from_be_bytes([a, b, c, d]), from, until }
    }

    /// Some of its hours; `None` if they are none, or not all among its own.
    pub fn part(self, from: u16, until: u16) -> Option<Self> {
        (self.from <= from && from < until && until <= self.until).then_some(Self { from, until, ..self })
    }

    /// Whether it has all hours of `other`.
    pub fn includes(self, other: Self) -> bool {
        self.part(other.from, other.until) == Some(other)
    }

    /// How many hours it has.
    pub fn hours(self) -> u16 {
        self.until.saturating_sub(self.from)
    }

    /// What so many units of it come to, at an amount for one unit-hour.
    pub fn cost(self, units: u32, price: u128) -> u128 {
        price.saturating_mul(units.into()).saturating_mul(self.hours().into())
    }
}

impl fmt::Display for ReservationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}-{}", self.series, self.from, self.until)
    }
}

impl FromStr for ReservationId {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, IdError> {
        let read = || {
            let (series, hours) = text.trim().split_once(':')?;
            let (from, until) = hours.split_once('-')?;
            Some(Self { series: series.parse().ok()?, from: from.parse().ok()?, until: until.parse().ok()? })
        };
        read().filter(|id| id.hours() > 0).ok_or_else(|| IdError(text.to_owned()))
    }
}

impl TryFrom<String> for ReservationId {
    type Error = IdError;

    fn try_from(text: String) -> Result<Self, IdError> {
        text.parse()
    }
}

impl From<ReservationId> for String {
    fn from(id: ReservationId) -> Self {
        id.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_is_written_and_as_the_contract_packs_it() {
        let id: ReservationId = "3:1-24".parse().unwrap();
        assert_eq!((id.to_string().as_str(), id.token(), id.cost(2, 5)), ("3:1-24", 0x3_0001_0018, 230));
        assert_eq!(ReservationId::of_token(id.token()), id);
        for text in ["", "3", "3:4", "3:4-4", "3:5-4", "3:0-70000", "-1:0-1", "3:0-1-2"] {
            assert!(text.parse::<ReservationId>().is_err(), "{text}");
        }
        assert_eq!([id.part(0, 2), id.part(2, 2), id.part(2, 25)], [None; 3]);
    }
}
