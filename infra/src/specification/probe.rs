//! What has to answer before a worker counts as up: `tcp 22`, `http 8080 /health`, `command pgrep nginx`, `work 64 1 10`.

use std::{fmt, str::FromStr};

use sublet_market::{Resources, limits::SSH_PORT};

/// Longest path of a request and longest command, bytes.
const MOST_TEXT_BYTES: usize = 200;
/// Least memory of some work, MiB: with less it proves nothing.
const LEAST_WORK_MIB: u32 = 8;
/// Longest time for some work, seconds: who asks waits for it.
const MOST_WORK_SECONDS: u32 = 20;

/// One thing that a worker has to do.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Probe {
    /// A TCP port is open.
    Tcp(u16),
    /// A port answers an HTTP request for a path with 200 to 399.
    Http(u16, String),
    /// A command of the worker's shell ends well.
    Command(String),
    /// The worker proves its size.
    Work(Work),
}

/// Argon2id over some memory at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Work {
    /// The memory, MiB.
    pub mib: u32,
    /// So many processors share it.
    pub threads: u32,
    /// How long it may take, seconds.
    pub seconds: u32,
}

impl Probe {
    /// What is tried where a document says nothing: every machine has an ssh server.
    pub const SSH: Self = Self::Tcp(SSH_PORT);

    /// The TCP port that is tried; nothing where the worker is asked inside.
    #[must_use]
    pub fn port(&self) -> Option<u16> {
        match self {
            Self::Tcp(port) | Self::Http(port, _) => Some(*port),
            Self::Command(_) | Self::Work(_) => None,
        }
    }

    /// The bytes that are sent to the port, to the last one; empty where nothing is asked.
    #[must_use]
    pub fn question(&self) -> Vec<u8> {
        match self {
            Self::Http(_, path) => {
                format!("GET {path} HTTP/1.0\r\nHost: worker\r\nConnection: close\r\n\r\n").into_bytes()
            }
            _ => Vec::new(),
        }
    }

    /// Whether a port's answer that begins like this is a good one: 200 to 399 by HTTP, anything else where nothing was asked.
    #[must_use]
    pub fn is_passed_by(&self, answer: &[u8]) -> bool {
        if !matches!(self, Self::Http(..)) {
            return !answer.is_empty();
        }
        let status = answer.strip_prefix(b"HTTP/1.").and_then(|rest| rest.get(1..3));
        matches!(status, Some([b' ', b'2' | b'3']))
    }

    /// Whether a machine of this size could ever pass.
    #[must_use]
    pub fn fits(&self, machine: &Resources) -> bool {
        match self {
            Self::Work(work) => work.mib < machine.memory_mib && work.threads <= machine.vcpus,
            _ => true,
        }
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(port) => write!(f, "tcp {port}"),
            Self::Http(port, path) => write!(f, "http {port} {path}"),
            Self::Command(line) => write!(f, "command {line}"),
            Self::Work(Work { mib, threads, seconds }) => write!(f, "work {mib} {threads} {seconds}"),
        }
    }
}

impl FromStr for Probe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, rest) = text.split_once(' ').unwrap_or_default();
        let port = |text: &str| text.parse().ok().filter(|port: &u16| *port > 0);
        let is_path = |path: &str| {
            path.len() <= MOST_TEXT_BYTES
                && path.starts_with('/')
                && path.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let is_line = |line: &str| {
            line.len() <= MOST_TEXT_BYTES && !line.trim().is_empty() && !line.chars().any(char::is_control)
        };
        let read = match kind {
            "tcp" => port(rest).map(Self::Tcp),
            "http" => {
                let (number, path) = rest.split_once(' ').unwrap_or((rest, "/"));
                port(number).filter(|_| is_path(path)).map(|port| Self::Http(port, path.to_owned()))
            }
            "command" => is_line(rest).then(|| Self::Command(rest.to_owned())),
            "work" => work(rest).map(Self::Work),
            _ => None,
        };
        read.ok_or_else(|| {
            format!(
                "{text:?} is no test: write `tcp 22`, `http 8080 /health`, `command pgrep nginx`, or `work 64 1 10` for 64 MiB by one processor within ten seconds"
            )
        })
    }
}

fn work(text: &str) -> Option<Work> {
    let numbers: Vec<u32> = text.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
    let &[mib, threads, seconds] = numbers.as_slice() else { return None };
    let makes_sense = mib >= LEAST_WORK_MIB && threads > 0 && (1..=MOST_WORK_SECONDS).contains(&seconds);
    makes_sense.then_some(Work { mib, threads, seconds })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_is_read_as_it_is_written_and_asks_one_question() {
        for text in ["tcp 22", "http 8080 /health?deep=1", "command test -e '/run/my app'", "work 64 2 10"] {
            assert_eq!(text.parse::<Probe>().unwrap().to_string(), text);
        }
        let http: Probe = "http 80".parse().unwrap();
        assert!(http.question().starts_with(b"GET / HTTP/1.0\r\n"));
        for (answer, is_good) in [
            ("HTTP/1.1 204 No Content", true),
            ("HTTP/1.0 302 Found", true),
            ("HTTP/1.1 500", false),
            ("SSH-2.0", false),
            ("", false),
        ] {
            assert_eq!(http.is_passed_by(answer.as_bytes()), is_good, "{answer}");
        }
        assert!(Probe::SSH.is_passed_by(b"SSH-2.0") && Probe::SSH.question().is_empty());
        for wrong in [
            "",
            "tcp",
            "tcp 0",
            "tcp 22 /",
            "http 80 health",
            "http 80 /a\r\nX: y",
            "http 80 /a b",
            "rm -rf /",
            "command",
            "command  ",
            "command true\nreboot",
            "work 64 2",
            "work 64 0 10",
            "work 4 1 10",
            "work 64 1 60",
            "work 64 1 10 10",
        ] {
            assert!(wrong.parse::<Probe>().unwrap_err().contains("http 8080 /health"), "{wrong}");
        }
    }

    #[test]
    fn work_has_to_fit_into_the_machine() {
        let machine = Resources { vcpus: 1, memory_mib: 128, ..Resources::default() };
        for (text, fits) in [("work 64 1 10", true), ("work 128 1 10", false), ("work 64 2 10", false)] {
            assert_eq!(text.parse::<Probe>().unwrap().fits(&machine), fits, "{text}");
        }
    }
}
