//! Text for people, JSON for programs.
//!
//! Nothing here panics when the reader closes the pipe (`sublet offer list | head`).

use std::{
    ffi::OsString,
    fmt::{Debug, Display},
    io::{self, ErrorKind, Write as _},
    process::ExitCode,
};

use alloy_primitives::Address;
use anyhow::Context as _;
use clap::ValueEnum;
use serde::Serialize;
use serde_json::Value;
use sublet_api::{
    client::{ClientError, UNREACHABLE},
    private_market::names,
    providers::short_name,
};
use sublet_market::{
    amount::{format_about, format_hourly, format_monthly},
    text::is_deceptive,
};

use crate::{
    errors::{Exited, Interrupted, Refused, Shown},
    offline::error_code,
};

/// The form of what goes to stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Lines and tables, with rounded amounts.
    Text,
    /// One JSON document, with exact amounts; the shapes are in docs/reference/api.md.
    Json,
    /// JSON Lines: each entry of a list on a line of its own, for lists that grow.
    Jsonl,
}

impl Output {
    /// Prints `data` as JSON, or what `text` makes of it. A reader that has gone away is no error.
    pub(crate) fn print<'a, T: Serialize, D: Display>(
        self,
        data: &'a T,
        text: impl FnOnce(&'a T) -> D,
    ) -> anyhow::Result<()> {
        ignore_closed_pipe(self.write(data, text)).context("cannot write to stdout")
    }

    /// Prints like [`Output::print`], for commands that end when their reader does.
    pub(crate) fn write<'a, T: Serialize, D: Display>(
        self,
        data: &'a T,
        text: impl FnOnce(&'a T) -> D,
    ) -> io::Result<()> {
        let text = match self {
            Self::Text => shown(&text(data).to_string()),
            Self::Json => escaped(&serde_json::to_string_pretty(data)?),
            Self::Jsonl => match serde_json::to_value(data)? {
                Value::Array(entries) if entries.is_empty() => return Ok(()),
                Value::Array(entries) => {
                    entries.iter().map(|entry| escaped(&entry.to_string())).collect::<Vec<_>>().join("\n")
                }
                data => escaped(&data.to_string()),
            },
        };
        let mut out = io::stdout().lock();
        writeln!(out, "{}", text.trim_end())?;
        out.flush()
    }

    /// One line on stderr, and in JSON an object on stdout as well.
    pub fn print_error(self, error: &anyhow::Error) {
        if error.is::<Exited>() {
            return;
        }
        let text = one_line(error);
        note(format_args!("error: {text}"));
        if self != Self::Text && error.downcast_ref::<Shown>().is_none() {
            // Whether anybody reads it or not, the exit code says the same.
            let _ = self.write(&serde_json::json!({ "error": text, "code": code(error) }), |_| String::new());
        }
    }
}

/// A reader that has gone away has seen enough, so that is no error.
pub(crate) fn ignore_closed_pipe(written: io::Result<()>) -> io::Result<()> {
    written.or_else(|error| if error.kind() == ErrorKind::BrokenPipe { Ok(()) } else { Err(error) })
}

/// Says what is wrong with the arguments, as clap does, and in JSON as well where `arguments` ask for that; or prints the
/// help or the version that they ask for. Gives the exit code.
pub fn wrong_usage(error: &clap::Error, arguments: &[OsString]) -> ExitCode {
    let _ = error.print();
    if !error.use_stderr() {
        return ExitCode::SUCCESS;
    }
    let wants_json = format_of(arguments).is_some_and(|format| format.starts_with("json"));
    if wants_json {
        let text = error.render().to_string();
        let problem = ["\n\nUsage:", "\n\nFor more"]
            .iter()
            .fold(text.as_str(), |text, end| text.split_once(end).map_or(text, |(problem, _)| problem));
        let problem = problem.trim_start_matches("error: ");
        let problem = problem.split_whitespace().collect::<Vec<_>>().join(" ");
        let _ =
            Output::Json.write(&serde_json::json!({ "error": problem, "code": "usage" }), |_| String::new());
    }
    ExitCode::from(2)
}

/// What `-o` or `--output` ask for, before or without a parse.
fn format_of(arguments: &[OsString]) -> Option<&str> {
    let words = || arguments.iter().filter_map(|argument| argument.to_str());
    let after = words().zip(words().skip(1)).find(|(flag, _)| matches!(*flag, "-o" | "--output"));
    let joined = |word: &str| word.starts_with("--output=") || (word.starts_with("-o") && word.len() > 2);
    let within = || {
        words()
            .find(|word| joined(word))
            .map(|word| word.trim_start_matches("--output=").trim_start_matches("-o").trim_start_matches("="))
    };
    after.map(|(_, format)| format).or_else(within)
}

/// [`note()`] with a format string.
macro_rules! note_formatted {
    ($($line:tt)+) => {
        $crate::output::note(format_args!($($line)+))
    };
}
pub(crate) use note_formatted as note;

/// A line on stderr for whoever watches; nobody has to.
pub(crate) fn note(line: impl Display) {
    let _ = writeln!(io::stderr(), "{}", shown(&line.to_string()));
}

/// Whatever others wrote into it, a terminal shows all of the text, in its order.
pub(crate) fn shown(text: &str) -> String {
    text.replace(|c| c != '\n' && is_deceptive(c), " ")
}

/// The same JSON, in which a terminal shows every character.
fn escaped(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        if c == '\n' || !is_deceptive(c) {
            text.push(c);
        } else {
            // Between tokens there are line ends and spaces only, so it stands in a string.
            text.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        }
    }
    text
}

/// The error and those of its causes that it does not say itself already.
pub fn one_line(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain() {
        let cause = cause.to_string();
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

/// The documented exit code of an error.
pub fn exit_code(error: &anyhow::Error) -> ExitCode {
    if let Some(Exited(code)) = error.downcast_ref() {
        return ExitCode::from(*code);
    }
    match code(error) {
        "not_running" | UNREACHABLE => ExitCode::from(3),
        "funds" | "gas" | "refused" => ExitCode::from(4),
        // What a shell reports of a command that Ctrl-C has ended.
        "interrupted" => ExitCode::from(130),
        _ => ExitCode::FAILURE,
    }
}

/// The stable code of an error, as docs/reference/api.md lists them.
pub(crate) fn code(error: &anyhow::Error) -> &str {
    if error.downcast_ref::<Refused>().is_some() || error.downcast_ref::<Shown>().is_some() {
        return "refused";
    }
    if error.downcast_ref::<Interrupted>().is_some() {
        return "interrupted";
    }
    match error.downcast_ref::<ClientError>() {
        Some(ClientError::Refused(body)) => return &body.code,
        Some(ClientError::NotRunning { .. } | ClientError::Stranger { .. }) => return "not_running",
        Some(ClientError::Waiting { .. }) => return "waiting",
        _ => {}
    }
    error_code::of(error)
}

/// How much room a list has on the terminal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room(Option<usize>);

/// Where nobody says how wide lines may be.
const USUAL_COLUMNS: usize = 80;

impl Room {
    /// What `--wide` asks for: all of it, however long lines get.
    pub(crate) fn wide() -> Self {
        Self(None)
    }

    pub(crate) fn of(columns: usize) -> Self {
        Self(Some(columns))
    }

    /// As the terminal is, or as `COLUMNS` says.
    pub(crate) fn of_terminal() -> Self {
        let told = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
        let seen = || terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
        Self::of(told.or_else(seen).filter(|columns| *columns > 0).unwrap_or(USUAL_COLUMNS))
    }

    pub(crate) fn is_wide(self) -> bool {
        self.0.is_none()
    }

    /// How many characters a line may have; `None` for any number.
    pub(crate) fn columns(self) -> Option<usize> {
        self.0
    }

    /// A long hexadecimal value: whole in a wide list, and otherwise [`short`].
    pub(crate) fn hex(self, value: impl ToString) -> String {
        if self.is_wide() { value.to_string() } else { short(&value) }
    }

    /// An account: whole in a wide list, and otherwise as [`who`].
    pub(crate) fn account(self, account: Address) -> String {
        if self.is_wide() { account.to_string() } else { who(account) }
    }

    /// A provider in a list: a member's name, or else its short name with its address or the first digits of that.
    pub(crate) fn provider(self, provider: Address) -> String {
        if let Some(name) = names::of(provider).filter(|_| !self.is_wide()) {
            return name;
        }
        let digits = if self.is_wide() { usize::MAX } else { "0x1234".len() };
        format!("{} {}", short_name(provider), provider.to_string().chars().take(digits).collect::<String>())
    }
}

/// A lease's rate in short: `9 CTK/h`, or `reserved`.
pub(crate) fn hourly(rate: u64, is_reserved: bool) -> String {
    if is_reserved { "reserved".to_owned() } else { format_hourly(rate) }
}

/// A rate as people compare it: `9 CTK/h, 6480 CTK/month`.
pub(crate) fn price(rate: u64) -> String {
    format!("{}, {}", format_hourly(rate), format_monthly(rate))
}

/// What so many machines cost in a day at a rate, roughly.
pub(crate) fn daily(rate: u64, machines: u32) -> String {
    format_about(u128::from(rate) * u128::from(machines) * 86_400)
}

/// The [`price`] of a bid or lease. A reserved one has a nominal rate, which says nothing.
pub(crate) fn price_paid(rate: u64, is_reserved: bool) -> String {
    if is_reserved { format!("{} (reserved)", format_hourly(0)) } else { price(rate) }
}

/// The name of a state, which is its variant's in lower case.
pub(crate) fn lower_case(state: impl Debug) -> String {
    format!("{state:?}").to_lowercase()
}

/// A value that may be missing, as a cell of a table.
pub(crate) fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// The provider, if there is one, in a table that has no wide form.
pub(crate) fn provider_cell(provider: Option<Address>) -> String {
    or_empty(provider.map(|provider| Room::of(USUAL_COLUMNS).provider(provider)))
}

/// A member of a private market by its name, and any other account in [`short`].
pub(crate) fn who(account: Address) -> String {
    names::of(account).unwrap_or_else(|| short(&account))
}

/// The first and last digits of a long hexadecimal value.
pub(crate) fn short(value: &impl ToString) -> String {
    let text = value.to_string();
    match (text.get(..10), text.len().checked_sub(4).and_then(|at| text.get(at..))) {
        (Some(head), Some(tail)) if text.len() > 18 => format!("{head}…{tail}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_base::home::HomeError;

    #[test]
    fn an_error_is_said_once() {
        let source = io::Error::new(ErrorKind::NotFound, "no such file");
        let io = HomeError::Io { action: "read", path: "wallet.key".into(), source };
        assert_eq!(one_line(&anyhow::Error::new(io)), "cannot read wallet.key: no such file");
        let wrapped = anyhow::anyhow!("no such file").context("cannot start");
        assert_eq!(one_line(&wrapped), "cannot start: no such file");
    }

    #[test]
    fn what_others_wrote_cannot_change_what_a_terminal_shows() {
        let written = "\u{202e}sdnuf on\u{7f}\u{1b}[2J\u{e0041}";
        let clean = |text: &str| !text.contains(|c| c != '\n' && is_deceptive(c));
        assert_eq!(shown(&format!("a\n{written}")), "a\n sdnuf on  [2J ");
        let json = escaped(&serde_json::to_string_pretty(&[written]).unwrap());
        assert!(clean(&json), "{json}");
        assert_eq!(serde_json::from_str::<[String; 1]>(&json).unwrap(), [written]);
    }
}
