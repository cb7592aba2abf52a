//! Where peers say that they are.

use std::{fs, time::Duration};

use alloy_primitives::B256;
use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, SwarmBuilder,
    core::{PeerRecord, SignedEnvelope},
    identity::Keypair,
    kad::{self, store::MemoryStore},
    noise,
    swarm::SwarmEvent,
    tcp, yamux,
};
use sublet_market::{Shard, TradeRequest};
use sublet_p2p::{MAX_ADDRESSES, RequestError, topic_name};

use crate::support::{Node, POLL, domain, free_port, within};

#[tokio::test]
async fn an_address_where_no_peer_can_be_is_neither_kept_nor_passed_on() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("peers.json");
    let node = Node::start_with(&[], |config| config.peer_store = Some(file.clone())).await;
    let metadata = "/ip4/169.254.169.254/tcp/80";
    let _liar = Node::start_with(&[node.address()], |config| {
        config.external = vec![metadata.parse().unwrap(), "/ip4/127.0.0.2/tcp/4001".parse().unwrap()];
    })
    .await;
    within(async {
        while !node.p2p.status().await.unwrap().peers.iter().any(|peer| !peer.agent.is_empty()) {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
    node.shut_down().await;
    let written = within(async {
        loop {
            if let Ok(text) = fs::read_to_string(&file) {
                return text;
            }
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
    assert!(written.contains("127.0.0.2") && !written.contains("169.254"), "{written}");
}

#[tokio::test]
async fn two_nodes_on_one_port_of_two_addresses_of_a_host_meet() {
    let port = free_port();
    let at = |ip: &str| format!("/ip4/{ip}/tcp/{port}").parse::<Multiaddr>().unwrap();
    // The kernel leaves from 127.0.0.1 for all of loopback.
    let first = Node::start_with(&[], |config| config.listen = vec![at("127.0.0.1")]).await;
    let mut second =
        Node::start_with(&[first.address()], |config| config.listen = vec![at("127.0.0.2")]).await;
    second.joined().await;
    assert_eq!(second.p2p.status().await.unwrap().peers[0].peer_id, first.p2p.peer_id());
}

#[tokio::test]
async fn a_node_dials_from_its_listening_port() {
    let mut first = Node::start(&[]).await;
    let second = Node::start(&[first.address()]).await;
    first.joined().await;
    assert_eq!(first.p2p.status().await.unwrap().peers[0].address, second.address());
}

/// What a peer that is none of ours finds in the routing table for `wanted`, when it asks `node`.
async fn looked_up(node: &Node, wanted: PeerId) -> PeerRecord {
    let topic = topic_name(&domain(), Shard::MAIN);
    let protocol = format!("{}/kad/1", topic.split("/orders/").next().unwrap());
    let protocol = StreamProtocol::try_from_owned(protocol).unwrap();
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|key| {
            let own = key.public().to_peer_id();
            kad::Behaviour::with_config(own, MemoryStore::new(own), kad::Config::new(protocol))
        })
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(60)))
        .build();
    swarm.behaviour_mut().add_address(&node.p2p.peer_id(), node.address());
    let key = kad::RecordKey::new(&wanted.to_bytes());
    swarm.behaviour_mut().get_record(key.clone());
    within(async {
        loop {
            let SwarmEvent::Behaviour(kad::Event::OutboundQueryProgressed { result, step, .. }) =
                swarm.select_next_some().await
            else {
                continue;
            };
            match result {
                kad::QueryResult::GetRecord(Ok(kad::GetRecordOk::FoundRecord(found))) => {
                    let envelope = SignedEnvelope::from_protobuf_encoding(&found.record.value).unwrap();
                    return PeerRecord::from_signed_envelope_interop(envelope).unwrap();
                }
                kad::QueryResult::GetRecord(_) if step.last => {
                    tokio::time::sleep(POLL).await;
                    swarm.behaviour_mut().get_record(key.clone());
                }
                _ => {}
            }
        }
    })
    .await
}

#[tokio::test]
async fn a_peer_signs_where_it_is_reached_and_others_keep_that() {
    let keeper = Node::start(&[]).await;
    let announced: Multiaddr = "/dns4/provider.example/tcp/4001".parse().unwrap();
    let provider =
        Node::start_with(&[keeper.address()], |config| config.external = vec![announced.clone()]).await;
    let record = looked_up(&keeper, provider.p2p.peer_id()).await;
    assert_eq!((record.peer_id(), record.addresses()), (provider.p2p.peer_id(), &[announced][..]));
}

/// A provider at home whose address changes every day.
#[tokio::test]
async fn a_peer_that_has_moved_often_is_found_where_it_is_now() {
    let keeper = Node::start(&[]).await;
    let identity = Keypair::generate_ed25519();
    let come = async || {
        let provider =
            Node::start_with(&[keeper.address()], |config| config.keypair = identity.clone()).await;
        within(async {
            while !keeper.p2p.status().await.unwrap().peers.iter().any(|peer| !peer.agent.is_empty()) {
                tokio::time::sleep(POLL).await;
            }
        })
        .await;
        provider
    };
    for _ in 0..MAX_ADDRESSES + 1 {
        come().await.shut_down().await;
        within(async {
            while !keeper.p2p.status().await.unwrap().peers.is_empty() {
                tokio::time::sleep(POLL).await;
            }
        })
        .await;
    }
    let mut provider = come().await;
    let mut seeker = Node::start(&[keeper.address()]).await;
    seeker.joined().await;
    let lease = B256::ZERO;
    let node = provider.p2p.node();
    // It drops what it is asked.
    let _provider = tokio::spawn(async move { while provider.trade().await.node != B256::ZERO {} });
    let asked = seeker.p2p.request(node, Vec::new(), TradeRequest::Access { lease }).await;
    assert!(!matches!(asked, Err(RequestError::Unreachable(_))), "{asked:?}");
}
