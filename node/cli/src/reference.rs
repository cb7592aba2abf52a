//! Keeps the manual's reference of commands equal to their help. `UPDATE=1` rewrites the page.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::fmt::Write as _;

use clap::{Arg, Command};

use crate::{devnet::market::default_images, help::GROUPS, program::definition, synonyms};

const HEAD: &str = "# Commands

<!-- Generated from the help by the test in node/cli/src/reference.rs. -->

`sublet COMMAND --help` shows the same text. [The API guide](api.md) describes JSON output and exit codes.
";

/// Help as Markdown: code spans stay, and nothing else is markup.
fn markdown(help: &impl ToString) -> String {
    let escape = |(at, part): (usize, &str)| {
        if at % 2 == 1 {
            part.to_owned()
        } else {
            part.replace('<', "&lt;").replace('*', "\\*").replace('[', "\\[")
        }
    };
    help.to_string().split('`').enumerate().map(escape).collect::<Vec<_>>().join("`")
}

fn row(argument: &Arg) -> String {
    let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let help = argument.get_long_help().or(argument.get_help()).map(markdown).unwrap_or_default();
    let mut meaning = format!("{}.", help.trim_end_matches('.'));
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
        for value in values {
            let help = value.get_help().map(|help| format!(": {}", markdown(help))).unwrap_or_default();
            write!(meaning, "<br>`{}`{help}", value.get_name()).unwrap();
        }
        // These two are paths of the host on which the test runs.
        if argument.get_id() == "home" {
            meaning.push_str("<br>Default: `~/.sublet`");
        } else if let Some(default) = argument.get_default_values().first() {
            let is_cache = default.as_os_str() == default_images();
            let shown = if is_cache { "~/.cache/sublet/images".into() } else { default.to_string_lossy() };
            write!(meaning, "<br>Default: `{shown}`").unwrap();
        }
    }
    for alias in argument.get_visible_aliases().unwrap_or_default() {
        write!(meaning, "<br>Alias: `--{alias}`").unwrap();
    }
    if let Some(variable) = argument.get_env() {
        write!(meaning, "<br>Environment: `{}`", variable.display()).unwrap();
    }
    let cells = [format!("`{short}{argument}`"), meaning.split_whitespace().collect::<Vec<_>>().join(" ")];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

fn table<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let is_shown = |it: &&Arg| !it.is_hide_set() && !["help", "version"].contains(&it.get_id().as_str());
    let rows: String = arguments.filter(is_shown).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| argument | meaning |\n| --- | --- |\n{rows}") }
}

/// Writes a command and those below it. Those of `lease` that `top` has too only link there.
fn describe(page: &mut String, top: &Command, command: &Command, path: &str) {
    let (name, level) = (command.get_name(), "#".repeat(path.split(' ').count().min(4) + 1));
    writeln!(page, "\n{level} `{path}`\n").unwrap();
    let is_same = |other: &Command| other.get_about() == command.get_about();
    if path.starts_with("sublet lease ") && top.find_subcommand(name).is_some_and(is_same) {
        return writeln!(page, "The same as [`sublet {name}`](#sublet-{name}).").unwrap();
    }
    let about = command.get_long_about().or(command.get_about()).map(markdown);
    writeln!(page, "{}.", about.unwrap_or_else(|| panic!("{path} has no help")).trim_end_matches('.'))
        .unwrap();
    for alias in command.get_visible_aliases() {
        writeln!(page, "\nAlias: `{alias}`.").unwrap();
    }
    if !command.has_subcommands() {
        let usage = command.clone().render_usage().to_string();
        writeln!(page, "\n`{}`", usage.trim_start_matches("Usage: ").lines().next().unwrap()).unwrap();
    }
    page.push_str(&table(
        command.get_arguments().filter(|argument| !argument.is_global_set() || !is_of(top, argument)),
    ));
    for below in command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help")
    {
        describe(page, top, below, &format!("{path} {}", below.get_name()));
    }
}

fn synonyms() -> String {
    let mut text = String::from(
        "\n## Words that mean the same\n\nA command that takes one word of a row takes the others too.\n\n\
         | usual word | also |\n| --- | --- |\n",
    );
    for (prefix, rows) in [("", synonyms::VERBS.as_slice()), ("--", &synonyms::FLAGS)] {
        for row in rows {
            let words: Vec<_> = row.iter().map(|word| format!("`{prefix}{word}`")).collect();
            writeln!(text, "| {} | {} |", words[0], words[1..].join(", ")).unwrap();
        }
    }
    text + "\nThere are two exceptions: `network update` has no other name, and `--net` of `sublet run` is Docker's `--network`.\n"
}

fn is_of(command: &Command, argument: &Arg) -> bool {
    command.get_arguments().any(|own| own.get_id() == argument.get_id())
}

#[test]
fn the_reference_of_commands_is_current() {
    let mut top = definition();
    top.build();
    let mut page = format!("{HEAD}\n## Global options\n{}{}", table(top.get_arguments()), synonyms());
    for group in &GROUPS {
        writeln!(page, "\n## {}", group.title).unwrap();
        for (name, _) in group.entries() {
            describe(&mut page, &top, top.find_subcommand(name).unwrap(), &format!("sublet {name}"));
        }
    }
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/commands.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(file, &page).unwrap();
    }
    assert!(std::fs::read_to_string(file).unwrap() == page, "{file} is old: run the test with UPDATE=1");
}
