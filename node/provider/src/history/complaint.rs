//! Reads an endpoint and a time in the forms in which complaints give them.

use std::net::{IpAddr, Ipv6Addr};

use sublet_base::time_text;
use sublet_market::route;

/// Clocks differ, and complaints round.
const DEFAULT_WITHIN: u32 = 300;
/// Enough for a complaint that gives only the day, in any zone. It bounds the files that a search reads.
const MAX_WITHIN: u32 = 2 * 86_400;

/// What a complaint names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Complaint {
    /// A host name in lower case, or an address in its canonical form.
    pub host: String,
    /// Without one, all ports match.
    pub port: Option<u16>,
    /// The first second that is searched, in Unix seconds.
    pub from: u64,
    /// The last one.
    pub until: u64,
}

/// Why a complaint cannot be read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum ComplaintError {
    #[error(
        "{0:?} is no address, host name or URL: write 203.0.113.7:443, [2001:db8::7]:443 or shop.example.org"
    )]
    Endpoint(String),
    #[error(
        "{0:?} is no time with a zone: write 2027-01-08T10:15:00Z, or 2027-01-08T11:15:00+01:00 as `date -Is` does"
    )]
    Time(String),
    #[error("{0:?} lies in the future: check its zone, and this host's clock")]
    Future(String),
    #[error("a tolerance of {0} s is too much: give at most 48h")]
    Tolerance(u32),
}

impl Complaint {
    /// Reads a complaint about the time `at`, give or take `within` seconds. Without a time, it is about `now`.
    ///
    /// # Errors
    /// The part that cannot be read.
    pub fn parse(
        endpoint: &str,
        at: Option<&str>,
        within: Option<u32>,
        now: u64,
    ) -> Result<Self, ComplaintError> {
        let (host, port) =
            host_and_port(endpoint).ok_or_else(|| ComplaintError::Endpoint(endpoint.into()))?;
        let within = within.unwrap_or(DEFAULT_WITHIN);
        if within > MAX_WITHIN {
            return Err(ComplaintError::Tolerance(within));
        }
        let text = at.unwrap_or("now").trim();
        let at = if text == "now" {
            now
        } else {
            // A time without a zone would be a guess.
            time_text::with_zone(text).ok_or_else(|| ComplaintError::Time(text.into()))?
        };
        let from = at.saturating_sub(within.into());
        if from > now {
            return Err(ComplaintError::Future(text.into()));
        }
        Ok(Self { host, port, from, until: at.saturating_add(within.into()) })
    }

    /// Its host, unless that is a name.
    #[must_use]
    pub fn address(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    pub(super) fn overlaps(&self, first: u64, last: Option<u64>) -> bool {
        first <= self.until && last.is_none_or(|last| last >= self.from)
    }
}

/// The one spelling of a host name or an address.
pub(super) fn canonical(host: &str) -> String {
    host.parse::<IpAddr>().map_or_else(|_| route::canonical(host), |ip| ip.to_canonical().to_string())
}

/// The host and the port of an address, a name or a URL. Complaints defang them, as in `hxxps://example[.]org`.
pub(super) fn host_and_port(text: &str) -> Option<(String, Option<u16>)> {
    let text = text.trim().replace("[.]", ".").replace("[:]", ":").to_ascii_lowercase();
    let (scheme, rest) = text.split_once("://").unwrap_or(("", &text));
    let authority = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    let (host, port) = match authority.rsplit_once(':') {
        Some(split) if !authority.ends_with(']') && authority.parse::<Ipv6Addr>().is_err() => {
            (split.0, Some(split.1.parse::<u16>().ok()?))
        }
        _ => (authority, None),
    };
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte))
        && host.bytes().any(|byte| byte.is_ascii_alphabetic());
    let of_scheme = match scheme {
        "http" | "hxxp" => Some(80),
        "https" | "hxxps" => Some(443),
        _ => None,
    };
    (is_name || host.parse::<IpAddr>().is_ok()).then(|| (canonical(host), port.or(of_scheme)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-08T10:15:00Z
    const AT: u64 = 1_799_403_300;

    #[test]
    fn an_endpoint_is_read_as_complaints_write_it() {
        for (text, host, port) in [
            ("203.0.113.7:30001", "203.0.113.7", Some(30_001)),
            (" 203.0.113[.]7 ", "203.0.113.7", None),
            ("2001:DB8:0::7", "2001:db8::7", None),
            ("[2001:db8::7]", "2001:db8::7", None),
            ("[2001:db8::7]:22", "2001:db8::7", Some(22)),
            ("[::ffff:203.0.113.7]:22", "203.0.113.7", Some(22)),
            ("Shop.Example.org.", "shop.example.org", None),
            ("hxxps://bank.test@shop.example[.]org/login?to=a@b:1", "shop.example.org", Some(443)),
            ("http://203.0.113.7:30001/x", "203.0.113.7", Some(30_001)),
        ] {
            assert_eq!(host_and_port(text), Some((host.to_owned(), port)), "{text}");
        }
        for text in ["", ":80", "203.0.113", "203.0.113.7:70000", "203.0.113.7:ssh", "a b", "http://", "[::1"]
        {
            assert_eq!(host_and_port(text), None, "{text}");
        }
    }

    #[test]
    fn the_time_has_a_tolerance_and_does_not_lie_in_the_future() {
        let span = |at, within| Complaint::parse("a.test", at, within, AT).map(|it| (it.from, it.until));
        assert_eq!(span(None, None), Ok((AT - 300, AT + 300)));
        assert_eq!(span(Some("2027-01-08T10:16:00Z"), Some(60)), Ok((AT, AT + 120)));
        assert!(matches!(span(Some("2027-01-08T10:16:01Z"), Some(60)), Err(ComplaintError::Future(_))));
        assert_eq!(span(None, Some(MAX_WITHIN + 1)), Err(ComplaintError::Tolerance(MAX_WITHIN + 1)));
    }
}
