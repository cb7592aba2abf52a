//! Months of bills, in UTC.

use std::{fmt, str::FromStr};

use time::{Date, OffsetDateTime};

/// A month of a year.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Month {
    year: i32,
    month: time::Month,
}

impl Month {
    /// That of a moment, Unix seconds.
    pub fn of(moment: u64) -> Self {
        let moment = i64::try_from(moment).unwrap_or(0);
        let date = OffsetDateTime::from_unix_timestamp(moment).unwrap_or(OffsetDateTime::UNIX_EPOCH);
        Self { year: date.year(), month: date.month() }
    }

    /// Its first second, and the first after it, Unix time.
    pub(crate) fn bounds(self) -> (u64, u64) {
        let next = self.month.next();
        let year = if next == time::Month::January { self.year + 1 } else { self.year };
        (begin(self.year, self.month), begin(year, next))
    }

    /// Whether a moment is in it, Unix seconds.
    pub(crate) fn has(self, moment: u64) -> bool {
        let (from, until) = self.bounds();
        (from..until).contains(&moment)
    }
}

fn begin(year: i32, month: time::Month) -> u64 {
    let begin = Date::from_calendar_date(year, month, 1)
        .map_or(0, |day| day.midnight().assume_utc().unix_timestamp());
    u64::try_from(begin).unwrap_or(0)
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.year, u8::from(self.month))
    }
}

/// A text that is not a month.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is no month: write it as 2026-11")]
pub struct InvalidMonth(String);

impl FromStr for Month {
    type Err = InvalidMonth;

    fn from_str(text: &str) -> Result<Self, InvalidMonth> {
        let read = || {
            let (year, month) = text.split_once('-')?;
            let is_plain = year.len() == 4 && month.len() == 2;
            let month = time::Month::try_from(month.parse::<u8>().ok()?).ok()?;
            let year = year.parse().ok().filter(|year| (1970..9999).contains(year))?;
            is_plain.then_some(Self { year, month })
        };
        read().ok_or_else(|| InvalidMonth(text.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_begin_and_end_at_midnight_utc() {
        let december: Month = "2026-12".parse().unwrap();
        assert_eq!(december.bounds(), (1_796_083_200, 1_798_761_600));
        assert_eq!(Month::of(1_798_761_599), december);
        assert_eq!(Month::of(1_798_761_600).to_string(), "2027-01");
        for wrong in ["", "2026", "2026-13", "26-11", "2026-1", "-2026-11", "+026-11"] {
            assert!(wrong.parse::<Month>().is_err(), "{wrong}");
        }
    }
}
