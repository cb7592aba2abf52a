//! Times as people type them, and as mail headers, access logs and `date` write them.

use std::ops::Range;

use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};

/// Smaller numbers are dates or years, rather than Unix seconds; larger ones are milliseconds.
const UNIX_SECONDS: Range<u64> = 1_000_000_000..100_000_000_000;

/// The Common Log Format, and the output of `date` in the C and the English locales.
const FORMATS: [&str; 5] = [
    "%d/%b/%Y:%H:%M:%S %z",
    "%a %b %e %H:%M:%S %z %Y",
    "%a %b %e %I:%M:%S %p %z %Y",
    "%a %e %b %H:%M:%S %z %Y",
    "%a %e %b %Y %I:%M:%S %p %z",
];

/// Unix seconds of a time that states its zone as UTC or an offset: RFC 3339, RFC 2822, the Common Log Format, the output of
/// `date`, or Unix seconds. Abbreviations of other zones are ambiguous, and are not read.
#[must_use]
pub fn with_zone(text: &str) -> Option<u64> {
    let text = text.trim();
    if let Ok(seconds) = text.split('.').next()?.parse::<u64>() {
        return UNIX_SECONDS.contains(&seconds).then_some(seconds);
    }
    let text = text.trim_matches(['[', ']']);
    let numeric =
        text.replace("UTC+", "+").replace("UTC-", "-").replace("UTC", "+0000").replace("GMT", "+0000");
    // `date` names a zone that has no abbreviation by its hours.
    let is_hours = |word: &str| word.len() == 3 && word.starts_with(['+', '-']);
    let words =
        numeric.split(' ').map(|word| if is_hours(word) { format!("{word}00") } else { word.to_owned() });
    let numeric = words.collect::<Vec<_>>().join(" ");
    // RFC 2822 reads an abbreviation that it does not know as UTC.
    if !numeric.trim_end_matches(['Z', 'z']).ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let joined = numeric.replace(" +", "+").replace(" -", "-");
    let time = joined.parse::<Timestamp>().or_else(|_| DateTimeParser::new().parse_timestamp(&numeric)).ok();
    let time =
        time.or_else(|| FORMATS.iter().find_map(|format| Timestamp::strptime(format, &numeric).ok()))?;
    u64::try_from(time.as_second()).ok()
}

/// As [`with_zone`], or a time in UTC whose seconds or time of day may be left out: `2027-03-01`, `2027-03-01 18:00`.
#[must_use]
pub fn in_utc_by_default(text: &str) -> Option<u64> {
    let text = text.trim();
    // A bare number is no day.
    let in_utc = |rest: &str| with_zone(&format!("{text}{rest}")).filter(|_| text.contains('-'));
    with_zone(text).or_else(|| in_utc("Z")).or_else(|| in_utc("T00:00Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-08T10:15:00Z
    const AT: u64 = 1_799_403_300;

    #[test]
    fn a_time_with_a_zone_is_read_as_people_and_programs_write_it() {
        for text in [
            "2027-01-08T10:15:00Z",
            "2027-01-08T11:15:00.25+01:00",
            "2027-01-08T11:15+01:00",
            "2027-01-08 10:15:00 UTC",
            "2027-01-08 10:15 GMT",
            "2027-01-08 05:15:00 -0500",
            "2027-01-08 12:15:00 UTC+02:00",
            "Fri, 8 Jan 2027 11:15:00 +0100",
            "Fri, 08 Jan 2027 10:15:00 GMT",
            "[08/Jan/2027:11:15:00 +0100]",
            "Fri Jan  8 10:15:00 UTC 2027",
            "Fri Jan  8 01:15:00 PM +0300 2027",
            "Fri Jan  8 13:15:00 +03 2027",
            "Fri 08 Jan 2027 07:15:00 AM -03",
            "Fri  8 Jan 10:15:00 GMT 2027",
            "Fri 08 Jan 2027 10:15:00 AM UTC",
            "1799403300.5",
        ] {
            assert_eq!([with_zone(text), in_utc_by_default(text)], [Some(AT); 2], "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_is_read_only_where_utc_is_the_default() {
        let midnight = AT - AT % 86_400;
        for (text, time) in [("2027-01-08T10:15:00", AT), ("2027-01-08 10:15", AT), ("2027-01-08", midnight)]
        {
            assert_eq!([with_zone(text), in_utc_by_default(text)], [None, Some(time)], "{text}");
        }
    }

    #[test]
    fn what_is_ambiguous_is_no_time() {
        for text in [
            "20270108",
            "1799403300000",
            "2027-02-30",
            "2027-01",
            "yesterday",
            "",
            "Fri, 8 Jan 2027 11:15:00 CET",
            "Fri Jan  8 11:15:00 CET 2027",
        ] {
            assert_eq!([with_zone(text), in_utc_by_default(text)], [None; 2], "{text}");
        }
    }
}
