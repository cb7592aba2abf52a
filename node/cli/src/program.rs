//! The top-level commands: parsing and dispatch.

use std::{ffi::OsString, path::PathBuf};

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use sublet_base::home::Home;

use crate::{
    commands::{
        about, address, audit, bid, budget, console, containers::Containers, credential, deploy, events,
        everyday, grant, lease, leases, mcp, net, offer, org, peer, power, provider, rent, ssh_config,
        status, token, top, usage, volumes, wallet,
    },
    context::{Context, default_home},
    examples, legacy,
    offline::{
        KEEPER_COMMAND, bill, chain, devnet, doctor, faucet, home, image, infra, init, keep_machine,
        machines, network, node, notify, up,
    },
    output::Output,
};

/// A peer-to-peer compute market: rent out spare machines, or rent one, settled by the second on an EVM chain.
#[derive(Debug, Parser)]
#[command(name = "sublet", version, propagate_version = true)]
pub struct Cli {
    /// The node's home directory: configuration, keys, store.
    #[arg(long, global = true, env = "SUBLET_HOME", default_value_os_t = default_home())]
    #[arg(value_name = "DIR", help_heading = "Global options")]
    home: PathBuf,
    /// Format of the output on stdout: text for people, JSON for programs.
    #[arg(long, short, global = true, value_enum, default_value_t = Output::Text)]
    #[arg(value_name = "FORMAT", help_heading = "Global options")]
    pub output: Output,
    /// Show lists whole: long ids and all columns, however long the lines get.
    #[arg(long, global = true, help_heading = "Global options")]
    wide: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Join a market and be ready to rent: home, node in the background, money in the Market.
    Up(Box<up::Up>),
    /// Create a home: configuration, wallet, node key.
    Init(Box<init::Init>),
    /// Back up the home, or restore it.
    #[command(subcommand)]
    Home(home::HomeCommand),
    /// Run the node.
    #[command(subcommand)]
    Node(node::Node),
    /// How it stands: what is mine, what it costs, and what needs somebody (exit code 4).
    Status(status::Options),
    Top(top::Top),
    /// Rent a machine in one step: estimate the price, ask to confirm, deposit, bid, wait, print the ssh
    /// command.
    Rent(Box<rent::Rent>),
    #[command(flatten)]
    Containers(Containers),
    /// List the machines that run, and what they cost.
    Ps(leases::Ps),
    #[command(flatten)]
    Everyday(everyday::Everyday),
    /// Public web addresses of machines, also under your own domain.
    #[command(subcommand)]
    Address(address::Address),
    /// Volumes: data that is backed up, and outlives its machine.
    #[command(subcommand)]
    Volume(Box<volumes::Volumes>),
    /// Let an AI agent rent and use machines, within the budget of the token in `SUBLET_TOKEN`: an MCP server on stdio.
    Mcp,
    /// Wallet: address, balances, passphrase, deposit, withdraw, operator keys.
    #[command(subcommand)]
    Wallet(wallet::Wallet),
    /// This host as a provider: see whether it can run machines.
    #[command(subcommand)]
    Provider(provider::Provider),
    /// Sell: post, list and cancel offers.
    #[command(subcommand)]
    Offer(offer::Offer),
    /// Buy: post, list and cancel bids, and see why nothing fits.
    #[command(subcommand)]
    Bid(bid::Bid),
    /// Running and past leases: list, show, log in, stop and start, read the console, top up, end, revive.
    #[command(subcommand)]
    Lease(lease::Lease),
    /// What leases have cost and brought in a month, line by line with the transactions.
    Bill(bill::Bill),
    /// The most that leases may cost on one day: bids beyond it are refused.
    #[command(subcommand)]
    Budget(budget::BudgetCommand),
    /// Let others use a lease of yours: log in, read the console, operate, pay. See who may.
    #[command(subcommand)]
    Grant(grant::GrantCommand),
    /// Organisations: what is granted to one, its members may.
    #[command(subcommand)]
    Org(org::Org),
    /// Who was granted roles on your leases, who has used them, and who was refused.
    #[command(subcommand)]
    Audit(audit::Audit),
    /// What machines have used, signed by both sides of their leases: show, export, verify, prove.
    #[command(subcommand)]
    Usage(usage::UsageCommand),
    /// Who this node is to others: decentralized identifiers.
    #[command(subcommand)]
    Id(credential::IdCommand),
    /// Credentials: say something of others that they can show, and check what others say.
    #[command(subcommand)]
    Credential(credential::CredentialCommand),
    /// Deployments: a file says which machines should run, the node keeps them running, within a budget.
    #[command(subcommand)]
    Deploy(deploy::Deploy),
    /// Infrastructure on chain: a document that its hosts stake for and vote on, and whose workers fall to them by lot.
    #[command(subcommand)]
    Infra(infra::InfraCommand),
    /// Machines over their whole lives: where they have run, by what is on the chain.
    #[command(subcommand)]
    Machine(machines::MachineCommand),
    /// Private networks of the machines that you rent: they reach each other by name, wherever they run.
    #[command(subcommand)]
    Net(net::NetCommand),
    /// What this node has seen of others.
    #[command(subcommand)]
    Peer(peer::Peer),
    Console(console::Console),
    Events(events::Events),
    #[command(subcommand)]
    Token(token::Token),
    /// Snapshots of a machine's disk: list them, go back to one, delete one, take one to another provider.
    #[command(subcommand)]
    Snapshot(power::Snapshots),
    /// Let ssh, scp, rsync and ansible know the machines that you rent.
    SshConfig(ssh_config::SshConfig),
    /// Images that this host's machines boot: list, build, import, verify, remove.
    Image(image::ImageCommand),
    /// Look for what keeps this node from its work, with a remedy for each finding.
    Doctor(doctor::Doctor),
    /// Send a test alert by what [notify] in node.toml names.
    Notify,
    /// Reputation points.
    #[command(subcommand)]
    Points(wallet::Points),
    /// Get free tokens and gas money on a development chain.
    Faucet(faucet::Faucet),
    /// Contracts: deploy them, or verify those of a deployment file.
    #[command(subcommand)]
    Chain(chain::Chain),
    /// Network files: what others join this market with.
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Run a whole network on this machine: chain, contracts, providers, a buyer.
    Devnet(devnet::Devnet),
    /// Versions: of the binary, of the messages between peers, of the home's store.
    Version,
    /// Print the script that completes commands in a shell.
    Completions(about::Completions),
    /// Write the manual pages of all commands.
    #[command(hide = true)]
    Manual(about::Manual),
    /// What a provider's node runs beside each machine, in the machine's folder.
    #[command(name = KEEPER_COMMAND, hide = true)]
    KeepMachine {
        /// The adapter's own.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}

/// Reads the arguments of this program, the first of which is its name.
///
/// # Errors
/// Wrong usage; or the help or the version, when they are asked for.
pub fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let matches = definition().try_get_matches_from(arguments)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut definition()))
}

/// All commands, with examples in their help.
pub(crate) fn definition() -> clap::Command {
    examples::add(legacy::add(Cli::command()))
}

impl Cli {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<()> {
        // Without a runtime of many threads: there is one of these for each machine.
        if let Command::KeepMachine { arguments } = &self.command {
            return Ok(keep_machine(arguments)?);
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let context = Context { home: Home::new(self.home), output: self.output, wide: self.wide };
        runtime.block_on(async {
            match self.command {
                Command::Up(command) => command.run(&context).await,
                Command::Init(command) => command.run(&context).await,
                Command::Home(command) => command.run(&context).await,
                Command::Node(command) => Box::pin(command.run(&context)).await,
                Command::Status(options) => status::run(&context, options).await,
                Command::Top(command) => command.run(&context).await,
                Command::Rent(command) => command.run(&context).await,
                Command::Containers(command) => Box::pin(command.run(&context)).await,
                Command::Ps(command) => command.run(&context).await,
                Command::Everyday(command) => command.run(&context).await,
                Command::Address(command) => command.run(&context).await,
                Command::Volume(command) => Box::pin(command.run(&context)).await,
                Command::Mcp => Box::pin(mcp::run(&context)).await,
                Command::Wallet(command) => Box::pin(command.run(&context)).await,
                Command::Provider(command) => command.run(&context).await,
                Command::Offer(command) => command.run(&context).await,
                Command::Bid(command) => command.run(&context).await,
                Command::Lease(command) => command.run(&context).await,
                Command::Bill(command) => command.run(&context).await,
                Command::Budget(command) => command.run(&context).await,
                Command::Usage(command) => command.run(&context).await,
                Command::Id(command) => command.run(&context).await,
                Command::Credential(command) => command.run(&context).await,
                Command::Grant(command) => command.run(&context).await,
                Command::Org(command) => command.run(&context).await,
                Command::Audit(command) => command.run(&context).await,
                Command::Deploy(command) => command.run(&context).await,
                Command::Infra(command) => Box::pin(command.run(&context)).await,
                Command::Machine(command) => command.run(&context).await,
                Command::Net(command) => command.run(&context).await,
                Command::Peer(command) => command.run(&context).await,
                Command::Console(command) => command.run(&context).await,
                Command::Events(command) => command.run(&context).await,
                Command::Token(command) => command.run(&context).await,
                Command::Snapshot(command) => command.run(&context).await,
                Command::SshConfig(command) => command.run(&context).await,
                Command::Image(command) => command.run(&context).await,
                Command::Doctor(command) => command.run(&context).await,
                Command::Notify => notify::test(&context).await,
                Command::Points(command) => command.run(&context).await,
                Command::Faucet(command) => command.run(&context).await,
                Command::Chain(command) => command.run(&context).await,
                Command::Network(command) => command.run(&context).await,
                Command::Devnet(command) => command.run(&context).await,
                Command::Version => about::versions(&context),
                Command::Completions(command) => {
                    command.run(definition());
                    Ok(())
                }
                Command::Manual(command) => command.run(definition()),
                // Done above.
                Command::KeepMachine { .. } => Ok(()),
            }
        })
    }
}
