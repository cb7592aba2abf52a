//! The project's network without a chain behind it: relays, and small peers that ask and answer.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use anyhow::{Context as _, ensure};
use clap::Args;
use libp2p::{Multiaddr, identity::Keypair, multiaddr::Protocol};
use serde::{Deserialize, Serialize};
use sublet_market::{AccessState, Domain, TradeRequest, TradeResponse, samples};
use sublet_p2p::{self as p2p, Inbound, P2p, P2pConfig, PeerInfo, Verdict};
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing_subscriber::EnvFilter;

use super::internet::{RELAYS, RELAYS_V6};
use crate::{command::until, story::say};

/// How long peers may take to meet.
const SOON: Duration = Duration::from_secs(45);

/// For so long a direct connection is waited for.
const PATIENCE: Duration = Duration::from_secs(12);

/// A relayed connection ends five seconds after a direct one is there, and one that only tests a router after three.
const SETTLING: Duration = Duration::from_secs(7);

/// As a node does by default.
const DEFAULT_LISTEN: [&str; 4] = [
    "/ip4/0.0.0.0/tcp/4001",
    "/ip4/0.0.0.0/udp/4001/quic-v1",
    "/ip6/::/tcp/4001",
    "/ip6/::/udp/4001/quic-v1",
];

/// How a small peer is started.
#[derive(Debug, Args)]
pub struct PeerArgs {
    /// Where the relays are.
    #[arg(long)]
    relay: Vec<Multiaddr>,
    /// The node to ask; without one, the peer answers.
    #[arg(long)]
    ask: Option<B256>,
    /// Ask once, and do not wait for a direct connection.
    #[arg(long)]
    once: bool,
    /// Say nothing for so many seconds, and ask once more.
    #[arg(long)]
    silence: Option<u64>,
}

/// A provider is found.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ready {
    /// Its key.
    pub node: B256,
    /// How others reach it.
    pub how: String,
}

/// What came of a request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asked {
    /// From the first attempt to the answer.
    pub first_byte_ms: u128,
    /// Whether that came over a relay.
    pub was_relayed: bool,
    /// How long it took until the connection was direct, if it became so.
    pub direct_after_ms: Option<u128>,
    /// How long the answer took that was asked for after a silence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_silence_ms: Option<u128>,
}

/// A peer that everybody reaches.
pub(super) struct Relay {
    pub(super) address: Multiaddr,
    pub(super) address_v6: Multiaddr,
    _stop: DropGuard,
}

/// Starts two at public addresses; they forward every order.
pub(super) async fn relays(port: u16, domain: Domain) -> anyhow::Result<[Relay; 2]> {
    let first = relay(0, port, domain, &[]).await?;
    let second = relay(1, port, domain, std::slice::from_ref(&first)).await?;
    Ok([first, second])
}

async fn relay(n: usize, port: u16, domain: Domain, others: &[Relay]) -> anyhow::Result<Relay> {
    let mut config = P2pConfig::new(Keypair::generate_ed25519(), domain);
    let address: Multiaddr = format!("/ip4/{}/tcp/{port}", RELAYS[n]).parse()?;
    let address_v6: Multiaddr = format!("/ip6/{}/tcp/{port}", RELAYS_V6[n]).parse()?;
    let quic = format!("/ip4/{}/udp/{port}/quic-v1", RELAYS[n]).parse()?;
    config.listen = vec![address.clone(), quic, address_v6.clone()];
    config.bootstrap = others.iter().map(|relay| relay.address.clone()).collect();
    let id = config.keypair.public().to_peer_id();
    let stop = CancellationToken::new();
    let (p2p, inbound) = p2p::spawn(config, stop.clone()).await?;
    tokio::spawn(answer(p2p, inbound));
    let [address, address_v6] = [address, address_v6].map(|address| address.with(Protocol::P2p(id)));
    Ok(Relay { address, address_v6, _stop: stop.drop_guard() })
}

/// Takes every order and answers every request.
async fn answer(_alive: P2p, mut inbound: mpsc::Receiver<Inbound>) {
    while let Some(next) = inbound.recv().await {
        match next {
            // Who asked may have gone.
            Inbound::Order(order) => drop(order.verdict.send(Verdict::Accept)),
            Inbound::Trade(trade) => {
                let booting = AccessState::Pending { state: "booting".into() };
                drop(trade.reply.send(TradeResponse::Access(booting)));
            }
            // Whoever wants to reach a machine hears nothing.
            Inbound::Synced(_)
            | Inbound::Attestation(_)
            | Inbound::Sale(_)
            | Inbound::PeerJoined(_)
            | Inbound::Tunnel(_)
            | Inbound::Migration(_) => {}
        }
    }
}

impl PeerArgs {
    /// Runs the peer: a provider until it is ended, a buyer until it knows how its request went. `RUST_LOG` shows what it does.
    ///
    /// # Errors
    /// Nobody is met, or no answer comes.
    pub async fn run(self) -> anyhow::Result<()> {
        let filter = EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
        let mut config = P2pConfig::new(Keypair::generate_ed25519(), samples::domain());
        config.listen = DEFAULT_LISTEN.iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
        config.bootstrap.clone_from(&self.relay);
        let (p2p, inbound) = p2p::spawn(config, CancellationToken::new()).await?;
        let answering = tokio::spawn(answer(p2p.clone(), inbound));
        let Some(provider) = self.ask else {
            let how = until("nobody reaches it", SOON, async || found(&p2p).await).await?;
            say(&serde_json::to_string(&Ready { node: p2p.node(), how })?)?;
            return Ok(answering.await?);
        };
        until("it meets nobody", SOON, async || Ok((p2p.status().await?.subscribers > 0).then_some(())))
            .await?;
        Ok(say(&serde_json::to_string(&self.ask(&p2p, provider).await?)?)?)
    }

    async fn ask(&self, p2p: &P2p, provider: B256) -> anyhow::Result<Asked> {
        let request = || p2p.request(provider, Vec::new(), TradeRequest::Access { lease: B256::ZERO });
        let start = Instant::now();
        let last = RefCell::new(None);
        let answered = async || Ok(request().await.map_err(|error| last.replace(Some(error))).ok());
        until("the provider does not answer", SOON, answered)
            .await
            .with_context(|| format!("at last: {:?}", last.take()))?;
        let first_byte_ms = start.elapsed().as_millis();
        let was_relayed = peer(p2p, provider).await?.context("it has gone")?.is_relayed;
        let mut asked = Asked { first_byte_ms, was_relayed, direct_after_ms: None, after_silence_ms: None };
        if self.once {
            return Ok(asked);
        }
        let direct = until("no direct connection", PATIENCE, async || {
            Ok(peer(p2p, provider)
                .await?
                .is_some_and(|peer| !peer.is_relayed)
                .then(|| start.elapsed().as_millis()))
        });
        asked.direct_after_ms = direct.await.ok();
        // Meanwhile both sides close what they find superfluous, and no request is lost by that.
        for _ in 0..SETTLING.as_secs() {
            tokio::time::sleep(Duration::from_secs(1)).await;
            request().await.context("a request while connections are closed")?;
        }
        let is_direct = peer(p2p, provider).await?.is_some_and(|peer| !peer.is_relayed);
        ensure!(is_direct || asked.direct_after_ms.is_none(), "the direct connection has not lasted");
        if let Some(silence) = self.silence {
            tokio::time::sleep(Duration::from_secs(silence)).await;
            let again = Instant::now();
            request().await.context("after a silence")?;
            asked.after_silence_ms = Some(again.elapsed().as_millis());
        }
        Ok(asked)
    }
}

async fn found(p2p: &P2p) -> anyhow::Result<Option<String>> {
    let reach = p2p.status().await?.reach;
    let how = match reach.relays.len() {
        0 => format!("{:?}", reach.reachable),
        relays => format!("on {relays} relays ({:?}, {:?})", reach.reachable, reach.mapping),
    };
    Ok((reach.reachable.is_yes() || !reach.relays.is_empty()).then_some(how))
}

async fn peer(p2p: &P2p, node: B256) -> anyhow::Result<Option<PeerInfo>> {
    Ok(p2p.status().await?.peers.into_iter().find(|peer| peer.node == Some(node)))
}
