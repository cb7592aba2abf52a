//! Where each command runs if a context is selected. A command is named by its path, such as `wallet deposit`.

use sublet_base::os::{SYSTEM, System};

use crate::{
    context::Context,
    errors::{Refused, refuse},
    output::note,
    remote::LOCAL,
};

/// What a command acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placement {
    /// The selected node.
    Node,
    /// The same, and it moves or commits money. It first names its context, and asks the node for its market.
    Spends,
    /// This computer's own home, keys or backend. It refuses a context that is named, and ignores the current one with a note.
    Host,
    /// No node, or one that it chooses itself.
    Anywhere,
}

use Placement::{Anywhere, Host, Node, Spends};

/// A group, and its commands with one placement. The top level's commands for machines are also below `lease`. The commands for
/// containers, jobs and functions name their context themselves, after their builds and quotes.
const COMMANDS: &[(&str, Placement, &str)] = &[
    ("", Spends, "rent top-up migrate close reserve"),
    (
        "",
        Node,
        "run releases rollback docker-context mcp ps ssh exec cp forward logs stop start reboot ssh-config",
    ),
    ("", Node, "bill faucet status console top events doctor notify"),
    ("", Host, "up provide init devnet"),
    ("", Anywhere, "publish version completions machine-names manual"),
    ("address", Node, "add ls rm"),
    ("audit", Node, "show export verify"),
    ("bid", Spends, "post"),
    ("bid", Node, "list show explain cancel"),
    ("budget", Spends, "set clear"),
    ("budget", Node, "show"),
    ("chain", Host, "deploy extend verify"),
    ("chain", Anywhere, "presets"),
    ("compose", Node, "up down ps logs exec run restart"),
    ("compose", Anywhere, "config"),
    ("container", Node, "ls show logs restart update rm"),
    ("context", Node, "invite clients revoke proxy move"),
    ("context", Anywhere, "add create extend upgrade restore ls use show rm"),
    ("credential", Spends, "revoke"),
    ("credential", Node, "issue add list show verify present"),
    ("deploy", Spends, "apply destroy import"),
    ("deploy", Node, "plan show"),
    ("deploy", Anywhere, "types"),
    ("function", Node, "deploy set list show logs rm"),
    ("grant", Spends, "add revoke"),
    ("grant", Node, "list"),
    ("home", Host, "backup restore"),
    ("id", Node, "show"),
    ("image", Host, "list build import verify measure remove"),
    (
        "infra",
        Spends,
        "create import propose vote execute join leave withdraw entrust fund collect expel block",
    ),
    ("infra", Spends, "committee veto publish configure"),
    ("infra", Node, "export plan status spread verify seal keys"),
    ("job", Node, "run list show logs wait fetch cancel retry rm"),
    ("job", Anywhere, "compare"),
    ("lease", Spends, "revive reject"),
    (
        "lease",
        Node,
        "list show uptime console snapshot attest key-holders open-port close-port share shares unshare",
    ),
    ("lease", Node, "publish unpublish connect certificate isolate"),
    ("machine", Node, "history"),
    ("market", Host, "create continue reset"),
    ("market", Spends, "invite credit"),
    ("market", Node, "members remove"),
    ("net", Node, "create list delete"),
    ("network", Host, "create faucet show verify update export"),
    ("node", Host, "run start stop restart logs"),
    ("node", Node, "status reach book-digest"),
    ("offer", Spends, "post change"),
    ("offer", Node, "try cancel list"),
    ("org", Spends, "create add agree remove"),
    ("org", Node, "list show"),
    ("peer", Node, "history"),
    ("points", Node, "show"),
    ("provider", Spends, "reclaim"),
    ("provider", Node, "who block unblock blocks"),
    ("provider", Node, "show earnings demand drain resume"),
    ("provider", Host, "check"),
    ("provider aws", Host, "plan policy audit"),
    ("provider incus", Host, "move setup-network"),
    ("provider maintenance", Node, "schedule show cancel"),
    ("reserve", Spends, "sell unlist split transfer return issue retire"),
    ("reserve", Node, "list offers issued"),
    ("model", Node, "serve batch env set ls show logs rm"),
    ("sandbox", Node, "status set stop create exec ls rm"),
    ("sandbox", Host, "serve env"),
    ("sandbox key", Host, "add ls rm"),
    ("snapshot", Node, "create list restore download upload delete"),
    ("token", Node, "create list revoke"),
    ("usage", Spends, "anchor"),
    ("usage", Node, "show export verify prove"),
    ("volume", Spends, "create set"),
    ("volume", Node, "list show backup restore check export detach delete"),
    ("voucher", Spends, "create revoke"),
    ("voucher", Node, "list show"),
    ("wallet", Spends, "deposit withdraw send"),
    ("wallet", Node, "address balance history"),
    ("wallet", Host, "encrypt passphrase export import"),
    ("wallet operator", Spends, "approve revoke"),
    ("wallet operator", Node, "show"),
];

/// These run machines on this computer, or make their images.
const ONLY_ON_LINUX: [&str; 3] = ["devnet", "image build", "image import"];
/// These start a node on this computer for their duration.
const START_A_NODE: [&str; 4] = ["context create", "context extend", "context upgrade", "context restore"];

/// The refusal of a command that runs machines on this computer.
pub(crate) fn needs_linux(command: &str) -> Refused {
    Refused(format!("`sublet {command}` needs Linux: run it on a Linux host, or in a virtual machine"))
}

/// Refuses a command that a system cannot run in the context `name`.
fn require_system(system: System, path: &str, placement: Placement, name: &str) -> Result<(), Refused> {
    if system == System::Windows && (placement == Host || START_A_NODE.contains(&path)) {
        return Err(Refused(format!(
            "`sublet {path}` does not work on Windows, where Sublet is only a client: run it in WSL 2, or on the node's host"
        )));
    }
    if system == System::Windows && placement != Anywhere && name == LOCAL {
        return Err(Refused(format!(
            "`sublet {path}` needs a node, and none runs on Windows: connect to one with `sublet context add`, choose one with \
             `sublet context use`, or use WSL 2"
        )));
    }
    if system != System::Linux && ONLY_ON_LINUX.contains(&path) { Err(needs_linux(path)) } else { Ok(()) }
}

fn placement(path: &str) -> Option<Placement> {
    let (group, name) = path.rsplit_once(' ').unwrap_or(("", path));
    let within = |group: &str| {
        let found = COMMANDS.iter().find(|row| row.0 == group && row.2.split(' ').any(|one| one == name));
        found.map(|row| row.1)
    };
    within(group).or_else(|| within("").filter(|_| group == "lease"))
}

/// The context in which the command `path` runs. `named` is that of `--context` or `SUBLET_CONTEXT`.
pub(crate) async fn enter(local: &Context, path: &str, named: Option<&str>) -> anyhow::Result<Context> {
    let placement = placement(path).unwrap_or(Node);
    let name = match (placement, named) {
        (Host, Some(name)) if name != LOCAL => refuse!(
            "`sublet {path}` does not work through the context {name}: run it on that node's host, or pass `--context {LOCAL}` \
             for this computer"
        ),
        (Host, None) => {
            if let Some(current) = local.contexts().current().ok().filter(|current| current != LOCAL) {
                note!(
                    "note: `sublet {path}` acts on this computer, and not on the current context {current}"
                );
            }
            LOCAL.to_owned()
        }
        (Host | Anywhere, _) => LOCAL.to_owned(),
        (Node | Spends, Some(name)) => name.to_owned(),
        (Node | Spends, None) => current(local)?,
    };
    require_system(SYSTEM, path, placement, &name)?;
    let context = local.with_context(&name)?;
    if placement == Spends {
        context.note_spending();
        if let Some(remote) = context.remote() {
            tokio::try_join!(Box::pin(remote.market()), Box::pin(remote.about()))?;
        }
    }
    Ok(context)
}

/// The current context. In a home that has contexts but no node, the user has probably forgotten to choose one.
fn current(local: &Context) -> anyhow::Result<String> {
    let name = local.contexts().current()?;
    if name == LOCAL
        && !local.home.has_node()
        && let Some(other) = local.contexts().names().first()
    {
        let choose = local.home_command(&format!("context use {other}"));
        note!(
            "note: this home has no node, and none of its contexts is current: choose one, as with `{choose}`"
        );
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{offline::KEEPER_COMMAND, program::definition};

    /// The paths of all that can be run.
    fn paths(above: &str, command: &clap::Command) -> Vec<String> {
        let below = command.get_subcommands().flat_map(|command| {
            let path = format!("{above} {}", command.get_name()).trim().to_owned();
            let own = (!command.is_subcommand_required_set()).then(|| path.clone());
            own.into_iter().chain(paths(&path, command))
        });
        below.collect()
    }

    #[test]
    fn every_command_says_where_it_runs() {
        let mut all = paths("", &definition());
        // It starts before any context is read.
        all.retain(|path| path != KEEPER_COMMAND);
        let missing: Vec<_> = all.iter().filter(|path| placement(path).is_none()).collect();
        assert!(missing.is_empty(), "add {missing:?} to COMMANDS");
        let mut listed = BTreeSet::new();
        for (group, _, names) in COMMANDS {
            for path in names.split(' ').map(|name| format!("{group} {name}").trim().to_owned()) {
                assert!(all.contains(&path), "there is no command {path}");
                assert!(listed.insert(path.clone()), "{path} is listed twice");
            }
        }
    }

    #[test]
    fn a_system_refuses_only_what_it_cannot_run() {
        let runs =
            |system, path: &str, name| require_system(system, path, placement(path).unwrap(), name).is_ok();
        for path in ONLY_ON_LINUX {
            assert!(runs(System::Linux, path, LOCAL) && !runs(System::MacOs, path, LOCAL), "{path}");
        }
        for path in START_A_NODE.into_iter().chain(["up", "node run", "ps", "rent"]) {
            assert!(runs(System::MacOs, path, LOCAL) && !runs(System::Windows, path, LOCAL), "{path}");
        }
        assert!(runs(System::Windows, "context add", LOCAL) && runs(System::Windows, "rent", "home"));
    }

    #[test]
    fn no_command_has_a_flag_of_its_own_that_is_called_context() {
        fn has_own(command: &clap::Command) -> bool {
            let is_it = |flag: &clap::Arg| flag.get_id() == "context" || flag.get_long() == Some("context");
            command.get_subcommands().any(|below| below.get_arguments().any(is_it) || has_own(below))
        }
        assert!(!has_own(&definition()));
    }
}
