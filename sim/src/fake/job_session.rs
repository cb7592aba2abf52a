//! One login to a machine's agent for jobs.

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
    time::Duration,
};

use alloy::primitives::B256;
use parking_lot::Mutex;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
    BufReader,
};

use super::{
    job::{Agent, Conduct, number},
    machines::Machines,
};

/// Stands before the number of slots in the login's call.
pub(super) const LOGIN: &str = "call jobs 'session' '";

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
