//! Applications whose infrastructure is specified on chain: the companion `Infra` and the contracts that it makes.

pub(crate) mod hosting;
mod key_releases;
pub(crate) mod treasury;

use alloy::{
    eips::BlockNumberOrTag,
    sol_types::{SolCall, SolEvent as _, SolValue as _},
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use serde::{Deserialize, Serialize};
use sublet_contracts::{
    Application as Contract, CloudToken, Governance, IApplication, Infra,
    infra::{Artifact as SolArtifact, factory},
};
use sublet_infra::{
    allot::{Groups, Member, Worker, allot, allot_seats},
    specification::{Artifact, Specification, Terms},
};
use sublet_market::Token;

use crate::{
    call::{Call, TxReport},
    client::Chain,
    error::{ChainError, unreadable_log},
    event,
    version::Version,
};

/// A contract that a node calls for its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InfraPart {
    /// What makes applications.
    Factory,
    /// The application's infrastructure.
    Application,
    /// The votes on it.
    Governance,
    /// What pays hosts.
    Treasury,
}

/// A transaction to the contracts of an application, and to no other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InfraOrder {
    /// The application; none where one is made.
    pub application: Option<Address>,
    /// Which of its contracts.
    pub part: InfraPart,
    /// Selector and arguments.
    pub data: Bytes,
    /// What that contract may take of the wallet for it, base units.
    pub stake: u128,
}

/// An application of this network.
#[derive(Debug, Clone)]
pub struct Application {
    chain: Chain,
    /// Where it is.
    pub address: Address,
    /// The votes on it.
    pub governance: Address,
    /// Of its contracts.
    pub version: Version,
}

/// What is or was voted on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// Its id.
    pub id: U256,
    /// Who has made it.
    pub proposer: Address,
    /// What it would call.
    pub targets: Vec<Address>,
    /// How.
    pub calls: Vec<Bytes>,
    /// Wei for each call.
    pub values: Vec<U256>,
    /// Why, in its proposer's words: any bytes.
    pub description: Bytes,
    /// Voting begins and ends, Unix seconds.
    pub voting: (u64, u64),
}

/// Finds and calls applications. Its queries fail if the market has no `Infra`, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct InfraClient<'a>(pub(super) &'a Chain);

impl InfraClient<'_> {
    /// All applications of this network, the oldest first.
    pub async fn applications(self) -> Result<Vec<Address>, ChainError> {
        let mut all = Vec::new();
        for version in self.0.deployment().versions() {
            let factory = self.0.deployment().infra(*version)?;
            all.extend(self.0.rpc().view("Infra.applications", factory, Infra::applicationsCall {}).await?);
        }
        Ok(all)
    }

    /// One of them.
    ///
    /// # Errors
    /// [`ChainError::NoApplication`] if the factory has not made it.
    pub async fn application(self, address: Address) -> Result<Application, ChainError> {
        for &version in self.0.deployment().versions().iter().rev() {
            let factory = self.0.deployment().infra(version)?;
            let call = Infra::isApplicationCall { application: address };
            if self.0.rpc().view("Infra.isApplication", factory, call).await? {
                let governance =
                    self.0.rpc().view("governance", address, Contract::governanceCall {}).await?;
                return Ok(Application { chain: self.0.clone(), address, governance, version });
            }
        }
        Err(ChainError::NoApplication(address))
    }

    /// The application that a transaction has made.
    ///
    /// # Errors
    /// Also if it has made none.
    pub async fn application_of(self, tx: B256) -> Result<Application, ChainError> {
        let receipt = self.0.rpc().recent_receipt(tx).await?;
        let logs = receipt.iter().flat_map(|receipt| receipt.inner.logs());
        let made = logs.filter_map(|log| Infra::Created::decode_log(&log.inner).ok()).next();
        let made =
            made.ok_or_else(|| unreadable_log(format!("the transaction {tx} has made no application")))?;
        self.application(made.application).await
    }

    /// Carries out what an order says, which can reach nothing but applications of this network.
    ///
    /// # Errors
    /// As [`Chain::execute`], and if there is no such application.
    pub async fn carry_out(self, order: &InfraOrder) -> Result<Vec<TxReport>, ChainError> {
        let mut done = Vec::new();
        let to = match (order.part, order.application) {
            (InfraPart::Factory, _) | (_, None) => self.0.deployment().infra(self.0.deployment().newest())?,
            (part, Some(address)) => {
                let application = self.application(address).await?;
                let to = match part {
                    InfraPart::Governance => application.governance,
                    InfraPart::Treasury => self.0.deployment().treasury(application.version)?,
                    InfraPart::Factory | InfraPart::Application => address,
                };
                if order.stake > 0 {
                    let value = U256::from(self.0.deployment().unit().coins(order.stake));
                    let data = CloudToken::approveCall { spender: to, value }.abi_encode().into();
                    done.push(self.0.execute(Call::Infra { to: self.0.deployment().token, data }).await?);
                }
                to
            }
        };
        done.push(self.0.execute(Call::Infra { to, data: order.data.clone() }).await?);
        Ok(done)
    }
}

impl Application {
    /// Asks the application.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn ask<C: SolCall>(&self, call: C) -> Result<C::Return, ChainError> {
        self.ask_at(call, self.chain.rpc().read_block().await?).await
    }

    /// Asks about votes.
    ///
    /// # Errors
    /// As [`Application::ask`].
    pub async fn ask_votes<C: SolCall>(&self, call: C) -> Result<C::Return, ChainError> {
        self.chain.rpc().view("the answer of its governance", self.governance, call).await
    }

    /// Sends a transaction to the application.
    ///
    /// # Errors
    /// As [`Chain::execute`].
    pub async fn send(&self, call: impl SolCall) -> Result<TxReport, ChainError> {
        self.chain.execute(Call::Infra { to: self.address, data: call.abi_encode().into() }).await
    }

    /// A version of the specification, from its document on chain, and what the contract decides by. Nothing for version 0.
    ///
    /// # Errors
    /// The document is not what its hash or the typed groups say: whoever has put it there has made a mistake, or wants that
    /// hosts see something else than the contract.
    pub async fn specification(&self, version: u32) -> Result<Option<Specification>, ChainError> {
        if version == 0 {
            return Ok(None);
        }
        let found = self.ask(Contract::specificationCall { version_: version }).await?;
        let groups = self.ask(Contract::groupsCall { version_: version }).await?;
        let problem = |reason: String| ChainError::Decode { what: "the specification on chain", reason };
        if keccak256(&found.document) != found._0.digest {
            return Err(problem("its hash is another one".to_owned()));
        }
        let text = String::from_utf8(found.document.to_vec()).map_err(|error| problem(error.to_string()))?;
        let read = Specification::read_published(&text).map_err(|error| problem(error.to_string()))?;
        if typed(&read) != groups {
            return Err(problem(
                "its groups differ from those by which the contract assigns slots".to_owned(),
            ));
        }
        Ok(Some(read))
    }

    /// Who runs what in an epoch, worked out here.
    ///
    /// # Errors
    /// As [`Application::ask`], or the endpoint shows another epoch.
    pub async fn allotment(&self, epoch: &IApplication::Epoch) -> Result<Vec<Worker>, ChainError> {
        let (current, workers) = self.current().await?;
        if current.number != epoch.number {
            let reason =
                format!("the endpoint shows epoch {}, not {}: ask again", current.number, epoch.number);
            return Err(ChainError::Decode { what: "the hosts of an epoch", reason });
        }
        Ok(workers)
    }

    /// The epoch that lasts, with who runs what in it.
    ///
    /// # Errors
    /// As [`Application::ask`].
    pub async fn current(&self) -> Result<(IApplication::Epoch, Vec<Worker>), ChainError> {
        // All from one block: servers behind one address can be in different epochs.
        let block = BlockNumberOrTag::Number(self.chain.rpc().height_from(0).await?);
        let epoch = self.ask_at(Contract::epochCall {}, block).await?;
        let members = self.ask_at(Contract::membersCall {}, block).await?;
        let groups = self.ask_at(Contract::groupsCall { version_: epoch.version }, block).await?;
        let members: Vec<_> = members.into_iter().map(Member::unpack).collect();
        let groups: Vec<_> =
            groups.iter().map(|group| Groups { count: group.count, workers: group.workers }).collect();
        let workers = match self.version {
            Version::First => allot(&members, epoch.seed, &groups),
            Version::Second => allot_seats(&members, epoch.seed, &groups),
        };
        Ok((epoch, workers))
    }

    async fn ask_at<C: SolCall>(&self, call: C, block: BlockNumberOrTag) -> Result<C::Return, ChainError> {
        self.chain.rpc().view_at("the application's answer", self.address, call, block).await
    }

    /// The same by the contract.
    ///
    /// # Errors
    /// As [`Application::ask`].
    pub async fn allotment_on_chain(&self) -> Result<Vec<Worker>, ChainError> {
        let factory = self.chain.deployment().infra(self.version)?;
        let call = Infra::allotmentCall { application: self.address };
        let workers = self.chain.rpc().view("Infra.allotment", factory, call).await?;
        Ok(workers.into_iter().map(Worker::unpack).collect())
    }

    /// The images that are in force, and the number of their release.
    ///
    /// # Errors
    /// As [`Application::ask`], or they are no list of images.
    pub async fn artifacts(&self) -> Result<(u32, Vec<Artifact>), ChainError> {
        let found = self.ask(Contract::artifactsCall {}).await?;
        Ok((found.release, artifacts_in(&found.encoded)?))
    }

    /// All proposals, the oldest first.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn proposals(&self) -> Result<Vec<Proposal>, ChainError> {
        let made = event::filter::<Governance::ProposalCreated>(self.governance);
        let logs = self.chain.scanner().past(&[made]).await?;
        let read = |log: &alloy::rpc::types::Log| {
            // The description as bytes: it need not be UTF-8, and the proposal is known by the hash of just these.
            type Said = (U256, Address, Vec<Address>, Vec<U256>, Vec<Bytes>, Vec<Bytes>, U256, U256, Bytes);
            let (id, proposer, targets, values, _, calls, start, end, description) =
                Said::abi_decode_params(&log.data().data).map_err(unreadable_log)?;
            let voting = (start.saturating_to(), end.saturating_to());
            Ok(Proposal { id, proposer, targets, values, calls, description, voting })
        };
        logs.iter().map(read).collect()
    }
}

/// The images of a release, as the contract keeps them.
///
/// # Errors
/// They are no list of images.
pub fn artifacts_in(encoded: &[u8]) -> Result<Vec<Artifact>, ChainError> {
    if encoded.is_empty() {
        return Ok(Vec::new());
    }
    let decoded = <Vec<SolArtifact>>::abi_decode(encoded)
        .map_err(|error| ChainError::Decode { what: "the images on chain", reason: error.to_string() })?;
    let read = |one: SolArtifact| Artifact {
        name: String::from_utf8_lossy(&one.name.0).trim_end_matches('\0').to_owned(),
        kind: one.kind,
        uri: one.uri,
        sha256: (one.sha256Digest != B256::ZERO).then_some(one.sha256Digest),
    };
    Ok(decoded.into_iter().map(read).collect())
}

/// What the contract decides by, of a document.
fn typed(specification: &Specification) -> Vec<IApplication::Group> {
    let group = |group: &sublet_infra::specification::WorkerGroup| IApplication::Group {
        name: word(&group.name),
        count: group.size.count,
        workers: group.size.workers,
    };
    specification.groups.iter().map(group).collect()
}

/// A short name as the contract keeps it.
fn word(name: &str) -> B256 {
    let mut word = B256::ZERO;
    word.iter_mut().zip(name.bytes()).for_each(|(to, byte)| *to = byte);
    word
}

/// The call that makes a document the next version after `from`, whose text is `old`.
#[must_use]
pub fn specify(specification: &Specification, from: u32, old: &str) -> Contract::specifyCall {
    let splice = specification.splice(old);
    let artifact = |one: Artifact| SolArtifact {
        name: word(&one.name),
        sha256Digest: one.sha256.unwrap_or_default(),
        kind: one.kind,
        uri: one.uri,
    };
    Contract::specifyCall {
        from,
        splice: IApplication::Splice {
            offset: splice.offset,
            removed: splice.removed,
            inserted: splice.inserted.into(),
        },
        digest: keccak256(&specification.text),
        groups_: typed(specification),
        artifacts_: specification
            .artifacts()
            .into_iter()
            .map(artifact)
            .collect::<Vec<_>>()
            .abi_encode()
            .into(),
    }
}

/// How an application's votes go, for good. Times are seconds.
#[derive(Debug, Clone, Copy)]
pub struct Voting {
    /// From a proposal to the snapshot of the stakes.
    pub delay: u32,
    /// How long voting lasts.
    pub period: u32,
    /// From a successful vote to its execution.
    pub execution_delay: u32,
    /// The share of the total stake that must vote.
    pub quorum_percent: u8,
}

/// The call that creates an application. Its document follows with [`specify`].
#[must_use]
pub fn create_call(
    name: &str,
    set: &IApplication::Settings,
    voting: Voting,
    manager: Address,
) -> Infra::createCall {
    // The factory's ABI has a type of its own for the same.
    let settings = factory::IApplication::Settings {
        seatStake: set.seatStake,
        leastSeats: set.leastSeats,
        mostHosts: set.mostHosts,
        drawBlocks: set.drawBlocks,
        epochSeconds: set.epochSeconds,
        leaveSeconds: set.leaveSeconds,
        mostMisses: set.mostMisses,
        pay: set.pay,
    };
    let rules = factory::Governance::Rules {
        votingDelay: voting.delay,
        votingPeriod: voting.period,
        executionDelay: voting.execution_delay,
        // As long as the vote itself.
        grace: voting.period.max(3_600),
        quorumPercent: voting.quorum_percent,
        // One slot is enough to propose.
        proposalStake: set.seatStake,
    };
    Infra::createCall { name: name.to_owned(), settings, rules, manager }
}

/// What a contract is set to by a document's policies; `draw_blocks` is no part of documents.
#[must_use]
pub fn settings_of(terms: &Terms, token: &Token, draw_blocks: u16) -> IApplication::Settings {
    IApplication::Settings {
        seatStake: U256::from(token.coins(terms.seat_stake)).saturating_to(),
        leastSeats: terms.least_seats,
        mostHosts: terms.most_hosts,
        drawBlocks: draw_blocks,
        epochSeconds: terms.epoch_seconds,
        leaveSeconds: terms.leave_seconds,
        mostMisses: terms.most_misses,
        pay: U256::from(token.coins(terms.pay)).saturating_to(),
    }
}
