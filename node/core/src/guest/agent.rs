//! Shell scripts that work for the node in a machine. See docs/design/networking.md, "Agents".

use std::{io::Cursor, path::Path};

use alloy_primitives::{hex, keccak256};
use sublet_adapter::Connection;
use sublet_base::ssh::{quoted, shell_words};
use tokio::io::{AsyncReadExt as _, join, split};

use super::Guest;
use crate::EngineError;

const PRELUDE: &str = include_str!("prelude.sh");
/// It is in memory, so an agent also starts on a full disk, and a boot removes old versions.
const FOLDER: &str = "/run/sublet-agents";

/// A script whose functions are the verbs that the node calls.
///
/// Each call carries the script, and stores it under its digest if the machine lacks it. So no version replaces another, and the
/// processes of an earlier one go on with their own file. A call travels on standard input, so no command line shows its secrets.
#[derive(Debug, Clone, Copy)]
pub struct Agent {
    /// Begins the name of its file.
    pub name: &'static str,
    /// Its text, in POSIX shell unless the first line names Bash. It can use the functions of `prelude.sh`.
    pub script: &'static str,
}

impl Agent {
    /// The script for [`Guest::run`] that sets these shell variables, and calls a verb with its arguments.
    pub fn call(self, variables: &[(&str, &str)], words: &[impl AsRef<str>]) -> String {
        let text = format!("{PRELUDE}{}\"$@\"\n", self.script);
        let start =
            if self.script.starts_with("#!/bin/bash") { "exec bash $AGENT \"$@\"" } else { ". $AGENT" };
        // The braces keep a call that was cut off from running.
        format!(
            "{{\nAGENT={FOLDER}/{}-{}\n\
             [ -s $AGENT ] || {{ mkdir -p -m 700 {FOLDER} && printf %s {} >$AGENT.$$ && mv $AGENT.$$ $AGENT; }} || exit\n\
             {}set -- {}\n{start}\n}}\n",
            self.name,
            hex::encode(&keccak256(&text)[..8]),
            quoted(&text),
            assignments(variables),
            shell_words(words),
        )
    }

    /// Calls a verb with a file as its input.
    pub async fn upload(self, guest: &Guest, words: &[&str], file: &Path) -> Result<(), EngineError> {
        let call = self.call(&[], words);
        guest.upload(&reader_of(&call), call.as_bytes(), file).await
    }

    /// Calls a verb with a stream as its input and output. Otherwise it is as [`Guest::pipe`].
    pub async fn pipe(
        self,
        guest: &Guest,
        words: &[String],
        stream: Connection,
    ) -> Result<String, EngineError> {
        let call = self.call(&[], words);
        let command = guest.as_root(&reader_of(&call));
        let (input, output) = split(stream);
        guest.pipe(&command, Box::new(join(Cursor::new(call).chain(input), output))).await
    }
}

/// The command that runs a call from the beginning of its input. A shell by itself would read beyond the call's end.
fn reader_of(call: &str) -> String {
    // Otherwise the shell would evaluate nothing, and succeed.
    let failure = r#"echo "echo the image has no dd with iflag=fullblock >&2; exit 1""#;
    format!("sh -c 'eval \"$(dd bs={} count=1 iflag=fullblock 2>/dev/null || {failure})\"'", call.len())
}

/// The lines of a script that set these variables.
pub fn assignments(variables: &[(&str, &str)]) -> String {
    variables.iter().map(|(name, value)| format!("{name}={}\n", quoted(value))).collect()
}

/// The values of the lines `KEY VALUE` with this key in an agent's output. The provider can forge them.
pub fn replies<'a>(output: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    output.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' '))
}

#[cfg(test)]
mod tests {
    use std::{
        fs::{self, File},
        process::{Command, Output},
    };

    use super::*;

    const ECHO: Agent = Agent { name: "echo", script: "say() { reply said \"$1$SECRET\"; cat; }\n" };

    /// Runs a command with the call and then `data` as its input, and with `dir` in place of the machine's folder.
    fn run(dir: &Path, command: fn(&str) -> String, call: &str, data: &str) -> Output {
        let call = call.replace(FOLDER, "./agents");
        fs::write(dir.join("input"), format!("{call}{data}")).unwrap();
        let input = File::open(dir.join("input")).unwrap();
        Command::new("sh").args(["-c", &command(&call)]).current_dir(dir).stdin(input).output().unwrap()
    }

    #[test]
    fn a_verb_gets_its_words_unevaluated_and_the_input_after_its_call() {
        let dir = tempfile::tempdir().unwrap();
        let call = ECHO.call(&[("SECRET", "'$(b)")], &["say", "\"$(a)' "]);
        let output = run(dir.path(), reader_of, &call, "said more\n");
        let output = String::from_utf8(output.stdout).unwrap();
        assert_eq!(Vec::from_iter(replies(&output, "said")), ["\"$(a)' '$(b)", "more"]);
    }

    #[test]
    fn each_version_is_stored_once_and_without_its_variables() {
        let dir = tempfile::tempdir().unwrap();
        let next = Agent { script: "#!/bin/bash\nsay() { [[ $1 ]] && fail \"$1\"; }\n", ..ECHO };
        for (agent, errors) in [(ECHO, ""), (next, "no\n"), (ECHO, "")] {
            let call = agent.call(&[("SECRET", "hunter2")], &["say", "no"]);
            let output = run(dir.path(), |_| "sh".to_owned(), &call, "");
            assert_eq!((output.status.success(), &output.stderr[..]), (errors.is_empty(), errors.as_bytes()));
        }
        let files = fs::read_dir(dir.path().join("agents")).unwrap();
        let texts: Vec<_> = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
        assert!(texts.len() == 2 && !texts.concat().contains("hunter2"), "{texts:?}");
    }

    #[test]
    fn a_call_fails_in_an_image_without_dd() {
        let dir = tempfile::tempdir().unwrap();
        let without_dd = |call: &str| reader_of(call).replace("(dd ", "(./missing ");
        let output = run(dir.path(), without_dd, &ECHO.call(&[], &["say", "a"]), "");
        assert!(!output.status.success() && output.stderr.starts_with(b"the image has no dd"), "{output:?}");
    }

    #[test]
    fn a_call_that_is_cut_off_does_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let call = ECHO.call(&[], &["say", "a"]);
        let output = run(dir.path(), reader_of, call.strip_suffix("}\n").unwrap(), "");
        assert!(!output.status.success() && !dir.path().join("agents").exists(), "{output:?}");
    }
}
