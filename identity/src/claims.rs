//! Reads the JSON values of JWT claims.

use std::time::Duration;

use serde_json::Value;

use crate::{
    Refusal,
    time::{LAST, of_text},
};

/// A text, or the texts of a list.
pub(crate) fn texts(value: Option<&Value>) -> Vec<&str> {
    match value {
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

/// A text of RFC 3339, or seconds as JWTs have them. Nothing for nothing.
pub(crate) fn time(value: Option<&Value>) -> Result<Option<u64>, Refusal> {
    let wrong = || Refusal::Malformed("a time is neither like 2026-12-20T08:00:00Z nor Unix seconds".into());
    match value {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => of_text(text).map(Some).ok_or_else(wrong),
        Some(number) => {
            let seconds = number.as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            seconds
                .map(|seconds| seconds.as_secs())
                .filter(|seconds| *seconds <= LAST)
                .map(Some)
                .ok_or_else(wrong)
        }
    }
}
