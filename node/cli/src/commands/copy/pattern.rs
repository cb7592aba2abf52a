//! Wildcards in a path on a machine. Its shell expands them from a variable, so nothing else in the path is evaluated.

use std::{
    io::Read as _,
    process::{Command, Stdio},
};

use anyhow::{Context as _, ensure};
use glob::{MatchOptions, Pattern};
use sublet_base::ssh;

use super::{end, there};

/// The longest list of matches, in bytes: a machine may answer without end.
const MAX_LIST_BYTES: u64 = 1 << 20;

pub(super) fn has_wildcard(path: &str) -> bool {
    path.contains(['*', '?', '['])
}

/// The paths that `pattern` stands for. A file with exactly that name is its only match.
pub(super) fn expand(mut command: Command, pattern: &str) -> anyhow::Result<Vec<String>> {
    let script = format!(
        "s={}; IFS=; if [ -e \"$s\" ]; then set -- \"$s\"; else set -- $s; fi; for f; do [ ! -e \"$f\" ] || printf '%s\\0' \
         \"$f\"; done",
        there(pattern)
    );
    command.arg("-T").arg(script).stdin(Stdio::null()).stdout(Stdio::piped());
    let (mut child, mut list) = (command.spawn().context(ssh::MISSING)?, Vec::new());
    let read = child.stdout.take().context("ssh has no output")?.take(MAX_LIST_BYTES).read_to_end(&mut list);
    let ended = end(child);
    ensure!(u64::try_from(read?)? < MAX_LIST_BYTES, "too many files match '{pattern}': copy their folder");
    ended?;
    let list = String::from_utf8(list)
        .with_context(|| format!("a name that matches '{pattern}' is not UTF-8: copy its folder"))?;
    checked(pattern, &list)
}

/// The last part of a path becomes a local name, so the machine must not choose it freely (CVE-2019-6111 in scp).
fn checked(pattern: &str, list: &str) -> anyhow::Result<Vec<String>> {
    let mut paths = Vec::new();
    for path in list.split('\0').filter(|path| !["", ".", ".."].contains(&last_part(path))) {
        ensure!(
            matches(last_part(pattern), last_part(path)),
            "the machine lists '{path}', which does not match '{pattern}': nothing was copied"
        );
        // Otherwise a name such as `-v` or `~` would mean something else.
        paths.push(if path.starts_with('/') { path.to_owned() } else { format!("./{path}") });
    }
    ensure!(!paths.is_empty(), "no file on the machine matches '{pattern}'");
    let mut names: Vec<&str> = paths.iter().map(|path| last_part(path)).collect();
    names.sort_unstable();
    names.dedup();
    ensure!(
        names.len() == paths.len(),
        "matches of '{pattern}' have the same name, and would overwrite each other: copy their folders"
    );
    Ok(paths)
}

fn last_part(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
}

fn matches(pattern: &str, name: &str) -> bool {
    // As a shell reads them.
    let mut plain = pattern.replace("[^", "[!");
    while plain.contains("**") {
        plain = plain.replace("**", "*");
    }
    let options = MatchOptions { require_literal_leading_dot: true, ..MatchOptions::new() };
    name == pattern || Pattern::new(&plain).is_ok_and(|plain| plain.matches_with(name, options))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{super::tests::shell, *};

    #[test]
    fn wildcards_are_expanded_and_nothing_else_is() {
        let dir = tempfile::tempdir().unwrap();
        let odd = "$(touch run) `touch run`\n'.log";
        for name in ["-a b.log", odd, ".hidden.log", "a.txt", "[a].txt"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = |pattern| {
            let mut shell = shell();
            shell.current_dir(dir.path()).env("LC_ALL", "C");
            expand(shell, pattern).map(|paths| paths.join("|")).map_err(|error| error.to_string())
        };
        assert_eq!(found("*.log"), Ok(format!("./{odd}|./-a b.log")));
        assert_eq!(found("~/$(touch run) *"), Ok(format!("./{odd}")));
        assert_eq!(found(".*").as_deref(), Ok("./.hidden.log"));
        assert_eq!(found("[a].txt").as_deref(), Ok("./[a].txt"), "a file's own name comes first");
        assert!(found("*.mov; touch run").unwrap_err().contains("no file on the machine matches"));
        assert!(!dir.path().join("run").exists());
    }

    #[test]
    fn a_machine_cannot_choose_other_local_names() {
        for list in ["/log/.bashrc\0", "/log/a.log\0/log/Makefile\0", "/log/.x.log\0"] {
            let refusal = checked("/log/*.log", list).unwrap_err().to_string();
            assert!(refusal.contains("does not match"), "{refusal}");
        }
        assert!(checked("/*/log", "/a/log\0/b/log\0").unwrap_err().to_string().contains("same name"));
        assert_eq!(checked("/srv/**/", "/srv/a/\0/srv/../\0").unwrap(), ["/srv/a/"]);
    }
}
