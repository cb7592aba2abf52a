//! What hosts of applications are paid, and what failing costs them: the companion `Treasury`.

use std::time::Duration;

use alloy::sol_types::{SolCall, SolValue as _};
use alloy_primitives::{Address, B256, U256, keccak256};
use sublet_contracts::{Application as Contract, IApplication, ITreasury, Treasury, TreasuryVotes};

use super::Application;
use crate::{
    call::{Call, TxReport},
    error::ChainError,
    parts::send_in_parts,
    trust_call::SlotFinding,
};

/// How long a second endpoint has for its answer.
const SECOND_LIMIT: Duration = Duration::from_secs(10);

/// A worker as the treasury counts it: on a seat of a host, in a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct WorkerPlace {
    /// Who runs it.
    pub host: Address,
    /// On which of its seats.
    pub seat: u16,
    /// An epoch that lasts to its end is a round.
    pub round: u32,
}

/// What was attested of a worker in a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Nothing yet.
    Unknown,
    /// It is up.
    Found,
    /// It is not.
    Missing,
}

impl Standing {
    /// A word for people and for JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Found => "found",
            Self::Missing => "missing",
        }
    }
}

impl Application {
    /// What validators attest a worker by, in the place of a lease.
    #[must_use]
    pub fn worker_id(&self, place: &WorkerPlace) -> B256 {
        let words = (self.address, U256::from(place.round), place.host, U256::from(place.seat));
        keccak256(words.abi_encode())
    }

    /// Asks the treasury.
    ///
    /// # Errors
    /// The network has none, or the RPC does not answer.
    pub async fn ask_treasury<C: SolCall>(&self, call: C) -> Result<C::Return, ChainError> {
        let treasury = self.chain.deployment().treasury(self.version)?;
        self.chain.rpc().view("the treasury's answer", treasury, call).await
    }

    /// How many rounds with a miss may count against a host.
    ///
    /// # Errors
    /// As [`Application::ask_treasury`].
    pub async fn misses(&self, host: Address) -> Result<u32, ChainError> {
        Ok(self.ask_treasury(Treasury::accountCall { application: self.address, host }).await?.misses)
    }

    /// What was attested of a worker.
    ///
    /// # Errors
    /// As [`Application::ask_treasury`].
    pub async fn standing(&self, place: &WorkerPlace) -> Result<Standing, ChainError> {
        let &WorkerPlace { host, seat, round } = place;
        let call = Treasury::standingCall { application: self.address, round, host, seat };
        Ok(match self.ask_treasury(call).await? {
            0 => Standing::Unknown,
            1 => Standing::Found,
            _ => Standing::Missing,
        })
    }

    /// Shows the treasury what committees have found of workers, in several transactions if one would need too much gas.
    ///
    /// # Errors
    /// As [`crate::Chain::execute`].
    pub async fn attest(&self, findings: &[(WorkerPlace, SlotFinding)]) -> Result<TxReport, ChainError> {
        send_in_parts(findings, |part| self.attest_part(part)).await
    }

    async fn attest_part(&self, findings: &[(WorkerPlace, SlotFinding)]) -> Result<TxReport, ChainError> {
        let finding = |(place, found): &(WorkerPlace, SlotFinding)| ITreasury::Finding {
            host: place.host,
            seat: place.seat,
            round: place.round,
            slot: found.slot,
            votes: found
                .solidity()
                .votes
                .into_iter()
                .map(|vote| TreasuryVotes::Vote {
                    seat: vote.seat,
                    up: vote.up,
                    latencyMs: vote.latencyMs,
                    r: vote.r,
                    vs: vote.vs,
                })
                .collect(),
        };
        let findings = findings.iter().map(finding).collect();
        self.send_treasury(Treasury::attestCall { application: self.address, findings }).await
    }

    /// Shows that a host has reported one machine as two workers; the first version only.
    ///
    /// # Errors
    /// As [`crate::Chain::execute`].
    pub async fn contradict(&self, host: Address, one: u16, other: u16) -> Result<TxReport, ChainError> {
        self.send_treasury(Treasury::contradictCall { application: self.address, host, one, other }).await
    }

    async fn send_treasury(&self, call: impl SolCall) -> Result<TxReport, ChainError> {
        let to = self.chain.deployment().treasury(self.version)?;
        self.chain.execute(Call::Infra { to, data: call.abi_encode().into() }).await
    }

    /// Whether another endpoint knows this epoch too, with the same hosts; always so where there is no other. For steps that
    /// destroy something: whoever runs one endpoint could otherwise have all workers removed.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn is_confirmed(&self, epoch: &IApplication::Epoch) -> Result<bool, ChainError> {
        let rpc = self.chain.rpc();
        if !rpc.has_fallbacks() {
            return Ok(true);
        }
        let members = self.ask(Contract::membersCall {}).await?;
        let asked = rpc.others(SECOND_LIMIT).map(|other| async move {
            let what = "the application's answer";
            let to = self.address;
            let seen = other.view(what, to, Contract::epochCall {}).await.ok()?;
            let hosts = other.view(what, to, Contract::membersCall {}).await.ok()?;
            Some((seen.number, seen.seed, hosts))
        });
        let asked = tokio::time::timeout(SECOND_LIMIT, futures::future::join_all(asked)).await;
        let said = asked.unwrap_or_default();
        Ok(said.into_iter().flatten().any(|said| said == (epoch.number, epoch.seed, members.clone())))
    }
}
