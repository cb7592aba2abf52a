//! Reads a file of prompts into requests of OpenAI's API.

use std::collections::BTreeSet;

use serde_json::{Value, json};

const CHAT: &str = "/v1/chat/completions";
const EMBEDDINGS: &str = "/v1/embeddings";
const PATHS: [&str; 3] = [CHAT, "/v1/completions", EMBEDDINGS];

/// Why a file of prompts is not used. Lines count from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PromptError {
    /// No line has a prompt.
    #[error("it is empty: write a prompt on each line")]
    Empty,
    /// A line, and the column from which it is no JSON.
    #[error("line {0}: it is no JSON from column {1}")]
    Json(u64, usize),
    /// A line has no body.
    #[error(r#"line {0}: write it as {{"custom_id":"1","url":"{CHAT}","body":{{"messages":[…]}}}}"#)]
    Shape(u64),
    /// A line names a path that engines do not serve.
    #[error("line {0}: its url must be one of {paths}", paths = PATHS.join(", "))]
    Url(u64),
    /// A line, and the id that an earlier one has too.
    #[error("line {0}: the custom_id {1} is there twice: give each its own")]
    Repeated(u64, String),
}

/// A line with an id, a path and a body between tabs for each prompt. The `text` is in OpenAI's batch format if it `is_json`,
/// and else has a prompt on each line.
///
/// # Errors
/// The first line that is no request.
pub fn batch_requests(
    text: &str,
    is_json: bool,
    model: &str,
    is_embedding: bool,
) -> Result<Vec<String>, PromptError> {
    let mut ids = BTreeSet::new();
    let mut all = Vec::new();
    for (number, line) in (1_u64..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let (id, path, mut body) = match (is_json, is_embedding) {
            (true, _) => of_batch_line(number, line)?,
            (false, true) => (None, EMBEDDINGS, json!({ "input": line })),
            (false, false) => (None, CHAT, json!({ "messages": [{ "role": "user", "content": line }] })),
        };
        let id = id.unwrap_or_else(|| number.to_string().into()).to_string();
        if !ids.insert(id.clone()) {
            return Err(PromptError::Repeated(number, id));
        }
        body["model"] = model.into();
        body["stream"] = false.into();
        all.push(format!("{id}\t{path}\t{body}\n"));
    }
    if all.is_empty() { Err(PromptError::Empty) } else { Ok(all) }
}

fn of_batch_line(number: u64, line: &str) -> Result<(Option<Value>, &'static str, Value), PromptError> {
    let request: Value =
        serde_json::from_str(line).map_err(|error| PromptError::Json(number, error.column()))?;
    let body = request.get("body").filter(|body| body.is_object()).ok_or(PromptError::Shape(number))?;
    let url = request.get("url").map_or(Some(CHAT), Value::as_str);
    let path = PATHS.into_iter().find(|path| Some(*path) == url).ok_or(PromptError::Url(number))?;
    Ok((request.get("custom_id").cloned(), path, body.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(line: &str) -> (&str, &str, Value) {
        let [id, path, body] = line.strip_suffix('\n').unwrap().split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        (id, path, serde_json::from_str(body).unwrap())
    }

    #[test]
    fn a_prompt_stays_one_field_and_keeps_its_line_number() {
        let all = batch_requests("a\t\"$(b)\"\r\n\r\n{c}\r\n", false, "m", false).unwrap();
        let (id, path, body) = fields(&all[0]);
        assert_eq!(
            (id, path, &body["messages"][0]["content"]),
            ("\"1\"", "/v1/chat/completions", &json!("a\t\"$(b)\""))
        );
        assert_eq!(fields(&all[1]).0, "\"3\"");
        assert_eq!(fields(&batch_requests("a", false, "m", true).unwrap()[0]).1, "/v1/embeddings");
    }

    #[test]
    fn a_batch_line_keeps_its_body_and_a_wrong_one_is_named() {
        let body = json!({ "model": "gpt", "prompt": "a", "stream": true });
        let line =
            json!({ "custom_id": "x", "method": "POST", "url": "/v1/completions", "body": body }).to_string();
        let expected = json!({ "model": "m", "prompt": "a", "stream": false });
        assert_eq!(
            fields(&batch_requests(&line, true, "m", false).unwrap()[0]),
            ("\"x\"", "/v1/completions", expected)
        );
        for (text, why) in [
            (format!("{line}\n{line}"), "line 2: the custom_id \"x\" is there twice"),
            (r#"{"url":"/slots","body":{}}"#.to_owned(), "line 1: its url must be"),
            (r#"{"prompt":"a"}"#.to_owned(), "line 1: write it as"),
            ("hello".to_owned(), "line 1: it is no JSON"),
            (" \n".to_owned(), "it is empty"),
        ] {
            let error = batch_requests(&text, true, "m", false).unwrap_err().to_string();
            assert!(error.starts_with(why), "{error}");
        }
    }
}
