//! What only a worker itself can tell: whether a command ends well in it, and whether it has the memory and processors for some
//! work. Its host's node logs in and asks; validators hear one line.
//!
//! ```text
//!   validators ── number of the test, slot ──▶ host's node ── ssh, once for all of them ──▶ worker
//! ```
//!
//! Nobody can ask for anything but the tests of the document. Some work begins with the first block of a slot, which nobody
//! knows earlier: so it cannot be done ahead, and is the same for the whole committee.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use alloy_primitives::{B256, keccak256};
use parking_lot::Mutex;
use sublet_adapter::backend::Backend;
use sublet_base::{home::Home, ssh};
use sublet_buyer::trial;
use sublet_chain::Version;
use sublet_core::{
    Core, EngineError,
    error::AccessError,
    guest::{Guest, Pool, SshClient},
};
use sublet_infra::specification::{Probe, Work};
use sublet_market::limits::SSH_PORT;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    time::{Instant, sleep, timeout},
};

use crate::applications::error::ApplicationError;

/// What a command says that has ended well.
const PASSED: &str = "passed";
/// For how long its host believes that, and for how long a committee does.
const HOST_BELIEVES: Duration = Duration::from_secs(60);
const BELIEVED: Duration = Duration::from_secs(10);
/// A worker that fails may do so because it begins.
const FAILURE_LASTS: Duration = Duration::from_secs(2);
/// How long a validator waits for a command, and beyond the time that is given for some work: the host logs in first.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);
const WORK_SLACK: Duration = Duration::from_secs(5);
/// A question is two numbers, an answer is a hash or a few words.
const MAX_ASKED: u64 = 32;
const MAX_ANSWERED: u64 = 256;
/// How long an untrusted peer may take to send its question.
const QUESTION_LIMIT: Duration = Duration::from_secs(5);
/// For the first block of a slot.
const BLOCK_LIMIT: u32 = 30;

/// How far validators' clocks may be ahead, seconds.
const CLOCKS: u64 = 10;
/// Slots of an epoch, and their bounds in seconds.
const SLOTS: u32 = 8;
pub(super) const SLOT_SECONDS: (u32, u32) = (10, 600);

/// The slot of a moment, and how long it lasts, seconds.
pub(super) fn slot_at(epoch_seconds: u32, now: u64) -> (u64, u32) {
    let length = (epoch_seconds / SLOTS).clamp(SLOT_SECONDS.0, SLOT_SECONDS.1);
    (now.saturating_sub(now.checked_rem(length.into()).unwrap_or_default()), length)
}

/// A worker that runs here.
#[derive(Clone)]
pub(super) struct Own {
    pub(super) machine: B256,
    pub(super) tests: Vec<Probe>,
    pub(super) epoch_seconds: u32,
    pub(super) version: Version,
    pub(super) is_confidential: bool,
}

impl Own {
    /// Whether a slot lasts, or begins in a moment.
    pub(super) fn is_now(&self, now: u64, slot: u64) -> bool {
        [now, now.saturating_add(CLOCKS)].iter().any(|now| slot_at(self.epoch_seconds, *now).0 == slot)
    }
}

/// A host's way into its workers' machines.
pub(crate) struct Inside {
    pub(super) adapter: Arc<dyn Backend>,
    guests: Arc<Pool>,
    home: Home,
    /// What each machine has answered. It answers one question at a time, or two works would fight for its memory.
    machines: Mutex<HashMap<B256, Arc<tokio::sync::Mutex<Answers>>>>,
}

type Answers = HashMap<Probe, Answer>;

struct Answer {
    secret: B256,
    at: Instant,
    said: String,
}

impl Answer {
    fn serves(&self, test: &Probe, secret: B256, believed: Duration) -> bool {
        match test {
            Probe::Work(_) => self.secret == secret,
            _ => self.at.elapsed() < if self.said == PASSED { believed } else { FAILURE_LASTS },
        }
    }
}

impl Inside {
    pub(super) fn new(adapter: Arc<dyn Backend>, ssh: Arc<dyn SshClient>, home: Home) -> Self {
        Self { adapter, guests: Pool::new(ssh), home, machines: Mutex::default() }
    }

    /// Whether a machine of ours passes a test of this kind, by what was seen lately. Some work is left to validators.
    pub(super) async fn passes(&self, machine: B256, test: &Probe) -> bool {
        matches!(test, Probe::Work(_)) || self.ask(machine, test, B256::ZERO, HOST_BELIEVES).await == PASSED
    }

    /// Nothing is left of a machine that is removed.
    pub(super) fn forget(&self, machine: B256) {
        self.machines.lock().remove(&machine);
        self.guests.forget(machine);
        ssh::forget(&self.home, machine);
    }

    async fn ask(&self, machine: B256, test: &Probe, secret: B256, believed: Duration) -> String {
        let answers = Arc::clone(self.machines.lock().entry(machine).or_default());
        let mut answers = answers.lock().await;
        if let Some(known) = answers.get(test).filter(|known| known.serves(test, secret, believed)) {
            return known.said.clone();
        }
        let said = match self.run(machine, &script(test, secret)).await {
            Ok(said) => said.trim().to_owned(),
            Err(why) => format!("it cannot be asked: {why}"),
        };
        answers.insert(test.clone(), Answer { secret, at: Instant::now(), said: said.clone() });
        said
    }

    async fn run(&self, machine: B256, script: &str) -> Result<String, EngineError> {
        let found = self.adapter.describe(machine).await?;
        let access = found.and_then(|found| found.access).ok_or(AccessError::NoLoginNow)?;
        let adapter = Arc::clone(&self.adapter);
        let dial = move || {
            let adapter = Arc::clone(&adapter);
            async move { Ok(adapter.connect(machine, SSH_PORT).await?) }
        };
        Guest::new(&self.guests, machine, access, dial).run(script).await
    }

    /// Answers a validator: its question is the number of one of the `tests`, and a slot.
    pub(super) async fn answer(
        &self,
        core: &Core,
        own: &Own,
        worker: B256,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
    ) {
        let mut asked = String::new();
        let mut question = BufReader::new((&mut stream).take(MAX_ASKED));
        let Ok(Ok(_)) = timeout(QUESTION_LIMIT, question.read_line(&mut asked)).await else { return };
        let Some((number, slot)) = asked.trim_end().split_once(' ') else { return };
        let Some(test) = number.parse::<usize>().ok().and_then(|at| own.tests.get(at)) else { return };
        let Ok(slot) = slot.parse::<u64>() else { return };
        let said = match test {
            Probe::Command(_) => self.ask(own.machine, test, B256::ZERO, BELIEVED).await,
            Probe::Work(_) if own.is_now(core.now(), slot) => match secret(core, worker, slot).await {
                Ok(secret) => self.ask(own.machine, test, secret, BELIEVED).await,
                Err(error) => error.to_string(),
            },
            _ => return,
        };
        // The peer may have left.
        let _ = stream.write_all(format!("{}\n", said.replace('\n', " ")).as_bytes()).await;
        let _ = stream.shutdown().await;
    }
}

/// What runs in the worker, as root.
fn script(test: &Probe, secret: B256) -> String {
    match test {
        Probe::Work(Work { mib, threads, .. }) => format!(
            "command -v argon2 >/dev/null || {{ echo 'its image lacks the program argon2'; exit; }}\n\
             printf %s {secret} | argon2 {} -id -t 1 -k {} -p {threads} -l 32 -r || echo 'it has no room for the work'",
            trial::SALT,
            mib.saturating_mul(1_024)
        ),
        Probe::Command(line) => {
            format!("( {line}\n) </dev/null >/dev/null 2>&1 && echo {PASSED} || echo \"it ended with $?\"")
        }
        Probe::Tcp(_) | Probe::Http(..) => String::new(),
    }
}

/// What a worker's work begins with in a slot, once that has a block.
pub(super) async fn secret(core: &Core, worker: B256, slot: u64) -> Result<B256, EngineError> {
    for _ in 0..BLOCK_LIMIT {
        if let Some(block) = core.chain.history().first_hash_since(slot).await? {
            return Ok(keccak256([worker.as_slice(), block.as_slice()].concat()));
        }
        sleep(Duration::from_secs(1)).await;
    }
    Err(ApplicationError::NoBlock { slot }.into())
}

/// Asks a host's node for the test with this number, as a validator; gives what is wrong, if anything is.
///
/// # Errors
/// This node cannot tell.
pub(super) async fn ask(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    (number, test): (usize, &Probe),
    slot: u64,
    secret: B256,
) -> Result<Option<String>, EngineError> {
    let limit = match test {
        Probe::Work(work) => Duration::from_secs(work.seconds.into()).saturating_add(WORK_SLACK),
        _ => COMMAND_LIMIT,
    };
    let exchange = async {
        stream.write_all(format!("{number} {slot}\n").as_bytes()).await?;
        stream.flush().await?;
        let mut answer = String::new();
        BufReader::new((&mut stream).take(MAX_ANSWERED)).read_line(&mut answer).await?;
        io::Result::Ok(answer)
    };
    let answer = match timeout(limit, exchange).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => return Ok(Some(format!("{test}: {error}"))),
        Err(_) => return Ok(Some(format!("{test}: no answer within {} s", limit.as_secs()))),
    };
    let right = match test {
        Probe::Work(Work { mib, threads, .. }) => trial::solve(secret.to_string(), *mib, *threads).await?,
        _ => PASSED.to_owned(),
    };
    Ok((answer.trim_end() != right).then(|| format!("{test}: {}", answer.trim_end().escape_debug())))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    /// As in the worker: a shell that reads the script from its input.
    fn run(test: &str) -> String {
        use std::io::Write as _;
        let mut shell = Command::new("sh").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let script = script(&test.parse().unwrap(), B256::ZERO);
        shell.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        String::from_utf8(shell.wait_with_output().unwrap().stdout).unwrap()
    }

    #[test]
    fn a_command_passes_when_it_ends_well_and_says_nothing_else() {
        assert_eq!(run("command test -d / && echo passed"), "passed\n");
        assert_eq!(run("command echo passed; exit 3"), "it ended with 3\n");
        assert_eq!(run("command cat; nothing-of-that-name"), "it ended with 127\n");
    }

    #[tokio::test]
    async fn a_validator_takes_only_the_right_answer() {
        let (command, work): (Probe, Probe) =
            ("command true".parse().unwrap(), "work 8 1 1".parse().unwrap());
        let right = trial::solve(B256::ZERO.to_string(), 8, 1).await.unwrap();
        let zero = "0".repeat(64);
        for (test, answer, is_right) in [
            (&command, PASSED, true),
            (&command, "it ended with 1", false),
            (&command, "", false),
            (&work, &right, true),
            (&work, PASSED, false),
            (&work, &zero, false),
        ] {
            let (validator, mut host) = tokio::io::duplex(512);
            let answered = async {
                let mut asked = [0; 5];
                host.read_exact(&mut asked).await.unwrap();
                host.write_all(format!("{answer}\n").as_bytes()).await.unwrap();
                asked
            };
            let (found, asked) = tokio::join!(ask(validator, (2, test), 60, B256::ZERO), answered);
            assert_eq!((found.unwrap().is_none(), &asked), (is_right, b"2 60\n"), "{test}: {answer}");
        }
    }
}
