//! Starts a function's server in one machine, and waits until it answers. The provider can forge all that is read here.

use std::{path::PathBuf, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_base::ssh::shell_words;
use sublet_buyer::Buyer;
use sublet_core::{
    EngineError,
    guest::agent::{Agent, replies},
};
use sublet_market::{amount::format_duration, text::clean};
use sublet_store::{Function, FunctionSettings};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, sleep, timeout},
};

use crate::containers::report::known_cause;

const AGENT: Agent = Agent {
    name: "functions",
    script: concat!(include_str!("agent.sh"), include_str!("../containers/bundle.sh")),
};
/// The agent's folder in a machine.
const ROOT: &str = "/data/sublet-function";
/// Asks about the server as a whole (RFC 9110, section 9.3.7), so that it matches none of the function's paths.
const PROBE: &[u8] = b"OPTIONS * HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
const PROBE_LIMIT: Duration = Duration::from_secs(10);
const PROBE_PAUSE: Duration = Duration::from_millis(250);
/// The shortest pause between two logins. After a slow one it is four times as long as that took.
const LOGIN_PAUSE: Duration = Duration::from_secs(3);
/// A server that exits so often without an answer is given up.
const MAX_EXITS: u32 = 3;

/// Why a machine cannot serve.
pub(super) struct Failure {
    /// It has no words of the log, which may hold secrets.
    pub(super) why: String,
    pub(super) log: Vec<String>,
}

/// Why it is no use to wait for a server.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("{}", cause.unwrap_or("its image or files could not be installed"))]
    Unfit { cause: Option<&'static str> },
    #[error("its server keeps exiting with code 0: it must stay in the foreground")]
    Detaches,
    #[error("its server keeps being killed: give it more with --memory")]
    Killed,
    #[error("its server keeps exiting with code {code}")]
    Exits { code: u8 },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Preparing,
    Unfit,
    /// With the number of its exits, and the last one's code.
    Started {
        exits: u32,
        code: u8,
    },
}

/// What the agent says.
#[derive(Debug, Default)]
pub(super) struct Report {
    revision: Option<B256>,
    state: State,
    pub(super) log: Vec<String>,
}

impl Report {
    pub(super) async fn of(buyer: &Buyer, lease: B256) -> Result<Self, EngineError> {
        let output = buyer.connections.run_script(lease, &AGENT.call(&[], &["report"])).await?;
        let first = |key| replies(&output, key).next().unwrap_or_default();
        let state = match first("state").split(' ').collect::<Vec<_>>()[..] {
            ["unfit"] => State::Unfit,
            ["started"] => State::Started { exits: 0, code: 0 },
            ["exited", code, exits] => {
                State::Started { exits: exits.parse().unwrap_or(0), code: code.parse().unwrap_or(u8::MAX) }
            }
            _ => State::Preparing,
        };
        // The log follows the two replies.
        Ok(Self {
            revision: first("revision").parse().ok(),
            state,
            log: output.lines().skip(2).map(clean).collect(),
        })
    }

    /// `earlier` exits do not count.
    fn check(&self, earlier: u32) -> Result<(), Fault> {
        match self.state {
            State::Unfit => Err(Fault::Unfit { cause: known_cause(&self.log.join("\n")) }),
            State::Started { exits, code } if exits.saturating_sub(earlier) >= MAX_EXITS => Err(match code {
                0 => Fault::Detaches,
                137 => Fault::Killed,
                code => Fault::Exits { code },
            }),
            _ => Ok(()),
        }
    }
}

/// The server of one machine.
pub(super) struct Server {
    pub(super) buyer: Arc<Buyer>,
    pub(super) function: Function,
    pub(super) bundle: Option<PathBuf>,
    pub(super) lease: B256,
    pub(super) port: u16,
    /// Whether it has answered before. It is then installed again only after a reboot.
    pub(super) was_ready: bool,
}

impl Server {
    /// Returns when the server answers, or after `limit` seconds.
    pub(super) async fn until_ready(self, limit: u32) -> Result<(), Failure> {
        let mut last = Failure { why: "its machine does not answer".to_owned(), log: Vec::new() };
        let why = match timeout(Duration::from_secs(limit.into()), self.watch(&mut last)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(fault)) => fault.to_string(),
            Err(_) => format!("after {}, {}", format_duration(limit.into()), last.why),
        };
        Err(Failure { why, log: last.log })
    }

    /// Keeps in `last` what it waits for.
    async fn watch(&self, last: &mut Failure) -> Result<(), Fault> {
        let mut is_installed = self.was_ready;
        let mut login_at = Instant::now();
        let mut earlier = (!self.was_ready).then_some(0);
        while !(is_installed && self.answers().await) {
            if let began = Instant::now()
                && began >= login_at
            {
                let report = Report::of(&self.buyer, self.lease).await;
                let pause = LOGIN_PAUSE.max(4 * began.elapsed());
                match report {
                    Ok(report)
                        if report
                            .revision
                            .is_some_and(|it| self.was_ready || it == self.function.revision) =>
                    {
                        if let State::Started { exits, .. } = report.state {
                            earlier.get_or_insert(exits);
                            last.why = format!(
                                "nothing answers HTTP on port {}: check --port, and listen on 0.0.0.0",
                                self.port
                            );
                        }
                        let checked = report.check(earlier.unwrap_or(0));
                        (is_installed, last.log) = (true, report.log);
                        checked?;
                    }
                    Ok(_) => {
                        "its image or files are still being installed: raise --start-timeout"
                            .clone_into(&mut last.why);
                        is_installed = Box::pin(self.install())
                            .await
                            .map_err(|error| last.why = error.to_string())
                            .is_ok();
                    }
                    Err(error) => last.why = error.to_string(),
                }
                login_at = Instant::now() + pause;
            }
            sleep(PROBE_PAUSE).await;
        }
        Ok(())
    }

    async fn install(&self) -> Result<(), EngineError> {
        let Function { settings, revision, .. } = &self.function;
        let guest = self.buyer.connections.guest(self.lease)?;
        if let Some(bundle) = &self.bundle {
            AGENT.upload(&guest, &["receive"], bundle).await?;
        }
        let start = start_script(settings, self.buyer.purchases.get(self.lease)?.spec.unit.gpus > 0);
        let words = ["install", &revision.to_string(), settings.image.as_deref().unwrap_or_default()];
        guest.run(&AGENT.call(&[("START", &start)], &words)).await.map(drop)
    }

    /// QEMU and Docker accept a connection before anything listens behind them, so only an answer counts. Its status does not.
    async fn answers(&self) -> bool {
        let ask = async {
            let mut stream = self.buyer.connections.connect(self.lease, self.port).await.ok()?;
            let mut head = [0; 5];
            stream.write_all(PROBE).await.ok()?;
            stream.flush().await.ok()?;
            stream.read_exact(&mut head).await.ok().map(|_| head)
        };
        timeout(PROBE_LIMIT, Box::pin(ask)).await == Ok(Some(*b"HTTP/"))
    }
}

fn start_script(
    FunctionSettings { image, command, environment, port, .. }: &FunctionSettings,
    has_gpus: bool,
) -> String {
    let variables = std::iter::once(format!("PORT={port}")).chain(environment.iter().cloned());
    let mut words: Vec<String> = match image {
        None => ["env".to_owned()].into_iter().chain(variables).collect(),
        Some(image) => {
            let run = format!(
                "docker run --rm --pull=never --log-driver=none --name=function --publish={port}:{port} --volume={ROOT}/bundle/files:/shared:ro"
            );
            let run = run.split(' ').chain(has_gpus.then_some("--gpus=all")).map(str::to_owned);
            run.chain(variables.map(|it| format!("--env={it}")))
                .chain(["--".to_owned(), image.clone()])
                .collect()
        }
    };
    words.extend_from_slice(command);
    format!("exec {}\n", shell_words(&words))
}
