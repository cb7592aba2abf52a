//! Requests to peers and to guests' agents.

use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::backend::Backend;
use sublet_attestation::{
    Attested, Blob, Digest, DiskState, Endorsements, Evidence, SignedRecord, Tee,
    agent::{self, MAX_MESSAGE_BYTES},
    peer,
};
use sublet_market::{
    clean_text,
    inquiry::{Inquiry, Reply},
};
use sublet_p2p::TunnelStream;
use tokio::time::timeout;

use super::ConfidentialError;
use crate::{
    Core,
    moves::{ANSWER_LIMIT, inquire, read_up_to, write_message},
};

/// For an agent, which may verify a certificate chain on an emulated processor. It is below what a buyer waits for its provider.
const AGENT_LIMIT: Duration = Duration::from_secs(20);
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

/// Asks the agent of a machine on this host.
pub(super) async fn ask_agent(
    backend: &dyn Backend,
    machine: B256,
    request: &agent::Request,
) -> Result<agent::Answer, ConfidentialError> {
    let answer = async {
        let mut stream = backend.connect(machine, agent::PORT).await.map_err(std::io::Error::other)?;
        write_message(&mut stream, request).await?;
        read_up_to(&mut stream, MAX_MESSAGE_BYTES).await
    };
    let answer = timeout(AGENT_LIMIT, answer).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    answer.map_err(|error| {
        let why = clean_text(&error.to_string());
        ConfidentialError::Unreachable(format!("the machine's agent does not answer: {why}"))
    })
}

/// A confidential machine, as its provider or its buyer reaches it.
#[async_trait]
pub(super) trait Guest: Sync {
    async fn exchange(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError>;

    /// The certificates for one of its reports.
    async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError>;

    /// The agent's failure is an error.
    async fn ask(&self, request: agent::Request) -> Result<agent::Answer, ConfidentialError> {
        match self.exchange(request).await? {
            agent::Answer::Failed(why) => {
                Err(ConfidentialError::Declined(format!("the machine says: {}", clean_text(&why))))
            }
            answer => Ok(answer),
        }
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
