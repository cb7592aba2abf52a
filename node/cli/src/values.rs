//! Values on the command line: amounts, prices, sizes, durations, ids.

use std::{
    collections::BTreeSet,
    fmt,
    ops::Deref,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use alloy_primitives::{Address, B256};
use anyhow::{Context as _, anyhow, bail, ensure};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use libp2p::{Multiaddr, multiaddr::Protocol};
use sublet_api::types::Scope;
use sublet_base::{login_keys, phase::OnFailure, text_file};
use sublet_market::{
    Resources, Token, TraitError, Traits, ValueBounds,
    amount::{format_mib, parse_amount, parse_mib},
    bounds,
    limits::SSH_PORT,
    manifest::check_image,
    sla::{Percent, SlaTerms},
};

use crate::{formats::node_key, output::Room};

pub(crate) use sublet_market::amount::{parse_duration as duration, parse_gib as disk, parse_rate as rate};

pub(crate) use crate::formats::{describe, is_storage, time};

/// An amount: `2.5 CTK`, or `2.5` for short.
pub(crate) fn amount(text: &str) -> anyhow::Result<u128> {
    let text = if is_bare(text) { format!("{} {}", text.trim(), Token::adopted()) } else { text.to_owned() };
    Ok(parse_amount(&text)?)
}

/// Whether an amount leaves out the token's symbol.
fn is_bare(text: &str) -> bool {
    text.trim().bytes().all(|b| b.is_ascii_digit() || b == b'.')
}

/// An amount that is more than nothing.
pub(crate) fn some_amount(text: &str) -> anyhow::Result<u128> {
    Some(amount(text)?).filter(|amount| *amount > 0).context("must be more than 0, for example 2.5")
}

/// How long a lease may be: the contract's bounds.
pub(crate) fn lease_duration(text: &str) -> anyhow::Result<u32> {
    duration_within(text, bounds::LEASE)
}

/// More time for a lease.
pub(crate) fn top_up(text: &str) -> anyhow::Result<u32> {
    duration_within(text, bounds::TOP_UP)
}

/// The minimum bond of a bid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MinBond {
    /// Base units.
    Amount(u128),
    /// Seconds of the bid's top rate.
    Seconds(u32),
}

impl MinBond {
    /// In base units, for a bid with this top rate.
    pub(crate) fn base_units(self, max_rate: u64) -> u128 {
        match self {
            Self::Amount(amount) => amount,
            Self::Seconds(seconds) => u128::from(max_rate).saturating_mul(u128::from(seconds)),
        }
    }
}

/// An amount, `0.5 CTK`, or a duration, `10m`. A bare number is an amount.
pub(crate) fn min_bond(text: &str) -> anyhow::Result<MinBond> {
    match amount(text) {
        Ok(amount) => Ok(MinBond::Amount(amount)),
        Err(_) if duration(text).is_ok() => bond(text)
            .map(MinBond::Seconds)
            .map_err(|error| anyhow!("{error}; or give an amount, for example 2 {}", Token::adopted())),
        Err(error) => bail!("{error}; or give a duration, for example 10m"),
    }
}

/// A bond in time of the rate: the contract's bound.
pub(crate) fn bond(text: &str) -> anyhow::Result<u32> {
    duration_within(text, bounds::BOND)
}

/// From settlement to the running machine: the contract's bound.
pub(crate) fn activate_within(text: &str) -> anyhow::Result<u32> {
    duration_within(text, bounds::ACTIVATION)
}

/// How long a bid may stand: peers ignore longer ones.
pub(crate) fn bid_life(text: &str) -> anyhow::Result<u32> {
    duration_within(text, bounds::BID_LIFE)
}

/// How many units.
pub(crate) fn units(text: &str) -> anyhow::Result<u32> {
    count_within(text, bounds::UNITS)
}

fn vcpus(text: &str) -> anyhow::Result<u32> {
    count_within(text, bounds::VCPUS)
}

/// One `key=value` fact.
pub(crate) fn one_trait(text: &str) -> anyhow::Result<String> {
    Ok(Traits::new([text]).map(|_| text.to_owned())?)
}

/// A part of 100 as the API takes it: 99.5 is 9950.
pub(crate) fn percent(text: &str) -> anyhow::Result<u16> {
    Ok(text.trim_end_matches('%').parse::<Percent>()?.0)
}

/// Traits, with the one that names terms of service.
pub(crate) fn with_uptime(traits: Vec<String>, uptime: Option<SlaTerms>) -> Result<Traits, TraitError> {
    Traits::new(traits.into_iter().chain(uptime.map(|terms| terms.uptime_trait())))
}

/// A SHA-256, with or without `sha256:` before it.
pub(crate) fn sha256(text: &str) -> anyhow::Result<String> {
    let digits = text.strip_prefix("sha256:").unwrap_or(text);
    let valid = digits.len() == 64 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    valid.then(|| digits.to_ascii_lowercase()).context("a SHA-256 has 64 hexadecimal digits")
}

/// A port that a machine is to open.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenPort {
    number: u16,
    is_udp: bool,
}

/// A TCP port, `80`, or a UDP port, `53/udp`.
pub(crate) fn port(text: &str) -> anyhow::Result<OpenPort> {
    bounds::parse_port(text).map(|(number, is_udp)| OpenPort { number, is_udp }).map_err(anyhow::Error::msg)
}

/// The ports in `udp/PORTS` or `PORTS/udp`.
pub(crate) fn udp_ports(text: &str) -> Option<&str> {
    text.strip_prefix("udp/").or_else(|| text.strip_suffix("/udp"))
}

/// The name of an image.
pub(crate) fn image(text: &str) -> anyhow::Result<String> {
    Ok(check_image(text).map(|()| text.to_owned())?)
}

/// Ports as a manifest names them, those of TCP and those of UDP: ascending, each once, without that of ssh, which is
/// always open.
pub(crate) fn ports(given: &[OpenPort]) -> (Vec<u16>, Vec<u16>) {
    let of = |is_udp| {
        let same = given.iter().filter(|port| port.is_udp == is_udp).map(|port| port.number);
        let ports: BTreeSet<u16> = same.filter(|port| is_udp || *port != SSH_PORT).collect();
        ports.into_iter().collect()
    };
    (of(false), of(true))
}

/// A machine's open ports in words, with ssh's.
pub(crate) fn port_list(tcp: &[u16], udp: &[u16]) -> String {
    let tcp = std::iter::once(&SSH_PORT).chain(tcp).map(ToString::to_string);
    tcp.chain(udp.iter().map(|port| format!("{port}/udp"))).collect::<Vec<_>>().join(", ")
}

/// A size for a list: `2 vCPU 4GiB`, with any GPUs. Wide lists have everything.
pub(crate) fn size(unit: &Resources, room: Room) -> String {
    if room.is_wide() || *unit == sublet_market::storage::UNIT {
        return describe(unit);
    }
    let gpus = if unit.gpus > 0 { format!(" {} GPU", unit.gpus) } else { String::new() };
    format!("{} vCPU {}{gpus}", unit.vcpus, format_mib(unit.memory_mib))
}

/// The images that an offer with these traits boots.
pub(crate) fn images(traits: &Traits) -> Vec<&str> {
    traits.iter().filter_map(|one| one.strip_prefix("image=")).collect()
}

/// The series of an offer, as the lists show it.
pub(crate) fn series(text: &str) -> anyhow::Result<String> {
    let digits = text.trim_start_matches("0x");
    let series = u64::from_str_radix(digits, 16).ok().map(|_| digits.to_owned());
    series.context("a series is up to 16 hexadecimal digits, as `sublet offer list` shows it")
}

/// How long an API token is valid. It has the units of `node.toml`, except `M`, which would be months.
pub(crate) fn lifetime(text: &str) -> anyhow::Result<Duration> {
    let is_ambiguous = text.split(|c: char| !c.is_ascii_alphabetic()).any(|unit| unit == "M");
    ensure!(!is_ambiguous, "the unit is ambiguous, as it may mean minutes or months; say min or month");
    humantime::parse_duration(text).map_err(|error| anyhow!("{error}; give a duration such as 30d"))
}

/// A duration in seconds (`90s`, `2h`) that lies within bounds; the error names them.
fn duration_within(text: &str, allowed: ValueBounds) -> anyhow::Result<u32> {
    within(duration(text)?, allowed)
}

fn count_within(text: &str, allowed: ValueBounds) -> anyhow::Result<u32> {
    within(text.parse().ok().context("it is not a whole number of 32 bits; for example 1")?, allowed)
}

fn within(value: u32, allowed: ValueBounds) -> anyhow::Result<u32> {
    Ok(allowed.check(value).map(|()| value)?)
}

/// Where to listen: `/ip4/0.0.0.0/tcp/4001`.
pub(crate) fn listen_address(text: &str) -> anyhow::Result<String> {
    let good = |a: &Multiaddr| a.iter().any(|part| matches!(part, Protocol::Tcp(_) | Protocol::Udp(_)));
    match text.parse::<Multiaddr>() {
        Ok(address) if good(&address) => Ok(text.to_owned()),
        Ok(_) => bail!("it has no port; for example /ip4/0.0.0.0/tcp/4001"),
        Err(e) => bail!("it is not a multiaddr ({e}); for example /ip4/0.0.0.0/tcp/4001"),
    }
}

/// A peer to meet: `/ip4/192.0.2.1/tcp/4001/p2p/12D3…`.
pub(crate) fn peer_address(text: &str) -> anyhow::Result<String> {
    ensure!(
        text.parse::<Multiaddr>().is_ok_and(|address| !address.is_empty()),
        "it is not a multiaddr; expected /ip4/ADDRESS/tcp/PORT/p2p/PEERID, as `sublet node status` of the peer shows it"
    );
    Ok(text.to_owned())
}

/// Memory in MiB: `512MiB`.
pub(crate) fn memory(text: &str) -> anyhow::Result<u32> {
    within(parse_mib(text)?, bounds::MEMORY)
}

/// A lease, bid or credential by its id or the first digits of it, or by the name of the machine. What is meant is found later.
#[derive(Debug, Clone)]
pub(crate) struct Id(String);

impl FromStr for Id {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let digits = text.trim_end_matches(".sublet").strip_prefix("0x");
        let is_id = |digits: &str| {
            (4..=64).contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_hexdigit())
        };
        ensure!(
            !text.is_empty() && digits.is_none_or(is_id),
            "it is no id: give its first 4 or more hexadecimal digits, as the lists show them"
        );
        Ok(Self(text.to_owned()))
    }
}

impl Deref for Id {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The only argument of many commands.
#[derive(Debug, clap::Args)]
pub(crate) struct LeaseArg {
    /// Machine name, lease id or id prefix.
    pub(crate) lease: Id,
}

/// A provider that money may go to. Short names and prefixes can be imitated.
pub(crate) fn provider(text: &str) -> anyhow::Result<Address> {
    account(text).ok().context("expected the provider's whole address: `sublet provider show NAME` prints it")
}

/// An address, or the name of a member of a private market.
pub(crate) fn account(text: &str) -> anyhow::Result<Address> {
    let known = sublet_api::private_market::names::account(text).or_else(|| text.parse().ok());
    known.context("expected an address of 40 hexadecimal digits, or in a private market a name from `sublet market members`")
}

/// A node by its key, or by its peer id.
pub(crate) fn node(text: &str) -> anyhow::Result<B256> {
    let by_peer_id = || text.parse().ok().and_then(|peer| node_key(&peer));
    text.parse().ok().or_else(by_peer_id).with_context(|| {
        format!(
            "'{text}' is no node: expected its key or its peer id, as `sublet node status` shows them there"
        )
    })
}

/// The size of one unit, as flags.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct UnitArgs {
    /// Virtual CPUs of one unit.
    #[arg(long, default_value = "1", value_parser = vcpus, value_name = "N", help_heading = "Machine")]
    vcpus: u32,
    /// Memory of one unit, for example "512MiB" or "2GiB".
    #[arg(long, default_value = "512MiB", value_parser = memory)]
    #[arg(value_name = "SIZE", help_heading = "Machine")]
    memory: u32,
    /// Disk of one unit, for example "10GiB".
    #[arg(long, default_value = "1GiB", value_parser = disk, value_name = "SIZE", help_heading = "Machine")]
    disk: u32,
    /// GPUs of one unit.
    #[arg(long, default_value = "0", value_name = "N", help_heading = "Machine")]
    gpus: u32,
    /// Guaranteed disk IOPS of one unit; 0 for no guarantee.
    #[arg(long, default_value = "0", value_name = "N", help_heading = "Machine")]
    disk_iops: u32,
    /// Guaranteed bandwidth of one unit in Mbit/s, each way; 0 for no guarantee.
    #[arg(long, default_value = "0", value_name = "N", help_heading = "Machine")]
    net_mbps: u32,
}

impl UnitArgs {
    pub(crate) fn resources(self) -> Resources {
        let Self { vcpus, memory, disk, gpus, disk_iops, net_mbps } = self;
        Resources { vcpus, memory_mib: memory, disk_gib: disk, gpus, disk_iops, net_mbps }
    }
}

/// The text of a file that the user has named.
pub(crate) fn read_text(path: &Path, max_bytes: usize) -> anyhow::Result<String> {
    text_file::read(path, max_bytes).with_context(|| format!("cannot read {}", path.display()))
}

/// A path as the API takes it.
pub(crate) fn text_of(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("the path {} is not UTF-8: rename it", path.display()))
}

/// The public keys of files, one a line.
pub(crate) fn public_keys(paths: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let mut keys = Vec::new();
    for path in paths {
        let text = text_file::read(path, text_file::USUAL_LIMIT)
            .with_context(|| format!("cannot read the ssh public key {}", path.display()))?;
        let read = login_keys::read(&text)
            .map_err(|(line, error)| anyhow::anyhow!("{}, line {line}: {error}", path.display()))?;
        ensure!(!read.is_empty(), "{} has no key: give a .pub file", path.display());
        keys.extend(read.into_iter().filter(|key| !keys.contains(key)).collect::<Vec<_>>());
    }
    Ok(keys)
}

/// The choices of `--scope`.
pub(crate) fn scope() -> impl TypedValueParser<Value = Scope> {
    const ALL: [Scope; 3] = [Scope::Read, Scope::Trade, Scope::Wallet];
    let read = |text: String| ALL.into_iter().find(|one| one.as_str() == text).unwrap_or(Scope::Read);
    PossibleValuesParser::new(ALL.map(Scope::as_str)).map(read)
}

/// The choices of `--on-failure`, each explained in the help.
pub(crate) fn on_failure() -> impl TypedValueParser<Value = OnFailure> {
    let choices = OnFailure::ALL.map(|(choice, help)| PossibleValue::new(choice.as_str()).help(help));
    PossibleValuesParser::new(choices).try_map(|text| text.parse::<OnFailure>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_udp_port_has_two_spellings() {
        let given = ["udp/53", "54/udp", "80"].map(|text| port(text).unwrap());
        assert_eq!(ports(&given), (vec![80], vec![53, 54]));
        assert!(port("udp/53/udp").is_err() && port("udp/").is_err());
    }

    #[test]
    fn bounds_are_named_when_they_are_broken() {
        for (said, bound) in [
            (bid_life("11m"), "from 15s to 10m"),
            (bid_life("5s"), "from 15s to 10m"),
            (lease_duration("4m"), "from 5m to 366d"),
            (lease_duration("367d"), "from 5m to 366d"),
            (bond("25h"), "at most 1d"),
            (activate_within("31m"), "from 1m to 30m"),
            (vcpus("0"), "at least 1"),
            (units("0"), "at least 1"),
            (memory("0MiB"), "at least 1MiB"),
        ] {
            let said = said.unwrap_err().to_string();
            assert!(said.contains(bound) && said.contains("for example"), "{said}");
        }
        assert_eq!(bid_life("10m").unwrap(), 600);
        assert_eq!(bond("0s").unwrap(), 0);
        assert_eq!(lease_duration("366d").unwrap(), 366 * 86_400);
    }

    #[test]
    fn a_minimum_bond_is_an_amount_or_a_duration_of_the_top_rate() {
        let at_seven = |text| min_bond(text).map(|bond| bond.base_units(7));
        assert_eq!(at_seven("10m").unwrap(), 4_200);
        assert_eq!(at_seven("0s").unwrap(), 0);
        assert_eq!(at_seven("2").unwrap(), 2 * 10_u128.pow(18));
        assert_eq!(at_seven("0.5 CTK").unwrap(), 5 * 10_u128.pow(17));
        assert!(at_seven("2d").unwrap_err().to_string().contains("at most 1d"));
        assert!(at_seven("much").unwrap_err().to_string().contains("or give a duration"));
    }

    #[test]
    fn a_value_means_what_was_typed_or_is_refused() {
        assert_eq!(rate(".036/h").unwrap(), 10_u64.pow(13));
        assert_eq!(amount(".5").unwrap(), 5 * 10_u128.pow(17));
        assert_eq!(lifetime("5m").unwrap(), Duration::from_secs(300));
        for said in [
            rate("5/m").unwrap_err().to_string(),
            duration("1M").unwrap_err().to_string(),
            lifetime("5M").unwrap_err().to_string(),
        ] {
            assert!(said.contains("minutes or months"), "{said}");
        }
        for said in [rate("$0.05/h").unwrap_err().to_string(), amount("20USD").unwrap_err().to_string()] {
            assert!(said.contains("in dollars") && said.ends_with("convert it to CTK"), "{said}");
        }
    }

    #[test]
    fn addresses_are_checked_before_they_are_written() {
        for wrong in ["somewhere", "127.0.0.1:4001", "/ip4/127.0.0.1"] {
            assert!(listen_address(wrong).unwrap_err().to_string().contains("/ip4/0.0.0.0/tcp/4001"));
        }
        listen_address("/ip4/0.0.0.0/udp/4001/quic-v1").unwrap();
        for wrong in ["", "peer.example.org:4001"] {
            assert!(peer_address(wrong).unwrap_err().to_string().contains("/p2p/PEERID"));
        }
    }
}
