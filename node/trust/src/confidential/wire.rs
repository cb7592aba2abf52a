//! Requests to peers and to guests' agents.

use std::{io, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{Connection, backend::Backend};
use sublet_attestation::{
    Attested, Blob, Digest, DiskState, Endorsements, Evidence, SignedRecord, Tee,
    agent::{self, MAX_MESSAGE_BYTES},
    peer,
};
use sublet_core::{
    Core,
    moves::{ANSWER_LIMIT, inquire, read_up_to, write_message},
};
use sublet_market::{
    clean_text,
    inquiry::{Inquiry, Reply},
};
use sublet_p2p::TunnelStream;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use super::{ConfidentialError, endorser::Endorser};

/// For an agent, which may verify a certificate chain on an emulated processor. It is below what a buyer waits for its provider.
const AGENT_LIMIT: Duration = Duration::from_secs(20);
/// For each part of an artifact, and for its end: the guest may be flushing gigabytes to its disk.
const UPLOAD_LIMIT: Duration = Duration::from_secs(300);
/// Whoever has announced a request has it ready.
const REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// Takes the request that follows [`Inquiry::Confidential`].
pub(super) async fn accept(stream: &mut TunnelStream) -> Option<peer::Request> {
    let request = async {
        write_message(stream, &Reply::Noted).await?;
        read_up_to(stream, MAX_MESSAGE_BYTES).await
    };
    timeout(REQUEST_LIMIT, request).await.ok()?.ok()
}

/// Asks another node. Its refusal is an error.
pub(super) async fn ask_peer(
    core: &Core,
    node: B256,
    request: &peer::Request,
) -> Result<peer::Answer, ConfidentialError> {
    let lost = |why: &dyn std::fmt::Display| ConfidentialError::Unreachable(why.to_string());
    let (reply, mut stream) = Box::pin(inquire(core, node, B256::ZERO, &Inquiry::Confidential))
        .await
        .map_err(|error| lost(&error))?;
    if reply != Reply::Noted {
        return Err(ConfidentialError::Declined(reply.to_string()));
    }
    let answer = async {
        write_message(&mut stream, request).await?;
        read_up_to(&mut stream, MAX_MESSAGE_BYTES).await
    };
    let answer = timeout(ANSWER_LIMIT, answer).await.map_err(|_| lost(&"the node does not answer"))?;
    match answer.map_err(|error| lost(&clean_text(&error.to_string())))? {
        peer::Answer::Refused(why) => Err(ConfidentialError::Declined(clean_text(&why))),
        answer => Ok(answer),
    }
}

/// The agent's failure is an error.
fn succeeded(answer: agent::Answer) -> Result<agent::Answer, ConfidentialError> {
    match answer {
        agent::Answer::Failed(why) => {
            Err(ConfidentialError::Declined(format!("the machine says: {}", clean_text(&why))))
        }
        answer => Ok(answer),
    }
}

/// A confidential machine, as its provider or its buyer reaches it.
#[async_trait]
pub(super) trait Guest: Sync {
    async fn exchange(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError>;

    /// The certificates for one of its reports.
    async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError>;

    async fn ask(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError> {
        succeeded(self.exchange(request).await?)
    }

    /// Not attested.
    async fn status(&self) -> Result<(DiskState, Option<Box<SignedRecord>>), ConfidentialError> {
        match self.ask(agent::Request::Status).await? {
            agent::Answer::Status { disk, record } => Ok((disk, record)),
            _ => Err(ConfidentialError::Unexpected),
        }
    }

    /// Its answer to a nonce, not yet verified.
    async fn attest(&self, nonce: Digest) -> Result<Attested, ConfidentialError> {
        let agent::Answer::Report { claims, tee, report } =
            self.ask(agent::Request::Attest { nonce }).await?
        else {
            return Err(ConfidentialError::Unexpected);
        };
        let endorsements = self.endorse(tee, &report).await?;
        Ok(Attested { claims, evidence: Evidence { tee, report, endorsements } })
    }
}

/// A rented machine, through its provider's node.
pub(super) struct Rented<'a> {
    pub(super) core: &'a Core,
    pub(super) provider: B256,
    pub(super) lease: B256,
}

#[async_trait]
impl Guest for Rented<'_> {
    async fn exchange(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError> {
        let request = peer::Request::Agent { lease: self.lease.0.into(), request };
        match ask_peer(self.core, self.provider, &request).await? {
            peer::Answer::Agent(answer) => Ok(answer),
            _ => Err(ConfidentialError::Unexpected),
        }
    }

    async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError> {
        let request = peer::Request::Endorse { lease: self.lease.0.into(), tee, report: report.clone() };
        match ask_peer(self.core, self.provider, &request).await? {
            peer::Answer::Endorsements(endorsements) => Ok(endorsements),
            _ => Err(ConfidentialError::Unexpected),
        }
    }
}

/// A machine on this host.
pub(super) struct Hosted<'a> {
    pub(super) backend: &'a dyn Backend,
    pub(super) endorser: &'a Endorser,
    pub(super) machine: B256,
}

impl Hosted<'_> {
    async fn send(&self, request: &agent::Request) -> io::Result<Connection> {
        let mut stream = self.backend.connect(self.machine, agent::PORT).await.map_err(io::Error::other)?;
        write_message(&mut stream, request).await.map(|()| stream)
    }

    /// Gives a worker one of its encrypted artifacts.
    pub(super) async fn upload(
        &self,
        name: &str,
        mut file: impl AsyncRead + Unpin,
    ) -> Result<(), ConfidentialError> {
        let request = agent::Request::Worker(agent::WorkerRequest::Artifact(name.to_owned()));
        let mut stream = within(AGENT_LIMIT, self.send(&request)).await?;
        let mut part = vec![0; MAX_MESSAGE_BYTES as usize];
        loop {
            let next = async {
                let count = file.read(&mut part).await?;
                stream.write_u32(count.try_into().map_err(io::Error::other)?).await?;
                stream.write_all(part.get(..count).unwrap_or_default()).await?;
                stream.flush().await.map(|()| count)
            };
            if within(UPLOAD_LIMIT, next).await? == 0 {
                return succeeded(within(UPLOAD_LIMIT, read_up_to(&mut stream, MAX_MESSAGE_BYTES)).await?)
                    .map(drop);
            }
        }
    }
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, ConfidentialError> {
    timeout(limit, step).await.unwrap_or_else(|elapsed| Err(elapsed.into())).map_err(|error| {
        let why = clean_text(&error.to_string());
        ConfidentialError::Unreachable(format!("the machine's agent does not answer: {why}"))
    })
}

#[async_trait]
impl Guest for Hosted<'_> {
    async fn exchange(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError> {
        within(AGENT_LIMIT, async { read_up_to(&mut self.send(&request).await?, MAX_MESSAGE_BYTES).await })
            .await
    }

    async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError> {
        self.endorser.endorse(tee, report).await
    }
}
