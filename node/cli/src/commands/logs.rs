//! `sublet lease logs`: from the running node; without one, what was kept, or what the provider's node tells this home's.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_api::types::{Console, Role};
use sublet_market::LeaseState;

use crate::{
    context::Context,
    errors::refuse,
    offline::console_log::ask_provider,
    output::{ignore_closed_pipe, note},
    target::Leases,
};

/// Between two looks at a console that is followed: each asks the provider's node.
const FOLLOW: Duration = Duration::from_secs(1);

/// Prints the last console lines of a lease's machine, and what follows.
pub(crate) async fn print(context: &Context, lease: &str, follow: bool) -> anyhow::Result<()> {
    let id = context.lease_id(lease).await?;
    let mut shown = console(context, id).await?;
    context.output.print(&shown, |console| console.lines.join("\n"))?;
    if !follow {
        return Ok(());
    }
    let client = context.client()?;
    loop {
        tokio::time::sleep(FOLLOW).await;
        let now = client.console_log(id).await?;
        let lines = new_lines(&shown.lines, &now.lines).to_vec();
        shown = now;
        if !lines.is_empty() {
            if let Err(error) = context.output.write(&Console { lines }, |console| console.lines.join("\n")) {
                return Ok(ignore_closed_pipe(Err(error))?);
            }
        } else if client.lease(id).await.is_ok_and(|lease| lease.ended.is_some()) {
            note("the lease has ended");
            return Ok(());
        }
    }
}

/// What the end of a console has that it did not have before. The last line may have grown.
fn new_lines<'a>(before: &[String], now: &'a [String]) -> &'a [String] {
    let whole = before.split_last().map_or(before, |(_, whole)| whole);
    let shared =
        |old: &[String]| (1..=old.len().min(now.len())).rev().find(|count| old.ends_with(&now[..*count]));
    now.get(shared(before).or_else(|| shared(whole)).unwrap_or(0)..).unwrap_or_default()
}

/// The last console lines of a lease's machine.
async fn console(context: &Context, id: B256) -> anyhow::Result<Console> {
    let leases = Leases::open(context).await?;
    let stored = match &leases {
        Leases::Node(client) => return Ok(client.console_log(id).await?),
        Leases::Stored(stored) => stored,
    };
    let lease = leases.one(id).await?;
    if !lease.console.is_empty() {
        return Ok(Console { lines: lease.console });
    }
    if lease.role == Role::Provider {
        refuse!("the console of a machine of this home is read by its node: start it with `sublet node run`");
    }
    if lease.state == LeaseState::Ended {
        refuse!("no console lines of the lease {id} were kept, and its machine is gone");
    }
    note("asking the provider's node…");
    Ok(Console { lines: ask_provider(context, stored, id).await? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_console_that_is_followed_says_each_line_once() {
        let lines = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        for (before, now, new) in [
            ("a b c", "a b c", ""),
            ("a b c", "b c d e", "d e"),
            ("a b log", "a b login: c", "login: c"),
            ("a b", "x y", "x y"),
        ] {
            assert_eq!(new_lines(&lines(before), &lines(now)).join(" "), new, "{now}");
        }
    }
}
