//! Trying a unit before renting it: its provider boots one, and it proves what it has.
//!
//! ```text
//!   processors   the same work with one thread and with as many as there are processors
//!   memory       Argon2id over nearly all of it at once: whoever has less does not get there, or needs much longer
//!   disk         words all over it, read again from the disk in another order
//! ```
//!
//! The work is done here too, which says what its result must be, and what it would take on this host. All times are this host's own.

use std::{fs, io, time::Duration};

use alloy_primitives::B256;
use argon2::{Algorithm, Argon2, Params, Version};
use sublet_core::{EngineError, error::TrialError, random};
use sublet_market::Resources;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    time::{Instant, timeout},
};

/// What every hash is salted with; `guest/prove` has the same.
pub const SALT: &str = "sublet-trial";
/// An answer is a hash in hexadecimal at most, or why there is none.
const MOST_ANSWERED: u64 = 512;
/// A machine boots first, maybe under emulation.
const BOOTS_WITHIN: Duration = Duration::from_secs(120);
const ANSWERS_WITHIN: Duration = Duration::from_secs(60);

/// The first works need so much less memory than the last.
const SMALL: u32 = 8;
/// What is left to the unit's system, MiB, and what its kernel keeps to itself at most, beside a part that grows with the memory.
const LEFT_MIB: u32 = 12;
const SYSTEM_MIB: u32 = 96;
const SYSTEM_PART: u32 = 10;
/// How much slower the work may get once it needs all of the memory, for each MiB.
const SLOWER: f64 = 2.0;
/// How much of a further processor counts at least. One in turns for two adds nothing.
const PROCESSOR: f64 = 0.6;
/// A unit that seems to have less works again, and the best of each work counts: what it lacks is missing each time, and a busy
/// moment of its host is not.
const ATTEMPTS: u32 = 3;
/// What passes for the way and a busy moment.
const SLACK: Duration = Duration::from_millis(700);
/// Words on the disk, whose sectors have 512 bytes.
const WORDS: usize = 16;
const SECTORS_PER_GIB: u64 = 1 << 21;

/// What came of trying a unit.
#[derive(Debug, Clone, PartialEq)]
pub struct Tried {
    /// Processors that work at the same time.
    pub vcpus: u32,
    /// Memory that was filled at once, MiB. The unit's own system has the rest.
    pub memory_mib: u32,
    /// Size of the disk, GiB.
    pub disk_gib: u32,
    /// How fast one processor works through memory, MiB a second; on this host it would be `here`.
    pub speed: f64,
    /// The same for this host.
    pub here: f64,
    /// What is less than what is offered, if anything is.
    pub missing: Option<String>,
}

/// What a unit says that it has.
#[derive(Debug, Clone, Copy)]
struct Size {
    vcpus: u32,
    /// Filled at once, MiB.
    filled_mib: u32,
    sectors: u64,
}

/// How long a unit worked.
#[derive(Debug, Clone, Copy)]
struct Times {
    /// A small work by one thread, the same by all, and one over all of the memory by all.
    alone: Duration,
    together: Duration,
    whole: Duration,
    /// The last one, done here.
    here: Duration,
}

impl Times {
    fn least(self, other: Self) -> Self {
        Self {
            alone: self.alone.min(other.alone),
            together: self.together.min(other.together),
            whole: self.whole.min(other.whole),
            here: self.here.min(other.here),
        }
    }
}

/// Has the unit at the other end of `stream` prove that it is as large as one that is `sold`.
///
/// # Errors
/// It does not answer, or this host cannot check what it says.
pub async fn try_unit(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    sold: &Resources,
) -> Result<Tried, EngineError> {
    let mut unit = Unit(BufReader::new(stream));
    let size = unit.size(sold).await?;
    may_check(size.filled_mib)?;
    let kept = unit.keeps(size.sectors.min(sectors(sold.disk_gib))).await?;
    let mut missing =
        if kept { smaller(sold, &size) } else { Some("a disk that keeps what is written".to_owned()) };
    let mut times = unit.works(&size).await?;
    if missing.is_none() {
        for _ in 1..ATTEMPTS {
            if slower(size.vcpus, &times).is_none() {
                break;
            }
            times = times.least(unit.works(&size).await?);
        }
        missing = slower(size.vcpus, &times);
    }
    let speed =
        |took: Duration, by: u32| f64::from(size.filled_mib) / took.as_secs_f64().max(0.001) / f64::from(by);
    Ok(Tried {
        vcpus: size.vcpus,
        memory_mib: size.filled_mib,
        disk_gib: narrow(size.sectors / SECTORS_PER_GIB),
        speed: speed(times.whole, size.vcpus),
        here: speed(times.here, 1),
        missing,
    })
}

fn narrow(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn sectors(gib: u32) -> u64 {
    u64::from(gib).saturating_mul(SECTORS_PER_GIB)
}

/// The one question and answer after the other with a unit.
struct Unit<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Unit<S> {
    async fn ask(&mut self, question: &str, limit: Duration) -> Result<String, EngineError> {
        let asked = async {
            self.0.write_all(format!("{question}\n").as_bytes()).await?;
            self.0.flush().await?;
            let mut answer = String::new();
            (&mut self.0).take(MOST_ANSWERED).read_line(&mut answer).await?;
            Ok::<_, io::Error>(answer)
        };
        let answer =
            timeout(limit, asked).await.map_err(|_| silent(&format!("within {} s", limit.as_secs())))?;
        let answer = answer.map_err(|error| silent(&error))?;
        match answer.strip_suffix('\n') {
            Some(line) => match line.strip_prefix("sorry ") {
                Some(why) => Err(TrialError::NoBoot { why: why.to_owned() }.into()),
                None => Ok(line.to_owned()),
            },
            None => Err(silent(&"any more: it has ended, as one does that lacks memory")),
        }
    }

    /// Waits until the unit has booted. More than is offered proves nothing more.
    async fn size(&mut self, sold: &Resources) -> Result<Size, EngineError> {
        let said = self.ask("size", BOOTS_WITHIN).await?;
        let mut numbers = said.split(' ').map(str::parse::<u64>);
        let (Some(Ok(vcpus)), Some(Ok(free)), Some(Ok(sectors))) =
            (numbers.next(), numbers.next(), numbers.next())
        else {
            return Err(unclear(&said));
        };
        let filled_mib = narrow(free).saturating_sub(LEFT_MIB).min(sold.memory_mib).max(SMALL);
        Ok(Size { vcpus: narrow(vcpus).clamp(1, sold.vcpus.max(1)), filled_mib, sectors })
    }

    async fn works(&mut self, size: &Size) -> Result<Times, EngineError> {
        let (alone, _) = self.work(size.filled_mib / SMALL, 1).await?;
        let (together, _) = self.work(size.filled_mib / SMALL, size.vcpus).await?;
        let (whole, here) = self.work(size.filled_mib, size.vcpus).await?;
        Ok(Times { alone, together, whole, here })
    }

    /// Has work done, and does it here. Gives what both took.
    async fn work(&mut self, mib: u32, lanes: u32) -> Result<(Duration, Duration), EngineError> {
        let secret = B256::from(random::<32>()?).to_string();
        let kib = mib.saturating_mul(1024);
        let begun = Instant::now();
        let answer = self.ask(&format!("work {secret} {kib} {lanes}"), ANSWERS_WITHIN).await?;
        let took = begun.elapsed();
        let begun = Instant::now();
        let right = hash(secret, kib, lanes).await?;
        if answer == right { Ok((took, begun.elapsed())) } else { Err(unclear(&answer)) }
    }

    /// Whether the disk keeps words in places all over it.
    async fn keeps(&mut self, sectors: u64) -> Result<bool, EngineError> {
        let mut words = Vec::new();
        for nth in 0..WORDS as u64 {
            // One in each part of it, and the last sector.
            let part = (sectors / WORDS as u64).max(1);
            let within = u64::from_be_bytes(random::<8>()?) % part;
            let sector =
                if nth + 1 == WORDS as u64 { sectors.saturating_sub(1) } else { nth * part + within };
            let word = alloy_primitives::hex::encode(random::<16>()?);
            let _ = self.ask(&format!("keep {sector} {word}"), ANSWERS_WITHIN).await?;
            words.push((sector, word));
        }
        words.sort_by(|one, other| one.1.cmp(&other.1));
        for (sector, word) in words {
            if self.ask(&format!("show {sector}"), ANSWERS_WITHIN).await? != word {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// What comes of some work, where this host has the memory to check it.
///
/// # Errors
/// It has not.
pub async fn solve(secret: String, mib: u32, lanes: u32) -> Result<String, EngineError> {
    may_check(mib)?;
    hash(secret, mib.saturating_mul(1024), lanes).await
}

async fn hash(secret: String, kib: u32, lanes: u32) -> Result<String, EngineError> {
    let failed = |error: &dyn std::fmt::Display| {
        EngineError::from(TrialError::Uncheckable { error: error.to_string() })
    };
    let parameters = Params::new(kib, 1, lanes, Some(32)).map_err(|error| failed(&error))?;
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters);
    let work = move || {
        let mut out = [0; 32];
        argon2.hash_password_into(secret.as_bytes(), SALT.as_bytes(), &mut out).map(|()| out)
    };
    let done = tokio::task::spawn_blocking(work).await.map_err(|error| failed(&error))?;
    Ok(alloy_primitives::hex::encode(done.map_err(|error| failed(&error))?))
}

/// Checking takes as much memory as the work itself.
fn may_check(mib: u32) -> Result<(), EngineError> {
    let told = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let free = told.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let free = free.and_then(|kib| kib.trim().trim_end_matches(" kB").parse::<u64>().ok());
    match free.map(|kib| kib / 1024) {
        Some(free) if free < u64::from(mib).saturating_mul(5) / 4 => {
            Err(TrialError::TooLargeToCheck { mib, free }.into())
        }
        _ => Ok(()),
    }
}

/// What a unit has less of than is offered.
fn smaller(sold: &Resources, size: &Size) -> Option<String> {
    let system = SYSTEM_MIB.saturating_add(sold.memory_mib / SYSTEM_PART);
    if size.vcpus < sold.vcpus {
        return Some(format!("{} of {} processors", size.vcpus, sold.vcpus));
    }
    if size.filled_mib < sold.memory_mib.saturating_sub(system) {
        return Some(format!("{} of {} MiB can be filled", size.filled_mib, sold.memory_mib));
    }
    (size.sectors < sectors(sold.disk_gib))
        .then(|| format!("{} of {} GiB of disk", size.sectors / SECTORS_PER_GIB, sold.disk_gib))
}

/// What a unit seems to lack, as its work took so long.
fn slower(vcpus: u32, times: &Times) -> Option<String> {
    let faster =
        times.alone.as_secs_f64() / times.together.saturating_sub(SLACK / 4).as_secs_f64().max(0.001);
    if vcpus > 1 && faster < 1.0 + PROCESSOR * f64::from(vcpus.saturating_sub(1)) {
        return Some(format!("{vcpus} processors work {faster:.1} times as fast as one"));
    }
    let in_proportion = times.together.mul_f64(f64::from(SMALL) * SLOWER).saturating_add(SLACK);
    (times.whole > in_proportion).then(|| {
        format!(
            "all of the memory at once: it took {:.1} s, and {:.1} s would be in proportion",
            times.whole.as_secs_f64(),
            times.together.as_secs_f64() * f64::from(SMALL)
        )
    })
}

fn silent(why: &dyn std::fmt::Display) -> EngineError {
    TrialError::NoAnswer { why: why.to_string() }.into()
}

fn unclear(answer: &str) -> EngineError {
    TrialError::WrongAnswer { answer: answer.to_owned() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOLD: Resources =
        Resources { vcpus: 2, memory_mib: 1_024, disk_gib: 10, gpus: 0, disk_iops: 0, net_mbps: 0 };
    const SIZE: Size = Size { vcpus: 2, filled_mib: 900, sectors: 10 << 21 };
    const TIMES: Times = Times {
        alone: Duration::from_millis(2_000),
        together: Duration::from_millis(1_100),
        whole: Duration::from_millis(9_000),
        here: Duration::from_millis(9_000),
    };

    #[test]
    fn a_unit_has_what_is_offered_or_it_shows() {
        assert_eq!(smaller(&SOLD, &SIZE), None);
        let lacks = |size: Size| smaller(&SOLD, &size).unwrap();
        assert!(lacks(Size { vcpus: 1, ..SIZE }).contains("1 of 2 processors"));
        assert!(lacks(Size { filled_mib: 500, ..SIZE }).contains("500 of 1024 MiB"));
        assert!(lacks(Size { sectors: 5 << 21, ..SIZE }).contains("5 of 10 GiB"));
    }

    #[test]
    fn what_a_unit_only_claims_to_have_takes_its_time() {
        assert_eq!(slower(SIZE.vcpus, &TIMES), None);
        let lacks = |times: Times| slower(SIZE.vcpus, &times).unwrap();
        // One processor in turns for two.
        let in_turns = Times { together: TIMES.alone, whole: TIMES.alone * 8, ..TIMES };
        assert!(lacks(in_turns).contains("processors work"));
        // Eight that are worth four.
        let halves = Times { alone: TIMES.alone * 4, together: TIMES.alone, ..TIMES };
        assert!(slower(8, &halves).unwrap().contains("8 processors work"));
        // Memory that is on a disk.
        assert!(lacks(Times { whole: Duration::from_secs(30), ..TIMES }).contains("in proportion"));
        // Two busy moments of an honest host, and the same of one that lacks a processor.
        let busy = Times { together: TIMES.alone, ..TIMES };
        let again = Times { whole: Duration::from_secs(30), ..TIMES };
        assert!(lacks(busy).contains("processors work") && slower(2, &busy.least(again)).is_none());
        assert!(
            lacks(in_turns.least(Times { alone: TIMES.alone * 3, ..in_turns })).contains("processors work")
        );
    }

    /// As the program argon2 of the guest has it.
    #[tokio::test]
    async fn the_work_is_argon2id() {
        let hash = async |secret: &str, lanes| hash(secret.to_owned(), 1024, lanes).await.unwrap();
        let hashed = hash("secret", 2).await;
        // printf %s secret | argon2 sublet-trial -id -t 1 -k 1024 -p 2 -l 32 -r
        assert_eq!(hashed, "d97cec3736bed5ee9dcea0b1bca1c8387770e3d81380cb1c368f8c7885bc8301");
        assert_ne!(hashed, hash("secret", 1).await);
        assert_ne!(hashed, hash("another", 2).await);
    }
}
