//! Private markets, as their members type them. `make private-test` runs all of these.

mod one_host;
mod private_suite;

use std::{
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use sublet_tests::{command::run_within, report::Report, sublet_binary};
use tempfile::TempDir;
use tokio::process::Command;

const FUNCTIONS: &str = concat!(include_str!("../remote/functions.sh"), include_str!("functions.sh"));
const SCRIPT_LIMIT: Duration = Duration::from_secs(280);

/// Homes in one folder, whose nodes end with the test.
struct Homes {
    folder: TempDir,
    report: Report,
}

impl Homes {
    fn new() -> Self {
        Self { folder: TempDir::with_prefix("private-").unwrap(), report: Report::new("private") }
    }

    /// Runs a script in `bash`, with the home of that name as its default. It has to succeed.
    async fn script(&self, mut bash: Command, home: &str, script: &str) -> Result<String, String> {
        let programs = sublet_binary().unwrap().with_file_name("");
        bash.arg("-c")
            .arg(format!("{FUNCTIONS}{script}"))
            .current_dir(self.folder.path())
            .stdin(Stdio::null());
        bash.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
        bash.env("HOME", self.folder.path()).env("SUBLET_HOME", self.folder.path().join(home));
        bash.env("SUBLET_ALLOW_ROOT", "1").env("LC_ALL", "C").env_remove("SUBLET_CONTEXT");
        bash.env("REPOSITORY", Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
        let began = Instant::now();
        let done = run_within(SCRIPT_LIMIT, bash).await.map_err(|error| format!("{error:#}"))?;
        println!(
            "{home}$ {script}\n{}{}[{:?}, {:.1?}]",
            done.stderr,
            done.stdout,
            done.code,
            began.elapsed()
        );
        if done.code == Some(0) { Ok(done.stdout) } else { Err(done.stderr) }
    }

    /// Adds a case's row to the report. The later cases need it.
    fn record(&mut self, name: &str, outcome: &Result<String, String>) {
        self.report.add(name, outcome.is_ok(), serde_json::Value::Null);
        if let Err(error) = outcome {
            let mut logs = std::process::Command::new("sh");
            let logs = logs
                .args(["-c", "tail -v -n 40 */node.log"])
                .current_dir(self.folder.path())
                .output()
                .unwrap();
            panic!("{name}: {error}\n{}", String::from_utf8_lossy(&logs.stdout));
        }
    }
}

impl Drop for Homes {
    fn drop(&mut self) {
        for home in std::fs::read_dir(self.folder.path()).unwrap().flatten().map(|entry| entry.path()) {
            let mut stop = std::process::Command::new(sublet_binary().unwrap());
            let _ = stop.arg("--home").arg(home).args(["node", "stop"]).output();
        }
    }
}
