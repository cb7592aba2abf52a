//! A peer that gets a disk's key with reports of its own making, as anybody can under the test root.

use std::fs;

use alloy_primitives::B256;
use libp2p::identity::Keypair;
use serde::{Serialize, de::DeserializeOwned};
use sublet::devnet::Devnet;
use sublet_attestation::{
    Assembly, Attested, Claims, Digest, DiskKey, DiskState, Evidence, KeyRecord, Launch, Release, SecretKey,
    Tee, agent, emulated, peer,
};
use sublet_market::{
    TradeRequest,
    inquiry::{Inquiry, Reply},
};
use sublet_p2p::{P2p, P2pConfig};
use sublet_tests::command::until;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::Scene;
use crate::support::SOON;

async fn exchange<A: DeserializeOwned>(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &impl Serialize,
) -> A {
    let bytes = serde_json::to_vec(request).unwrap();
    stream.write_u32(bytes.len().try_into().unwrap()).await.unwrap();
    stream.write_all(&bytes).await.unwrap();
    stream.flush().await.unwrap();
    let mut answer = vec![0; stream.read_u32().await.unwrap() as usize];
    stream.read_exact(&mut answer).await.unwrap();
    serde_json::from_slice(&answer).unwrap()
}

pub(super) struct Thief {
    p2p: P2p,
    launch: Launch,
    record: KeyRecord,
    key: SecretKey,
    _stop: DropGuard,
}

impl Thief {
    /// Knows what the provider of a lease knows.
    pub(super) async fn join(scene: &Scene, lease: &str) -> Self {
        let launch = Launch::read(&fs::read(scene.folder(lease).join("launch")).unwrap()).unwrap();
        let status = scene.run(r#"printf '\0\0\0\10"status"' | nc 127.0.0.1 2207 | tail -c +5"#).await;
        let Ok(agent::Answer::Status { record: Some(signed), .. }) = serde_json::from_str(&status) else {
            panic!("the machine has no key record: {status}");
        };
        Self::with(&scene.net, launch, signed.record).await
    }

    /// Joins through the network's first node.
    pub(super) async fn with(net: &Devnet, launch: Launch, record: KeyRecord) -> Self {
        let mut config = P2pConfig::new(Keypair::generate_ed25519(), net.deployment.domain());
        config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
        let hub = net.nodes()[0].status().await.unwrap().listen;
        config.bootstrap = hub.iter().map(|address| address.parse().unwrap()).collect();
        let stop = CancellationToken::new();
        let (p2p, mut inbound) = sublet_p2p::spawn(config, stop.clone()).await.unwrap();
        tokio::spawn(async move { while inbound.recv().await.is_some() {} });
        Self { p2p, launch, record, key: SecretKey::generate(&mut rand::rng()), _stop: stop.drop_guard() }
    }

    pub(super) async fn ask(&self, holder: usize, request: &peer::Request) -> peer::Answer {
        let node = B256::from(self.record.quorum.holders[holder].node.0);
        let find = async || {
            Ok(self.p2p.request(node, Vec::new(), TradeRequest::Access { lease: B256::ZERO }).await.ok())
        };
        until("the holder is not found", SOON, find).await.unwrap();
        let mut stream = self.p2p.open_migration(node).await.unwrap();
        assert_eq!(exchange::<Reply>(&mut stream, &Inquiry::Confidential).await, Reply::Noted);
        exchange(&mut stream, request).await
    }

    /// A request that a holder grants once.
    pub(super) async fn release(&self, holder: usize) -> peer::Request {
        self.release_of(holder, &self.launch, &self.launch).await
    }

    /// A request of a machine that was launched with one document, and shows the same or another.
    pub(super) async fn release_of(&self, holder: usize, launched: &Launch, shown: &Launch) -> peer::Request {
        let peer::Answer::Challenge { nonce, .. } = self.ask(holder, &peer::Request::Challenge).await else {
            panic!("no challenge");
        };
        let (lease, manifest, share_key) = (Digest::default(), Digest::default(), self.key.public());
        let claims = Claims {
            nonce,
            lease,
            manifest,
            share_key,
            disk: DiskState::Locked,
            host_key: None,
            started: None,
        };
        let measurement = self.launch.images.emulated.unwrap().with_vcpus(1).unwrap();
        let report =
            emulated::Platform::new(measurement, launched.digest()).report(&claims.report_data()).unwrap();
        let evidence =
            Evidence { tee: Tee::SevSnp, endorsements: emulated::endorsements(&report.0).unwrap(), report };
        let (launch, envelope) = (shown.clone(), self.record.envelopes[holder].clone());
        peer::Request::Release(Box::new(Release {
            launch,
            envelope,
            attested: Attested { claims, evidence },
        }))
    }

    pub(super) async fn disk_key(&self) -> DiskKey {
        let mut assembly = Assembly::new(self.record.clone());
        for holder in 0..usize::from(self.record.quorum.threshold) {
            assert!(assembly.key().unwrap().is_none());
            let peer::Answer::Share(share) = self.ask(holder, &self.release(holder).await).await else {
                panic!("no share");
            };
            assembly.add(holder, &share, &self.key).unwrap();
        }
        assembly.key().unwrap().unwrap()
    }
}
