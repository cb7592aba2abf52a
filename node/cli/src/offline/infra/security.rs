//! The module `security`: who may change what, and who is kept out.

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Address, B256, keccak256};
use clap::Args;
use sublet_contracts::Application as Contract;
use sublet_market::amount::format_about;

use super::{
    Module,
    change::proposal,
    manage::{Managed, manager},
    proposal_id,
};
use crate::{context::Context, errors::refuse, output::note, values};

/// As many as the contract takes.
const MOST_MEMBERS: usize = 32;

/// Who changes what.
#[derive(Debug, Args)]
pub(crate) struct Entrust {
    #[command(flatten)]
    managed: Managed,
    /// The module.
    #[arg(value_enum)]
    module: Module,
    /// `governance`, `committee`, or an account's address.
    to: String,
}

/// Who has to go.
#[derive(Debug, Args)]
pub(crate) struct Expel {
    #[command(flatten)]
    managed: Managed,
    /// The host.
    host: Address,
    /// How much of the host's stake to burn.
    ///
    /// With version 2 of the contracts, at most a tenth is burned, and only if the host does not leave in time.
    #[arg(long, default_value = "0", value_parser = values::amount, value_name = "AMOUNT")]
    burn: u128,
}

/// What is kept out.
#[derive(Debug, Args)]
pub(crate) struct Block {
    #[command(flatten)]
    managed: Managed,
    /// An account address, a DID, or the hash of a certificate or worker address.
    what: String,
    /// Remove the block.
    #[arg(long)]
    undo: bool,
}

/// The keys that decide together.
#[derive(Debug, Args)]
pub(crate) struct Committee {
    #[command(flatten)]
    managed: Managed,
    /// A member's address (repeatable).
    #[arg(long = "member", required = true, value_name = "ADDRESS")]
    members: Vec<Address>,
    /// Number of members that must sign.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..), value_name = "N")]
    needed: u8,
}

/// A proposal that is not to be.
#[derive(Debug, Args)]
pub(crate) struct Veto {
    #[command(flatten)]
    managed: Managed,
    /// Proposal id or id prefix.
    #[arg(value_parser = proposal_id)]
    proposal: String,
}

impl Entrust {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let found = self.managed.find(context).await?;
        let (_, application) = &found;
        let manager_ = match self.to.as_str() {
            "governance" => Address::ZERO,
            "committee" => application.address,
            account => account.parse().map_err(|_| {
                anyhow::anyhow!(
                    "'{account}' is not a valid manager: write governance, committee, or an account's address"
                )
            })?,
        };
        if manager_ == application.address && application.ask(Contract::committeeCall {}).await?.needed == 0 {
            refuse!(
                "there is no committee, so nobody could change it any more: name one with `sublet infra committee`"
            );
        }
        if matches!(self.module, Module::Security)
            && manager(application, self.module).await? == application.ask(Contract::timelockCall {}).await?
        {
            refuse!("votes manage security, and cannot give that away: entrust another module");
        }
        let call = Contract::entrustCall { module: self.module as u8, manager_ };
        self.managed.decide(context, &found, Module::Security, call).await
    }
}

impl Expel {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let found = self.managed.find(context).await?;
        let burn = found.0.deployment().unit().coins(self.burn);
        let forfeit = burn.try_into().map_err(|_| anyhow::anyhow!("there is no such stake"))?;
        let call = Contract::expelCall { account: self.host, forfeit };
        self.managed.decide(context, &found, Module::Security, call).await?;
        if let Some((amount, due_at)) = found.1.forfeit(self.host).await? {
            let (amount, due_at) = (format_about(amount), values::time(due_at));
            note!("{amount} are burned unless its stake is free by {due_at}");
        }
        Ok(())
    }
}

impl Block {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let key = match (self.what.parse::<Address>(), self.what.parse::<B256>()) {
            (Ok(account), _) => account.into_word(),
            (_, Ok(hash)) => hash,
            _ if self.what.starts_with("did:") => keccak256(&self.what),
            _ => anyhow::bail!(
                "'{}' cannot be blocked: give an address, a DID, or a hash of 32 bytes",
                self.what
            ),
        };
        let call = Contract::setBlockedCall { what: key, blocked_: !self.undo };
        self.managed.decide(context, &self.managed.find(context).await?, Module::Security, call).await
    }
}

impl Committee {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self { managed, mut members, needed } = self;
        members.sort_unstable();
        members.dedup();
        anyhow::ensure!(
            (needed.into()..=MOST_MEMBERS).contains(&members.len()),
            "{needed} of {} members cannot decide: name at least as many as are needed, and {MOST_MEMBERS} at most",
            members.len()
        );
        let call = Contract::setCommitteeCall { members_: members, needed };
        managed.decide(context, &managed.find(context).await?, Module::Security, call).await
    }
}

impl Veto {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let found = self.managed.find(context).await?;
        let vetoed = proposal(&found.1, &self.proposal).await?;
        let named = (vetoed.targets, vetoed.values, vetoed.calls, keccak256(&vetoed.description));
        let call = Contract::vetoCall { proposal: named.abi_encode_params().into() };
        self.managed.decide(context, &found, Module::Security, call).await
    }
}
