//! Limits that TCP and UDP port forwarding share.

use std::time::Duration;

/// Connections that one command forwards at a time to a port.
pub(crate) const MOST_FORWARDED: usize = 128;
/// Without descriptors, accepting fails at once, again and again.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_secs(1);
