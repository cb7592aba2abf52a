//! The host's node makes the blocks and pays the monthly credits.

use std::{fs, sync::Arc, time::Duration};

use sublet_base::wall;
use sublet_market::OrderKey;
use sublet_p2p::P2p;
use tokio::time::sleep;

use super::Embedded;
use crate::{Founder, Sequencer, error::blocking, founder};

/// How often it looks whether a month has begun.
const PAY_EVERY: Duration = Duration::from_secs(60);
/// How long a host that starts waits for members that may have more blocks, as after its disk was restored.
const WAIT_AT_START: Duration = Duration::from_secs(5);
/// The same before a takeover, which follows the loss of a host and is rare.
const WAIT_FOR_TAKEOVER: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_secs(1);

/// Hosts the market until another node does. It returns sooner if this node must not.
pub(super) async fn run(node: &Embedded, p2p: &P2p, key: &OrderKey) {
    let own = p2p.node();
    node.comparisons.wait(node, own, WAIT_AT_START).await;
    let of_copy = node.replica.tip().roster;
    if node.is_behind(&of_copy) {
        node.note(Some(
            if node.roster().current().count() > 1 {
            "this node hosts the market, and waits for a member that has a copy of its chain"
        } else {
            "the market's chain is missing, and it has no other member: put chain.redb back, or found a market in a new home"
        }.to_owned(),
        ));
        return sleep(POLL).await;
    }
    if of_copy.host != Some(own) || node.conflict().is_some() {
        return sleep(POLL).await;
    }
    let mut tips = node.replica.tips();
    let mut conflicts = node.conflicts.subscribe();
    let (sequencer, task) = Sequencer::new(Arc::clone(&node.replica), key.clone(), own);
    let founder = Arc::new(Founder::new(key.clone(), Arc::clone(&node.replica), sequencer, &node.deployment));
    *node.founder.write() = Some(Arc::clone(&founder));
    node.note(None);
    let pay = async {
        // The sequencer's first block sets the chain's clock.
        if tips.changed().await.is_ok() {
            node.is_current.send_replace(true);
        }
        loop {
            let unpaid = founder.pay_monthly(wall::unix_seconds()).await.err();
            node.note(unpaid.map(|error| format!("the monthly credits are not paid: {error}")));
            sleep(PAY_EVERY).await;
        }
    };
    let superseded = async { while node.conflict().is_none() && conflicts.changed().await.is_ok() {} };
    tokio::select! {
        () = Box::pin(task) => {}
        () = Box::pin(pay) => {}
        () = node.until_host_is_not(own) => {}
        () = superseded => {}
    }
    node.founder.write().take();
    tracing::warn!("another member's node has continued the market, so this one makes no more blocks");
}

/// Becomes the host, with the longest history that members have, unless the host answers.
pub(super) async fn take_over(node: &Embedded, p2p: &P2p, key: &OrderKey) {
    let own = p2p.node();
    node.comparisons.wait(node, own, WAIT_FOR_TAKEOVER).await;
    let roster = node.replica.tip().roster;
    let host = node.roster().host.unwrap_or(own);
    if host != own && node.comparisons.has_answered(host) {
        tracing::warn!("the market's host answers, so this node does not take over");
    } else if node.is_behind(&roster) || roster.of_node(own).is_none() {
        tracing::warn!("this node's copy is incomplete, or it is no member, so it does not take over");
    } else if host != own {
        let replica = Arc::clone(&node.replica);
        let key = key.clone();
        match blocking(move || founder::take_over(&replica, &key, own)).await {
            Ok(()) => tracing::info!("this node hosts the market from now on"),
            Err(error) => tracing::error!(%error, "cannot take the market over"),
        }
    }
    // The command that waits for the marker reads the outcome from the list of members.
    let written = node.files.write_roster(&node.roster()).map_err(std::io::Error::other);
    if let Err(error) = written.and_then(|()| fs::remove_file(node.files.takeover_marker())) {
        tracing::error!(%error, "cannot record that the takeover is over");
    }
}
