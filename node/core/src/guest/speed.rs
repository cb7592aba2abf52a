//! Runs the speed test of `speed.sh` in a machine, and reads its figures.

use std::time::Duration;

use sublet_adapter::Connection;
use sublet_market::{Access, speed::Speed};

use super::{Guest, SshClient, SshError, capture, open_once, within};
use crate::EngineError;

const SCRIPT: &str = include_str!("speed.sh");
/// The long form counts the best of so many rounds, since a machine that has just booted has other work.
const ROUNDS: u32 = 3;
/// It takes about ten seconds, and longer only with a very slow disk.
const LONG_FORM_LIMIT: Duration = Duration::from_secs(120);
/// A test is disturbed if other processes have used more than one part in so many of its own CPU time.
const QUIET_PART: u64 = 5;

/// The result of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The best figure of each kind.
    pub speed: Speed,
    /// Other processes of the machine were at work, so it may be faster than that.
    pub is_disturbed: bool,
}

/// Measures processors, memory and disk of a machine with so many vCPUs. `stream` leads to its ssh server.
///
/// # Errors
/// The login fails, or the machine prints no figures for its processors.
pub async fn long_form(
    client: &dyn SshClient,
    stream: Connection,
    access: &Access,
    vcpus: u32,
) -> Result<Reading, SshError> {
    let script = script("long_form", vcpus, ROUNDS);
    let channel = open_once(client, stream, access).await?;
    let mut input = script.as_bytes();
    read(&within(LONG_FORM_LIMIT, capture(channel, "sh", None, &mut input)).await?, vcpus)
}

/// Measures one vCPU and then `vcpus` together, for about a second each. It writes nothing.
///
/// # Errors
/// As [`long_form`].
pub async fn short_form(guest: &Guest, vcpus: u32) -> Result<Reading, EngineError> {
    Ok(read(&guest.run(&script("short_form", vcpus, 1)).await?, vcpus)?)
}

fn script(form: &str, vcpus: u32, rounds: u32) -> String {
    format!("{SCRIPT}vcpus={vcpus} rounds={rounds}\n{form}\n")
}

fn read(output: &str, vcpus: u32) -> Result<Reading, SshError> {
    let lines = |name: &'static str| output.lines().filter_map(move |line| numbers(line, name));
    let best = |name| {
        // The clock counts hundredths of a second.
        let speeds = lines(name).map(|(mib, took)| mib.saturating_mul(100) / took.max(1));
        speeds.max().map(|speed| u32::try_from(speed).unwrap_or(u32::MAX))
    };
    let together = if vcpus > 1 { best("all") } else { best("single") };
    let Some((single, all)) = best("single").zip(together) else {
        return Err(SshError::Failed { errors: "the speed test has printed no figures".to_owned() });
    };
    let is_quiet = lines("ticks").next().zip(lines("ticks").nth(1)).is_some_and(|(before, after)| {
        let own = after.1.saturating_sub(before.1);
        after.0.saturating_sub(before.0).saturating_sub(own) <= own / QUIET_PART
    });
    let speed = Speed::new(single, all, vcpus)
        .with_memory_and_disk(best("memory").unwrap_or(0), best("disk").unwrap_or(0));
    Ok(Reading { speed, is_disturbed: !is_quiet })
}

/// The two numbers of a line `NAME FIRST SECOND`.
fn numbers(line: &str, name: &str) -> Option<(u64, u64)> {
    let (first, second) = line.strip_prefix(name)?.strip_prefix(' ')?.split_once(' ')?;
    first.parse().ok().zip(second.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_round_of_each_kind_counts() {
        let output =
            "ticks 900 0\nsingle 200 50\nsingle 200 40\nall 400 50\nticks 1100 190\nmemory 4000 50\n";
        let speed = Speed::new(500, 800, 2).with_memory_and_disk(8_000, 0);
        assert_eq!(read(output, 2).unwrap(), Reading { speed, is_disturbed: false });
        assert_eq!(read("single 200 50\n", 1).unwrap().speed, Speed::new(400, 400, 1));
    }

    #[test]
    fn a_test_beside_other_work_is_disturbed() {
        for ticks in ["ticks 900 0\nticks 1000 50\n", "ticks 900 0\n", ""] {
            assert!(read(&format!("single 100 50\n{ticks}"), 1).unwrap().is_disturbed, "{ticks}");
        }
    }

    #[test]
    fn nonsense_is_no_figure_and_overflows_nothing() {
        for output in ["", "single\n", "single fast 1\n", "single -1 1\nall 1 1\n", "single 200 50\n"] {
            assert!(read(output, 2).is_err(), "{output:?}");
        }
        let speed = read(&format!("single {} 0\n", u64::MAX), 1).unwrap().speed;
        assert_eq!(speed.single, sublet_market::speed::MAX_FIGURE);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_script_measures_this_host() {
        let mut shell = std::process::Command::new("sh");
        let output = shell.arg("-c").arg(script("long_form", 2, 1)).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{printed}");
        let names: Vec<_> = printed.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(names, ["ticks", "single", "all", "ticks", "memory", "disk"]);
        assert_eq!(read(&printed, 2).unwrap().speed.vcpus, 2);
    }
}
