//! How validators get workers' reports: they open the agent's port, where the host's node takes one nonce and nothing else.

use std::{io, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::backend::Backend;
use sublet_attestation::{Digest, agent::MAX_MESSAGE_BYTES, peer};
use sublet_core::moves::{read_up_to, write_message};
use sublet_market::clean_text;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    sync::Semaphore,
    time::timeout,
};

use super::{
    ConfidentialError,
    endorser::Endorser,
    sealed::SealedWorker,
    wire::{Guest as _, Hosted},
};

/// Reports that are asked of this host's workers at a time. An agent drops connections beyond 32, of which holders may have 16.
const AT_ONCE: usize = 12;
/// What a validator waits for all tests of a worker.
const VISIT_LIMIT: Duration = Duration::from_secs(60);

/// Both ends.
pub(crate) struct WorkerReports {
    endorser: Arc<Endorser>,
    trusts_emulated: bool,
    /// It is fair and clients are bounded, so nobody's request starves.
    turns: Semaphore,
}

impl WorkerReports {
    pub(super) fn new(endorser: Arc<Endorser>, trusts_emulated: bool) -> Self {
        Self { endorser, trusts_emulated, turns: Semaphore::new(AT_ONCE) }
    }

    /// As a host: answers a client's nonce.
    pub(crate) async fn show(
        &self,
        backend: &dyn Backend,
        machine: B256,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
    ) {
        let visit = async {
            let mut nonce = Digest::default();
            stream.read_exact(&mut nonce.0).await?;
            let turn = self.turns.acquire().await;
            let attested = Hosted { backend, endorser: &self.endorser, machine }.attest(nonce).await;
            drop(turn);
            let answer = match attested {
                Ok(attested) => peer::Answer::Worker(Box::new(attested)),
                Err(error) => peer::Answer::Refused(error.to_string()),
            };
            write_message(&mut stream, &answer).await?;
            stream.shutdown().await
        };
        // The client sees how it ended.
        let _ = timeout(VISIT_LIMIT, visit).await;
    }

    /// As a validator: verifies the answer to a fresh nonce. The caller bounds the time.
    pub(crate) async fn check(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        (sealed, machine): (&SealedWorker, B256),
        nonce: Digest,
        now: u64,
    ) -> Result<(), ConfidentialError> {
        let lost = |error: io::Error| ConfidentialError::Unreachable(clean_text(&error.to_string()));
        stream.write_all(&nonce.0).await.map_err(lost)?;
        stream.flush().await.map_err(lost)?;
        match read_up_to(&mut stream, MAX_MESSAGE_BYTES).await.map_err(lost)? {
            peer::Answer::Worker(attested) => {
                sealed.verify(machine, &attested, nonce, self.trusts_emulated, now)
            }
            peer::Answer::Refused(why) => Err(ConfidentialError::Declined(clean_text(&why))),
            _ => Err(ConfidentialError::Unexpected),
        }
    }
}
