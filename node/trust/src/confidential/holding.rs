//! This node as a key holder, and its way to other holders.

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use futures::future::join_all;
use parking_lot::Mutex;
use ring::hmac;
use sublet_attestation::{
    Digest, Holder, KeyHolder, MAX_HOLDERS, PublicKey, Quorum, Release, Sealed, SecretKey, Trust, Verified,
    peer::{self, Seat},
};
use sublet_base::home::{Home, read_key};
use sublet_chain::ChainError;
use sublet_core::Core;
use sublet_infra::confidential::KeyHolders;

use super::{
    ConfidentialError, ConfidentialSettings,
    peer_ids::{node_of, peer_of},
    sealed::SealScope,
    wire::ask_peer,
};

/// For a holder to be found and to answer.
const HOLDER_LIMIT: Duration = Duration::from_secs(20);
/// Keeps the holder's key apart from every other use of the node key.
const KEY_PURPOSE: &[u8] = b"sublet key holder 1";

pub(super) struct Holding {
    core: Arc<Core>,
    home: Home,
    trust: Trust,
    for_others: bool,
    /// Made at its first use.
    holder: Mutex<Option<KeyHolder>>,
}

impl Holding {
    pub(super) fn new(core: Arc<Core>, home: Home, settings: &ConfidentialSettings) -> Self {
        Self {
            core,
            home,
            trust: settings.trust.clone(),
            for_others: settings.hold_keys,
            holder: Mutex::default(),
        }
    }

    /// Answers the node `from` as a holder.
    pub(super) async fn answer(
        &self,
        from: B256,
        request: &peer::Request,
    ) -> Result<peer::Answer, ConfidentialError> {
        if !self.for_others && from != self.core.node {
            return Err(ConfidentialError::HoldsNone);
        }
        let (release, seat) = match request {
            peer::Request::Release(release) => (release, None),
            peer::Request::WorkerRelease(release, seat) => (release, Some(*seat)),
            _ => {
                return self.with_holder(|holder| peer::Answer::Challenge {
                    key: holder.public(),
                    nonce: holder.challenge(self.core.now(), &mut rand::rng()),
                });
            }
        };
        let launch = release.launch.digest();
        let lease = release.attested.claims.lease;
        let released = self.release(release, seat).await;
        let (share, Verified { measurement, emulated, .. }) = released
            .inspect_err(|error| tracing::debug!(%launch, %lease, %error, "kept a share of a key"))?;
        tracing::info!(%launch, %lease, %measurement, emulated, "released a share of a key");
        Ok(peer::Answer::Share(share))
    }

    /// The report comes first, so that only real machines make this node ask its chain.
    async fn release(
        &self,
        release: &Release,
        seat: Option<Seat>,
    ) -> Result<(Sealed, Verified), ConfidentialError> {
        let released = self.with_holder(|holder| {
            holder.release(release, &self.trust, self.core.now(), &mut rand::rng())
        })??;
        if release.launch.workload.is_some() {
            Box::pin(self.check_seat(release, seat.ok_or(ConfidentialError::NotAssigned)?)).await?;
        }
        Ok(released)
    }

    /// A worker gets shares only while its application assigns it to that seat, and only in a boot that its host has recorded.
    async fn check_seat(&self, release: &Release, seat: Seat) -> Result<(), ConfidentialError> {
        // The error may name this node's endpoint, which is not for peers.
        let unread = |error: ChainError| {
            tracing::debug!(%error, "cannot look a worker up");
            ConfidentialError::ApplicationUnread
        };
        let chain = &self.core.chain;
        let host = Address::from(seat.host.0);
        let application = chain.infra().application(seat.application.0.into()).await.map_err(unread)?;
        let launch = release.launch.digest().0.into();
        let key = release.attested.claims.share_key.0.0.into();
        if !application.is_release_recorded(host, seat.number, launch, key).await.map_err(unread)? {
            return Err(ConfidentialError::NotRecorded);
        }
        let (epoch, workers) = application.current().await.map_err(unread)?;
        let document = application.specification(epoch.version).await.map_err(unread)?;
        let groups =
            document.map(|it| SealScope(chain.domain(), application.address).read(&it)).unwrap_or_default();
        let worker = workers.iter().find(|worker| (worker.host, worker.seat) == (host, seat.number));
        match worker.and_then(|worker| groups.get(usize::from(worker.group))) {
            Some(Ok(Some(sealed))) if sealed.seal.launch == release.launch => Ok(()),
            _ => Err(ConfidentialError::NotAssigned),
        }
    }

    fn with_holder<T>(&self, work: impl FnOnce(&mut KeyHolder) -> T) -> Result<T, ConfidentialError> {
        match &mut *self.holder.lock() {
            Some(holder) => Ok(work(holder)),
            none => Ok(work(none.insert(KeyHolder::new(self.secret_key()?, &mut rand::rng())))),
        }
    }

    /// It follows from the node key, so a home's backup has it.
    fn secret_key(&self) -> Result<SecretKey, ConfidentialError> {
        Ok(SecretKey::derive(hmac::sign(&self.node_secret()?, KEY_PURPOSE).as_ref()))
    }

    /// Each use begins its input with a purpose of its own.
    pub(super) fn node_secret(&self) -> Result<hmac::Key, ConfidentialError> {
        let seed = read_key(&self.home.node_key(), "node key").map_err(|_| ConfidentialError::NodeKey)?;
        Ok(hmac::Key::new(hmac::HMAC_SHA256, seed.as_ref()))
    }

    /// Asks a holder, which may be this node.
    pub(super) async fn ask(
        &self,
        holder: Digest,
        request: &peer::Request,
    ) -> Result<peer::Answer, ConfidentialError> {
        let node = B256::from(holder.0);
        if node == self.core.node {
            return self.answer(node, request).await;
        }
        let answer = tokio::time::timeout(HOLDER_LIMIT, ask_peer(&self.core, node, request)).await;
        answer.map_err(|_| {
            ConfidentialError::Unreachable(format!("no answer within {} s", HOLDER_LIMIT.as_secs()))
        })?
    }

    /// A holder's key, and a nonce of it.
    pub(super) async fn challenge(&self, holder: Digest) -> Result<(PublicKey, Digest), ConfidentialError> {
        match self.ask(holder, &peer::Request::Challenge).await? {
            peer::Answer::Challenge { key, nonce } => Ok((key, nonce)),
            _ => Err(ConfidentialError::Unexpected),
        }
    }

    /// The peer ids of the holders that do not answer with their keys.
    pub(super) async fn absent(&self, quorum: &Quorum) -> Vec<String> {
        let holders = quorum.holders.iter().take(MAX_HOLDERS);
        let answers = join_all(holders.clone().map(|holder| self.challenge(holder.node))).await;
        let absent = holders
            .zip(answers)
            .filter(|(holder, answer)| !matches!(answer, Ok((key, _)) if *key == holder.key));
        absent.map(|(holder, _)| peer_of(holder.node)).collect()
    }

    /// Asks each holder for its key. The connection authenticates the answer, and shows that the holder is willing. Holders
    /// whose keys are `known` may be down, as long as enough others answer.
    pub(super) async fn quorum(
        &self,
        wanted: &KeyHolders,
        known: &[Holder],
    ) -> Result<Quorum, ConfidentialError> {
        let mut nodes = wanted.peers.iter().map(|given| node_of(given)).collect::<Result<Vec<_>, _>>()?;
        if nodes.is_empty() {
            nodes.push(self.core.node.0.into());
        }
        Quorum::check_size(wanted.needed(), nodes.len())?;
        let answers = join_all(nodes.iter().map(|node| self.challenge(*node))).await;
        let are_enough = answers.iter().flatten().count() >= wanted.needed().into();
        let holders = nodes.into_iter().zip(answers).map(|(node, answer)| match answer {
            Ok((key, _)) => Ok(Holder { node, key }),
            Err(error) => {
                let holder = known.iter().find(|holder| are_enough && holder.node == node).copied();
                holder
                    .ok_or_else(|| ConfidentialError::Holder { peer: peer_of(node), why: error.to_string() })
            }
        });
        let quorum = Quorum { threshold: wanted.needed(), holders: holders.collect::<Result<_, _>>()? };
        quorum.check()?;
        Ok(quorum)
    }
}
