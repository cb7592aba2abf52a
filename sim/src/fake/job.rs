//! A machine's agent for jobs. Its only program is `work SECONDS EXIT_CODE`, which prints the path of its result.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
    time::Duration,
};

use alloy::primitives::{B256, hex};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
    BufReader,
};

use super::machines::Machines;
use crate::clock;

/// Stands before the number of slots in the login's command.
pub(super) const LOGIN: &str = "exec sh agent.sh session ";

/// How a selfish or broken host treats tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conduct {
    /// They take so many times as long.
    Slow(u64),
    /// They exit with 1.
    Failing,
    /// Their outputs are wrong, after so many right ones in each machine.
    Lying(u32),
    /// Their outputs have this path.
    Writing(&'static str),
    /// It cannot get the image.
    Unfit,
}

/// The agents of all machines.
#[derive(Debug, Default)]
pub struct FakeJobs {
    /// By the host's name.
    pub conduct: BTreeMap<&'static str, Conduct>,
    /// How many runs have begun.
    pub runs: u64,
    /// How many files machines were sent.
    pub files: u64,
    /// By lease and boot.
    agents: BTreeMap<(B256, u64), Agent>,
}

#[derive(Debug, Default)]
struct Agent {
    is_prepared: bool,
    accepted: u32,
    attempts: BTreeMap<String, Attempt>,
}

#[derive(Debug)]
struct Attempt {
    seconds: u64,
    ends_at: Option<u64>,
    result: Vec<u8>,
}

pub(super) struct Session<'a> {
    pub(super) machines: &'a Mutex<Machines>,
    pub(super) key: (u8, B256),
    pub(super) boots: u64,
}

impl Session<'_> {
    /// Fails once the machine hangs, stops or reboots.
    fn with<T>(&self, work: impl FnOnce(&mut Agent, Option<Conduct>) -> T) -> io::Result<T> {
        let Machines { all, jobs, .. } = &mut *self.machines.lock();
        let machine = all
            .get(&self.key)
            .filter(|it| it.answers() && it.disk.as_ref().is_some_and(|disk| disk.boots == self.boots));
        let conduct = jobs.conduct.get(&*machine.ok_or(ErrorKind::ConnectionReset)?.host.name).copied();
        Ok(work(jobs.agents.entry((self.key.1, self.boots)).or_default(), conduct))
    }

    pub(super) async fn serve(&self, stream: impl AsyncRead + AsyncWrite, slots: usize) -> io::Result<()> {
        let (from, mut to) = tokio::io::split(stream);
        let greeting = self.with(|agent, _| {
            let known: String = agent.attempts.keys().map(|id| format!("has {id}\n")).collect();
            known + if agent.is_prepared { "ready\n" } else { "empty\n" }
        })?;
        let (pending, mut sent) = (Mutex::new(greeting.into_bytes()), BTreeSet::new());
        let report = async {
            for second in 1_u64.. {
                let mut bytes = std::mem::take(&mut *pending.lock());
                let started = self.with(|agent, _| agent.advance(slots, &mut sent, &mut bytes))?;
                self.machines.lock().jobs.runs += started;
                bytes.extend(if second % 10 == 0 { "alive\n" } else { "" }.bytes());
                to.write_all(&bytes).await?;
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(())
        };
        futures::try_join!(self.obey(BufReader::new(from), &pending), report).map(drop)
    }

    async fn obey(&self, mut from: impl AsyncBufRead + Unpin, answers: &Mutex<Vec<u8>>) -> io::Result<()> {
        loop {
            match line(&mut from).await?.split([' ', '-']).collect::<Vec<_>>()[..] {
                ["put", _, bytes] => {
                    tokio::io::copy(&mut (&mut from).take(number(bytes)?), &mut tokio::io::sink()).await?;
                    self.machines.lock().jobs.files += 1;
                }
                ["prepare", ..] => self.with(|agent, conduct| {
                    agent.is_prepared = conduct != Some(Conduct::Unfit);
                    answers
                        .lock()
                        .extend(if agent.is_prepared { "ready\n" } else { "unfit no such image\n" }.bytes());
                })?,
                ["run", id, .., count] => {
                    let mut words = Vec::new();
                    for _ in 0..number(count)? + 2 {
                        words.push(line(&mut from).await?);
                    }
                    self.with(|agent, conduct| agent.enqueue(id, &words, conduct))??;
                }
                ["drop", id] => self.with(|agent, _| _ = agent.attempts.remove(id))?,
                ["evict", ..] => {}
                _ => return Err(ErrorKind::InvalidData.into()),
            }
        }
    }
}

async fn line(from: impl AsyncBufRead + Unpin) -> io::Result<String> {
    from.lines().next_line().await?.ok_or(ErrorKind::UnexpectedEof.into())
}

fn number(text: &str) -> io::Result<u64> {
    text.parse().map_err(io::Error::other)
}

impl Agent {
    fn enqueue(&mut self, id: &str, words: &[String], conduct: Option<Conduct>) -> io::Result<()> {
        let [_, path, _, seconds, code, ..] = words else { return Err(ErrorKind::InvalidData.into()) };
        let (mut seconds, mut code, mut path, mut output) = (number(seconds)?, &**code, &**path, &**path);
        match conduct {
            Some(Conduct::Slow(times)) => seconds *= times,
            Some(Conduct::Failing) => code = "1",
            Some(Conduct::Lying(after)) if self.accepted >= after => output = "wrong",
            Some(Conduct::Writing(other)) => path = other,
            _ => {}
        }
        let mut archive = tar::Builder::new(Vec::new());
        for (path, text) in [("log", if code == "0" { "" } else { "it went wrong" }), (path, output)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o644);
            archive.append_data(&mut header, path, text.as_bytes())?;
        }
        let archive = archive.into_inner()?;
        let head =
            format!("result {id} {code} {} {}\n", archive.len(), hex::encode(digest(&SHA256, &archive)));
        self.attempts.insert(
            id.to_owned(),
            Attempt { seconds, ends_at: None, result: [head.into_bytes(), archive].concat() },
        );
        self.accepted += 1;
        Ok(())
    }

    /// Adds the results that are not `sent`, and returns how many runs it has begun.
    fn advance(&mut self, slots: usize, sent: &mut BTreeSet<String>, results: &mut Vec<u8>) -> u64 {
        let (now, mut started) = (clock::now(), 0);
        let mut busy = self.attempts.values().filter(|it| it.ends_at > Some(now)).count();
        for (id, attempt) in &mut self.attempts {
            match attempt.ends_at {
                None if busy < slots => {
                    (attempt.ends_at, busy, started) = (Some(now + attempt.seconds), busy + 1, started + 1)
                }
                Some(at) if at <= now && sent.insert(id.clone()) => results.extend(&attempt.result),
                _ => {}
            }
        }
        started
    }
}
