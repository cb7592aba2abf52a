//! Time zones, from the host's copy of the IANA database.

use std::{collections::HashMap, fs, io::ErrorKind, path::Path};

use jiff::{Timestamp, tz::TimeZone};
use parking_lot::Mutex;

use super::Pause;

const DATABASE: &str = "/usr/share/zoneinfo";
const LOCAL: &str = "/etc/localtime";

/// One zone's rules.
#[derive(Clone)]
pub(super) struct Zone(TimeZone);

impl Zone {
    /// Seconds that it is ahead of UTC at a Unix time.
    pub(super) fn offset(&self, at: u64) -> i32 {
        let at = i64::try_from(at).ok().and_then(|at| Timestamp::from_second(at).ok());
        self.0.to_offset(at.unwrap_or(Timestamp::MAX)).seconds()
    }
}

/// The zones that were read: at most the database's few hundred.
#[derive(Default)]
pub(super) struct Zones(Mutex<HashMap<Option<String>, Zone>>);

impl Zones {
    /// The zone of this name, or the host's.
    pub(super) fn get(&self, name: Option<&str>) -> Result<Zone, Pause> {
        let mut known = self.0.lock();
        let key = name.map(str::to_owned);
        if let Some(zone) = known.get(&key) {
            return Ok(zone.clone());
        }
        let zone =
            read(name).map(Zone).ok_or_else(|| Pause::UnknownZone(name.unwrap_or(LOCAL).to_owned()))?;
        known.insert(key, zone.clone());
        Ok(zone)
    }
}

fn read(name: Option<&str>) -> Option<TimeZone> {
    let is_word = |word: &str| {
        !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b"_+-".contains(&b))
    };
    match name {
        Some("UTC") => Some(TimeZone::UTC),
        Some(name) if name.split('/').all(is_word) => {
            TimeZone::tzif(name, &fs::read(Path::new(DATABASE).join(name)).ok()?).ok()
        }
        Some(_) => None,
        None => match fs::read(LOCAL) {
            Err(error) if error.kind() == ErrorKind::NotFound => Some(TimeZone::UTC),
            data => TimeZone::tzif("local", &data.ok()?).ok(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_has_summer_time_and_a_name_is_no_path() {
        let zones = Zones::default();
        // 2027-03-28 01:00 UTC.
        let berlin = zones.get(Some("Europe/Berlin")).unwrap();
        let change = 1_806_195_600;
        assert_eq!((berlin.offset(change - 1), berlin.offset(change)), (3_600, 7_200));
        assert!(zones.get(None).is_ok());
        for wrong in ["", "Europe", "Europe/Atlantis", "Europe/../UTC", "/UTC"] {
            assert_eq!(zones.get(Some(wrong)).err(), Some(Pause::UnknownZone(wrong.into())));
        }
    }
}
