//! What people do with a machine day by day. Each is a command of `sublet lease`, and one of its own: `sublet ssh web1`.

use clap::Subcommand;
use sublet_market::Power;

use super::{copy, ending::End, logs, machine, power};
use crate::{context::Context, formats::Ending, values};

/// Log in, copy, stop, end.
#[derive(Debug, Subcommand)]
pub(crate) enum Everyday {
    /// Log in to the machine by ssh, or run a command: `sublet ssh web1 -- uname -a`.
    Ssh {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// A command instead of a shell.
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Run a command on the machine, each of its words as it is: `sublet exec web1 -- ls "my file"`.
    Exec {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// The command.
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// Copy a file or a folder to the machine or back: `sublet cp site web1:/srv/`.
    Cp {
        /// What: a path, or LEASE:PATH.
        from: String,
        /// Where to: a path, or LEASE:PATH.
        to: String,
    },
    /// Show the machine's last console lines; of an ended lease, those that were kept. Needs no running node.
    Logs {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
        /// Go on with what the machine prints, until Ctrl-C.
        #[arg(long, short)]
        follow: bool,
    },
    /// Stop the machine. Its disk is kept, and the lease goes on and is billed.
    Stop {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    /// Start a machine that was stopped.
    Start {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    /// Reboot the machine: its power button first, then without asking.
    #[command(visible_alias = "restart")]
    Reboot {
        /// The lease's id or its first digits, or the machine's name.
        #[arg(value_parser = values::id)]
        lease: String,
    },
    /// End a lease: a buyer pays until now and for the notice; a provider forfeits the notice period's worth of its
    /// bond (all of it if the activation is overdue) and the pay that is still on hold. Needs no running node.
    #[command(visible_alias = "rm")]
    Close(End),
}

impl Everyday {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Ssh { lease, command } => machine::log_in(context, &lease, &command).await,
            Self::Exec { lease, command } => machine::execute(context, &lease, &command).await,
            Self::Cp { from, to } => copy::copy(context, &from, &to).await,
            Self::Logs { lease, follow } => logs::print(context, &lease, follow).await,
            Self::Stop { lease } => power::switch(context, &lease, Power::Stop).await,
            Self::Start { lease } => power::switch(context, &lease, Power::Start).await,
            Self::Reboot { lease } => power::switch(context, &lease, Power::Reboot).await,
            Self::Close(end) => end.run(context, Ending::Close).await,
        }
    }
}
