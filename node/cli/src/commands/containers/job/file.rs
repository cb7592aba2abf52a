//! A job's file: the flags of `job run` as TOML.

use std::path::Path;

use anyhow::{Context as _, bail};
use clap::Parser;
use sublet_base::text_file;
use toml::{Table, Value};

/// Parses a file's keys as the flags of `T`. The key `command` has the words after them.
pub(super) fn read<T: Parser>(path: &Path) -> anyhow::Result<T> {
    let text = text_file::read(path, text_file::USUAL_LIMIT);
    text.map_err(Into::into)
        .and_then(|text| parse(&text))
        .with_context(|| format!("cannot read {}", path.display()))
}

pub(super) fn parse<T: Parser>(text: &str) -> anyhow::Result<T> {
    let (mut table, mut words) = (text.parse::<Table>()?, vec![String::new()]);
    let Some(Value::Array(command)) = table.remove("command") else {
        bail!("it needs a list such as command = [\"gzip\", \"-c\", \"{{in}}\"]");
    };
    let flags = T::command();
    for (key, value) in table {
        let flag = key.replace('_', "-");
        let Some(known) = flags.get_arguments().find(|known| known.get_long() == Some(flag.as_str())) else {
            bail!("{key} is no key of a job: see `sublet job run --help`");
        };
        // Leaving such a flag out means its default, which may be true.
        let takes_false = known.get_action().takes_values()
            && known.get_possible_values().iter().any(|it| it.get_name() == "false");
        match value {
            Value::Boolean(is_on) if takes_false => words.push(format!("--{flag}={is_on}")),
            Value::Boolean(is_on) => words.extend(is_on.then(|| format!("--{flag}"))),
            Value::Array(values) => {
                words.extend(values.iter().map(|value| format!("--{flag}={}", word(value))))
            }
            Value::Table(pairs) => {
                words.extend(pairs.iter().map(|(name, value)| format!("--{flag}={name}={}", word(value))))
            }
            value => words.push(format!("--{flag}={}", word(&value))),
        }
    }
    words.extend(["--".to_owned()].into_iter().chain(command.iter().map(word)));
    T::try_parse_from(words).map_err(|error| {
        let text = error.render().to_string();
        anyhow::anyhow!("{}", text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default())
    })
}

fn word(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}
