//! What a node does for its own safety before it starts.

use sublet_base::{
    home::{Home, HomeError},
    process,
};

use crate::{config::Config, http::listener::MOST_CONNECTIONS};

/// Descriptors that are kept for machines, files, the chain, and peers that are still shaking hands.
const RESERVE: u64 = 512;

/// A node that was about to run with all rights on this machine.
#[derive(Debug, thiserror::Error)]
#[error(
    "a node does not run as root: whoever breaks into it would own this machine; run it as a user of its own (for \
     QEMU with KVM: in the group kvm), or, where root owns nothing, as in a container, with --allow-root or \
     SUBLET_ALLOW_ROOT=1"
)]
pub struct RootRefused;

/// Fails as root, unless that is meant.
///
/// # Errors
/// [`RootRefused`].
pub fn refuse_root(allowed: bool) -> Result<(), RootRefused> {
    if process::is_root() && !allowed { Err(RootRefused) } else { Ok(()) }
}

/// Closes the home to other users, and sees that strangers who connect do not use up what machines need.
///
/// # Errors
/// The home belongs to somebody else.
pub fn take(home: &Home, config: &Config) -> Result<(), HomeError> {
    if home.close_to_others()? {
        tracing::warn!(home = %home.path().display(), "other users could look into the home: it is closed to them now");
    }
    let listeners = 1 + u64::from(config.metrics.is_some());
    let connections = u64::try_from(MOST_CONNECTIONS).unwrap_or(u64::MAX).saturating_mul(listeners);
    let needed = u64::from(config.p2p.max_connections).saturating_add(connections).saturating_add(RESERVE);
    match process::raise_descriptor_limit() {
        Ok(limit) if limit >= needed => {}
        Ok(limit) => tracing::warn!(
            limit,
            needed,
            "this process may open too few files: if many peers connect, machines may not start; raise the limit \
             (`ulimit -Hn`, LimitNOFILE= of systemd), or lower p2p.max_connections"
        ),
        Err(error) => tracing::warn!(%error, "cannot raise the limit of open files"),
    }
    Ok(())
}
