//! Everyday commands for a machine. Each exists below `sublet lease` and at the top level: `sublet ssh web1`.

use clap::Subcommand;
use sublet_market::Power;

use super::{
    copy,
    ending::End,
    logs,
    machine::{self, Forward},
    migrate::Migrate,
    power,
    top_up::TopUp,
};
use crate::{
    context::Context,
    formats::Ending,
    values::{Id, LeaseArg},
};

/// Log in, copy, stop, end.
#[derive(Debug, Subcommand)]
pub(crate) enum Everyday {
    /// Log in to a machine, or run a command in its shell.
    Ssh {
        /// Machine name, lease id or id prefix; USER@MACHINE logs in as another user.
        lease: Id,
        /// The command to run, with its arguments.
        #[arg(trailing_var_arg = true)]
        command: Vec<String>,
    },
    /// Run a command on a machine without shell expansion.
    Exec {
        /// Machine name, lease id or id prefix; USER@MACHINE runs it as another user.
        lease: Id,
        /// The command to run. Each argument arrives unchanged.
        #[arg(trailing_var_arg = true, required = true)]
        command: Vec<String>,
    },
    /// Copy files and folders to or from a machine.
    #[command(alias = "scp")]
    Cp {
        /// The sources: local paths, or MACHINE:PATH. A quoted path on a machine may have the wildcards `*`, `?` and `[a-z]`.
        #[arg(required = true)]
        from: Vec<String>,
        /// The destination: a local path, or MACHINE:PATH. With several sources it must be a folder.
        to: String,
        /// Accepted as in cp and scp. Folders are always copied with their contents.
        #[arg(long = "recursive", short = 'r', short_alias = 'R')]
        _recursive: bool,
    },
    /// Forward local ports to a machine, until Ctrl-C.
    Forward {
        /// The machine's name, its lease's id, or a ticket to a port of another account's machine.
        lease: Id,
        /// LOCAL:REMOTE, or one number for both; local port 0 takes a free one. For UDP: udp/5353:53.
        #[arg(required = true, value_parser = machine::forward, value_name = "PORTS")]
        ports: Vec<Forward>,
    },
    /// Show a machine's console output.
    ///
    /// For an ended lease, shows the lines that were kept. Needs no running node.
    Logs {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// Keep printing new output, until Ctrl-C.
        #[arg(long, short)]
        follow: bool,
    },
    /// Stop a machine. Its disk is kept, and the lease is still billed.
    Stop(LeaseArg),
    /// Start a machine that was stopped.
    Start(LeaseArg),
    /// Reboot a machine.
    ///
    /// The machine is asked to shut down, and is reset if it does not.
    #[command(visible_alias = "restart")]
    Reboot(LeaseArg),
    /// Pay for more time on a running lease.
    ///
    /// Needs no running node.
    #[command(alias = "extend")]
    TopUp(TopUp),
    /// Migrate a machine to another provider.
    ///
    /// It keeps its disk, host key, name and private address. A new lease is rented for the remaining time, and the old one is
    /// closed once the machine runs there. Snapshots stay behind, so download those that you need first.
    Migrate(Migrate),
    /// End leases, and show their cost and refund.
    ///
    /// A buyer pays until now and for the notice period. A provider forfeits the notice period's worth of its bond (all of it if
    /// the activation is overdue) and the pay that is still on hold. Needs no running node.
    #[command(visible_alias = "rm")]
    Close(End),
}

impl Everyday {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Ssh { lease, command } => machine::log_in(context, &lease, &command).await,
            Self::Exec { lease, command } => machine::execute(context, &lease, &command).await,
            Self::Cp { from, to, .. } => copy::copy(context, &from, &to).await,
            Self::Forward { lease, ports } => machine::forward_all(context, &lease, &ports).await,
            Self::TopUp(top_up) => top_up.run(context).await,
            Self::Migrate(migrate) => migrate.run(context).await,
            Self::Logs { lease, follow } => logs::print(context, &lease, follow).await,
            Self::Stop(LeaseArg { lease }) => power::switch(context, &lease, Power::Stop).await,
            Self::Start(LeaseArg { lease }) => power::switch(context, &lease, Power::Start).await,
            Self::Reboot(LeaseArg { lease }) => power::switch(context, &lease, Power::Reboot).await,
            Self::Close(end) => end.run(context, Ending::Close).await,
        }
    }
}
