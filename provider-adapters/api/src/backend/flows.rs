//! The record of what machines contact, with which a provider answers complaints.

use std::net::{IpAddr, SocketAddr};

use alloy_primitives::B256;
use async_trait::async_trait;

use crate::AdapterError;

/// A remote address and port that a machine has contacted of its own accord.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flow {
    /// Whose machine it was.
    pub lease: B256,
    /// What it contacted.
    pub remote: SocketAddr,
    /// The machine's own public address, on a bridge. Otherwise the remote side saw the host's.
    pub source: Option<IpAddr>,
    /// Otherwise it was TCP.
    pub is_udp: bool,
    /// No packet of this entry is older, in Unix seconds of the wall clock.
    pub first: u64,
    /// No packet of this entry is newer.
    pub last: u64,
}

impl Flow {
    /// TCP from the host's address, within one second.
    #[must_use]
    pub fn new(lease: B256, remote: SocketAddr, at: u64) -> Self {
        Self { lease, remote, source: None, is_udp: false, first: at, last: at }
    }
}

/// A time in which a machine contacted more than the backend could record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct FlowGap {
    /// Whose machine it was.
    pub lease: B256,
    /// When it began, in Unix seconds of the wall clock.
    pub first: u64,
    /// When it ended.
    pub last: u64,
}

impl FlowGap {
    /// From `first` to `last`, both included.
    #[must_use]
    pub fn new(lease: B256, first: u64, last: u64) -> Self {
        Self { lease, first, last }
    }
}

/// Records outgoing traffic. Each entry is handed out once, so there can be only one caller.
#[async_trait]
pub trait FlowLog: Sync {
    /// What machines have contacted since the last call, including machines that have ended meanwhile. A lasting
    /// connection appears again and again, with later times.
    ///
    /// # Errors
    /// The record cannot be read. Nothing is lost then.
    async fn take_flows(&self) -> Result<Vec<Flow>, AdapterError>;

    /// Where entries were dropped from what [`Self::take_flows`] has returned since the last call of this method.
    fn take_flow_gaps(&self) -> Vec<FlowGap>;
}
