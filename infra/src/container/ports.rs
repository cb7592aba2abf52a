//! Which of the containers' ports the machine opens, and which of those become public.

use std::{collections::BTreeSet, net::IpAddr};

use sublet_market::{limits::SSH_PORT, ports::PortSet};

use super::ContainerError;

/// Container ports that are taken for HTTP unless they say otherwise.
const HTTP_PORTS: [u16; 10] = [80, 3000, 4000, 5000, 5173, 7860, 8000, 8080, 8501, 8888];

/// A machine learns its address on this UDP port.
const DHCP_PORT: u16 = 68;

/// Far more than a machine can open. The search for free ports takes quadratic time.
pub(super) const MAX_MAPPINGS: usize = 1_024;

/// Why a text is no published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MappingError {
    /// It names no range, and no single port either.
    #[error("expected one port as 80, 8080:80, 9000/http, 3000/private or 53/udp")]
    Port,
    /// Its ranges do not fit each other.
    #[error("expected ranges of equal length, as in 7000-7009:7000-7009/udp")]
    Range,
}

/// A published port of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mapping {
    /// The machine's address that it is bound to.
    pub address: Option<IpAddr>,
    /// The machine's port, if it is named.
    pub published: Option<u16>,
    /// The container's port.
    pub target: u16,
    /// Otherwise it is a TCP port.
    pub is_udp: bool,
    /// Whether it speaks HTTP, if that is stated.
    pub is_http: Option<bool>,
}

impl Mapping {
    /// `[[ADDRESS:]MACHINE:]CONTAINER[/tcp|/udp|/http]`
    ///
    /// # Errors
    /// The forms that are accepted.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::parse_one(text).ok_or_else(|| MappingError::Port.to_string())
    }

    fn parse_one(text: &str) -> Option<Self> {
        let udp = text.strip_prefix("udp/").map(|ports| (ports, "udp"));
        let (ports, is_udp, is_http) = match udp.or_else(|| text.rsplit_once('/')) {
            None => (text, false, None),
            Some((ports, "tcp")) => (ports, false, None),
            Some((ports, "udp")) => (ports, true, None),
            Some((ports, "http")) => (ports, false, Some(true)),
            Some((ports, "private")) => (ports, false, Some(false)),
            Some(_) => return None,
        };
        let port = |text: &str| text.parse().ok().filter(|port: &u16| *port > 0);
        let mut parts = ports.rsplitn(3, ':');
        let target = port(parts.next()?)?;
        let published =
            parts.next().filter(|part| !part.is_empty()).map_or(Some(None), |part| port(part).map(Some))?;
        let address = parts.next().map(|part| part.trim_matches(['[', ']']).parse()).transpose().ok()?;
        Some(Self { address, published, target, is_udp, is_http })
    }

    /// The same with ranges of equal length, such as `7000-7009:8000-8009/udp`.
    ///
    /// # Errors
    /// The forms that are accepted.
    pub fn parse_range(text: &str) -> Result<Vec<Self>, MappingError> {
        let Some((head, tail)) = text.rsplit_once('-') else {
            return Self::parse_one(text).map(|one| vec![one]).ok_or(MappingError::Port);
        };
        let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (last, rest) = tail.split_at(digits(tail));
        let lengths = || {
            let last: u16 = last.parse().ok()?;
            // One range is the container's, unless a port follows it: then any of the machine's will do.
            let (head, last_published) = match head.split_once('-') {
                Some((before, after)) => {
                    let (end, after) = after.split_at(digits(after));
                    (format!("{before}{after}"), Some(end.parse::<u16>().ok()?))
                }
                None => (head.to_owned(), None),
            };
            let first = Self::parse_one(&format!("{head}{rest}"))?;
            let more = if rest.starts_with(':') { 0 } else { last.checked_sub(first.target)? };
            let fits = rest.starts_with(':')
                || first.published.map(|it| it.checked_add(more)) == last_published.map(Some);
            (fits && usize::from(more) < MAX_MAPPINGS).then_some((first, more))
        };
        let (first, more) = lengths().ok_or(MappingError::Range)?;
        let nth = |n| Self {
            published: first.published.map(|port| port.saturating_add(n)),
            target: first.target.saturating_add(n),
            ..first
        };
        Ok((0..=more).map(nth).collect())
    }

    /// As `docker run --publish` takes it, with the machine's port.
    #[must_use]
    pub fn flag(&self, port: u16) -> String {
        let address = if self.is_loopback() { "127.0.0.1:" } else { "" };
        format!("{address}{port}:{}/{}", self.target, if self.is_udp { "udp" } else { "tcp" })
    }

    /// Whether only the machine itself reaches it.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.address.is_some_and(|address| address.is_loopback())
    }
}

/// Ports, each with whether it is UDP's, as ranges: `80, 7000-7009/udp`.
pub fn spans(ports: impl IntoIterator<Item = (u16, bool)>) -> String {
    let sorted: BTreeSet<(bool, u16)> = ports.into_iter().map(|(port, is_udp)| (is_udp, port)).collect();
    let sorted: Vec<(bool, u16)> = sorted.into_iter().collect();
    let runs = sorted.chunk_by(|one, next| one.0 == next.0 && one.1.checked_add(1) == Some(next.1));
    let texts = runs.filter_map(|run| {
        let (&(is_udp, first), &(_, last)) = run.first().zip(run.last())?;
        let end = if first == last { String::new() } else { format!("-{last}") };
        Some(format!("{first}{end}{}", if is_udp { "/udp" } else { "" }))
    });
    texts.collect::<Vec<_>>().join(", ")
}

/// The ports of a machine.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Ports {
    /// All that the machine opens.
    pub open: PortSet,
    /// Those that get a public address.
    pub http: BTreeSet<u16>,
    /// Those that are stated not to be for everybody.
    pub private: BTreeSet<u16>,
}

impl Ports {
    /// Also returns the machine's port for each mapping. One that names none gets its container's, or the next free one.
    ///
    /// # Errors
    /// A port of the machine is named twice or is that of ssh, or there are too many.
    pub fn assign(mappings: &[Mapping]) -> Result<(Self, Vec<u16>), ContainerError> {
        if mappings.len() > MAX_MAPPINGS {
            return Err(ContainerError::TooManyMappings(MAX_MAPPINGS));
        }
        let mut taken = BTreeSet::from([(SSH_PORT, false), (DHCP_PORT, true)]);
        for (port, is_udp) in mappings.iter().filter_map(|one| Some((one.published?, one.is_udp))) {
            if !taken.insert((port, is_udp)) {
                let user = match (port, is_udp) {
                    (SSH_PORT, false) => "its ssh server",
                    (DHCP_PORT, true) => "its DHCP client",
                    _ => "another container port",
                };
                return Err(ContainerError::PortTaken { port, user });
            }
        }
        let mut ports = Self::default();
        let mut assigned = Vec::new();
        for one in mappings {
            let free = || {
                (one.target..=u16::MAX).chain(1024..one.target).find(|port| taken.insert((*port, one.is_udp)))
            };
            let port = one.published.or_else(free).unwrap_or(one.target);
            assigned.push(port);
            if one.is_loopback() {
                continue;
            }
            if one.is_udp { &mut ports.open.udp } else { &mut ports.open.tcp }.insert(port);
            // A port that is bound to one address was meant for that network.
            let is_for_everybody = one.address.is_none_or(|address| address.is_unspecified());
            if !one.is_udp && one.is_http.unwrap_or(is_for_everybody && HTTP_PORTS.contains(&one.target)) {
                ports.http.insert(port);
            } else if !one.is_udp && (one.is_http.is_some() || !is_for_everybody) {
                ports.private.insert(port);
            }
        }
        Ok((ports, assigned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assign(text: &str) -> Result<(Ports, Vec<u16>), ContainerError> {
        Ports::assign(&text.split(' ').map(|one| Mapping::parse(one).unwrap()).collect::<Vec<_>>())
    }

    #[test]
    fn only_http_ports_become_public() {
        let (ports, assigned) =
            assign("80 80:8000 5432:5432 9000/http 3000/private 127.0.0.1:8080:8080 [::1]::5000 80/udp 22")
                .unwrap();
        assert_eq!(assigned, [81, 80, 5432, 9000, 3000, 8080, 5000, 80, 23]);
        assert_eq!((ports.open.tcp, ports.open.udp), ([23, 80, 81, 3000, 5432, 9000].into(), [80].into()));
        assert_eq!(ports.http, [80, 81, 9000].into());
    }

    #[test]
    fn udp_may_stand_before_the_ports() {
        assert_eq!(Mapping::parse("udp/5353:53").unwrap().flag(5353), "5353:53/udp");
    }

    #[test]
    fn a_port_for_one_network_stays_private() {
        let (ports, _) = assign("192.168.1.5:8000:8000 0.0.0.0:80:80").unwrap();
        assert_eq!((ports.open.tcp, ports.http), ([80, 8000].into(), [80].into()));
    }

    #[test]
    fn wrong_and_conflicting_ports_are_refused() {
        for wrong in ["", "0", "80:", "65536", "80/sctp", "8000-8010", "host:80:80", "x:80"] {
            assert!(Mapping::parse(wrong).unwrap_err().contains("8080:80"), "{wrong}");
        }
        assert!(assign("22:22").unwrap_err().to_string().contains("ssh server"));
        assert!(assign("80:80 80:81").unwrap_err().to_string().contains("another container port"));
    }

    #[test]
    fn a_range_is_one_mapping_for_each_of_its_ports() {
        let flags = |text| {
            let all = Mapping::parse_range(text)?;
            Ok::<_, MappingError>(
                all.iter().map(|one| one.flag(one.published.unwrap_or(0))).collect::<Vec<_>>().join(" "),
            )
        };
        assert_eq!(flags("127.0.0.1:70-71:80-81/udp").unwrap(), "127.0.0.1:70:80/udp 127.0.0.1:71:81/udp");
        assert_eq!(flags("65534-65535").unwrap(), "0:65534/tcp 0:65535/tcp");
        assert_eq!(flags("8000-8005:80").unwrap(), "8000:80/tcp");
        for wrong in ["70-72:80-81", "70:80-81", "81-80", "1-60000", "-", "65535-65535:1-2", "1-2-3"] {
            assert!(flags(wrong).unwrap_err().to_string().contains("equal length"), "{wrong}");
        }
        assert_eq!(
            spans([(81, false), (7, true), (80, false), (82, true), (443, false)]),
            "80-81, 443, 7/udp, 82/udp"
        );
    }
}
