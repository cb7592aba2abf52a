//! Carries a machine's reports to its key holders, and their shares back. Whoever does that learns nothing.

use futures::{StreamExt as _, stream::FuturesUnordered};
use sublet_attestation::{
    DiskState, Holder, KeyRecord, Launch, Release, Sealed, SignedRecord,
    agent::{self, WorkerRequest},
    peer::{self, Seat},
};

use super::{ConfidentialError, holding::Holding, peer_ids::peer_of, wire::Guest};

pub(super) struct Courier<'a> {
    pub(super) guest: &'a dyn Guest,
    pub(super) holding: &'a Holding,
    pub(super) launch: &'a Launch,
    /// For the worker of an application.
    pub(super) seat: Option<Seat>,
}

impl Courier<'_> {
    /// Brings the key of the machine's disk.
    pub(super) async fn unlock(&self, signed: &SignedRecord) -> Result<(), ConfidentialError> {
        let endorsements = self.guest.endorse(signed.tee, &signed.report).await?;
        let request = |place, share| agent::Request::Unlock {
            endorsements: endorsements.clone(),
            shares: vec![(place, share)],
        };
        self.bring("disk", &signed.record, request).await
    }

    /// Brings the key of a worker's artifacts.
    pub(super) async fn unlock_artifacts(&self, record: &KeyRecord) -> Result<(), ConfidentialError> {
        let request = |place, share| {
            agent::Request::Worker(WorkerRequest::Share { record: Box::new(record.clone()), place, share })
        };
        self.bring("workload", record, request).await
    }

    /// Asks all holders at once, and stops with the share that completes the key. So holders that are down delay nothing.
    async fn bring(
        &self,
        what: &'static str,
        record: &KeyRecord,
        request: impl Fn(u8, Sealed) -> agent::Request,
    ) -> Result<(), ConfidentialError> {
        // The record is the machine's own claim: it must not make this node dial without bounds.
        record.quorum.check()?;
        let places = (0..=u8::MAX).zip(record.quorum.holders.iter().zip(&record.envelopes));
        let mut releases: FuturesUnordered<_> = places
            .map(|(at, (holder, envelope))| async move { (at, holder, self.release(holder, envelope).await) })
            .collect();
        let mut got = 0;
        let mut reasons = Vec::new();
        while let Some((at, holder, share)) = releases.next().await {
            let why = match share {
                Ok(share) => match self.guest.ask(request(at, share)).await? {
                    agent::Answer::Shares { disk: DiskState::Damaged, .. } => {
                        return Err(ConfidentialError::Damaged);
                    }
                    agent::Answer::Shares { disk, .. } if disk != DiskState::Locked => return Ok(()),
                    agent::Answer::Shares { wrong, .. } if wrong.is_empty() => {
                        got += 1;
                        continue;
                    }
                    agent::Answer::Shares { .. } => "it sent a wrong share".to_owned(),
                    _ => return Err(ConfidentialError::Unexpected),
                },
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{}: {why}", peer_of(holder.node)));
        }
        reasons.sort();
        Err(ConfidentialError::Locked { what, got, needed: record.quorum.threshold, why: reasons.join("; ") })
    }

    async fn release(&self, holder: &Holder, envelope: &Sealed) -> Result<Sealed, ConfidentialError> {
        let (_, nonce) = self.holding.challenge(holder.node).await?;
        let attested = self.guest.attest(nonce).await?;
        let release = Box::new(Release { launch: self.launch.clone(), envelope: envelope.clone(), attested });
        let request = match self.seat {
            Some(seat) => peer::Request::WorkerRelease(release, seat),
            None => peer::Request::Release(release),
        };
        match self.holding.ask(holder.node, &request).await? {
            peer::Answer::Share(share) => Ok(share),
            _ => Err(ConfidentialError::Unexpected),
        }
    }
}
