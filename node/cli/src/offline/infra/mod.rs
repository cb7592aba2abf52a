//! `sublet infra`: the infrastructure of an application, specified on chain, staked for and voted on.

mod artifacts;
mod change;
mod host;
mod keys;
mod manage;
mod rent;
mod seal;
mod security;
mod show;
mod spread;

use std::path::{Path, PathBuf};

use alloy::sol_types::SolCall;
use alloy_primitives::Address;
use anyhow::ensure;
use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;
use sublet_api::types::{Amount, InfraTransaction, Transaction};
use sublet_chain::{Application, Chain, InfraOrder, InfraPart};
use sublet_contracts::Application as Contract;
use sublet_infra::Specification;

use super::unlock::PassphraseArgs;
use crate::{context::Context, errors::refuse, target, values::read_text};

/// Infrastructure on chain.
#[derive(Debug, Subcommand)]
pub(crate) enum InfraCommand {
    /// Create an application from a specification.
    ///
    /// Deploys the application's own contracts, and stores the specification on the chain.
    Create(change::Create),
    /// Publish a new version of the specification.
    ///
    /// This wallet or its committee must be allowed to change it.
    Import(change::Change),
    /// Print the specification stored on the chain.
    ///
    /// Use `-o json` for JSON.
    Export {
        /// The application's address or name.
        application: String,
        /// Export this earlier version.
        #[arg(long = "at", value_name = "VERSION")]
        number: Option<u32>,
    },
    /// Preview a specification's changes, and who must approve them.
    Plan {
        /// The application's address or name.
        application: String,
        /// The specification, in YAML or JSON.
        file: PathBuf,
    },
    /// Propose a specification for a vote.
    Propose(change::Change),
    /// Vote on a proposal.
    ///
    /// Your vote is weighted by your stake when the proposal was made.
    Vote(change::Vote),
    /// Execute a proposal that has passed.
    ///
    /// The first call starts its delay, and the second applies it.
    Execute(change::Execute),
    /// List applications, or show one with its epoch, workers, hosts and proposals.
    Status {
        /// The application's address or name.
        application: Option<String>,
    },
    /// Show how an application's workers are spread over accounts, operators, regions and clouds.
    ///
    /// Reads the claims `legal_name`, `region` and `cloud` in the hosts' credentials. It needs a running node.
    Spread(spread::SpreadArgs),
    /// Verify the on-chain specification, groups and worker assignment.
    ///
    /// Compares them with what this node computes itself.
    Verify {
        /// The application's address or name.
        application: String,
    },
    /// Prepare a specification's confidential workers for an application.
    ///
    /// Measures their images, encrypts their artifacts and splits the key among key holders. Writes the encrypted files, and the
    /// specification to import. It needs a running node, and sends no transaction.
    Seal(seal::Seal),
    /// Show who holds the keys of confidential workers, and the recorded releases.
    Keys {
        /// The application's address or name.
        application: String,
    },
    /// Stake for slots; workers are assigned at random.
    Join(host::Join),
    /// Give up your slots.
    ///
    /// After a delay, `withdraw` returns the stake.
    Leave(Target),
    /// Withdraw your stake.
    Withdraw(Target),
    /// Set who manages a module: governance, the committee or an account.
    Entrust(security::Entrust),
    /// Add tokens to an application's reward pool.
    ///
    /// Hosts are paid from the pool. The tokens cannot be withdrawn.
    Fund(host::Fund),
    /// Collect this wallet's host earnings.
    ///
    /// Covers all epochs up to the one before the last.
    Collect(Target),
    /// Ban a host and burn part of its stake.
    ///
    /// Only the manager of the security module can do this.
    Expel(security::Expel),
    /// Block an account, DID, certificate or worker address.
    ///
    /// Only the manager of the security module can do this.
    Block(security::Block),
    /// Set the committee's keys and signing threshold.
    ///
    /// Only the manager of the security module can do this.
    Committee(security::Committee),
    /// Veto a proposal before it is executed.
    ///
    /// Only the manager of the security module can do this.
    Veto(security::Veto),
    /// Release a specification's images, and change nothing else.
    ///
    /// Only the manager of the artifacts module can do this.
    Publish(change::Change),
    /// Set stakes, epochs and pay from a specification's policies.
    ///
    /// Only the manager of the core module can do this.
    Configure(change::Change),
}

/// An application, and the wallet that acts.
#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The application's address or name.
    application: String,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

/// What somebody may change, numbered as in the contract.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Module {
    /// Stakes, epochs and the number of hosts.
    Core = 0,
    /// The images.
    Artifacts = 1,
    /// The specification.
    Topology = 2,
    /// Permissions, block lists and validators.
    Security = 3,
}

impl InfraCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Create(command) => command.run(context).await,
            Self::Import(command) => Box::pin(command.import(context)).await,
            Self::Export { application, number } => show::export(context, &application, number).await,
            Self::Plan { application, file } => change::plan(context, &application, &file).await,
            Self::Propose(command) => command.propose(context).await,
            Self::Vote(command) => command.run(context).await,
            Self::Execute(command) => command.run(context).await,
            Self::Status { application: None } => show::list(context).await,
            Self::Status { application: Some(application) } => show::status(context, &application).await,
            Self::Spread(command) => command.run(context).await,
            Self::Verify { application } => show::verify(context, &application).await,
            Self::Seal(command) => command.run(context).await,
            Self::Keys { application } => keys::show(context, &application).await,
            Self::Join(command) => command.run(context).await,
            Self::Leave(target) => target.leave(context).await,
            Self::Withdraw(target) => target.withdraw(context).await,
            Self::Entrust(command) => command.run(context).await,
            Self::Fund(command) => command.run(context).await,
            Self::Collect(target) => target.collect(context).await,
            Self::Expel(command) => command.run(context).await,
            Self::Block(command) => command.run(context).await,
            Self::Committee(command) => command.run(context).await,
            Self::Veto(command) => Box::pin(command.run(context)).await,
            Self::Publish(command) => command.publish(context).await,
            Self::Configure(command) => command.configure(context).await,
        }
    }
}

/// All applications of a name.
async fn named(chain: &Chain, name: &str) -> anyhow::Result<Vec<Application>> {
    let mut found = Vec::new();
    for address in chain.infra().applications().await? {
        let application = chain.infra().application(address).await?;
        if application.ask(Contract::nameCall {}).await? == name {
            found.push(application);
        }
    }
    Ok(found)
}

/// The application that somebody means by its address or its name.
async fn find(context: &Context, text: &str) -> anyhow::Result<(Chain, Application)> {
    let chain = context.reader().await?;
    if let Ok(address) = text.parse::<Address>() {
        let application = chain.infra().application(address).await?;
        return Ok((chain, application));
    }
    let mut found = named(&chain, text).await?;
    match (found.pop(), found.len()) {
        (Some(application), 0) => Ok((chain, application)),
        (Some(_), _) => {
            refuse!("several applications are called {text}: give the address, see `sublet infra status`")
        }
        (None, _) => {
            refuse!("no application is called {text}: see `sublet infra status`")
        }
    }
}

/// By the running node, or straight to the chain.
async fn order(
    context: &Context,
    passphrase: &PassphraseArgs,
    order: InfraOrder,
) -> anyhow::Result<Vec<Transaction>> {
    match target::Target::open(context, passphrase).await? {
        target::Target::Node(client) => {
            let part = match order.part {
                InfraPart::Factory => "factory",
                InfraPart::Application => "application",
                InfraPart::Governance => "governance",
                InfraPart::Treasury => "treasury",
            };
            let body = InfraTransaction {
                application: order.application,
                part: part.to_owned(),
                data: order.data,
                stake: Amount(order.stake),
            };
            Ok(client.send_to_application(&body).await?)
        }
        target::Target::Chain(sender) => sender.carry_out(&order).await,
    }
}

async fn send(
    context: &Context,
    passphrase: &PassphraseArgs,
    application: &Application,
    part: InfraPart,
    call: impl SolCall,
) -> anyhow::Result<Vec<Transaction>> {
    order(context, passphrase, order_of(application, part, call, 0)).await
}

/// A call of one of an application's contracts, which takes `stake` base units from the wallet.
fn order_of(application: &Application, part: InfraPart, call: impl SolCall, stake: u128) -> InfraOrder {
    InfraOrder { application: Some(application.address), part, data: call.abi_encode().into(), stake }
}

/// What was done, with its transactions.
fn said(
    context: &Context,
    application: &Application,
    transactions: &[Transaction],
    text: &str,
) -> anyhow::Result<()> {
    let data = json!({ "application": application.address, "transactions": transactions });
    context.output.print(&data, |_| text.to_owned())
}

/// Reads and checks a document.
fn read(file: &Path) -> anyhow::Result<Specification> {
    let text = read_text(file, sublet_infra::MAX_DOCUMENT_BYTES)?;
    let (read, warnings) =
        Specification::examine(&text).map_err(|errors| crate::findings::refusal(file, &errors))?;
    crate::findings::warn(file, &warnings);
    Ok(read)
}

/// A proposal by its id or the first digits of it.
fn proposal_id(text: &str) -> anyhow::Result<String> {
    let digits = text.trim_start_matches("0x");
    let is_id =
        !digits.is_empty() && digits.len() <= 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    ensure!(is_id, "'{text}' is not an id: see `sublet infra status`");
    Ok(digits.to_ascii_lowercase())
}
