//! Questions on the terminal before something is done that costs money.

use std::io::{self, IsTerminal as _, Write as _};

use crate::{errors::refuse, output::note};

/// Whether somebody can read a question and answer it.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Prints warnings, and asks somebody at a terminal whether to go on. Programs go on, as they did before there was a question.
pub(crate) fn despite(warnings: &[String], yes: bool) -> anyhow::Result<()> {
    warnings.iter().for_each(|warning| note!("warning: {warning}"));
    confirm(yes || warnings.is_empty() || !can_ask())
}

/// [`confirm`] for a command that released scripts call without `--yes`: they go on.
pub(crate) fn confirm_at_terminal(yes: bool) -> anyhow::Result<()> {
    confirm(yes || !can_ask())
}

/// Lets somebody who was told what it costs say yes, unless `--yes` has.
pub(crate) fn confirm(yes: bool) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        refuse!("stdin is not a terminal: pass --yes to skip confirmation");
    }
    eprint!("continue? [y/N] ");
    io::stderr().flush()?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    require_yes(&answer)
}

pub(crate) fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

fn require_yes(answer: &str) -> anyhow::Result<()> {
    if is_yes(answer) { Ok(()) } else { refuse!("not confirmed: nothing was done") }
}
