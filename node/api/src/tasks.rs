//! Makes a job's tasks of numbers and lines.

use std::ops::RangeInclusive;

use sublet_infra::job::MAX_TASKS;

use crate::jobs::TaskRequest;

/// Whole numbers, each of which is a task's name and parameter.
#[derive(Debug, Clone)]
pub struct TaskRange {
    numbers: RangeInclusive<i64>,
    /// To which they are padded with zeros.
    width: usize,
}

impl TaskRange {
    /// Reads `FIRST..LAST`, which includes both ends. Zeros before the first number pad all.
    ///
    /// # Errors
    /// The form that is accepted.
    pub fn parse(text: &str) -> Result<Self, String> {
        let ends = text.split_once("..").or_else(|| text.split_once('-'));
        let range =
            ends.and_then(|(first, last)| Some(first.trim().parse().ok()?..=last.trim().parse().ok()?));
        let fits = |it: &RangeInclusive<i64>| {
            !it.is_empty() && it.end().abs_diff(*it.start()) < u64::from(MAX_TASKS)
        };
        let width = ends
            .filter(|(first, _)| first.starts_with('0'))
            .map_or(0, |(first, _)| first.trim().len().min(20));
        range
            .filter(fits)
            .map(|numbers| Self { numbers, width })
            .ok_or_else(|| format!("expected at most {MAX_TASKS} rising whole numbers, for example 1..100"))
    }

    /// One task for each number.
    #[must_use]
    pub fn tasks(&self) -> Vec<TaskRequest> {
        let width = self.width;
        let texts = self.numbers.clone().map(|number| format!("{number:0width$}"));
        texts.map(|text| task(&text, None, vec![text.clone()])).collect()
    }
}

/// A job would have this many tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("these are {0} tasks, and a job has at most {MAX_TASKS}: split it")]
pub struct TooManyTasks(pub usize);

/// A task with this name, input file and parameters.
pub fn task(name: impl ToString, input: Option<String>, parameters: Vec<String>) -> TaskRequest {
    TaskRequest { name: name.to_string(), input, parameters }
}

/// One task for each line that is not blank. It is named by the line's number, and has its tab-separated fields as parameters.
#[must_use]
pub fn of_lines(text: &str) -> Vec<TaskRequest> {
    let text = text.replace("\r\n", "\n");
    let lines = (1_u32..).zip(text.split(['\n', '\r'])).filter(|(_, line)| !line.trim().is_empty());
    lines.map(|(number, line)| task(number, None, line.split('\t').map(String::from).collect())).collect()
}

/// One task for each combination, or a single one without a source. Inputs come from the first source.
///
/// # Errors
/// There are too many combinations.
pub fn combine(sources: Vec<Vec<TaskRequest>>) -> Result<Vec<TaskRequest>, TooManyTasks> {
    let count = sources.iter().map(Vec::len).fold(1, usize::saturating_mul);
    if count > MAX_TASKS as usize {
        return Err(TooManyTasks(count));
    }
    let pair = |a: &TaskRequest, b: &TaskRequest| {
        task(format!("{}-{}", a.name, b.name), a.input.clone(), [&a.parameters[..], &b.parameters].concat())
    };
    let combined = sources
        .into_iter()
        .reduce(|all, next| all.iter().flat_map(|a| next.iter().map(move |b| pair(a, b))).collect());
    Ok(combined.unwrap_or_else(|| vec![task(1, None, Vec::new())]))
}
