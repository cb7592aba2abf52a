//! The manual says what is so: its commands are those of this binary, its links lead somewhere, its site has all pages.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use clap::{CommandFactory as _, error::ErrorKind};
use sublet::Cli;

/// What stands for a value in examples, and a value.
const PLACES: [(&str, &str); 11] = [
    ("RESERVATION", "3:0-24"),
    ("ID", "0x9eadc9c4d523dee2c9222ed7c1e579b50067541757da8b46f5c02f1bec55ba0c"),
    ("PEERID", "12D3KooWGtkEdZpKjL22X7whouCCzKJAZEWauST4cvhbGAjWJFv2"),
    ("ADDRESS", "0x72195ff0550661D38DA550c0e87Fe15C22f480ef"),
    ("ISSUER", "did:web:example.org"),
    ("TRAIT", "region=eu"),
    ("PROPOSAL", "0x3b9c0027"),
    (
        "SIGNATURE",
        "1800126937:0x71ad0869c038cd09b8c20a867637142ab3db0a45e84f590e39580082f15742186e5e641185e46938a2b2950038e94a01aba781c67429e4b30cf969b963a2724e1c",
    ),
    ("SERIES", "6506b9fcbd51b97a"),
    ("URL", "https://rpc.example.org"),
    ("MULTIADDR", "/ip4/192.0.2.7/tcp/4001/p2p/12D3KooWGtkEdZpKjL22X7whouCCzKJAZEWauST4cvhbGAjWJFv2"),
];

/// Other words for an address.
const ACCOUNTS: [&str; 10] =
    ["0xKEY", "KEY", "MAKER", "PROVIDER", "ORG", "COLLEAGUE", "ADA", "BEN", "CLEO", "DORA"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Path from the root and text of each file that a pattern matches.
fn files(pattern: &str) -> Vec<(String, String)> {
    let root = root();
    let paths = glob::glob(&format!("{}/{pattern}", glob::Pattern::escape(root.to_str().unwrap()))).unwrap();
    let read = |path: PathBuf| {
        (path.strip_prefix(&root).unwrap().display().to_string(), fs::read_to_string(&path).unwrap())
    };
    paths.map(|path| read(path.unwrap())).collect()
}

/// The manual, and the pages at the root.
fn pages() -> Vec<(String, String)> {
    [files("docs/**/*.md"), files("*.md")].concat()
}

/// A page without its fenced blocks.
fn prose(text: &str) -> String {
    text.split("\n```").step_by(2).collect()
}

/// The commands of a page's blocks, each in one line. In a block with prompts, the other lines are output.
fn commands(text: &str) -> Vec<String> {
    let blocks = text.split("\n```").skip(1).step_by(2);
    let of_block = |block: &str| -> Vec<String> {
        let whole = block.replace("\\\n", " ");
        let has_prompts = whole.contains("$ ");
        let bare = |line| (!has_prompts).then_some(line);
        let typed =
            whole.lines().filter_map(|line| line.split_once("$ ").map(|(_, command)| command).or(bare(line)));
        typed.filter_map(ours).collect()
    };
    blocks.flat_map(of_block).collect()
}

/// The commands that a page's sentences and tables name. What ends with a version is the prefix of a signed message.
fn mentions(text: &str) -> Vec<String> {
    let prose = prose(text).replace('\n', " ");
    prose.split('`').skip(1).step_by(2).filter(|span| !span.ends_with(" 1")).filter_map(ours).collect()
}

fn ours(line: &str) -> Option<String> {
    let line = line.trim().trim_start_matches("sudo ").replacen("sublet-service ", "sublet ", 1);
    line.starts_with("sublet ").then_some(line)
}

/// Words as a shell has them, as far as the manual needs it.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote, mut begun) = (Vec::new(), String::new(), None, false);
    for c in line.chars() {
        match c {
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => word.push(c),
            '"' | '\'' => (quote, begun) = (Some(c), true),
            '#' | '>' | '<' | '|' | '&' | '…' if !begun => break,
            ';' => break,
            ' ' => {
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
        let word = if ACCOUNTS.contains(&word.as_str()) { "ADDRESS".into() } else { word };
        PLACES.iter().find(|(place, _)| *place == word).map_or(word, |(_, value)| (*value).into())
    };
    words.into_iter().map(filled).collect()
}

/// Why the binary does not take a command. Of one that is not `whole`, only the names of commands and flags are checked.
fn refusal(command: &str, whole: bool) -> Option<clap::Error> {
    let error = sublet::parse(&words(command).into_iter().map(Into::into).collect::<Vec<_>>()).err()?;
    let is_unknown = matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument);
    (error.use_stderr() && (whole || is_unknown)).then_some(error)
}

#[test]
fn every_command_of_the_manual_is_one_that_the_binary_takes() {
    sublet_api::private_market::names::adopt([(alloy_primitives::Address::ZERO, "ben".into())]);
    let (mut tried, mut wrong) = (0, Vec::new());
    for (page, text) in pages().into_iter().filter(|(page, _)| page != "docs/reference/commands.md") {
        let typed = commands(&text).into_iter().map(|command| (!command.contains('…'), command));
        for (whole, command) in typed.chain(mentions(&text).into_iter().map(|command| (false, command))) {
            wrong.extend(refusal(&command, whole).map(|error| format!("{page}: `{command}`: {error}")));
            tried += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(tried > 400, "{tried} commands were found");
    assert!(refusal("sublet rent --nothing", false).is_some() && refusal("sublet ssh", true).is_some());
}

/// The anchors of a page's headings, as GitHub and mdBook make them.
fn anchors(text: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    prose(text)
        .lines()
        .filter(|line| line.starts_with('#'))
        .map(|line| anchor(line.trim_start_matches('#')))
        .collect()
}

#[test]
fn every_link_leads_to_a_file_and_to_a_heading_in_it() {
    let mut dead = Vec::new();
    for (page, text) in pages() {
        for link in prose(&text).split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next()) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let here = root().join(&page);
            let target = if path.is_empty() { here } else { here.with_file_name(path) };
            let has_anchor =
                || anchor.is_empty() || anchors(&fs::read_to_string(&target).unwrap()).contains(anchor);
            if !(path.contains("://") || (target.exists() && has_anchor())) {
                dead.push(format!("{page} links to {link}"));
            }
        }
    }
    assert!(dead.is_empty(), "{dead:#?}");
}

#[test]
fn every_page_that_a_message_or_a_comment_names_exists() {
    let sources =
        ["node/*/src/**/*.rs", "provider-adapters/*/src/**/*.rs", "configs/*.toml"].map(files).concat();
    let name = regex_lite::Regex::new(r"[ `(](docs/[a-z/-]+\.md)").unwrap();
    let named = sources
        .iter()
        .flat_map(|(file, text)| name.captures_iter(text).map(move |found| (file, found[1].to_owned())));
    let (found, missing): (Vec<_>, Vec<_>) = named.partition(|(_, page)| root().join(page).exists());
    assert!(missing.is_empty() && found.len() > 50, "{missing:#?}");
}

#[test]
fn the_site_and_the_contents_have_every_page() {
    for list in ["docs/SUMMARY.md", "docs/README.md"] {
        let text = fs::read_to_string(root().join(list)).unwrap();
        for (page, _) in files("docs/*/*.md") {
            assert!(text.contains(&format!("]({})", &page["docs/".len()..])), "{list} does not have {page}");
        }
    }
}

#[test]
fn the_readme_stays_short() {
    let words = fs::read_to_string(root().join("README.md")).unwrap().split_whitespace().count();
    assert!(words <= 800, "the README has {words} words");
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
