//! `sublet lease logs`: from the running node; without one, what was kept, or what the provider's node tells this home's.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use sublet_api::types::{Console, Role};
use sublet_chain::Deployment;
use sublet_engine::{EngineError, buyer::fetch_console};
use sublet_market::LeaseState;
use sublet_p2p::{self as p2p, P2pConfig};
use sublet_store::ChainLease;
use tokio_util::sync::CancellationToken;

use super::{
    Context, Refused,
    door::{Leases, Memory},
    output::note,
};
use crate::config::Config;

/// How long the provider's node is looked for.
const MEET_LIMIT: Duration = Duration::from_secs(20);
/// Between two tries to reach it.
const PAUSE: Duration = Duration::from_millis(500);
/// Between two looks at a console that is followed: each asks the provider's node.
const FOLLOW: Duration = Duration::from_secs(1);

/// Prints the last console lines of a lease's machine, and what follows.
pub(super) async fn print(context: &Context, lease: &str, follow: bool) -> anyhow::Result<()> {
    let id = context.lease_id(lease).await?;
    let mut shown = console(context, id).await?;
    context.output.print(&shown, |console| console.lines.join("\n"))?;
    if !follow {
        return Ok(());
    }
    let client = context.client()?;
    loop {
        tokio::time::sleep(FOLLOW).await;
        let now: Console = client.console_log(id).await?;
        let lines = new_lines(&shown.lines, &now.lines).to_vec();
        shown = now;
        if !lines.is_empty() {
            let printed = context.output.write(&Console { lines }, |console| console.lines.join("\n"));
            match printed {
                // The reader has seen enough.
                Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => return Ok(()),
                printed => printed?,
            }
        } else if client.lease(id).await.is_ok_and(|lease| lease.ended.is_some()) {
            note("the lease has ended");
            return Ok(());
        }
    }
}

/// What the end of a console has that it did not have before. The last line may have grown.
fn new_lines<'a>(before: &[String], now: &'a [String]) -> &'a [String] {
    let whole = before.split_last().map_or(before, |(_, whole)| whole);
    let shared =
        |old: &[String]| (1..=old.len().min(now.len())).rev().find(|count| old.ends_with(&now[..*count]));
    now.get(shared(before).or_else(|| shared(whole)).unwrap_or(0)..).unwrap_or_default()
}

/// The last console lines of a lease's machine.
async fn console(context: &Context, id: B256) -> anyhow::Result<Console> {
    let leases = Leases::open(context).await?;
    let memory = match &leases {
        Leases::Node(client) => return Ok(client.console_log(id).await?),
        Leases::Remembered(memory) => memory,
    };
    let lease = leases.one(id).await?;
    if !lease.console.is_empty() {
        return Ok(Console { lines: lease.console });
    }
    if lease.role == Role::Provider {
        let why =
            "the console of a machine of this home is read by its node: start it with `sublet node run`";
        return Err(Refused(why.into()).into());
    }
    if lease.state == LeaseState::Ended {
        return Err(Refused(format!(
            "no console lines of the lease {id} were kept, and its machine is gone"
        ))
        .into());
    }
    note("asking the provider's node…");
    Ok(Console { lines: ask_provider(context, memory, id).await? })
}

/// Meets the provider as the node that the machine was rented by. The home's store is ours meanwhile, so that node is not
/// running.
async fn ask_provider(context: &Context, memory: &Memory, id: B256) -> anyhow::Result<Vec<String>> {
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
    let lease = memory.store.find::<ChainLease>(id.as_slice())?;
    let provider = lease.and_then(|lease| lease.provider_node());
    let deadline = Instant::now() + MEET_LIMIT;
    loop {
        match fetch_console(&p2p, id, provider).await {
            // The peers that know the way are met first.
            Err(EngineError::Unavailable(_)) if Instant::now() < deadline => tokio::time::sleep(PAUSE).await,
            said => return Ok(said?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_console_that_is_followed_says_each_line_once() {
        let lines = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        for (before, now, new) in [
            ("a b c", "a b c", ""),
            ("a b c", "b c d e", "d e"),
            ("a b log", "a b login: c", "login: c"),
            ("a b", "x y", "x y"),
        ] {
            assert_eq!(new_lines(&lines(before), &lines(now)).join(" "), new, "{now}");
        }
    }
}
