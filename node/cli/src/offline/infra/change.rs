//! What changes an application: at once, or by a vote.

use std::path::{Path, PathBuf};

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, keccak256};
use clap::{Args, ValueEnum};
use serde_json::json;
use sublet_api::infra::Choice as Said;
use sublet_chain::{
    Application, Chain, InfraOrder, InfraPart, Proposal, Voting, create_call, settings_of, specify,
};
use sublet_contracts::Application as Contract;
use sublet_daemon::applications::{carry_out, shown_id, state_of, vote};
use sublet_infra::Specification;
use sublet_trust::confidential::SealScope;

use super::{
    Module, Target, artifacts, find,
    manage::{Managed, manager},
    named, order, proposal_id, read,
    rent::Rent,
    said, send,
};
use crate::{
    ask::despite,
    content::IpfsArgs,
    context::Context,
    errors::refuse,
    offline::unlock::{self, PassphraseArgs},
    output::note,
    table::Facts,
    values,
};

/// A new application.
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The specification, in YAML or JSON.
    file: PathBuf,
    /// Delay from a proposal to the snapshot of the stakes that vote on it.
    #[arg(long, default_value = "1d", value_parser = values::duration, value_name = "DURATION", help_heading = "Voting (permanent)")]
    voting_delay: u32,
    /// How long voting lasts.
    #[arg(long, default_value = "3d", value_parser = values::duration, value_name = "DURATION", help_heading = "Voting (permanent)")]
    voting_period: u32,
    /// Delay from a successful vote to its execution.
    #[arg(long, default_value = "2d", value_parser = values::duration, value_name = "DURATION", help_heading = "Voting (permanent)")]
    execution_delay: u32,
    /// Share of the total stake that must vote, in percent.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u8).range(1..=100), value_name = "PERCENT", help_heading = "Voting (permanent)")]
    quorum: u8,
    /// Blocks from the end of joining to the block whose randomness assigns the slots.
    ///
    /// Applies only to a market without version 2 of the contracts.
    #[arg(long, default_value_t = 32, value_name = "N")]
    draw_blocks: u16,
    #[command(flatten)]
    rent: Rent,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

/// A document for an application.
#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    managed: Managed,
    /// The specification, in YAML or JSON.
    file: PathBuf,
    #[command(flatten)]
    gateway: IpfsArgs,
    /// Skip the confirmation about images that hosts may be unable to fetch.
    #[arg(long, short)]
    yes: bool,
}

/// How to vote.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Choice {
    Against,
    For,
    Abstain,
}

/// A vote.
#[derive(Debug, Args)]
pub(crate) struct Vote {
    #[command(flatten)]
    target: Target,
    /// Proposal id or id prefix.
    #[arg(value_parser = proposal_id)]
    proposal: String,
    /// Your vote.
    #[arg(value_enum)]
    choice: Choice,
}

/// A proposal that has won.
#[derive(Debug, Args)]
pub(crate) struct Execute {
    #[command(flatten)]
    target: Target,
    /// Proposal id or id prefix.
    #[arg(value_parser = proposal_id)]
    proposal: String,
}

impl Create {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let specification = read(&self.file)?;
        if self.rent.is_wanted() {
            return self.rent.run(context, &specification).await;
        }
        let chain = context.reader().await?;
        artifacts::check(
            &specification,
            SealScope(chain.domain(), Address::ZERO),
            &self.rent.gateway,
            self.rent.yes,
        )
        .await?;
        check_name(&chain, &specification.name, self.rent.yes).await?;
        let set = settings_of(&specification.terms, &chain.deployment().unit(), self.draw_blocks);
        let voting = Voting {
            delay: self.voting_delay,
            period: self.voting_period,
            execution_delay: self.execution_delay,
            quorum_percent: self.quorum,
        };
        let call = create_call(&specification.name, &set, voting, unlock::address(context).await?);
        note("deploying its contracts…");
        let data = call.abi_encode().into();
        let making = InfraOrder { application: None, part: InfraPart::Factory, data, stake: 0 };
        let mut done = order(context, &self.passphrase, making).await?;
        let made = done.last().map(|transaction| transaction.tx).unwrap_or_default();
        let application = chain.infra().application_of(made).await?;
        let first = specify(&specification, 0, "");
        done.extend(send(context, &self.passphrase, &application, InfraPart::Application, first).await?);
        let data = json!({
            "application": application.address, "name": specification.name, "workers": specification.workers(),
            "transactions": done,
        });
        let address = application.address;
        context.output.print(&data, |_| {
            let facts = Facts::of("application", address)
                .row("name", &specification.name)
                .row("workers", specification.workers());
            format!(
                "{facts}\nhosts join with `sublet infra join {address}`\nuntil you give it away, this wallet changes it: \
                 `sublet infra entrust {address} topology governance`"
            )
        })
    }
}

/// Anybody may take a name again, but mostly it is the same command run twice.
async fn check_name(chain: &Chain, name: &str, yes: bool) -> anyhow::Result<()> {
    let warning = |other: &Application| {
        format!("{} is called {name} too: commands will need the address of either", other.address)
    };
    despite(named(chain, name).await?.first().map(warning).as_slice(), yes)
}

/// The present version with its document, and the changes that another makes.
async fn compare(
    application: &Application,
    new: &Specification,
) -> anyhow::Result<(u32, String, Vec<String>)> {
    let version = application.ask(Contract::versionCall {}).await?;
    let old = application.specification(version).await?;
    let changes = new.changes(old.as_ref()).iter().map(ToString::to_string).collect();
    Ok((version, old.map(|old| old.text).unwrap_or_default(), changes))
}

pub(super) async fn plan(context: &Context, text: &str, file: &Path) -> anyhow::Result<()> {
    let new = read(file)?;
    let (chain, application) = find(context, text).await?;
    despite(&artifacts::unsealed(&new, SealScope(chain.domain(), application.address))?, true)?;
    let (version, old, changes) = compare(&application, &new).await?;
    let manager = manager(&application, Module::Topology).await?;
    let by_vote = manager == application.ask(Contract::timelockCall {}).await?;
    let (bytes, digest) = (new.splice(&old).inserted.len(), keccak256(&new.text));
    let data = json!({
        "application": application.address, "from_version": version, "changes": changes, "bytes": bytes, "digest": digest,
        "manager": manager, "by_vote": by_vote,
    });
    context.output.print(&data, |_| {
        if changes.is_empty() {
            return "nothing would change".to_owned();
        }
        let way = if by_vote {
            "a vote decides: `sublet infra propose`".to_owned()
        } else {
            format!("{manager} decides")
        };
        format!("{}\nthe document is {digest}\n{bytes} bytes go to the chain; {way}", changes.join("\n"))
    })
}

/// The call that brings the settings to what a document's policies say, and who may make it; nothing where they are so, or
/// announced.
async fn resettle(
    chain: &Chain,
    application: &Application,
    new: &Specification,
) -> anyhow::Result<Option<(Address, Contract::changeCall)>> {
    let now = match application.announced().await? {
        Some((announced, _)) => announced,
        None => application.ask(Contract::settingsCall {}).await?,
    };
    let settings_ = settings_of(&new.terms, &chain.deployment().unit(), now.drawBlocks);
    if settings_ == now {
        return Ok(None);
    }
    Ok(Some((manager(application, Module::Core).await?, Contract::changeCall { settings_ })))
}

fn stay(manager: Address) {
    note!("stakes, epochs and pay stay as they are: {manager} changes them, by `sublet infra configure`");
}

impl Change {
    /// The document, with its images and seals checked, and the application.
    async fn checked(&self, context: &Context) -> anyhow::Result<(Specification, (Chain, Application))> {
        let new = read(&self.file)?;
        let (chain, application) = self.managed.find(context).await?;
        artifacts::keep_seals(&chain, &application, &new).await?;
        artifacts::check(&new, SealScope(chain.domain(), application.address), &self.gateway, self.yes)
            .await?;
        Ok((new, (chain, application)))
    }

    pub(super) async fn import(self, context: &Context) -> anyhow::Result<()> {
        let (new, (chain, application)) = self.checked(context).await?;
        let (version, old, changes) = compare(&application, &new).await?;
        if changes.is_empty() {
            return said(context, &application, &[], "nothing has changed");
        }
        if manager(&application, Module::Topology).await? == application.address {
            if let Some((manager, _)) = resettle(&chain, &application, &new).await? {
                stay(manager);
            }
            let call = specify(&new, version, &old);
            return self.managed.decide(context, &(chain, application), Module::Topology, call).await;
        }
        let (part, passphrase) = (InfraPart::Application, &self.managed.target.passphrase);
        let mut done = send(context, passphrase, &application, part, specify(&new, version, &old)).await?;
        let own = unlock::address(context).await?;
        match resettle(&chain, &application, &new).await? {
            Some((manager, call)) if manager == own => {
                done.extend(send(context, passphrase, &application, part, call).await?);
            }
            Some((manager, _)) => stay(manager),
            None => {}
        }
        super::show::note_announced(&chain, &application).await?;
        said(context, &application, &done, &format!("version {} says:\n{}", version + 1, changes.join("\n")))
    }

    pub(super) async fn propose(self, context: &Context) -> anyhow::Result<()> {
        let (new, (chain, application)) = self.checked(context).await?;
        let (version, old, changes) = compare(&application, &new).await?;
        if changes.is_empty() {
            refuse!("there is nothing to vote on: the document is the one on chain");
        }
        let mut calldatas = vec![specify(&new, version, &old).abi_encode().into()];
        let timelock = application.ask(Contract::timelockCall {}).await?;
        match resettle(&chain, &application, &new).await? {
            Some((manager, call)) if manager == timelock => {
                calldatas.push(call.abi_encode().into());
            }
            Some((manager, _)) => stay(manager),
            None => {}
        }
        // Two proposals of one change differ in the version that they start from.
        self.managed
            .propose(context, &application, calldatas, &changes, &format!("from version {version}"))
            .await
    }

    pub(super) async fn publish(self, context: &Context) -> anyhow::Result<()> {
        let (new, found) = self.checked(context).await?;
        let call = Contract::publishCall { artifacts_: specify(&new, 0, "").artifacts_ };
        self.managed.decide(context, &found, Module::Artifacts, call).await
    }

    pub(super) async fn configure(self, context: &Context) -> anyhow::Result<()> {
        let (new, found) = (read(&self.file)?, self.managed.find(context).await?);
        let Some((_, call)) = resettle(&found.0, &found.1, &new).await? else {
            super::show::note_announced(&found.0, &found.1).await?;
            return said(context, &found.1, &[], "nothing has changed");
        };
        self.managed.decide(context, &found, Module::Core, call).await?;
        super::show::note_announced(&found.0, &found.1).await
    }
}

/// The one proposal that begins with these digits.
pub(super) async fn proposal(application: &Application, digits: &str) -> anyhow::Result<Proposal> {
    let mut found = application.proposals().await?;
    found.retain(|one| shown_id(one.id).trim_start_matches("0x").starts_with(digits));
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (Some(_), _) => {
            refuse!("several proposals begin with {digits}: give more digits")
        }
        (None, _) => {
            refuse!("no proposal begins with {digits}: see `sublet infra status`")
        }
    }
}

impl Vote {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (_, application) = find(context, &self.target.application).await?;
        let proposal = proposal(&application, &self.proposal).await?;
        let choice = match self.choice {
            Choice::Against => Said::Against,
            Choice::For => Said::For,
            Choice::Abstain => Said::Abstain,
        };
        let voting = vote(&application, &proposal, choice);
        let done = order(context, &self.target.passphrase, voting).await?;
        said(context, &application, &done, "voted")
    }
}

impl Execute {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (_, application) = find(context, &self.target.application).await?;
        let proposal = proposal(&application, &self.proposal).await?;
        let state = state_of(&application, proposal.id).await?;
        let Some((step, text)) = carry_out(&application, proposal, state) else {
            refuse!("the proposal is {state}: only one that has passed can be executed");
        };
        let done = order(context, &self.target.passphrase, step).await?;
        said(context, &application, &done, text)
    }
}
