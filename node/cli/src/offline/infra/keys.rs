//! `sublet infra keys`: the key holders of confidential workers, and the recorded releases.

use sublet_api::confidential::{ApplicationKeys, ConfidentialGroup};
use sublet_daemon::applications;

use super::find;
use crate::{context::Context, table::Table, values::time};

pub(super) async fn show(context: &Context, text: &str) -> anyhow::Result<()> {
    let (chain, application) = find(context, text).await?;
    context.output.print(&applications::keys(&chain, &application).await?, describe)
}

/// One line about a group.
pub(super) fn summary(group: &ConfidentialGroup) -> String {
    let ConfidentialGroup { name, key_threshold, .. } = group;
    if let Some(problem) = &group.problem {
        return format!("no host can run the confidential group {name}, as {problem}");
    }
    let kind = if group.emulated { "emulated, so its hosts can read it" } else { "confidential" };
    format!(
        "the group {name} is {kind}; {key_threshold} of {} holders release its keys",
        group.key_holders.len()
    )
}

fn describe(ApplicationKeys { groups, releases }: &ApplicationKeys) -> String {
    let with_holders =
        |group: &ConfidentialGroup| [&[summary(group)], &group.key_holders[..]].concat().join("\n  ");
    let mut parts: Vec<String> = groups.iter().map(with_holders).collect();
    if parts.is_empty() {
        parts.push("its specification has no confidential workers".to_owned());
    }
    let table = Table::of(releases)
        .column("recorded", |release| time(release.at))
        .column("epoch", |release| release.epoch)
        .column("host", |release| release.host)
        .column("slot", |release| release.seat)
        .column("group", |release| {
            let sealed = groups.iter().filter(|group| group.launch == Some(release.launch));
            let names: Vec<&str> = sealed.map(|group| group.name.as_str()).collect();
            if names.is_empty() { "of another seal".to_owned() } else { names.join(" or ") }
        });
    parts.push(table.or("no release is recorded"));
    parts.join("\n\n")
}
