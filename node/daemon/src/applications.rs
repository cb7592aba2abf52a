//! What the chain says of applications, and votes on them: for the command line and the local API.

mod effects;
mod keys;
mod spread;

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, U256, keccak256};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use sublet_api::{
    infra::{ApplicationInfo, ApplicationStatus, Choice, HostInfo, ProposalInfo, WorkerInfo},
    types::Amount,
};
use sublet_chain::{Application, Chain, ChainError, InfraOrder, InfraPart, Proposal, WorkerPlace};
use sublet_contracts::{Application as Contract, Governance, IApplication, Treasury};
use sublet_infra::allot::Worker;
use sublet_market::Token;

pub(crate) use self::spread::spread;
pub use self::{
    effects::effect,
    keys::{confidential_groups, keys},
};

/// Questions to the chain at a time.
pub const AT_ONCE: usize = 32;
/// Calls of one proposal that are read: each may take questions to the chain.
const MOST_EXPLAINED: usize = 8;

/// All applications of a network, the oldest first.
pub async fn all(chain: &Chain) -> Result<Vec<ApplicationInfo>, ChainError> {
    let mut all = Vec::new();
    for address in chain.infra().applications().await? {
        let application = chain.infra().application(address).await?;
        let epoch = application.ask(Contract::epochCall {}).await?;
        let name = application.ask(Contract::nameCall {}).await?;
        all.push(ApplicationInfo { name, application: address, version: epoch.version, epoch: epoch.number });
    }
    Ok(all)
}

/// Where a proposal stands, by OpenZeppelin's numbers.
pub async fn state_of(application: &Application, id: U256) -> Result<&'static str, ChainError> {
    const STATES: [&str; 8] =
        ["pending", "active", "canceled", "defeated", "succeeded", "queued", "expired", "executed"];
    let state = application.ask_votes(Governance::stateCall { id }).await?;
    Ok(STATES.get(usize::from(state)).copied().unwrap_or("unknown"))
}

/// A proposal's id as people see it.
pub fn shown_id(id: U256) -> String {
    B256::from(id).to_string()
}

/// Everything about an application.
pub async fn status(chain: &Chain, application: &Application) -> Result<ApplicationStatus, ChainError> {
    let token = chain.deployment().unit();
    let amount = &|coins: U256| Amount(token.base_units(coins.saturating_to()));
    let (epoch, dealt) = application.current().await?;
    let settings = application.ask(Contract::settingsCall {}).await?;
    let version = application.ask(Contract::versionCall {}).await?;
    let pot = application.ask_treasury(Treasury::potCall { application: application.address }).await?;
    let hosts = application.ask(Contract::hostsCall {}).await?;
    let hosts = stream::iter(hosts).map(|host| async move {
        let call = Treasury::accountCall { application: application.address, host: host.host };
        let account = application.ask_treasury(call).await?;
        Ok::<_, ChainError>(HostInfo {
            host: host.host,
            seats: host.seats,
            did: host.did,
            present: host.present,
            leaving: host.freeAt > 0,
            due: amount(account.due),
            pending: amount(account.pending),
            misses: account.misses,
        })
    });
    Ok(ApplicationStatus {
        application: application.address,
        name: application.ask(Contract::nameCall {}).await?,
        version,
        epoch: epoch.number,
        epoch_since: epoch.startedAt,
        pot: amount(pot),
        pay: amount(U256::from(settings.pay.to::<u128>())),
        document: application.specification(version).await?.map(|found| found.text).unwrap_or_default(),
        workers: workers(application, &epoch, dealt).await?,
        hosts: hosts.buffered(AT_ONCE).try_collect().await?,
        proposals: proposals(application, &token, amount).await?,
    })
}

async fn workers(
    application: &Application,
    epoch: &IApplication::Epoch,
    dealt: Vec<Worker>,
) -> Result<Vec<WorkerInfo>, ChainError> {
    let Some(specification) = application.specification(epoch.version).await? else { return Ok(Vec::new()) };
    if epoch.number == 0 {
        return Ok(Vec::new());
    }
    let groups = &specification.groups;
    let info = |Worker { group, instance, worker, host, seat }| async move {
        let said = application.ask(Contract::workerCall { account: host, seat }).await?;
        let attested = application.standing(&WorkerPlace { host, seat, round: epoch.round }).await?;
        let alive = said.epoch == epoch.number && said.aliveSince > 0;
        Ok::<_, ChainError>(WorkerInfo {
            name: groups
                .get(usize::from(group))
                .map(|group| group.host_name(instance, worker))
                .unwrap_or_default(),
            host,
            seat,
            alive,
            alive_since: said.aliveSince,
            measurement: if alive { said.measurement } else { B256::ZERO },
            attested: attested.as_str().to_owned(),
        })
    };
    stream::iter(dealt).map(info).buffered(AT_ONCE).try_collect().await
}

async fn proposals(
    application: &Application,
    token: &Token,
    amount: &(impl Fn(U256) -> Amount + Sync),
) -> Result<Vec<ProposalInfo>, ChainError> {
    let mut all = Vec::new();
    for one in application.proposals().await? {
        let votes = application.ask_votes(Governance::proposalVotesCall { proposalId: one.id }).await?;
        all.push(ProposalInfo {
            id: shown_id(one.id),
            state: state_of(application, one.id).await?.to_owned(),
            description: described(application, token, &one).await?,
            voting_until: one.voting.1,
            votes_for: amount(votes.forVotes),
            votes_against: amount(votes.againstVotes),
        });
    }
    Ok(all)
}

/// The end of a description by which the Governor takes the proposal of nobody else (OpenZeppelin's `#proposer=`).
pub fn proposer_mark(proposer: Address) -> String {
    format!("\n#proposer={proposer:#x}")
}

/// What a proposal would do, by its calls; then its proposer's words, in one line that cannot pass for those.
async fn described(
    application: &Application,
    token: &Token,
    proposal: &Proposal,
) -> Result<String, ChainError> {
    let mut lines = Vec::new();
    for call in proposal.calls.iter().take(MOST_EXPLAINED) {
        lines.push(effect(application, token, call).await?);
    }
    if proposal.calls.len() > MOST_EXPLAINED {
        lines.push(format!("WARNING: these are {MOST_EXPLAINED} of its {} calls", proposal.calls.len()));
    }
    let words = String::from_utf8_lossy(&proposal.description);
    let words = words.rsplit_once("\n#proposer=").map_or(&*words, |(text, _)| text);
    lines.push(format!("its proposer says: {words:?}"));
    Ok(lines.join("\n"))
}

/// A vote.
pub fn vote(application: &Application, proposal: &Proposal, choice: Choice) -> InfraOrder {
    let support = match choice {
        Choice::Against => 0,
        Choice::For => 1,
        Choice::Abstain => 2,
    };
    let call = Governance::castVoteCall { proposalId: proposal.id, support };
    by_governance(application, call.abi_encode())
}

/// The next step of a proposal that has won, and what follows from it; nothing for another one.
pub fn carry_out(
    application: &Application,
    proposal: Proposal,
    state: &str,
) -> Option<(InfraOrder, &'static str)> {
    let Proposal { targets, values, calls: calldatas, description, .. } = proposal;
    let hash = keccak256(&description);
    match state {
        "succeeded" => {
            let call = Governance::queueCall { targets, values, calldatas, descriptionHash: hash };
            let text = "its delay has begun: run this again after it";
            Some((by_governance(application, call.abi_encode()), text))
        }
        "queued" => {
            let call = Governance::executeCall { targets, values, calldatas, descriptionHash: hash };
            Some((by_governance(application, call.abi_encode()), "it is so"))
        }
        _ => None,
    }
}

fn by_governance(application: &Application, data: Vec<u8>) -> InfraOrder {
    let (application, part) = (Some(application.address), InfraPart::Governance);
    InfraOrder { application, part, data: data.into(), stake: 0 }
}
