//! Fetches a machine's console log from its provider while no node runs.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use sublet_buyer::fetch_console;
use sublet_chain::Deployment;
use sublet_core::error::Kind;
use sublet_daemon::config::Config;
use sublet_p2p::{self as p2p, P2pConfig};
use tokio_util::sync::CancellationToken;

use super::StoredLeases;
use crate::context::Context;

/// How long the provider's node is looked for.
const MEET_LIMIT: Duration = Duration::from_secs(20);
/// Between two tries to reach it.
const PAUSE: Duration = Duration::from_millis(500);

/// Meets the provider as the node that the machine was rented by. The home's store is ours meanwhile, so that node is not
/// running.
pub(crate) async fn ask_provider(
    context: &Context,
    stored: &StoredLeases,
    id: B256,
) -> anyhow::Result<Vec<String>> {
    let config = Config::load(&context.home)?;
    let domain = Deployment::read(&config.chain.deployment)?.domain();
    let stop = CancellationToken::new();
    let _stopped = stop.clone().drop_guard();
    let peers = P2pConfig {
        bootstrap: config.p2p.bootstrap.clone(),
        mdns: config.p2p.mdns,
        discover: config.p2p.discover,
        peer_store: Some(context.home.peers()),
        ..P2pConfig::new(context.home.node_identity()?, domain)
    };
    // What peers send meanwhile is not read.
    let (p2p, _inbound) = p2p::spawn(peers, stop).await?;
    let provider = stored.provider_node(id)?;
    let deadline = Instant::now() + MEET_LIMIT;
    loop {
        match fetch_console(&p2p, id, provider).await {
            // The peers that know the way are met first.
            Err(error) if error.kind() == Kind::Unavailable && Instant::now() < deadline => {
                tokio::time::sleep(PAUSE).await
            }
            said => return Ok(said?),
        }
    }
}
