//! What nodes ask each other about confidential machines. It is framed like the [agent's protocol](crate::agent).

use serde::{Deserialize, Serialize};

use crate::{Attested, Blob, Digest, Endorsements, Hex, Launch, PublicKey, Release, Sealed, Tee, agent};

/// Where the worker of an application runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seat {
    /// The application's address.
    pub application: Hex<20>,
    /// The host's account.
    pub host: Hex<20>,
    /// Among that host's seats, from 0.
    pub number: u16,
}

/// What a peer is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Request {
    /// To a key holder. The answer is [`Answer::Challenge`].
    Challenge,
    /// To a key holder. The answer is [`Answer::Share`].
    Release(Box<Release>),
    /// The same for a worker, whose seat and record the holder looks up on chain.
    WorkerRelease(Box<Release>, Seat),
    /// To a provider: the report of its trial machine of an image. The answer is [`Answer::Trial`].
    Trial {
        /// The image's name.
        image: String,
    },
    /// To a provider, by a lease's buyer that has lost its records. The answer is [`Answer::Launch`].
    Launch {
        /// The lease.
        lease: Digest,
    },
    /// To a provider, by a lease's buyer: pass this to the machine. The answer is [`Answer::Agent`].
    Agent {
        /// The lease.
        lease: Digest,
        /// For its agent.
        request: agent::Request,
    },
    /// To a provider, by a lease's buyer: the certificates for a report. The answer is [`Answer::Endorsements`].
    Endorse {
        /// The lease.
        lease: Digest,
        /// The technology.
        tee: Tee,
        /// A report of its machine.
        report: Blob,
    },
}

/// What a peer answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Answer {
    /// From a node that holds keys.
    Challenge {
        /// The key that launch documents name.
        key: PublicKey,
        /// For one release.
        nonce: Digest,
    },
    /// A share, encrypted to the attested key.
    Share(Sealed),
    /// A trial machine.
    Trial {
        /// Its salt is the provider's node key.
        launch: Box<Launch>,
        /// What it answered.
        attested: Box<Attested>,
    },
    /// A worker's answer to a validator's nonce.
    Worker(Box<Attested>),
    /// From the machine.
    Agent(agent::Answer),
    /// A lease's launch document.
    Launch(Box<Launch>),
    /// Certificates.
    Endorsements(Endorsements),
    /// Why not.
    Refused(String),
}
