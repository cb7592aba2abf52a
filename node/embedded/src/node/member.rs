//! A member's node follows the host's blocks.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_p2p::P2p;
use tokio::time::sleep;

use super::Embedded;
use crate::{
    Error,
    link::{Comparison, Fetch},
};

/// Before the host is asked again.
const PAUSE: Duration = Duration::from_secs(1);

/// Follows `host` until the stream ends or the market has another.
pub(super) async fn follow(node: &Embedded, p2p: &P2p, host: B256) {
    let followed = tokio::select! {
        followed = Box::pin(receive(node, p2p, host)) => followed,
        () = node.until_host_is_not(host) => return node.note_conflict(host, None),
    };
    let is_removed = node.roster().of_node(p2p.node()).is_none();
    match followed {
        _ if is_removed => node.note(Some("the founder has removed this member from the market".to_owned())),
        // The next attempt says why, if it fails too.
        Err(Error::Link(error)) => tracing::debug!(%error, "the host's blocks have stopped"),
        Err(error) => node.note(Some(error.to_string())),
        Ok(()) => {}
    }
    sleep(PAUSE).await;
}

async fn receive(node: &Embedded, p2p: &P2p, host: B256) -> Result<(), Error> {
    let stream = node.open_to(p2p, host).await?;
    let mut fetch = match Fetch::begin(&node.replica, (host, stream), true).await? {
        Comparison::Blocks(fetch) => fetch,
        Comparison::Conflict(conflict) => {
            node.note_conflict(host, Some(conflict));
            return Ok(());
        }
        Comparison::Nothing => {
            return Err(Error::Unreachable("its node has lost its copy of the chain".to_owned()));
        }
    };
    node.note_conflict(host, None);
    node.note(None);
    loop {
        if fetch.reached >= fetch.height {
            node.is_current.send_if_modified(|is_current| !std::mem::replace(is_current, true));
        }
        if !fetch.next().await? {
            return Ok(());
        }
    }
}
