//! Times as credentials write them.

use std::time::{Duration, UNIX_EPOCH};

/// The last second of the year 9999: what comes later has no text.
pub(crate) const LAST: u64 = 253_402_300_799;

/// `2026-12-20T08:00:00Z`.
pub(crate) fn text(seconds: u64) -> String {
    let at = UNIX_EPOCH + Duration::from_secs(seconds.min(LAST));
    humantime::format_rfc3339_seconds(at).to_string()
}

/// Fractions of a second are cut off.
pub(crate) fn of_text(text: &str) -> Option<u64> {
    let text = text.to_ascii_uppercase();
    let (local, rest) = text.split_at_checked("2026-12-20T08:00:00".len())?;
    let zone =
        rest.strip_prefix('.').map_or(rest, |rest| rest.trim_start_matches(|c: char| c.is_ascii_digit()));
    let local =
        humantime::parse_rfc3339(&format!("{local}Z")).ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs();
    if zone == "Z" {
        return Some(local);
    }
    let (sign, offset) = zone.split_at_checked(1)?;
    // An offset is written as a time of the day.
    let offset = humantime::parse_rfc3339(&format!("1970-01-01T{offset}:00Z"))
        .ok()?
        .duration_since(UNIX_EPOCH)
        .ok()?
        .as_secs();
    match sign {
        "+" => Some(local.saturating_sub(offset)),
        "-" => Some(local.saturating_add(offset).min(LAST)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    #[test]
    fn offsets_and_fractions_are_read() {
        let at = |value: Value| crate::claims::time(Some(&value)).ok().flatten();
        for text in
            ["1970-01-02T00:00:00Z", "1970-01-02t05:30:00.123456789012+05:30", "1970-01-01T16:00:00-08:00"]
        {
            assert_eq!(at(text.into()), Some(86_400), "{text}");
        }
        assert_eq!(at(86_400.5.into()), Some(86_400));
        for wrong in
            ["1970-01-02T00:00:00", "1970-01-02T00:00:00+25:00", "1970-01-02", "1970-01-02T00:00:00*01:00"]
        {
            assert_eq!(at(wrong.into()), None, "{wrong}");
        }
    }
}
