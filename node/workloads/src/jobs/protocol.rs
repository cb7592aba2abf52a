//! The lines that the node and `agent.sh` exchange. The machine is not trusted.

use std::fmt;

use alloy_primitives::B256;
use sublet_base::unpack::LOG_BYTES;
use sublet_core::guest::agent::Agent;
use sublet_market::text::clean;
use sublet_store::{Job, JobCommand, JobTask};

use super::{
    command::{self, ROOT},
    error::JobError,
};

pub(super) const AGENT: Agent = Agent {
    name: "jobs",
    script: concat!(include_str!("agent.sh"), include_str!("../containers/bundle.sh")),
};
pub(super) const NO_ROOM: &str = "its files do not fit on the machine, which needs a larger --disk";
pub(super) const CROWDED: &str = "another task has filled the machine's disk, which needs a larger --disk";
pub(super) const NO_MEMORY: &str = "the kernel killed it for lack of memory: it needs a larger --memory";
pub(super) const SHARED_CHANGED: &str =
    "a task has changed the shared files, which this image cannot protect: write to $TMPDIR instead";

/// One run of a task: 32 bits of a serial number, 8 of the task's revision, and 24 of its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AttemptId(pub(super) u64);

impl AttemptId {
    pub(super) fn new(serial: u32, task: &JobTask) -> Self {
        Self(u64::from(serial) << 32 | u64::from(task.revision) << 24 | u64::from(task.number))
    }

    /// Whether it has the task's present input, and has not been counted.
    pub(super) fn is_current(self, task: &JobTask) -> bool {
        self == Self::new((self.0 >> 32) as u32, task) && task.last.is_none_or(|run| run.attempt != self.0)
    }

    pub(super) fn task(self) -> u32 {
        (self.0 & 0xff_ffff) as u32
    }
}

impl fmt::Display for AttemptId {
    /// The agent starts tasks in the order of these names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}", self.0)
    }
}

/// Names a file by its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Blob {
    pub(super) sha256: B256,
    pub(super) bytes: u64,
}

impl Blob {
    fn parse((sha256, bytes): (&str, &str)) -> Option<Self> {
        Some(Self { sha256: sha256.parse().ok()?, bytes: bytes.parse().ok()? })
    }
}

impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{}", self.sha256, self.bytes)
    }
}

/// A line from the agent.
#[derive(Debug)]
pub(super) enum Event {
    HasBlob(Blob),
    HasAttempt(AttemptId),
    /// It lacks the bundle and the image.
    Empty,
    Ready,
    /// It could not get them.
    Unfit(String),
    Alive,
    /// A tar archive follows. The status is an exit code, or why there is none.
    Result {
        attempt: AttemptId,
        status: Result<u8, &'static str>,
        archive: Blob,
    },
}

impl Event {
    pub(super) fn parse(line: &str) -> Option<Self> {
        Some(match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["blob", name] => Self::HasBlob(Blob::parse(name.split_once('-')?)?),
            ["has", attempt] => Self::HasAttempt(AttemptId(attempt.parse().ok()?)),
            ["empty"] => Self::Empty,
            ["ready"] => Self::Ready,
            ["unfit", ref why @ ..] => Self::Unfit(clean(&why.join(" "))),
            ["alive"] => Self::Alive,
            ["result", attempt, status, bytes, sha256] => Self::Result {
                attempt: AttemptId(attempt.parse().ok()?),
                status: match status {
                    "timeout" => Err("it ran longer than --timeout"),
                    "large" => Err("its output is larger than --max-output"),
                    "full" => Err(NO_ROOM),
                    "crowded" => Err(CROWDED),
                    "memory" => Err(NO_MEMORY),
                    "changed" => Err(SHARED_CHANGED),
                    code => Ok(code.parse().ok()?),
                },
                archive: Blob::parse((sha256, bytes))?,
            },
            _ => return None,
        })
    }
}

/// The largest archive of a result, which also has the log and tar's padding.
pub(super) fn max_archive_bytes(command: &JobCommand) -> u64 {
    (u64::from(command.max_output_mib) << 20) + 2 * LOG_BYTES
}

/// The verb and the arguments that begin a session with [`AGENT`].
pub(super) fn login(command: &JobCommand, slots: u32) -> Vec<String> {
    let kind = if command.image.is_some() { "container" } else { "program" };
    let max_bytes = max_archive_bytes(command).to_string();
    ["session", &slots.to_string(), kind, &command.timeout.to_string(), &max_bytes, ROOT]
        .map(String::from)
        .into()
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

pub(super) fn prepare_order(command: &JobCommand, bundle: Option<Blob>) -> String {
    format!("prepare {} {}\n", or_dash(bundle), or_dash(command.image.as_ref()))
}

pub(super) fn run_order(
    job: &Job,
    slots: usize,
    task: &JobTask,
    attempt: AttemptId,
    input: Option<Blob>,
) -> Result<String, JobError> {
    let words = command::arguments(&job.command, job.terms.unit.gpus > 0, slots, task, &attempt.to_string())?;
    let mut order = format!("run {attempt} {} {}\n", or_dash(input), words.len());
    let paths = [command::input_name(task).map(String::from), command::stdout_path(&job.command, task)];
    for word in paths.map(Option::unwrap_or_default).iter().chain(&words) {
        order += &word.replace('\\', r"\0134").replace('\n', r"\0012");
        order.push('\n');
    }
    Ok(order)
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::AGENT;

    /// What the agent's `count_kills` makes of a count of -1, with these files.
    fn kills_with(files: &[(&str, &str)]) -> i64 {
        let dir = tempfile::tempdir().unwrap();
        for folder in ["worker", "machine"] {
            fs::create_dir(dir.path().join(folder)).unwrap();
        }
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let body = AGENT.script.split_once("\ncount_kills() {").unwrap().1.split_once("\n}\n").unwrap().0;
        let script = format!(
            "cgroup=worker CGROUPS=machine CONTAINER_MARK=mark kills=-1\ncount() {{{body}\n}}\ncount; echo $kills"
        );
        let output = Command::new("sh").args(["-c", &script]).current_dir(dir.path()).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().parse().unwrap()
    }

    #[test]
    fn kills_in_other_tenants_containers_are_not_counted() {
        let worker = ("worker/memory.events", "oom 9\noom_kill 1\n");
        let machine = ("machine/memory.events", "oom 9\noom_kill 2\n");
        let mark = ("mark", "lxc");
        assert_eq!(kills_with(&[worker, machine, mark]), 1);
        assert_eq!(kills_with(&[machine, mark]), 2);
        assert_eq!(kills_with(&[mark]), -1);
        assert!(kills_with(&[]) >= 0);
    }
}
