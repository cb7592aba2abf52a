//! Carries a locked machine's reports to its key holders, and their shares back. Whoever does that learns nothing.

use futures::{StreamExt as _, stream::FuturesUnordered};
use sublet_attestation::{DiskState, Holder, Launch, Release, Sealed, SignedRecord, agent, peer};

use super::{
    ConfidentialError,
    holding::{Holding, peer_of},
    wire::Guest,
};

/// Asks all holders at once, and stops with the share that unlocks the disk. So holders that are down delay nothing.
pub(super) async fn unlock(
    guest: &dyn Guest,
    holding: &Holding,
    launch: &Launch,
    signed: &SignedRecord,
) -> Result<(), ConfidentialError> {
    let record = &signed.record;
    // The record is the machine's word: it must not make this node dial without bounds.
    record.quorum.check()?;
    let endorsements = guest.endorse(signed.tee, &signed.report).await?;
    let places = (0..=u8::MAX).zip(record.quorum.holders.iter().zip(&record.envelopes));
    let mut releases: FuturesUnordered<_> = places
        .map(|(at, (holder, envelope))| async move {
            (at, holder, release(guest, holding, launch, holder, envelope).await)
        })
        .collect();
    let (mut got, mut reasons) = (0, Vec::new());
    while let Some((at, holder, share)) = releases.next().await {
        let why = match share {
            Ok(share) => {
                let request =
                    agent::Request::Unlock { endorsements: endorsements.clone(), shares: vec![(at, share)] };
                match guest.ask(request).await? {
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
                }
            }
            Err(error) => error.to_string(),
        };
        reasons.push(format!("{}: {why}", peer_of(holder.node)));
    }
    reasons.sort();
    Err(ConfidentialError::Locked { got, needed: record.quorum.threshold, why: reasons.join("; ") })
}

async fn release(
    guest: &dyn Guest,
    holding: &Holding,
    launch: &Launch,
    holder: &Holder,
    envelope: &Sealed,
) -> Result<Sealed, ConfidentialError> {
    let (_, nonce) = holding.challenge(holder.node).await?;
    let release =
        Release { launch: launch.clone(), envelope: envelope.clone(), attested: guest.attest(nonce).await? };
    match holding.ask(holder.node, &peer::Request::Release(Box::new(release))).await? {
        peer::Answer::Share(share) => Ok(share),
        _ => Err(ConfidentialError::Unexpected),
    }
}
