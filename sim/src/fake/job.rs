//! A machine's agent for jobs. Its only program is `work SECONDS EXIT_CODE`, which prints the path of its result.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
};

use alloy::primitives::{B256, hex};
use ring::digest::{SHA256, digest};

use crate::clock;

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
    pub(super) agents: BTreeMap<(B256, u64), Agent>,
}

#[derive(Debug, Default)]
pub(super) struct Agent {
    pub(super) is_prepared: bool,
    accepted: u32,
    pub(super) attempts: BTreeMap<String, Attempt>,
}

#[derive(Debug)]
pub(super) struct Attempt {
    seconds: u64,
    ends_at: Option<u64>,
    result: Vec<u8>,
}

pub(super) fn number(text: &str) -> io::Result<u64> {
    text.parse().map_err(io::Error::other)
}

impl Agent {
    pub(super) fn enqueue(&mut self, id: &str, words: &[String], conduct: Option<Conduct>) -> io::Result<()> {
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
    pub(super) fn advance(
        &mut self,
        slots: usize,
        sent: &mut BTreeSet<String>,
        results: &mut Vec<u8>,
    ) -> u64 {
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
