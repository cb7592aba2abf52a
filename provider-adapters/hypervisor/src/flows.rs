//! The record of what machines contact. A machine's watchdog copies it from the [`Ledger`] into a file, and the node takes the
//! file. It lies beside the machine's folder, which it may outlive.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Write as _},
    net::{IpAddr, SocketAddr},
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_adapter::backend::{Flow, FlowGap};

use crate::{
    bridge,
    ledger::{self, Contact, FLOW_SECONDS, Ledger},
    process::Process,
    state::StateDir,
};

const PREFIX: &str = ".flows-";
/// What one machine's file may hold while no node takes it: some 40,000 entries.
const MAX_BYTES: u64 = 4 << 20;

/// A line of the file. Times are Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Entry {
    Flow {
        remote: SocketAddr,
        source: Option<IpAddr>,
        is_udp: bool,
        first: u64,
        last: u64,
    },
    /// Without an end, it lasts until the file is taken.
    Gap {
        first: u64,
        last: Option<u64>,
    },
}

fn path(state: &StateDir, lease: B256) -> PathBuf {
    state.root().join(format!("{PREFIX}{}", hex::encode(lease)))
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The watchdog's side.
#[derive(Debug)]
pub(crate) struct Recorder {
    ledger: Ledger,
    file: PathBuf,
    /// The machine's address on a bridge.
    source: Option<IpAddr>,
    /// All before this time is in the file.
    recorded_at: Option<u64>,
    /// [`ledger::devices`] at that time, and how many packets had found the ledger full.
    devices: String,
    unrecorded: u64,
}

impl Recorder {
    /// `None` while the machine has no network of its own.
    pub(crate) fn open(lease: B256, dir: &Path, machine: &Process) -> Option<Self> {
        let ledger = machine.has_own_network().then(|| Ledger::open(machine))?.ok()?;
        let state = StateDir::new(dir.parent()?.to_owned());
        let source = state.load(lease).ok().flatten().and_then(|record| record.address).map(IpAddr::V4);
        let file = path(&state, lease);
        Some(Self { ledger, file, source, recorded_at: None, devices: String::new(), unrecorded: 0 })
    }

    /// Records what the machine has contacted since the last call. What fails is tried again by the next.
    pub(crate) async fn record(&mut self, machine: &Process) {
        let began = now();
        let Ok(devices) = ledger::devices(machine) else { return };
        if devices == self.devices {
            self.recorded_at = Some(began);
            return;
        }
        // One that is older than the bridge, or has outlived it, goes out through the host.
        self.source = self.source.filter(|_| devices.contains(bridge::DEVICE));
        // A machine that an earlier release has started has no ledger.
        let all_lost = (vec![Entry::Gap { first: self.since(began), last: Some(began) }], self.unrecorded);
        let (entries, unrecorded) = self.read(began).await.unwrap_or(all_lost);
        if append(&self.file, &entries, began).is_ok() {
            self.recorded_at = Some(began);
            self.devices = devices;
            self.unrecorded = unrecorded;
        }
    }

    /// Records the last seconds of a machine that has ended.
    pub(crate) async fn finish(self) {
        let began = now();
        if let Ok((entries, _)) = self.read(began).await {
            let _ = append(&self.file, &entries, began);
        }
    }

    fn since(&self, now: u64) -> u64 {
        self.recorded_at.unwrap_or(now.saturating_sub(FLOW_SECONDS)).min(now)
    }

    async fn read(&self, began: u64) -> io::Result<(Vec<Entry>, u64)> {
        let reading = self.ledger.all().await?;
        let (first, ended) = (self.since(began), now());
        let mut entries = new_entries(reading.contacts(), self.source, first, ended);
        let unrecorded = reading.count("unrecorded", "packets");
        // The kernel may have forgotten some by now.
        let is_late = self.recorded_at.is_some() && ended.saturating_sub(first) > FLOW_SECONDS;
        if unrecorded > self.unrecorded || is_late {
            entries.push(Entry::Gap { first, last: Some(ended) });
        }
        Ok((entries, unrecorded))
    }
}

/// The contacts that may have had a packet from `first` on.
fn new_entries(
    contacts: impl Iterator<Item = Contact>,
    source: Option<IpAddr>,
    first: u64,
    now: u64,
) -> Vec<Entry> {
    let entry = |Contact { remote, is_udp, age }| {
        let last = now.saturating_sub(age);
        (last >= first).then_some(Entry::Flow { remote, source, is_udp, first, last })
    };
    contacts.filter_map(entry).collect()
}

/// Adds entries, unless the file is full. The write that fills it ends with an open gap.
fn append(path: &Path, entries: &[Entry], now: u64) -> io::Result<()> {
    if entries.is_empty() {
        return Ok(());
    }
    let (mut file, length) = loop {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        file.lock()?;
        let metadata = file.metadata()?;
        // Otherwise the node has taken it meanwhile.
        if metadata.nlink() > 0 {
            break (file, metadata.len());
        }
    };
    if length >= MAX_BYTES {
        return Ok(());
    }
    // An entry begins its line, so that a write that a full disk has cut short spoils no other.
    let line = |entry: &Entry| serde_json::to_string(entry).map(|text| format!("\n{text}"));
    let mut text = entries.iter().map(line).collect::<Result<String, _>>()?;
    if length.saturating_add(text.len() as u64) >= MAX_BYTES {
        text.push_str(&line(&Entry::Gap { first: now, last: None })?);
    }
    file.write_all(text.as_bytes())
}

/// Takes the files of all machines. One that cannot be read stays for the next call.
pub(crate) fn take(state: &StateDir) -> io::Result<(Vec<Flow>, Vec<FlowGap>)> {
    let (mut flows, mut gaps) = (Vec::new(), Vec::new());
    for lease in state.with_prefix(PREFIX)? {
        let text = take_file(&path(state, lease)).unwrap_or_else(|error| {
            tracing::warn!(%lease, %error, "cannot read what a machine has contacted");
            Vec::new()
        });
        for entry in text.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()) {
            match entry {
                Entry::Flow { remote, source, is_udp, first, last } => {
                    let mut flow = Flow::new(lease, remote, first);
                    flow.source = source;
                    flow.is_udp = is_udp;
                    flow.last = last;
                    flows.push(flow);
                }
                Entry::Gap { first, last } => gaps.push(FlowGap::new(lease, first, last.unwrap_or_else(now))),
            }
        }
    }
    Ok((flows, gaps))
}

fn take_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    file.lock()?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    fs::remove_file(path)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contact(port: u16, age: u64) -> Contact {
        Contact { remote: ([203, 0, 113, 1], port).into(), is_udp: port == 53, age }
    }

    #[test]
    fn each_contact_since_the_last_reading_is_taken_once() {
        let dir = tempfile::tempdir().unwrap();
        let (state, lease) = (StateDir::new(dir.path().into()), B256::repeat_byte(1));
        let source = Some(IpAddr::from([203, 0, 113, 65]));
        let entries = new_entries([contact(53, 3), contact(80, 11)].into_iter(), source, 100, 110);
        append(&path(&state, lease), &entries, 110).unwrap();
        let (flows, gaps) = take(&state).unwrap();
        let [flow] = flows[..] else { panic!("{flows:?}") };
        assert_eq!((flow.lease, flow.remote.port(), flow.is_udp, flow.source), (lease, 53, true, source));
        assert_eq!((flow.first, flow.last, gaps), (100, 107, Vec::new()));
        assert_eq!(take(&state).unwrap(), (Vec::new(), Vec::new()));
    }

    #[test]
    fn a_file_that_nobody_takes_stops_growing_and_says_since_when() {
        let dir = tempfile::tempdir().unwrap();
        let (state, lease) = (StateDir::new(dir.path().into()), B256::repeat_byte(1));
        let many = new_entries((0..=u16::MAX).map(|port| contact(port, 0)), None, 100, 110);
        append(&path(&state, lease), &many, 110).unwrap();
        append(&path(&state, lease), &many[..1], 120).unwrap();
        let (flows, gaps) = take(&state).unwrap();
        assert_eq!(flows.len(), many.len());
        assert!(matches!(gaps[..], [gap] if gap.first == 110 && gap.last > 120), "{gaps:?}");
    }
}
