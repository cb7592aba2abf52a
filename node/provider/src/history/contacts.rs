//! What machines have contacted: a text file for each hour and lease, `traffic/HOUR/LEASE`.
//!
//! A line is `PROTOCOL ADDRESS PORT FIRST LAST`, with `*` for a part that is not known.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fmt, fs, io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use alloy_primitives::{Address, B256};
use sublet_adapter::backend::Flow;

use super::{Complaint, Sighting};

const HOUR: u64 = 3_600;
/// Lines with an address in one file, of about 45 bytes each. Further contacts are recorded by their port.
const MAX_ADDRESSES: usize = 4_096;
/// Lines with only a port. Further contacts are recorded only by their time.
const MAX_PORTS: usize = 16;
/// Contacts of one endpoint share a line unless so many seconds lie between them.
const PAUSE: u64 = 120;
/// Files that are kept in memory while they cannot be written.
const MAX_UNSAVED: usize = 256;

/// What was contacted. `None` stands for anything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Remote {
    address: Option<IpAddr>,
    port: Option<u16>,
    is_udp: bool,
}

/// One line. Times are Unix seconds of the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Contact {
    remote: Remote,
    first: u64,
    pub(super) last: u64,
}

impl Contact {
    pub(super) fn of(flow: &Flow) -> Self {
        let address = Some(flow.remote.ip().to_canonical());
        let remote = Remote { address, port: Some(flow.remote.port()), is_udp: flow.is_udp };
        Self { remote, first: flow.first, last: flow.last }
    }

    pub(super) fn anything(first: u64, last: u64) -> Self {
        Self { remote: Remote::default(), first, last }
    }

    fn parse(line: &str) -> Option<Self> {
        let [protocol, address, port, first, last] = line.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let remote =
            Remote { address: address.parse().ok(), port: port.parse().ok(), is_udp: protocol == "udp" };
        Some(Self { remote, first: first.parse().ok()?, last: last.parse().ok()? })
    }

    const fn protocol(&self) -> &'static str {
        match self.remote {
            Remote { port: None, .. } => "*",
            Remote { is_udp: true, .. } => "udp",
            Remote { is_udp: false, .. } => "tcp",
        }
    }

    fn fits(&self, address: IpAddr, complaint: &Complaint) -> bool {
        self.remote.address.is_none_or(|own| own == address)
            && self.remote.port.zip(complaint.port).is_none_or(|(own, named)| own == named)
            && complaint.overlaps(self.first, Some(self.last))
    }

    pub(super) fn sighting(&self, lease: B256, buyer: Option<Address>) -> Sighting {
        let protocol = self.protocol();
        let (kind, what) = match (self.remote.address, self.remote.port) {
            (Some(address), Some(port)) => {
                ("outgoing", format!("contacted {}/{protocol}", SocketAddr::new(address, port)))
            }
            (_, Some(port)) => (
                "outgoing_unlisted",
                format!("contacted more addresses on port {port}/{protocol} than are kept"),
            ),
            (_, None) => ("outgoing_unlisted", "has outgoing traffic that is not on record".to_owned()),
        };
        let is_exact = self.remote.address.is_some();
        Sighting { lease: Some(lease), buyer, kind, what, first: self.first, last: Some(self.last), is_exact }
    }
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = self.remote.address.map_or_else(|| "*".to_owned(), |it| it.to_string());
        let port = self.remote.port.map_or_else(|| "*".to_owned(), |it| it.to_string());
        write!(f, "{} {address} {port} {} {}", self.protocol(), self.first, self.last)
    }
}

/// One file.
#[derive(Debug, Default)]
struct Page {
    /// The first and last seconds of each line.
    spans: BTreeMap<Remote, Vec<(u64, u64)>>,
    addresses: usize,
    ports: usize,
}

impl Page {
    /// Reads the file of an hour, which need not exist.
    fn read(path: &Path, hour: u64) -> io::Result<Self> {
        let mut page = Self::default();
        let bytes = match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(page),
            read => read?,
        };
        // Files are not synced, so a power cut can damage one. The machine may then have contacted anything.
        let damaged = Contact::anything(hour * HOUR, hour * HOUR + HOUR - 1);
        if !bytes.ends_with(b"\n") {
            page.add(damaged);
        }
        String::from_utf8_lossy(&bytes)
            .lines()
            .for_each(|line| page.add(Contact::parse(line).unwrap_or(damaged)));
        Ok(page)
    }

    fn text(&self) -> String {
        self.contacts().map(|contact| contact.to_string() + "\n").collect()
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let partial = path.with_extension("partial");
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&partial, self.text())?;
        fs::rename(partial, path)
    }

    fn contacts(&self) -> impl Iterator<Item = Contact> {
        let each =
            self.spans.iter().flat_map(|(remote, spans)| spans.iter().map(move |span| (*remote, *span)));
        each.map(|(remote, (first, last))| Contact { remote, first, last })
    }

    fn add(&mut self, Contact { remote, first, last }: Contact) {
        let is_full = match remote {
            Remote { address: Some(_), .. } => self.addresses >= MAX_ADDRESSES,
            Remote { port: Some(_), .. } => self.ports >= MAX_PORTS,
            _ => false,
        };
        // A summary has one line, and so has whatever comes once the file is full.
        let joins = |span: &&mut (u64, u64)| {
            is_full || remote.address.is_none() || (first <= span.1 + PAUSE && span.0 <= last + PAUSE)
        };
        if let Some(span) = self.spans.get_mut(&remote).and_then(|spans| spans.iter_mut().rev().find(joins)) {
            *span = (span.0.min(first), span.1.max(last));
        } else if is_full {
            let remote =
                if remote.address.is_some() { Remote { address: None, ..remote } } else { Remote::default() };
            self.add(Contact { remote, first, last });
        } else {
            self.addresses += usize::from(remote.address.is_some());
            self.ports += usize::from(remote.address.is_none() && remote.port.is_some());
            self.spans.entry(remote).or_default().push((first, last));
        }
    }

    /// The same without addresses.
    fn summary(&self) -> Self {
        let mut summary = Self::default();
        for contact in self.contacts() {
            summary.add(Contact { remote: Remote { address: None, ..contact.remote }, ..contact });
        }
        summary
    }
}

/// All files.
pub(super) struct ContactLog {
    folder: PathBuf,
    /// By hour and lease.
    unsaved: BTreeMap<(u64, B256), Page>,
}

impl ContactLog {
    pub(super) const fn new(folder: PathBuf) -> Self {
        Self { folder, unsaved: BTreeMap::new() }
    }

    fn path(&self, hour: u64, lease: B256) -> PathBuf {
        self.folder.join(hour.to_string()).join(lease.to_string())
    }

    /// Writes contacts down, as far as they are not older than `since`. What cannot be written is tried again next time.
    pub(super) fn add(
        &mut self,
        contacts: impl Iterator<Item = (B256, Contact)>,
        since: u64,
    ) -> io::Result<()> {
        let mut pages = std::mem::take(&mut self.unsaved);
        for (lease, contact) in contacts {
            for hour in contact.first.max(since) / HOUR..=contact.last / HOUR {
                let first = contact.first.max(hour * HOUR);
                let last = contact.last.min(hour * HOUR + HOUR - 1);
                pages.entry((hour, lease)).or_default().add(Contact { first, last, ..contact });
            }
        }
        let mut result = Ok(());
        for ((hour, lease), new) in pages {
            let path = self.path(hour, lease);
            let written = Page::read(&path, hour).and_then(|mut page| {
                new.contacts().for_each(|contact| page.add(contact));
                page.write(&path)
            });
            if written.is_err() && self.unsaved.len() < MAX_UNSAVED {
                self.unsaved.insert((hour, lease), new);
            }
            result = result.and(written);
        }
        result
    }

    /// The contacts that fit a complaint, one for each lease and remote endpoint.
    pub(super) fn find(&self, complaint: &Complaint) -> io::Result<Vec<(B256, Contact)>> {
        let Some(address) = complaint.address() else { return Ok(Vec::new()) };
        let mut found = BTreeMap::<(B256, Remote), Contact>::new();
        let mut search = |lease: B256, page: &Page| {
            for contact in page.contacts().filter(|it| it.fits(address, complaint)) {
                let known = found.entry((lease, contact.remote)).or_insert(contact);
                known.first = known.first.min(contact.first);
                known.last = known.last.max(contact.last);
            }
        };
        for hour in complaint.from / HOUR..=complaint.until / HOUR {
            for (lease, path) in named::<B256>(&self.folder.join(hour.to_string()))? {
                search(lease, &Page::read(&path, hour)?);
            }
        }
        self.unsaved.iter().for_each(|((_, lease), page)| search(*lease, page));
        // A summary adds nothing to an exact record of the same lease.
        let exact: BTreeSet<B256> =
            found.keys().filter(|key| key.1.address.is_some()).map(|key| key.0).collect();
        found.retain(|(lease, remote), _| remote.address.is_some() || !exact.contains(lease));
        Ok(found.into_iter().map(|((lease, _), contact)| (lease, contact)).collect())
    }

    /// Deletes the hours before `since`. Then summarises the largest files, the oldest first, until all fit in `max_bytes`.
    pub(super) fn prune(&self, since: u64, max_bytes: u64) -> io::Result<()> {
        let mut files = Vec::new();
        for (hour, folder) in named::<u64>(&self.folder)? {
            if hour < since / HOUR {
                fs::remove_dir_all(folder)?;
                continue;
            }
            for (_, path) in named::<B256>(&folder)? {
                files.push((fs::metadata(&path)?.len(), hour, path));
            }
        }
        let mut total: u64 = files.iter().map(|file| file.0).sum();
        // Sizes within a factor of two count as equal, so that age decides among them.
        files.sort_by_key(|(bytes, hour, _)| (Reverse(bytes.checked_ilog2()), *hour));
        for (bytes, hour, path) in files {
            if total <= max_bytes {
                break;
            }
            let page = Page::read(&path, hour)?;
            if page.addresses > 0 {
                page.summary().write(&path)?;
                total = total - bytes + fs::metadata(&path)?.len();
            }
        }
        Ok(())
    }
}

/// The entries of a folder whose names are values of `T`. A missing folder has none.
fn named<T: std::str::FromStr>(folder: &Path) -> io::Result<Vec<(T, PathBuf)>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_str().and_then(|name| name.parse().ok());
        found.extend(name.map(|name| (name, entry.path())));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const NOON: u64 = 500_000 * HOUR;
    const HONEST: B256 = B256::repeat_byte(1);
    const SCANNER: B256 = B256::repeat_byte(2);

    fn contact(lease: B256, remote: &str, at: u64) -> (B256, Contact) {
        (lease, Contact::of(&Flow::new(lease, remote.parse().unwrap(), at)))
    }

    fn scan(count: u32, at: u64) -> impl Iterator<Item = (B256, Contact)> {
        (0..count).map(move |n| contact(SCANNER, &format!("{}:22", Ipv4Addr::from(0x0a00_0000 + n)), at))
    }

    /// The leases that are found within a minute, and whether exactly.
    fn who(log: &ContactLog, endpoint: &str, at: u64) -> Vec<(B256, bool)> {
        let complaint = Complaint::parse(endpoint, None, Some(60), at).unwrap();
        log.find(&complaint)
            .unwrap()
            .iter()
            .map(|(lease, it)| (*lease, it.sighting(*lease, None).is_exact))
            .collect()
    }

    fn log() -> (tempfile::TempDir, ContactLog) {
        let folder = tempfile::tempdir().unwrap();
        let log = ContactLog::new(folder.path().join("traffic"));
        (folder, log)
    }

    #[test]
    fn a_contact_is_found_at_its_times_and_not_between_them() {
        let (_folder, mut log) = log();
        for at in [NOON - 10, NOON + 10, NOON + 1_000] {
            log.add([contact(HONEST, "[2001:db8::7]:443", at)].into_iter(), 0).unwrap();
        }
        for (endpoint, at, count) in [
            ("[2001:db8::7]:443", NOON, 1),
            ("2001:db8::7", NOON + 1_060, 1),
            ("[2001:db8::7]:443", NOON + 500, 0),
            ("[2001:db8::7]:80", NOON, 0),
            ("[2001:db8::8]:443", NOON, 0),
        ] {
            assert_eq!(who(&log, endpoint, at), vec![(HONEST, true); count], "{endpoint} {at}");
        }
        log.prune(NOON + HOUR, u64::MAX).unwrap();
        assert_eq!(fs::read_dir(&log.folder).unwrap().count(), 0);
    }

    #[test]
    fn a_lasting_connection_takes_one_line() {
        let (_folder, mut log) = log();
        for step in 0..100 {
            log.add([contact(HONEST, "203.0.113.7:443", NOON + step * 10)].into_iter(), 0).unwrap();
        }
        let text = fs::read_to_string(log.path(NOON / HOUR, HONEST)).unwrap();
        assert_eq!(text, format!("tcp 203.0.113.7 443 {NOON} {}\n", NOON + 990));
    }

    #[test]
    fn a_scanner_stays_a_suspect_in_a_file_of_bounded_size() {
        let (_folder, mut log) = log();
        log.add(scan(10_000, NOON), 0).unwrap();
        assert_eq!(who(&log, "10.0.0.1:22", NOON), [(SCANNER, true)]);
        assert_eq!(who(&log, "10.0.39.1:22", NOON), [(SCANNER, false)]);
        assert_eq!(who(&log, "10.0.39.1:80", NOON), []);
        log.add((1..1_000).map(|port| contact(SCANNER, &format!("203.0.113.7:{port}"), NOON)), 0).unwrap();
        assert_eq!(who(&log, "203.0.113.7:999", NOON), [(SCANNER, false)]);
        let text = fs::read_to_string(log.path(NOON / HOUR, SCANNER)).unwrap();
        assert_eq!(text.lines().count(), MAX_ADDRESSES + MAX_PORTS + 1);
    }

    #[test]
    fn the_size_limit_costs_the_scanner_its_oldest_addresses_and_others_nothing() {
        let (_folder, mut log) = log();
        log.add([contact(HONEST, "203.0.113.7:443", NOON - HOUR)].into_iter(), 0).unwrap();
        log.add(scan(1_000, NOON).chain(scan(1_000, NOON + HOUR)), 0).unwrap();
        log.prune(0, 50_000).unwrap();
        assert_eq!(who(&log, "203.0.113.7:443", NOON - HOUR), [(HONEST, true)]);
        assert_eq!(who(&log, "10.0.0.1:22", NOON), [(SCANNER, false)]);
        assert_eq!(who(&log, "10.0.0.1:22", NOON + HOUR), [(SCANNER, true)]);
    }

    #[test]
    fn what_cannot_be_written_is_written_later_and_a_damaged_file_clears_nobody() {
        let (_folder, mut log) = log();
        fs::write(&log.folder, "").unwrap();
        log.add([contact(HONEST, "203.0.113.7:443", NOON)].into_iter(), 0).unwrap_err();
        fs::remove_file(&log.folder).unwrap();
        log.add(std::iter::empty(), 0).unwrap();
        let restarted = ContactLog::new(log.folder.clone());
        assert_eq!(who(&restarted, "203.0.113.7:443", NOON), [(HONEST, true)]);
        fs::write(log.path(NOON / HOUR, HONEST), "").unwrap();
        assert_eq!(who(&restarted, "203.0.113.7:443", NOON), [(HONEST, false)]);
    }
}
