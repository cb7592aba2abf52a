//! The top-level commands: parsing and dispatch.

use std::{ffi::OsString, path::PathBuf};

use clap::{
    CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    error::{ContextKind, ErrorKind},
    parser::ValueSource,
};
use sublet_aws_settings::Sdk;
use sublet_base::home::Home;

use crate::{
    commands::{
        about, address, audit, bid, budget, console, containers::Containers, contexts, credential, deploy,
        events, everyday, grant, lease, leases, mcp, net, offer, org, peer, power, provider, rent, reserve,
        ssh_config, status, token, top, usage, volumes, voucher, wallet,
    },
    completion::{Completions, MachineNames},
    context::{Context, default_home},
    examples, help, legacy,
    offline::{
        KEEPER_COMMAND, adopt_token_of, bill, chain, devnet, doctor, faucet, home, image, infra, init,
        keep_machine, machines, market, network, node, notify, provide, up,
    },
    output::Output,
    placement, synonyms,
};

/// Rent machines on a peer-to-peer market, or sell your spare capacity.
#[derive(Debug, Parser)]
#[command(name = "sublet", version, propagate_version = true)]
pub struct Cli {
    /// The node's home directory: configuration, keys, store.
    #[arg(long, global = true, env = "SUBLET_HOME", default_value_os_t = default_home())]
    #[arg(value_name = "DIR", help_heading = "Global options")]
    home: PathBuf,
    /// The node to use: a context, or `local` for the home's own; by default that of `sublet context use`.
    #[arg(long, global = true, env = "SUBLET_CONTEXT")]
    #[arg(value_name = "NAME", help_heading = "Global options")]
    context: Option<String>,
    /// Format of the output on stdout: text for people, JSON for programs.
    #[arg(long, short, global = true, value_enum, default_value_t = Output::Text)]
    #[arg(value_name = "FORMAT", help_heading = "Global options")]
    pub output: Output,
    /// Show all columns and full ids in lists, whatever the terminal's width.
    #[arg(long, global = true, help_heading = "Global options")]
    wide: bool,
    #[command(subcommand)]
    command: Command,
    #[arg(skip)]
    typed: Typed,
}

/// What the command line says beyond the values of its arguments.
#[derive(Debug, Default)]
struct Typed {
    /// The names of the command and its subcommands.
    path: String,
    has_home: bool,
    has_context: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Join a market: create the home, start a node and deposit tokens.
    Up(Box<up::Up>),
    /// Sell this host's spare capacity, an Incus server's, or instances of AWS.
    ///
    /// Checks the host, detects what is spare, builds the images, creates the home and proposes prices from the market. After
    /// one confirmation it deposits and sells. Run it again to continue, or to change what the flags name.
    Provide(Box<provide::Provide>),
    /// Create a home with its configuration, wallet and node key.
    Init(Box<init::Init>),
    /// Back up the home, or restore it.
    #[command(subcommand)]
    Home(home::HomeCommand),
    /// Start, stop and inspect the node.
    #[command(subcommand)]
    Node(node::Node),
    /// Use a node on another computer, or let another computer use this node.
    #[command(subcommand)]
    Context(contexts::ContextCommand),
    /// Show what you have, what it costs, and what needs attention (exit code 4).
    Status(status::Options),
    Top(top::Top),
    /// Rent a machine.
    ///
    /// Quotes the price, asks for confirmation, deposits what is missing, posts a bid, and waits until you can log in.
    Rent(Box<rent::Rent>),
    #[command(flatten)]
    Containers(Containers),
    /// List running machines with their size, image, region, price and addresses.
    #[command(aliases = ["ls", "list"])]
    Ps(leases::Ps),
    #[command(flatten)]
    Everyday(everyday::Everyday),
    /// Manage public web addresses of machines, also under your own domain.
    #[command(subcommand)]
    Address(address::Address),
    /// Manage volumes: data that is backed up and outlives its machine.
    #[command(subcommand)]
    Volume(Box<volumes::Volumes>),
    Publish(crate::commands::publish::Publish),
    /// Serve machines to an AI agent over MCP on stdio, within the budget of the token in `SUBLET_TOKEN`, or of the context.
    Mcp,
    /// Show balances, deposit, withdraw, and manage the wallet's keys.
    #[command(subcommand)]
    Wallet(wallet::Wallet),
    /// Pay for other people's leases with vouchers.
    #[command(subcommand)]
    Voucher(voucher::Voucher),
    Reserve(Box<reserve::Reserve>),
    /// Check or drain this host, or show a provider's record.
    #[command(subcommand)]
    Provider(provider::Provider),
    /// List the market's offers, or post and manage your own.
    #[command(subcommand)]
    Offer(offer::Offer),
    /// Post and manage bids, and see why no offer matches.
    #[command(subcommand)]
    Bid(bid::Bid),
    /// List, show and manage running and past leases.
    #[command(subcommand)]
    Lease(lease::Lease),
    /// Show a month's costs and earnings, line by line with their transactions.
    Bill(bill::Bill),
    /// Set a daily spending limit. Bids that would exceed it are refused.
    #[command(subcommand)]
    Budget(budget::BudgetCommand),
    /// Share access to a lease: to view, log in, operate or pay.
    #[command(subcommand)]
    Grant(grant::GrantCommand),
    /// Manage organisations. A role granted to one applies to its members.
    #[command(subcommand)]
    Org(org::Org),
    /// Show who was granted roles on your leases, who used them, and who was refused.
    #[command(subcommand)]
    Audit(audit::Audit),
    /// Show, export and verify usage records, which both sides of a lease sign.
    #[command(subcommand)]
    Usage(usage::UsageCommand),
    /// Show and resolve decentralized identifiers (DIDs).
    #[command(subcommand)]
    Id(credential::IdCommand),
    /// Issue and verify W3C credentials.
    #[command(subcommand)]
    Credential(credential::CredentialCommand),
    /// Keep the machines of a deployment file running, within a budget.
    #[command(subcommand)]
    Deploy(deploy::Deploy),
    /// Run applications on chain. Hosts stake and vote, and workers are assigned to them at random.
    #[command(subcommand)]
    Infra(infra::InfraCommand),
    /// Show where a machine has run, from the migrations recorded on chain.
    #[command(subcommand)]
    Machine(machines::MachineCommand),
    /// Manage private networks, in which your machines reach each other by name across providers.
    #[command(subcommand)]
    Net(net::NetCommand),
    /// Show this node's experience with its peers.
    #[command(subcommand)]
    Peer(peer::Peer),
    Console(console::Console),
    Events(events::Events),
    #[command(subcommand)]
    Token(token::Token),
    /// Create, restore, download and delete snapshots of a machine's disk.
    #[command(subcommand)]
    Snapshot(power::Snapshots),
    /// Configure ssh, scp, rsync and Ansible for the machines that you rent.
    SshConfig,
    /// Build, import and manage the images that this host's machines boot.
    Image(image::ImageCommand),
    /// Diagnose problems of this node, with a remedy for each.
    Doctor,
    /// Send a test alert to the targets under `[notify]` in node.toml.
    Notify,
    /// Show an account's reputation points.
    #[command(subcommand)]
    Points(wallet::Points),
    /// Get test tokens and gas on a development chain.
    Faucet(faucet::Faucet),
    /// Deploy the contracts, or verify those of a deployment file.
    #[command(subcommand)]
    Chain(chain::Chain),
    /// Run a private market for people who know each other.
    #[command(subcommand)]
    Market(market::MarketCommand),
    /// Create and verify network files, with which others join a market.
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Run a test market on this machine: a chain, contracts, providers and a buyer.
    Devnet(devnet::Devnet),
    /// Show the versions of the binary, the peer messages and the store.
    Version,
    /// Print a shell completion script.
    Completions(Completions),
    /// Print the names of machines, for the completion scripts.
    #[command(hide = true)]
    MachineNames(MachineNames),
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
    let matches = if help::wants_full(arguments) {
        help::full(definition()).try_get_matches_from(["sublet", "--help"])?
    } else {
        let arguments = with_hostname(crate::pasted::unmarked(arguments));
        let matches = help::short(definition()).try_get_matches_from(&arguments);
        matches.map_err(|error| without_escape_tip(error, &arguments))?
    };
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut definition()))?;
    let names = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
    let path = names.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    let has = |flag: &str| matches.value_source(flag) == Some(ValueSource::CommandLine);
    Ok(Cli { typed: Typed { path, has_home: has("home"), has_context: has("context") }, ..cli })
}

/// In `sublet run -h NAME IMAGE`, `-h` is Docker's `--hostname`. Elsewhere it asks for help.
fn with_hostname(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_name = |word: &OsString| !word.as_encoded_bytes().starts_with(b"-");
    let Some(at) = arguments.windows(3).position(|words| words[0] == "-h" && is_name(&words[1])) else {
        return arguments;
    };
    // After the image, `-h` belongs to the container's command and asks for no help.
    let asks_for_help = |error: clap::Error| error.kind() == ErrorKind::DisplayHelp;
    if is_run(&arguments[..at]) && definition().try_get_matches_from(&arguments).is_err_and(asks_for_help) {
        arguments[at] = "--hostname".into();
    }
    arguments
}

/// For a flag that is unknown, clap advises to put `--` before it. In `sublet run` that would make it the name of the image.
fn without_escape_tip(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    if error.kind() == ErrorKind::UnknownArgument && is_run(arguments) {
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Whether the command is `sublet run`, even if its own arguments are incomplete or wrong.
fn is_run(arguments: &[OsString]) -> bool {
    let matches = definition().ignore_errors(true).try_get_matches_from(arguments);
    matches.is_ok_and(|matches| matches.subcommand_name() == Some("run"))
}

/// All commands, with examples in their help.
pub(crate) fn definition() -> clap::Command {
    examples::add(synonyms::add(legacy::add(Cli::command())))
}

impl Cli {
    /// Runs the command, which calls AWS through `sdk`.
    pub fn run(self, sdk: &'static dyn Sdk) -> anyhow::Result<()> {
        // Without a runtime of many threads: there is one of these for each machine.
        if let Command::KeepMachine { arguments } = &self.command {
            return Ok(keep_machine(arguments)?);
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let local = Context::new(Home::new(self.home), self.output, self.wide, sdk);
        let named = if self.typed.has_context {
            self.context
        } else {
            local.contexts().of_variable(self.context, self.typed.has_home)
        };
        let run = async {
            let context = Box::pin(placement::enter(&local, &self.typed.path, named.as_deref())).await?;
            adopt_token_of(&context.home, context.name());
            Box::pin(self.command.run(&context, named.as_deref())).await
        };
        let done = runtime.block_on(run);
        runtime.block_on(local.close());
        done
    }
}

impl Command {
    /// `named` is the context of `--context` or `SUBLET_CONTEXT`.
    #[expect(clippy::too_many_lines, reason = "it has one line for each command")]
    async fn run(self, context: &Context, named: Option<&str>) -> anyhow::Result<()> {
        match self {
            Self::Up(command) => command.run(context).await,
            Self::Provide(command) => Box::pin(command.run(context)).await,
            Self::Init(command) => command.run(context).await,
            Self::Home(command) => command.run(context).await,
            Self::Node(command) => Box::pin(command.run(context)).await,
            Self::Context(command) => Box::pin(command.run(context, named)).await,
            Self::Status(options) => status::run(context, options).await,
            Self::Top(command) => Box::pin(command.run(context)).await,
            Self::Rent(command) => command.run(context).await,
            Self::Containers(command) => Box::pin(command.run(context)).await,
            Self::Ps(command) => command.run(context).await,
            Self::Everyday(command) => command.run(context).await,
            Self::Address(command) => command.run(context).await,
            Self::Volume(command) => Box::pin(command.run(context)).await,
            Self::Publish(command) => Box::pin(command.run(context)).await,
            Self::Mcp => Box::pin(mcp::run(context)).await,
            Self::Wallet(command) => Box::pin(command.run(context)).await,
            Self::Voucher(command) => Box::pin(command.run(context)).await,
            Self::Reserve(command) => Box::pin(command.run(context)).await,
            Self::Provider(command) => Box::pin(command.run(context)).await,
            Self::Offer(command) => command.run(context).await,
            Self::Bid(command) => command.run(context).await,
            Self::Lease(command) => command.run(context).await,
            Self::Bill(command) => command.run(context).await,
            Self::Budget(command) => command.run(context).await,
            Self::Usage(command) => command.run(context).await,
            Self::Id(command) => command.run(context).await,
            Self::Credential(command) => command.run(context).await,
            Self::Grant(command) => command.run(context).await,
            Self::Org(command) => command.run(context).await,
            Self::Audit(command) => command.run(context).await,
            Self::Deploy(command) => command.run(context).await,
            Self::Infra(command) => Box::pin(command.run(context)).await,
            Self::Machine(command) => command.run(context).await,
            Self::Net(command) => command.run(context).await,
            Self::Peer(command) => command.run(context).await,
            Self::Console(command) => command.run(context).await,
            Self::Events(command) => command.run(context).await,
            Self::Token(command) => command.run(context).await,
            Self::Snapshot(command) => command.run(context).await,
            Self::SshConfig => ssh_config::run(context).await,
            Self::Image(command) => command.run(context).await,
            Self::Doctor => doctor::run(context).await,
            Self::Notify => notify::test(context).await,
            Self::Points(command) => command.run(context).await,
            Self::Faucet(command) => command.run(context).await,
            Self::Chain(command) => command.run(context).await,
            Self::Market(command) => command.run(context).await,
            Self::Network(command) => command.run(context).await,
            #[cfg(not(target_os = "linux"))]
            Self::Devnet(_) => Err(placement::needs_linux("devnet").into()),
            #[cfg(target_os = "linux")]
            Self::Devnet(command) => command.run(context).await,
            Self::Version => about::versions(context),
            Self::Completions(command) => command.run(definition()),
            Self::MachineNames(command) => command.run(definition()).await,
            Self::Manual(command) => command.run(definition()),
            // `Cli::run` has done it.
            Self::KeepMachine { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockers_short_hostname_flag_is_no_request_for_help() {
        let read =
            |line: &str| with_hostname(line.split(' ').map(OsString::from).collect()).join(" ".as_ref());
        assert_eq!(read("sublet run -h sql1 -d img"), "sublet run --hostname sql1 -d img");
        assert_eq!(read("sublet --home h run -d -h a img"), "sublet --home h run -d --hostname a img");
        for line in [
            "sublet run -h",
            "sublet run -h img",
            "sublet run img ls -h a b",
            "sublet rent -h a b",
            "sublet job run -h a b",
            "sublet --home run -h a b",
        ] {
            assert_eq!(read(line), line);
        }
    }

    #[test]
    fn global_flags_count_as_typed_wherever_they_stand_and_aliases_have_their_commands_path() {
        for line in ["sublet --home h --context a lease ls", "sublet lease ls --context a --home h"] {
            let cli = parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>()).unwrap();
            assert!(cli.typed.has_home && cli.typed.has_context, "{line}");
            assert_eq!((cli.typed.path.as_str(), cli.context.as_deref()), ("lease list", Some("a")));
        }
    }

    #[test]
    fn an_unknown_flag_of_run_is_not_advised_as_its_image() {
        let said = parse(&["sublet", "run", "--zzzz", "img"].map(OsString::from)).unwrap_err().to_string();
        assert!(said.contains("--zzzz") && !said.contains("-- --zzzz"), "{said}");
    }
}
