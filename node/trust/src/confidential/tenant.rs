//! The buyer's part once a machine runs: no login and no secret before its report is verified.
//!
//! The attested host key is pinned. It lives on the encrypted disk, which only verified machines open, so later logins need no
//! further report.

use std::sync::Arc;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use sublet_attestation::{Digest, DiskState, Launch, Verified};
use sublet_base::{home::Home, ssh::quoted};
use sublet_buyer::{Buyer, hooks::Unusable};
use sublet_core::{Core, EngineError, incidents::DISK_REPLACED, random};
use sublet_infra::confidential::KeyHolders;
use sublet_market::Access;
use sublet_store::{Purchase, Store, StoreError};

use super::{
    ConfidentialError, ConfidentialSettings,
    holder_watch::HolderWatch,
    holding::Holding,
    launch_of,
    peer_ids::{named, node_of},
    set_up, snapshots,
    unlock::Courier,
    wire::{Guest as _, Rented},
};

/// Rents confidential machines.
pub struct Tenant {
    pub(super) core: Arc<Core>,
    pub(super) home: Home,
    pub(super) holding: Arc<Holding>,
    pub(super) watch: HolderWatch,
    pub(super) settings: ConfidentialSettings,
}

/// The newest verification of a disk's machine.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Attestation {
    /// The lease under which it ran.
    pub lease: B256,
    /// Chain time.
    pub at: u64,
    /// What its report said.
    pub report: Verified,
    /// The ssh host key that the report bound.
    pub host_key: String,
    /// The hash of the disk's header, as the machine stated it. Another one calls for a new report.
    header: Digest,
}

impl Attestation {
    fn key(launch: &Launch) -> String {
        format!("attestation_{}", launch.digest())
    }

    fn of_disk(store: &Store, launch: &Launch) -> Result<Option<Self>, StoreError> {
        store.meta(&Self::key(launch))
    }

    /// That of a purchase's machine, if it is confidential and was verified.
    pub fn of(store: &Store, purchase: &Purchase) -> Result<Option<Self>, StoreError> {
        launch_of(&purchase.manifest).map_or(Ok(None), |launch| Self::of_disk(store, &launch))
    }
}

/// Why a machine is not admitted: its own state, or a fault of this node.
enum Stop {
    Machine(ConfidentialError),
    Node(EngineError),
}

impl<E: Into<EngineError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Node(error.into())
    }
}

impl Tenant {
    /// The provider's address of a machine with the attested host key in the place of the one that it names.
    pub(super) async fn admit(
        &self,
        buyer: &Buyer,
        purchase: &Purchase,
        launch: &Launch,
        provider: B256,
        access: Access,
    ) -> Result<Access, Unusable> {
        let guest = Rented { core: &self.core, provider, lease: purchase.id };
        // A disk with data on it is never given up for what may be this node's clock or settings.
        let has_data = purchase.reached || purchase.adopted || purchase.manifest.disk_of.is_some();
        match self.pin(buyer, purchase, launch, &guest, &access).await {
            Ok(host_key) => Ok(Access { host_key, ..access }),
            Err(Stop::Machine(error)) => Err(match error {
                ConfidentialError::Refused(_) | ConfidentialError::Another(_) if !has_data => {
                    Unusable::Rejected(error.to_string())
                }
                ConfidentialError::Declined(_) if !has_data => Unusable::NotYet(error.to_string()),
                ConfidentialError::Opening | ConfidentialError::Unreachable(_) => {
                    Unusable::NotYet(error.to_string())
                }
                _ => Unusable::Locked(error.to_string()),
            }),
            Err(Stop::Node(error)) if has_data => Err(Unusable::Locked(error.to_string())),
            Err(Stop::Node(error)) => Err(Unusable::NotYet(error.to_string())),
        }
    }

    /// The machine's host key. A machine that is new to this node is verified first, and then gets its secrets.
    async fn pin(
        &self,
        buyer: &Buyer,
        purchase: &Purchase,
        launch: &Launch,
        guest: &Rented<'_>,
        access: &Access,
    ) -> Result<String, Stop> {
        let earlier = Attestation::of_disk(&self.core.store, launch)?;
        let pinned = earlier.as_ref().filter(|earlier| earlier.lease == purchase.id);
        let header = match (self.open(guest, launch).await, pinned) {
            (Ok(header), Some(pinned)) if header == pinned.header => return Ok(pinned.host_key.clone()),
            (Ok(header), _) => header,
            // Its tenant may have ended the agent. The pinned key protects the login all the same.
            (Err(ConfidentialError::Unreachable(_) | ConfidentialError::Declined(_)), Some(pinned)) => {
                return Ok(pinned.host_key.clone());
            }
            // Each holder has given its reason.
            (Err(error @ ConfidentialError::Locked { .. }), Some(_)) => return Err(Stop::Machine(error)),
            // A wrong machine is named as that, whatever it says of its disk.
            (Err(error), _) => {
                self.verify(purchase, launch, guest).await?;
                return Err(Stop::Machine(error));
            }
        };
        let (report, host_key) = self.verify(purchase, launch, guest).await?;
        let host_key = host_key.ok_or(Stop::Machine(ConfidentialError::Opening))?;
        let access = Access { host_key: host_key.clone(), ..access.clone() };
        access.check().map_err(EngineError::input)?;
        if earlier.is_some_and(|earlier| earlier.host_key != host_key) {
            let what = format!("{}: its provider has replaced its disk with an empty one", purchase.called());
            self.core.raise_anew(
                DISK_REPLACED,
                purchase.id,
                what,
                format!("sublet lease reject {}", purchase.id),
            )?;
        }
        if let Some(script) = set_up::script(&purchase.policy.withheld) {
            buyer.connections.guest_at(purchase.id, access.clone()).run(&script).await?;
        }
        let attestation = Attestation { lease: purchase.id, at: self.core.now(), report, host_key, header };
        self.core.store.put_meta(&Attestation::key(launch), &attestation)?;
        Ok(attestation.host_key)
    }

    /// The hash of the header of a disk that is open. A locked one gets its shares.
    async fn open(&self, guest: &Rented<'_>, launch: &Launch) -> Result<Digest, ConfidentialError> {
        match guest.status().await? {
            (DiskState::Open, Some(signed)) => {
                self.watch.poll(&self.holding, guest.lease, signed.record.quorum);
                Ok(signed.record.header)
            }
            (DiskState::Locked, Some(signed)) => {
                Courier { guest, holding: &self.holding, launch, seat: None }.unlock(&signed).await?;
                Err(ConfidentialError::Opening)
            }
            (DiskState::Damaged, _) => Err(ConfidentialError::Damaged),
            _ => Err(ConfidentialError::Opening),
        }
    }

    /// Verifies a fresh report, and gives the host key that it binds.
    async fn verify(
        &self,
        purchase: &Purchase,
        launch: &Launch,
        guest: &Rented<'_>,
    ) -> Result<(Verified, Option<String>), Stop> {
        let nonce = random::<32>()?.into();
        let attested = guest.attest(nonce).await.map_err(Stop::Machine)?;
        let report = attested.verify(launch, nonce, &self.settings.trust, self.core.now());
        let report = report.map_err(|refusal| Stop::Machine(refusal.into()))?;
        let claims = attested.claims;
        if claims.lease.0 != purchase.id.0 {
            return Err(Stop::Machine(ConfidentialError::Another("lease")));
        }
        // The manifest of an adopted lease is lost.
        if !purchase.adopted && claims.manifest.0 != purchase.spec.manifest.0 {
            return Err(Stop::Machine(ConfidentialError::Another("manifest")));
        }
        Ok((report, claims.host_key))
    }

    fn running<'a>(
        &'a self,
        buyer: &Buyer,
        lease: B256,
    ) -> Result<(Purchase, Launch, Rented<'a>), EngineError> {
        let (purchase, provider) = buyer.purchases.running(lease)?;
        let launch = launch_of(&purchase.manifest).ok_or(ConfidentialError::NotConfidential { lease })?;
        Ok((purchase, launch, Rented { core: &self.core, provider, lease }))
    }

    /// Verifies a fresh report of a running machine. Also gives the key holders that the machine names.
    pub async fn attest(&self, buyer: &Buyer, lease: B256) -> Result<(Attestation, KeyHolders), EngineError> {
        let (purchase, launch, guest) = self.running(buyer, lease)?;
        let (report, host_key) =
            self.verify(&purchase, &launch, &guest).await.map_err(|stop| match stop {
                Stop::Machine(error) => error.into(),
                Stop::Node(error) => error,
            })?;
        self.open(&guest, &launch).await?;
        let pinned = Attestation::of_disk(&self.core.store, &launch)?.ok_or(ConfidentialError::Opening)?;
        if host_key.as_ref() != Some(&pinned.host_key) {
            return Err(ConfidentialError::Another("host key").into());
        }
        let signed = guest.status().await?.1.ok_or(ConfidentialError::Unexpected)?;
        let endorsements = guest.endorse(signed.tee, &signed.report).await?;
        signed.verify(&launch, endorsements, &self.settings.trust).map_err(ConfidentialError::from)?;
        let attestation = Attestation { at: self.core.now(), report, ..pinned };
        self.core.store.put_meta(&Attestation::key(&launch), &attestation)?;
        Ok((attestation, named(&signed.record.quorum)))
    }

    /// The open leases whose key holders do not all answer, with the words for that.
    pub fn absent_holders(&self) -> Result<Vec<(B256, String)>, StoreError> {
        let mut all = Vec::new();
        for (lease, what) in self.watch.findings() {
            let purchase = self.core.store.get::<Purchase>(lease.as_slice())?;
            all.extend(purchase.map(|purchase| (lease, format!("{}: {what}", purchase.called()))));
        }
        Ok(all)
    }

    /// Refuses to close an open disk, or to go back to former holders, while too few of them answer.
    pub(super) async fn check_reopens(
        &self,
        buyer: &Buyer,
        lease: B256,
        snapshot: Option<&str>,
    ) -> Result<(), EngineError> {
        let (_, launch, guest) = self.running(buyer, lease)?;
        let former = match snapshot {
            Some(name) => snapshots::former_holders(buyer, lease, &launch, name).await?,
            None => None,
        };
        let (quorum, refusal): (_, fn(String) -> ConfidentialError) = match (former, guest.status().await) {
            (Some(quorum), _) => (quorum, ConfidentialError::FormerHolders),
            (None, Ok((DiskState::Open, Some(signed)))) => {
                (signed.record.quorum, ConfidentialError::HoldersDown)
            }
            _ => return Ok(()),
        };
        let absent = self.holding.absent(&quorum).await;
        if quorum.holders.len().saturating_sub(absent.len()) < quorum.threshold.into() {
            return Err(refusal(absent.join(", ")).into());
        }
        Ok(())
    }

    /// Has a running machine split its disk's key among other holders. The former ones need not answer.
    pub async fn replace_holders(
        &self,
        buyer: &Buyer,
        lease: B256,
        wanted: KeyHolders,
    ) -> Result<(), EngineError> {
        let (_, launch, guest) = self.running(buyer, lease)?;
        if wanted.peers.iter().any(|peer| node_of(peer).is_ok_and(|node| node.0 == guest.provider.0)) {
            return Err(ConfidentialError::ProviderHolds.into());
        }
        self.open(&guest, &launch).await?;
        let quorum = self.holding.quorum(&wanted, &[]).await?;
        let former = guest.status().await?.1.ok_or(ConfidentialError::Unexpected)?.record.quorum;
        snapshots::note_holders(buyer, lease, &launch, &former).await?;
        let quorum = quoted(&serde_json::to_string(&quorum).map_err(EngineError::input)?);
        buyer
            .connections
            .run_script(lease, &format!("echo {quorum} | /usr/sbin/sublet-guest reshare\n"))
            .await?;
        // A successor gets the same holders.
        buyer.purchases.update(lease, |purchase| purchase.policy.key_holders = Some(wanted))
    }
}
