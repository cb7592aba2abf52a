//! The manual says what is so: its commands are those of this binary, its links lead somewhere, its site has all pages.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::{CommandFactory as _, Parser as _};
use sublet::Cli;

/// What stands for a value in examples, and a value.
const PLACES: [(&str, &str); 7] = [
    ("0xKEY", "0x72195ff0550661D38DA550c0e87Fe15C22f480ef"),
    ("ID", "0x9eadc9c4d523dee2c9222ed7c1e579b50067541757da8b46f5c02f1bec55ba0c"),
    ("PEERID", "12D3KooWGtkEdZpKjL22X7whouCCzKJAZEWauST4cvhbGAjWJFv2"),
    ("ADDRESS", "0x72195ff0550661D38DA550c0e87Fe15C22f480ef"),
    ("SERIES", "6506b9fcbd51b97a"),
    ("URL", "https://rpc.example.org"),
    ("MULTIADDR", "/ip4/192.0.2.7/tcp/4001/p2p/12D3KooWGtkEdZpKjL22X7whouCCzKJAZEWauST4cvhbGAjWJFv2"),
];

fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs")
}

/// Name and text of each page.
fn pages() -> Vec<(String, String)> {
    let entries = fs::read_dir(docs()).unwrap().map(|entry| entry.unwrap().path());
    let pages = entries.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    let read = |path: PathBuf| {
        (path.file_name().unwrap().to_str().unwrap().to_owned(), fs::read_to_string(path).unwrap())
    };
    pages.map(read).collect()
}

/// The commands of a page's blocks, each in one line.
fn commands(text: &str) -> Vec<String> {
    let blocks = text.split("\n```").skip(1).step_by(2);
    let whole = blocks.map(|block| block.replace("\\\n", " ")).collect::<Vec<_>>().join("\n");
    let commands = whole.lines().map(|line| line.trim().trim_start_matches("sudo "));
    let ours = commands.filter_map(|line| {
        let line = line.replacen("sublet-service ", "sublet ", 1);
        line.starts_with("sublet ").then_some(line)
    });
    // What is left out cannot be tried.
    ours.filter(|line| !line.contains('…') && !line.contains(" | ")).collect()
}

/// Words as a shell has them, as far as the manual needs it.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quoted, mut begun) = (Vec::new(), String::new(), false, false);
    for c in line.chars() {
        match c {
            '"' => (quoted, begun) = (!quoted, true),
            '#' | '>' if !quoted && !begun => break,
            ' ' if !quoted => {
                if begun {
                    words.push(std::mem::take(&mut word));
                }
                begun = false;
            }
            c => {
                word.push(c);
                begun = true;
            }
        }
    }
    words.extend(begun.then_some(word));
    let filled = |word: String| {
        PLACES.iter().find(|(place, _)| *place == word).map_or(word, |(_, value)| (*value).into())
    };
    words.into_iter().map(filled).collect()
}

#[test]
fn every_command_of_the_manual_is_one_that_the_binary_takes() {
    let (mut tried, mut wrong) = (0, Vec::new());
    for (page, text) in pages() {
        for command in commands(&text) {
            let read = Cli::try_parse_from(words(&command));
            wrong.extend(
                read.err().filter(clap::Error::use_stderr).map(|e| format!("docs/{page}: `{command}`: {e}")),
            );
            tried += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(tried > 50, "{tried} commands were found");
}

#[test]
fn every_link_of_the_manual_leads_to_a_page() {
    for (page, text) in pages() {
        for link in text.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next()) {
            let path = link.split('#').next().unwrap_or_default();
            if !path.is_empty() && !path.contains("://") {
                assert!(docs().join(path).exists(), "docs/{page} links to {link}");
            }
        }
    }
}

#[test]
fn the_site_has_every_page() {
    let summary = fs::read_to_string(docs().join("SUMMARY.md")).unwrap();
    for (page, _) in pages().into_iter().filter(|(page, _)| page != "SUMMARY.md") {
        assert!(summary.contains(&format!("]({page})")), "docs/SUMMARY.md does not have {page}");
    }
}

/// The visible commands that have no subcommands, by their full names.
fn leaves(name: String, command: &clap::Command) -> Vec<String> {
    if !command.has_subcommands() {
        return vec![name];
    }
    let visible = command.get_subcommands().filter(|below| !below.is_hide_set());
    visible.flat_map(|below| leaves(format!("{name} {}", below.get_name()), below)).collect()
}

#[test]
fn every_command_has_an_endpoint_or_the_manual_says_why_not() {
    let page = include_str!("../../../../docs/reference/api.md");
    let section = page.split_once("## Commands without an endpoint").unwrap().1.split("\n#").next().unwrap();
    let exempt = section.lines().filter_map(|row| row.split('|').nth(1)).map(str::to_owned);
    let mut named = Vec::new();
    for cell in sublet_api::endpoints::all().filter_map(|endpoint| endpoint.note("command")).chain(exempt) {
        // In "`sublet org add`, `remove`", the second replaces the last word of the first.
        let mut group = "";
        for span in cell.split('`').skip(1).step_by(2) {
            if span.starts_with("sublet ") {
                group = span.rsplit_once(' ').unwrap().0;
                named.push(format!("{span} "));
            } else {
                named.push(format!("{group} {span} "));
            }
        }
    }
    let is_named = |command: &str| named.iter().any(|one| format!("{command} ").starts_with(one));
    assert!(!is_named("sublet lease something-new"));
    let mut missing = leaves("sublet".into(), &Cli::command());
    missing.retain(|command| !is_named(command) && !is_named(&command.replace("sublet ", "sublet lease ")));
    assert!(missing.is_empty(), "add an endpoint for {missing:?}");
}
