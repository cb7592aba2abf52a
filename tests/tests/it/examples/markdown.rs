//! Extracts the commands of a Markdown page.
//!
//! A fenced block is an example if it has prompts or a `sublet` command. In a block with prompts (`$ `, or `NAME: $ `
//! for the home `NAME`) the other lines are output, which [`super::output`] compares; in one without, every line is a
//! command. Every command is run unless a comment gives a reason not to.
//!
//! These comments, one a line, are invisible in the rendered page:
//!
//! | comment | meaning |
//! | --- | --- |
//! | `<!-- example: images NAME… -->` | the guest images of the page's market; `tiny` without this comment |
//! | `<!-- example: market own -->` | no devnet is started, because the page founds a market |
//! | `<!-- example: skip REASON -->` | the next block is not run |
//! | `<!-- example: save FILE -->` | the next block is written to a file |
//! | `<!-- example: as NAME -->` | from here on, use the home of this devnet node, or a new home of this name |
//! | `<!-- example: given COMMAND -->` | set up what the page's text assumes |
//! | `<!-- example: until COMMAND -->` | wait until the command succeeds, where a reader would wait |
//! | `<!-- example: let WORD = COMMAND -->` | from here on, the placeholder `WORD` is the line that the command prints |
//!
//! `<!-- example at "PREFIX": … -->` applies to the first command of the next block that begins so. Commands in
//! comments find the last command's output in `$PREVIOUS`, the homes in `$DEVNET` and the clone in `$REPOSITORY`.
//! Three placeholders are defined for all pages: see [`super::session`].

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

/// What a page needs, and what is done on it.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) setting: Setting,
    pub(super) steps: Vec<Step>,
}

/// What is there before a page's first command.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) images: Vec<String>,
    pub(super) has_devnet: bool,
}

impl Default for Setting {
    fn default() -> Self {
        Self { images: vec!["tiny".into()], has_devnet: true }
    }
}

/// One thing to do, and the line of the page that says so.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) line: usize,
    pub(super) action: Action,
    pub(super) shown: Shown,
}

/// The page's own lines for a command, and for its output.
#[derive(Debug, Default)]
pub(super) struct Shown {
    pub(super) typed: Vec<String>,
    pub(super) output: Vec<String>,
}

/// A command of a block.
struct Typed {
    line: usize,
    home: Option<String>,
    command: String,
    shown: Shown,
}

/// A command of the page, or one of the comments above.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Type { home: Option<String>, command: String },
    Skip { command: String, reason: String },
    Save { file: String, text: String },
    As(String),
    Given(String),
    Until(String),
    Let { word: String, command: String },
}

/// A comment that applies to the next block, or to one of its commands.
struct Comment<'a> {
    line: usize,
    prefix: Option<&'a str>,
    verb: &'a str,
    rest: &'a str,
}

pub(super) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Reads a page of the repository.
pub(super) fn read(page: &str) -> anyhow::Result<Page> {
    parse(&std::fs::read_to_string(repository().join(page))?).with_context(|| page.to_owned())
}

/// Puts `screen` in place of the output that a page shows for a command.
pub(super) fn rewrite(page: &str, shown: &Shown, screen: &str) -> anyhow::Result<()> {
    let path = repository().join(page);
    Ok(std::fs::write(&path, rewritten(&std::fs::read_to_string(&path)?, shown, screen))?)
}

fn rewritten(text: &str, shown: &Shown, screen: &str) -> String {
    let typed = shown.typed.join("\n");
    let indent = &typed[..typed.len() - typed.trim_start().len()];
    let output: String = screen
        .trim_end()
        .lines()
        .map(|line| format!("{indent}{line}").trim_end().to_owned() + "\n")
        .collect();
    text.replacen(&format!("{typed}\n{}\n", shown.output.join("\n")), &format!("{typed}\n{output}"), 1)
}

fn parse(text: &str) -> anyhow::Result<Page> {
    let mut setting = Setting::default();
    let (mut steps, mut pending) = (Vec::new(), Vec::new());
    let mut lines = (1..).zip(text.lines().map(str::trim_end));
    while let Some((line, text)) = lines.next() {
        let text = text.trim_start();
        if text.starts_with("```") {
            let block: Vec<_> = lines.by_ref().take_while(|(_, text)| text.trim_start() != "```").collect();
            steps.extend(block_steps(&block, std::mem::take(&mut pending))?);
        } else if let Some(body) = text.strip_prefix("<!-- example") {
            let comment = comment(line, body).with_context(|| format!("line {line}: malformed comment"))?;
            if comment.prefix.is_some() || ["skip", "save"].contains(&comment.verb) {
                pending.push(comment);
            } else if comment.verb == "images" {
                setting.images = comment.rest.split_whitespace().map(Into::into).collect();
            } else if (comment.verb, comment.rest) == ("market", "own") {
                setting.has_devnet = false;
            } else {
                steps.push(step(&comment)?);
            }
        }
    }
    all_used(&pending)?;
    ensure!(steps.iter().any(|step| matches!(step.action, Action::Type { .. })), "no command is run");
    Ok(Page { setting, steps })
}

fn comment(line: usize, body: &str) -> Option<Comment<'_>> {
    let body = body.strip_suffix(" -->")?;
    let (prefix, body) = match body.strip_prefix(" at \"") {
        Some(body) => body.split_once("\": ").map(|(prefix, body)| (Some(prefix), body))?,
        None => (None, body.strip_prefix(": ")?),
    };
    let (verb, rest) = body.split_once(' ')?;
    (!rest.trim().is_empty()).then_some(Comment { line, prefix, verb, rest })
}

fn step(&Comment { line, verb, rest, .. }: &Comment<'_>) -> anyhow::Result<Step> {
    let action = match (verb, rest.split_once(" = ")) {
        ("as", _) => Action::As(rest.into()),
        ("given", _) => Action::Given(rest.into()),
        ("until", _) => Action::Until(rest.into()),
        ("let", Some((word, command))) => Action::Let { word: word.into(), command: command.into() },
        _ => bail!("line {line}: cannot understand `{verb} {rest}`"),
    };
    Ok(Step { line, action, shown: Shown::default() })
}

fn block_steps(block: &[(usize, &str)], mut comments: Vec<Comment<'_>>) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    let mut for_block =
        |verb: &str| comments.extract_if(.., |one| one.prefix.is_none() && one.verb == verb).last();
    if let Some(Comment { line, rest, .. }) = for_block("save") {
        let text = block.iter().map(|(_, text)| format!("{text}\n")).collect();
        steps.push(Step { line, action: Action::Save { file: rest.into(), text }, shown: Shown::default() });
    }
    let commands = commands(block);
    let skip_all = if commands.is_empty() { None } else { for_block("skip").map(|comment| comment.rest) };
    for Typed { line, home, command, shown } in commands {
        let mut skip = skip_all;
        for comment in comments.extract_if(.., |one| one.prefix.is_some_and(|at| command.starts_with(at))) {
            match comment.verb {
                "skip" => skip = Some(comment.rest),
                _ => steps.push(step(&comment)?),
            }
        }
        let action = match skip {
            Some(reason) => Action::Skip { command, reason: reason.into() },
            None => Action::Type { home, command },
        };
        steps.push(Step { line, action, shown });
    }
    all_used(&comments)?;
    Ok(steps)
}

fn all_used(comments: &[Comment<'_>]) -> anyhow::Result<()> {
    match comments.first() {
        Some(comment) => bail!("line {}: the comment applies to no command of the next block", comment.line),
        None => Ok(()),
    }
}

/// The commands of a block. One without prompts has none unless it has a `sublet` command.
fn commands(block: &[(usize, &str)]) -> Vec<Typed> {
    let has_prompts = block.iter().any(|(_, text)| prompt(text.trim_start()).is_some());
    let mut found = Vec::<Typed>::new();
    let mut lines = block.iter().copied();
    while let Some((line, whole)) = lines.next() {
        let text = whole.trim_start();
        let Some((home, text)) = (if has_prompts { prompt(text) } else { Some((None, text)) }) else {
            if let Some(last) = found.last_mut() {
                last.shown.output.push(whole.into());
            }
            continue;
        };
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let mut command = text.to_owned();
        let mut shown = Shown { typed: vec![whole.into()], output: Vec::new() };
        while command.ends_with('\\')
            && let Some((_, more)) = lines.next()
        {
            command = format!("{command}\n{}", more.trim_start());
            shown.typed.push(more.into());
        }
        found.push(Typed { line, home: home.map(Into::into), command, shown });
    }
    if has_prompts || found.iter().any(|one| calls_sublet(&one.command)) { found } else { Vec::new() }
}

/// The home that a line's prompt names, and the command after it.
fn prompt(text: &str) -> Option<(Option<&str>, &str)> {
    let (before, command) = text.split_once("$ ")?;
    match before.trim_end() {
        "" => Some((None, command)),
        name => name.strip_suffix(':').filter(|name| !name.contains(' ')).map(|name| (Some(name), command)),
    }
}

/// Whether `sublet` is the program of the command, or of a part of a pipeline, list or substitution.
fn calls_sublet(command: &str) -> bool {
    command.split(['|', '&', ';', '(']).any(|part| {
        part.split_whitespace().find(|word| *word != "sudo" && !word.contains('=')) == Some("sublet")
    })
}

fn actions(text: &str) -> Vec<Action> {
    parse(text).unwrap().steps.into_iter().map(|step| step.action).collect()
}

fn typed(home: Option<&str>, command: &str) -> Action {
    Action::Type { home: home.map(Into::into), command: command.into() }
}

#[test]
fn commands_are_told_from_output_and_other_blocks() {
    let page = "```\nmake demo\n```\n```\nlog in:  sublet ssh web1\n```\n```sh\nmkdir a\nA=1 sublet init \\\n  --provider\n```\n\
                ```\n$ sublet org create\n0x8A79\nada:  $ sublet org list\n```\n";
    let expected = [
        typed(None, "mkdir a"),
        typed(None, "A=1 sublet init \\\n--provider"),
        typed(None, "sublet org create"),
        typed(Some("ada"), "sublet org list"),
    ];
    assert_eq!(actions(page), expected);
}

#[test]
fn comments_apply_where_they_say() {
    let page = "<!-- example: as ada -->\n<!-- example at \"sudo\": skip needs root -->\n\
                <!-- example at \"sublet close\": let ID = echo 1 -->\n```\nsudo apt install x\nsublet ps\nsublet close ID\n```\n";
    let expected = [
        Action::As("ada".into()),
        Action::Skip { command: "sudo apt install x".into(), reason: "needs root".into() },
        typed(None, "sublet ps"),
        Action::Let { word: "ID".into(), command: "echo 1".into() },
        typed(None, "sublet close ID"),
    ];
    assert_eq!(actions(page), expected);
}

#[test]
fn a_skip_without_a_reason_or_a_command_is_an_error() {
    for (comment, said) in [
        ("<!-- example: skip -->", "malformed"),
        ("<!-- example at \"sublet top\": skip needs a screen -->", "applies to no command"),
        ("<!-- example: ignore this -->", "cannot understand"),
        ("<!-- example: skip takes long -->", "no command is run"),
    ] {
        let error = parse(&format!("{comment}\n```\nsublet ps\n```\n")).unwrap_err().to_string();
        assert!(error.contains(said), "{comment}: {error}");
    }
}

#[test]
fn a_page_names_its_market() {
    let page = parse("<!-- example: market own -->\n<!-- example: images tiny docker -->\n```\n$ ls\n```\n")
        .unwrap();
    assert_eq!(page.setting, Setting { images: vec!["tiny".into(), "docker".into()], has_devnet: false });
}

#[test]
fn only_the_output_of_one_command_is_rewritten() {
    let text = "```\n  $ sublet ps\n  ?\n  $ sublet ps \\\n    --all\n  ?\n  ?\n```\n";
    let steps = parse(text).unwrap().steps;
    assert_eq!(steps[0].shown.output, ["  ?"]);
    let expected = "```\n  $ sublet ps\n  ?\n  $ sublet ps \\\n    --all\n  a\n\n   b\n```\n";
    assert_eq!(rewritten(text, &steps[1].shown, "a \n\n b\n\n"), expected);
}
