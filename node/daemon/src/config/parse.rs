//! From the file's text and the overrides to a checked configuration. An error names the line or the override at fault.

use std::path::Path;

use toml::de::{DeTable, DeValue, Error};

use super::{Config, ConfigError, Override, legacy, private, problem::Problem};

impl Config {
    /// Parses and checks `text`, which came from `path`.
    pub fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        Self::parse_with(path, text, &[])
    }

    pub(super) fn parse_with(path: &Path, text: &str, overrides: &[Override]) -> Result<Self, ConfigError> {
        let mut table: toml::Table = toml::from_str(text).map_err(|error| in_file(path, text, &error))?;
        for one in overrides {
            one.apply(&mut table).map_err(|error| in_override(one, error.to_string()))?;
        }
        let had_unused = legacy::remove_unused(&mut table).map_err(|error| ConfigError::Value {
            path: path.into(),
            key: "provider.aws.provider",
            problem: format!("is not an address, and can be left out: {}", error.message()),
        })?;
        let mut config: Self = if overrides.is_empty() && !had_unused {
            // From the text, so that an error names its line.
            toml::from_str(text).map_err(|error| in_file(path, text, &error))?
        } else {
            table.clone().try_into().map_err(|error| blame(path, text, overrides, &error))?
        };
        private::apply_defaults(&mut config, &table);
        config.check().map_err(|problem| blame_value(path, overrides, problem))?;
        Ok(config)
    }
}

/// Finds the origin of an error in the merged table, which has no lines.
fn blame(path: &Path, text: &str, overrides: &[Override], error: &Error) -> ConfigError {
    let key = key_of(error);
    let overridden = |one: &Override| in_override(one, error.message().to_owned());
    if let Some(one) = overrides.iter().rfind(|one| one.sets(&key)) {
        return overridden(one);
    }
    if let Some(same) = toml::from_str::<Config>(text).err().filter(|own| own.message() == error.message()) {
        return in_file(path, text, &same);
    }
    match overrides.iter().rfind(|one| one.is_below(&key)) {
        Some(one) => overridden(one),
        None => at_offset(path, text, offset_of(text, &key).unwrap_or_default(), error),
    }
}

/// Blames the override that has set a wrong value, or else the file.
fn blame_value(path: &Path, overrides: &[Override], (key, problem): Problem) -> ConfigError {
    match overrides.iter().rfind(|one| one.sets(key)) {
        Some(one) => in_override(one, format!("{key} {problem}")),
        None => ConfigError::Value { path: path.into(), key, problem },
    }
}

/// The dotted key of an error in a table. `toml` gives it only in the error's last line, and an unknown key in the message.
fn key_of(error: &Error) -> String {
    let text = error.to_string();
    let known = text.lines().last().and_then(|line| line.strip_circumfix("in `", '`'));
    let unknown = error.message().strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
    known.into_iter().chain(unknown).collect::<Vec<_>>().join(".")
}

/// Where the value of a dotted key begins in the file, in bytes.
fn offset_of(text: &str, key: &str) -> Option<usize> {
    let root = DeValue::Table(DeTable::parse(text).ok()?.into_inner());
    let mut names = key.split('.');
    let mut value = root.get(names.next()?)?;
    for name in names {
        value = value.get_ref().get(name).unwrap_or(value);
    }
    Some(value.span().start)
}

fn in_override(one: &Override, problem: String) -> ConfigError {
    ConfigError::Override { key: one.source.clone(), problem }
}

fn in_file(path: &Path, text: &str, error: &Error) -> ConfigError {
    at_offset(path, text, error.span().map_or(0, |span| span.start), error)
}

/// The parser's error, which draws the place over several lines, in one.
fn at_offset(path: &Path, text: &str, at: usize, error: &Error) -> ConfigError {
    let before: Vec<_> = text.get(..at).unwrap_or(text).split('\n').collect();
    let line = before.len();
    let name = |line: &str| line.trim().trim_matches(['[', ']']).trim().to_owned();
    let here = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let section = before.iter().rev().skip(1).find(|line| line.trim_start().starts_with('['));
    let key = match (here.split_once('='), section) {
        (Some((key, _)), Some(section)) => format!("{}.{}", name(section), key.trim()),
        (Some((key, _)), None) => key.trim().to_owned(),
        (None, _) if here.trim_start().starts_with('[') => name(here),
        (None, _) => String::new(),
    };
    let reason = error.message().split_whitespace().collect::<Vec<_>>().join(" ");
    let reason = match remedy(&reason) {
        Some(remedy) => format!("{reason}; {remedy}"),
        None => reason,
    };
    ConfigError::Parse { path: path.into(), line, key, reason }
}

/// How to write a value whose type is wrong. `serde` names only the Rust type that it expected.
fn remedy(reason: &str) -> Option<&'static str> {
    match reason.strip_prefix("invalid ")?.rsplit_once(", expected ")?.1 {
        "a string" => Some("write it in quotes, with its unit if it has one, such as \"90s\" or \"2 CTK\""),
        "u8" | "u16" | "u32" | "u64" | "usize" => Some("write a whole number without quotes, such as 1"),
        "a boolean" => Some("write true or false without quotes"),
        "a sequence" => Some("write a list in square brackets"),
        _ => None,
    }
}
