//! `/v1/reach`: whether others reach this node, how it knows, and what to do.

use axum::{Json, extract::State};
use sublet_api::reach::{ReachReport, Reached, Router, Serves};
use sublet_p2p::{Mapping, P2pStatus, Reachable};

use super::error::{ApiError, Reply};
use crate::state::ApiState;

pub(super) async fn show(State(state): State<ApiState>) -> Reply<ReachReport> {
    let status = state.core.p2p.status().await.map_err(ApiError::internal)?;
    Ok(Json(report(&status)))
}

fn report(status: &P2pStatus) -> ReachReport {
    let reach = &status.reach;
    let reached = match &reach.reachable {
        reachable if reachable.is_yes() => Reached::Direct,
        _ if !reach.relays.is_empty() => Reached::Relayed,
        reachable if reachable.is_no() => Reached::No,
        _ => Reached::Unknown,
    };
    ReachReport {
        reached,
        because: because(&reach.reachable),
        remedy: remedy(reached, reach.mapping, status.peers.len(), reach.known_relays),
        router: match reach.mapping {
            Mapping::Stable => Router::Stable,
            Mapping::PerPeer => Router::PerPeer,
            Mapping::Unknown => Router::Unknown,
        },
        addresses: addresses(status, reached),
        relays: reach.relays.iter().map(ToString::to_string).collect(),
        known_relays: reach.known_relays,
        serves: Serves {
            offered: reach.serves,
            reservations: reach.relay.reservations,
            circuits: reach.relay.circuits,
        },
    }
}

/// Where it is reached: the addresses of its own network are of no use to those who come over relays.
fn addresses(status: &P2pStatus, reached: Reached) -> Vec<String> {
    let mut all = status.reached_at();
    all.retain(|address| reached != Reached::Relayed || address.contains("/p2p-circuit/"));
    all
}

fn because(reachable: &Reachable) -> String {
    match reachable {
        Reachable::Announced => "p2p.announce names where others reach it; nobody has tested that".into(),
        Reachable::Proven { address } => format!("others have connected to {address}"),
        Reachable::TestFailed { address } => {
            format!("a peer tried to connect to {address} and got no answer")
        }
        Reachable::Translated { address } => {
            format!(
                "others see it at {address}, an address that this host does not have: a router is between"
            )
        }
        Reachable::Unknown => {
            "no peer has reported this node's address yet, or whether it can connect".into()
        }
    }
}

fn remedy(reached: Reached, mapping: Mapping, peers: usize, known_relays: usize) -> Option<String> {
    let forward =
        "forward the port of p2p.listen (TCP and UDP) in the router and name its address in p2p.announce";
    let text = match reached {
        Reached::Direct => return None,
        Reached::Relayed if mapping == Mapping::PerPeer => {
            format!("it works, but connections stay on relays, which limit them: for direct ones, {forward}")
        }
        Reached::Relayed => return None,
        Reached::No | Reached::Unknown if peers == 0 => {
            "no peer is connected: check the network and p2p.bootstrap".into()
        }
        Reached::No if known_relays == 0 => {
            format!("no connected peer serves as a relay: add a public one to p2p.bootstrap, or {forward}")
        }
        Reached::No => format!("a relay is being asked; if that does not help within a minute, {forward}"),
        Reached::Unknown => "ask again in a minute; on a local network nothing needs to be done".into(),
    };
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_not_reached_is_told_what_to_do() {
        let remedy = |reached, mapping, peers, relays| remedy(reached, mapping, peers, relays).unwrap();
        assert!(remedy(Reached::No, Mapping::Unknown, 0, 0).contains("p2p.bootstrap"));
        assert!(remedy(Reached::No, Mapping::Stable, 3, 0).contains("p2p.announce"));
        assert!(remedy(Reached::Relayed, Mapping::PerPeer, 3, 1).contains("forward the port"));
        assert_eq!(super::remedy(Reached::Direct, Mapping::Unknown, 0, 0), None);
    }
}
