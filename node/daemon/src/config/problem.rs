//! A wrong configuration value, and the checks that several sections share.

use std::time::Duration;

use reqwest::Url;

use super::human;

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const DAY: Duration = Duration::from_secs(86_400);
/// The maximum of durations for which operators write a large value to mean "never": ten years.
pub(super) const LONGEST: Duration = Duration::from_secs(315_576_000);

/// A key and what is wrong with its value.
pub(super) type Problem = (&'static str, String);

pub(super) fn wrong(key: &'static str, problem: impl Into<String>) -> Result<(), Problem> {
    Err((key, problem.into()))
}

/// A whole number within bounds.
pub(super) fn number(
    key: &'static str,
    value: impl TryInto<u64>,
    least: u64,
    most: u64,
    example: u64,
) -> Result<(), Problem> {
    let value = value.try_into().unwrap_or(u64::MAX);
    within(key, &value, &least, &most, &example, ToString::to_string)
}

/// A duration within bounds.
pub(super) fn time(
    key: &'static str,
    value: Duration,
    least: Duration,
    most: Duration,
    example: Duration,
) -> Result<(), Problem> {
    within(key, &value, &least, &most, &example, human::quoted)
}

fn within<T: PartialOrd>(
    key: &'static str,
    value: &T,
    least: &T,
    most: &T,
    example: &T,
    write: fn(&T) -> String,
) -> Result<(), Problem> {
    if value >= least && value <= most {
        return Ok(());
    }
    let [value, least, most, example] = [value, least, most, example].map(write);
    wrong(key, format!("is {value}, but must lie between {least} and {most}: for example {example}"))
}

pub(super) fn is_http(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
}
