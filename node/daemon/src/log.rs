//! The node's log: what `--log` asks for, on stderr. Libraries warn of each message of a peer that they do not like, so
//! that strangers could fill a disk; here each place in a library's code may write some warnings a minute, all are
//! counted, and the log says how many it left out.

use std::{
    collections::HashMap,
    io::{self, IsTerminal as _},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use sublet_market::text::is_invisible;
use tracing::{Event, Level, Metadata, Subscriber, callsite::Identifier};
use tracing_subscriber::{
    EnvFilter, Layer,
    filter::ParseError,
    layer::{Context, SubscriberExt as _},
    util::SubscriberInitExt as _,
};

/// Warnings that one place in a library's code may write in [`WINDOW`].
const LINES: u64 = 10;
/// After this time a place may write again.
const WINDOW: Duration = Duration::from_secs(60);

static WARNINGS: AtomicU64 = AtomicU64::new(0);
static LEFT_OUT: AtomicU64 = AtomicU64::new(0);

/// Warnings and errors of libraries since the start, written or not.
pub(crate) fn library_warnings() -> u64 {
    WARNINGS.load(Ordering::Relaxed)
}

/// The crates that were modules of `sublet_engine` in 0.2.0, each with the services that it holds.
const SERVICES: [(&str, &[&str]); 6] = [
    ("mobility", &["migration", "resale"]),
    ("network", &["addresses", "nets", "routes"]),
    ("payments", &["gasless", "reserved", "sponsors"]),
    ("trust", &["access", "applications", "confidential", "credentials", "uptime", "usage"]),
    ("volumes", &["storage", "volumes"]),
    ("workloads", &["allowances", "deployments", "functions", "jobs"]),
];

/// Reads a filter. A directive that names `sublet_engine` also applies to the crates that now hold that code.
///
/// # Errors
/// A directive is not valid.
pub fn filter(text: &str) -> Result<EnvFilter, ParseError> {
    let aliases = text.split(',').flat_map(|directive| {
        let (target, level) = directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        moved_targets(target).into_iter().map(move |target| format!("sublet_{target}{level},"))
    });
    // Of two directives for one target the later one holds.
    EnvFilter::try_new(aliases.collect::<String>() + text)
}

/// Where the code of a released log target is now, without the prefix `sublet_`.
fn moved_targets(target: &str) -> Vec<String> {
    let services = SERVICES.iter().map(|(name, _)| *name).chain(["fleet", "engine::interruptions"]);
    match target.trim().split("::").collect::<Vec<&str>>().as_slice() {
        ["sublet_engine"] => services.chain(["core", "buyer", "provider"]).map(str::to_owned).collect(),
        ["sublet_engine", "services"] => services.map(str::to_owned).collect(),
        ["sublet_engine", "services", "workloads", ..] => vec!["workloads::containers".to_owned()],
        ["sublet_engine", "services", service, ..] => {
            let holder = SERVICES.iter().find(|(_, held)| held.contains(service));
            vec![format!("{}::{service}", holder.map_or("engine", |(name, _)| name))]
        }
        ["sublet_engine", side @ ("buyer" | "provider"), ..] => vec![(*side).to_owned()],
        ["sublet_engine", module, ..] => vec![format!("core::{module}")],
        _ => Vec::new(),
    }
}

/// Starts the log.
pub fn start(filter: EnvFilter) {
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(|| Writer)
        .with_ansi(io::stderr().is_terminal())
        // A line that cannot be written, on a full disk say, is lost; to complain of it on stderr would be a panic.
        .log_internal_errors(false);
    tracing_subscriber::registry().with(filter).with(LibraryLimit::default()).with(lines).init();
}

/// Where the log goes: stderr, without characters that turn or hide what others wrote. Colours are left.
struct Writer;

impl io::Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        io::stderr().write_all(text.replace(is_invisible, " ").as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Says once a minute how many warnings were left out, if there were any. Never returns.
pub async fn own_up() {
    let mut said = 0;
    loop {
        tokio::time::sleep(WINDOW).await;
        let left_out = LEFT_OUT.load(Ordering::Relaxed);
        if left_out > said {
            tracing::warn!(
                count = left_out - said,
                "warnings of libraries that repeat themselves were left out"
            );
        }
        said = left_out;
    }
}

/// Lets through what is ours, what is no warning, and some of the rest.
#[derive(Default)]
struct LibraryLimit {
    /// As many as there are places in the code.
    places: Mutex<HashMap<Identifier, Place>>,
}

struct Place {
    since: Instant,
    lines: u64,
}

impl LibraryLimit {
    fn allows(&self, place: &Metadata<'_>, now: Instant) -> bool {
        if *place.level() > Level::WARN || place.target().starts_with("sublet") {
            return true;
        }
        WARNINGS.fetch_add(1, Ordering::Relaxed);
        let mut places = self.places.lock();
        let place = places.entry(place.callsite()).or_insert(Place { since: now, lines: 0 });
        if now.duration_since(place.since) >= WINDOW {
            *place = Place { since: now, lines: 0 };
        }
        place.lines += 1;
        let allowed = place.lines <= LINES;
        if !allowed {
            LEFT_OUT.fetch_add(1, Ordering::Relaxed);
        }
        allowed
    }
}

impl<S: Subscriber> Layer<S> for LibraryLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        self.allows(event.metadata(), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_filter_written_for_the_single_engine_crate_selects_the_same_code() {
        for (text, expected) in [
            ("warn,sublet_engine=debug", ["buyer", "core", "jobs"].as_slice()),
            ("sublet_engine=debug,sublet_buyer=warn", &["core", "jobs"]),
            ("sublet_engine::buyer::fund=debug", &["buyer"]),
            ("sublet_engine::follower=debug", &["core"]),
            ("sublet_engine::services", &["jobs"]),
            ("sublet_engine::services::jobs=debug", &["jobs"]),
            ("sublet_engine::services::volumes=debug", &[]),
        ] {
            let written = Lines::default();
            let writer = written.clone();
            let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(move || writer.clone());
            let log = tracing_subscriber::registry().with(filter(text).unwrap()).with(lines);
            tracing::subscriber::with_default(log, || {
                tracing::debug!(target: "sublet_buyer::fund", "buyer");
                tracing::debug!(target: "sublet_core::follower", "core");
                tracing::debug!(target: "sublet_workloads::jobs::renter", "jobs");
                tracing::debug!(target: "sublet_p2p", "network");
            });
            let log = String::from_utf8(written.0.lock().clone()).unwrap();
            let messages: Vec<_> = log.lines().filter_map(|line| line.rsplit(' ').next()).collect();
            assert_eq!(messages, expected, "{text}");
        }
    }

    #[test]
    fn a_library_that_repeats_itself_is_cut_short_and_nobody_else() {
        let written = Lines::default();
        let writer = written.clone();
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(move || writer.clone());
        let log = tracing_subscriber::registry().with(LibraryLimit::default()).with(lines);
        tracing::subscriber::with_default(log, || {
            for _ in 0..1_000 {
                tracing::warn!(target: "libp2p_gossipsub::protocol", "a stranger's message");
                tracing::info!(target: "libp2p_swarm", "asked for");
                tracing::warn!(target: "sublet_p2p", "ours");
            }
            tracing::warn!(target: "libp2p_gossipsub::protocol", "another place");
        });
        let text = String::from_utf8(written.0.lock().clone()).unwrap();
        let count = |what: &str| text.lines().filter(|line| line.ends_with(what)).count();
        assert_eq!(count("a stranger's message"), 10);
        assert_eq!((count("asked for"), count("ours"), count("another place")), (1_000, 1_000, 1));
        assert!(library_warnings() >= 1_001);
    }
}
