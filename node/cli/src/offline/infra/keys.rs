//! `sublet infra keys`: the key holders of confidential workers, and the recorded releases.

use sublet_api::confidential::{ApplicationKeys, ConfidentialGroup, KeyRelease};
use sublet_daemon::applications;

use super::find;
use crate::{context::Context, output::table, values::time};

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
    let row = |release: &KeyRelease| {
        let names = groups
            .iter()
            .filter(|group| group.launch == Some(release.launch))
            .map(|group| group.name.clone());
        let group = names
            .reduce(|all, name| format!("{all} or {name}"))
            .unwrap_or_else(|| "of another seal".to_owned());
        vec![
            time(release.at),
            release.epoch.to_string(),
            release.host.to_string(),
            release.seat.to_string(),
            group,
        ]
    };
    parts.push(if releases.is_empty() {
        "no release is recorded".to_owned()
    } else {
        table(&["recorded", "epoch", "host", "slot", "group"], releases.iter().map(row))
    });
    parts.join("\n\n")
}
