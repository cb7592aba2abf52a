//! The top-level help: one screen of common commands, and `sublet help --all`.

use std::ffi::OsString;

use clap::Command;

/// A top-level command's name and summary.
type Entry = (&'static str, &'static str);

/// The commands for one kind of task.
pub(crate) struct Group {
    pub(crate) title: &'static str,
    /// Those that `--help` shows.
    common: &'static [Entry],
    others: &'static [Entry],
}

impl Group {
    pub(crate) fn entries(&self) -> impl Iterator<Item = &'static Entry> + use<> {
        self.common.iter().chain(self.others)
    }
}

/// Every visible top-level command is in one group.
pub(crate) const GROUPS: [Group; 5] = [
    Group {
        title: "Run",
        common: &[
            ("run", "Run a container"),
            ("compose", "Run a Compose project"),
            ("job", "Run many tasks on a pool of machines"),
            ("function", "Run a web server that scales from zero"),
        ],
        others: &[
            ("model", "Serve a language model behind OpenAI's API"),
            ("sandbox", "Run sandboxes for agents, behind E2B's API"),
            ("container", "List, inspect and remove containers and Compose projects"),
            ("releases", "List the releases of a container or Compose project"),
            ("rollback", "Return to an earlier release"),
            ("deploy", "Keep the machines of a deployment file running"),
            ("volume", "Manage volumes and their backups"),
            ("publish", "Publish a file or folder on IPFS"),
            ("address", "Manage public web addresses and domains"),
            ("docker-context", "Point your docker command at a rented machine"),
            ("mcp", "Serve machines to an AI agent over MCP"),
            ("infra", "Run applications on chain with staked hosts"),
        ],
    },
    Group {
        title: "Machines",
        common: &[
            ("rent", "Rent a machine"),
            ("ps", "List running machines"),
            ("ssh", "Log in to a machine, or run a command"),
            ("cp", "Copy files to or from a machine"),
            ("top-up", "Pay for more time"),
            ("close", "End a lease"),
        ],
        others: &[
            ("exec", "Run a command without shell expansion"),
            ("forward", "Forward local ports to a machine"),
            ("logs", "Show a machine's console output"),
            ("stop", "Stop a machine and keep its disk"),
            ("start", "Start a stopped machine"),
            ("reboot", "Reboot a machine"),
            ("migrate", "Migrate a machine to another provider"),
            ("snapshot", "Create, restore and download disk snapshots"),
            ("lease", "List, show and manage leases"),
            ("bid", "Post and manage bids"),
            ("machine", "Show where a machine has run"),
            ("net", "Manage private networks"),
            ("grant", "Share access to a lease"),
            ("org", "Manage organisations that access is granted to"),
            ("audit", "Show who was granted or refused access"),
            ("ssh-config", "Configure ssh, scp and rsync for your machines"),
        ],
    },
    Group {
        title: "Money",
        common: &[
            ("wallet", "Show balances, deposit and withdraw"),
            ("bill", "Show a month's costs and earnings"),
        ],
        others: &[
            ("budget", "Set a daily spending limit"),
            ("reserve", "Buy, sell and issue prepaid hours"),
            ("voucher", "Pay for other people's leases"),
            ("usage", "Show, export and verify signed usage records"),
            ("faucet", "Get test tokens and gas on a test market"),
        ],
    },
    Group {
        title: "Selling",
        common: &[
            ("provide", "Sell this host's spare capacity"),
            ("offer", "List the market's offers, or post your own"),
        ],
        others: &[
            ("provider", "Check or drain this host, or show a provider's record"),
            ("image", "Build and manage machine images"),
            ("points", "Show an account's reputation points"),
            ("id", "Show and resolve decentralized identifiers"),
            ("credential", "Issue and verify W3C credentials"),
        ],
    },
    Group {
        title: "Network",
        common: &[
            ("up", "Join a market and start a node"),
            ("market", "Run a private market for your group"),
            ("status", "Show what you have, and what needs attention"),
            ("console", "Open the web console"),
        ],
        others: &[
            ("devnet", "Run a test market on this machine"),
            ("init", "Create a home with its configuration and keys"),
            ("context", "Use a node on another computer"),
            ("node", "Start, stop and inspect the node"),
            ("home", "Back up or restore the home"),
            ("top", "Watch machines, money and the market"),
            ("events", "Show the node's events"),
            ("doctor", "Diagnose problems and suggest remedies"),
            ("notify", "Send a test alert"),
            ("token", "Manage tokens for the local API"),
            ("peer", "Show this node's experience with its peers"),
            ("network", "Create and verify network files"),
            ("chain", "Deploy or verify the contracts"),
            ("version", "Show the versions of the binary and its formats"),
            ("completions", "Print a shell completion script"),
        ],
    },
];

const USAGE: &str = "Usage: sublet [--home DIR] [--context NAME] [--output json] <COMMAND>";

/// Gives the top-level command the help that fits one screen.
pub(crate) fn short(command: Command) -> Command {
    let lines = GROUPS.iter().flat_map(|group| {
        let titles = std::iter::once(group.title).chain(std::iter::repeat(""));
        titles.zip(group.common).map(|(title, (name, summary))| format!("{title:10}{name:10}{summary}\n"))
    });
    let (about, lines) = (about(&command), lines.collect::<String>());
    command.override_help(format!(
        "{about}\n{USAGE}\n\n{lines}\nSee `sublet COMMAND --help`, or `sublet help --all` for every command.\n"
    ))
}

/// Whether the program's arguments ask for [`full`].
pub(crate) fn wants_full(arguments: &[OsString]) -> bool {
    matches!(arguments, [_, help, all] if (help == "help" || help == "--help") && (all == "--all" || all == "-a"))
}

/// Gives the top-level command the help that lists every command and the global options.
pub(crate) fn full(command: Command) -> Command {
    let line = |(name, summary): &Entry| {
        let aliases: Vec<&str> =
            command.find_subcommand(name).into_iter().flat_map(Command::get_visible_aliases).collect();
        let aliases =
            if aliases.is_empty() { String::new() } else { format!(" [alias: {}]", aliases.join(", ")) };
        format!("  {name:16}{summary}{aliases}\n")
    };
    let group =
        |group: &Group| format!("{}:\n{}\n", group.title, group.entries().map(line).collect::<String>());
    let (about, groups) = (about(&command), GROUPS.iter().map(group).collect::<String>());
    command.help_template(format!("{{before-help}}{about}\n\n{USAGE}\n\n{groups}Options:\n{{options}}\n"))
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::{definition, parse};

    fn help(line: &str) -> String {
        let shown = parse(&line.split(' ').map(Into::into).collect::<Vec<_>>()).unwrap_err();
        assert_eq!(shown.kind(), clap::error::ErrorKind::DisplayHelp);
        shown.to_string()
    }

    #[test]
    fn the_help_fits_a_terminal_of_80_by_24() {
        for line in ["sublet --help", "sublet -h", "sublet help"] {
            let text = help(line);
            assert!(
                text.lines().count() < 24 && text.lines().all(|line| line.chars().count() <= 80),
                "{text}"
            );
            assert!(text.contains("\nMachines  rent ") && text.contains("sublet help --all"), "{text}");
        }
    }

    #[test]
    fn the_full_help_has_every_visible_command_once() {
        let definition = definition();
        let mut visible: Vec<&str> = definition
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(Command::get_name)
            .collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(Group::entries).map(|(name, _)| *name).collect();
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
        let text = help("sublet help --all");
        assert!(listed.iter().all(|name| text.contains(&format!("\n  {name} "))), "{text}");
        assert!(text.contains("[alias: rm]") && text.contains("--home"), "{text}");
    }
}
