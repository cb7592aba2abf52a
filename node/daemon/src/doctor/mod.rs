//! What keeps a node from its work, found before it costs something.
//!
//! Facts are gathered by `cli/doctor.rs`, from the running node, the chain and this host; what they mean is judged
//! here and in [`host`], by pure functions.

mod endpoint;
pub mod host;
mod money;

use std::time::Duration;

pub use sublet_api::types::{Finding, Verdict};
use sublet_api::{
    reach::{ReachReport, Reached},
    types::Status,
};
use sublet_chain::{ChainError, EndpointStatus};

pub use self::endpoint::endpoint;
pub use self::money::{funds, gas};

/// Blocks are made by clocks that differ by some seconds.
const CLOCK_TOLERANCE: u64 = 15;
/// No chain in use takes so long for a block.
const OLD_HEAD: u64 = 120;

/// Whether a peer's word for itself, `sublet/0.2.0`, names a newer release than this one.
#[must_use]
pub fn is_newer(agent: &str) -> bool {
    release(agent.strip_prefix("sublet/").unwrap_or_default()) > release(env!("CARGO_PKG_VERSION"))
}

fn release(text: &str) -> Option<[u64; 3]> {
    let mut parts = text.split('.').map(|part| part.parse().ok());
    let release = [parts.next()??, parts.next()??, parts.next()??];
    parts.next().is_none().then_some(release)
}

/// The running node's release against that of this binary and of its peers.
#[must_use]
pub fn versions(status: Option<&Status>) -> Finding {
    const PART: &str = "versions";
    let own = env!("CARGO_PKG_VERSION");
    let Some(status) = status else { return Finding::ok(PART, format!("sublet {own}")) };
    if status.version != own {
        let detail = format!("the running node is sublet {}, this is {own}", status.version);
        return Finding::of(PART, Verdict::Warning, detail, "restart the node; its machines go on meanwhile");
    }
    let peers = status.peers.len();
    // A few may say anything.
    if status.newer_peers * 2 > peers {
        let detail = format!("{} of {peers} peers run a newer release than {own}", status.newer_peers);
        return Finding::of(
            PART,
            Verdict::Warning,
            detail,
            "install the newer release: see docs/operating/updates.md",
        );
    }
    Finding::ok(PART, format!("sublet {own}, as most peers have it"))
}

/// The chain, by what each of its endpoints has answered, in their order.
#[must_use]
pub fn chain(looks: &[Result<EndpointStatus, ChainError>]) -> Finding {
    const PART: &str = "chain";
    let failed: Vec<String> =
        looks.iter().filter_map(|look| look.as_ref().err().map(ToString::to_string)).collect();
    let remedy = "correct chain.rpc_url and chain.fallback_rpc_urls in node.toml, or wait until they answer";
    if failed.len() == looks.len() {
        return Finding::of(PART, Verdict::Failed, failed.join("; "), remedy);
    }
    if !failed.is_empty() {
        return Finding::of(PART, Verdict::Warning, failed.join("; "), remedy);
    }
    let newest = looks.iter().flatten().map(|endpoint| endpoint.head.number).max().unwrap_or_default();
    Finding::ok(PART, format!("{} endpoint(s) answer, newest block {newest}", looks.len()))
}

/// This host's clock, `now` in Unix seconds, against the time of the newest block.
#[must_use]
pub fn clock(newest_block: u64, now: u64) -> Finding {
    const PART: &str = "clock";
    let remedy = "let the host keep its time: `sudo timedatectl set-ntp true`";
    if newest_block > now + CLOCK_TOLERANCE {
        let detail = format!("this host is {} s behind the chain's newest block", newest_block - now);
        return Finding::of(PART, Verdict::Failed, detail, remedy);
    }
    let age = now.saturating_sub(newest_block);
    if age > OLD_HEAD {
        let detail = format!(
            "the newest block is {age} s old by this host's clock: it is ahead, or the chain stands still"
        );
        return Finding::of(PART, Verdict::Warning, detail, remedy);
    }
    Finding::ok(PART, format!("agrees with the chain: the newest block is {age} s old"))
}

/// Whether others reach the node. Who only buys does without.
#[must_use]
pub fn reach(report: &ReachReport, sells: bool) -> Finding {
    const PART: &str = "reachable";
    let verdict = match report.reached {
        Reached::Direct | Reached::Relayed => return Finding::ok(PART, report.because.clone()),
        Reached::No if sells => Verdict::Failed,
        Reached::No | Reached::Unknown => Verdict::Warning,
    };
    let remedy = report.remedy.clone().unwrap_or_else(|| "see docs/operating/routers.md".to_owned());
    Finding::of(PART, verdict, report.because.clone(), remedy)
}

/// A boot that has worked, in words.
#[must_use]
pub fn booted(image: &str, accel: &str, took: Duration) -> Finding {
    const PART: &str = "machines";
    let detail =
        format!("{image} has booted under {accel} in {}.{} s", took.as_secs(), took.subsec_millis() / 100);
    if accel == "kvm" {
        return Finding::ok(PART, detail);
    }
    let remedy = "it is many times slower than kvm: enable virtualisation in the firmware, and add the node's user to the \
                  group kvm";
    Finding::of(PART, Verdict::Warning, detail, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_greater_number_is_newer() {
        for (agent, newer) in [
            ("sublet/99.0.0", true),
            (concat!("sublet/", env!("CARGO_PKG_VERSION")), false),
            ("sublet/0.0.1", false),
            ("sublet/99.0", false),
            ("sublet/99.0.0.1", false),
            ("kubo/99.0.0", false),
            ("", false),
        ] {
            assert_eq!(is_newer(agent), newer, "{agent}");
        }
    }

    #[test]
    fn a_clock_that_is_behind_fails_and_an_old_block_may_be_the_chains_fault() {
        assert_eq!(clock(1_000, 1_002).verdict, Verdict::Ok);
        assert_eq!(clock(1_010, 1_000).verdict, Verdict::Ok);
        let behind = clock(1_100, 1_000);
        assert!(behind.verdict == Verdict::Failed && behind.detail.contains("100 s behind"), "{behind:?}");
        assert_eq!(clock(1_000, 1_500).verdict, Verdict::Warning);
    }

    #[test]
    fn one_endpoint_that_answers_is_enough_to_go_on() {
        let dead = || Err(ChainError::Unreachable { url: "http://x".into(), reason: "refused".into() });
        let head = sublet_chain::Head { number: 7, hash: alloy_primitives::B256::ZERO, timestamp: 1 };
        let alive = || Ok(EndpointStatus { label: "http://y".into(), head, gas_price_wei: 1 });
        assert_eq!(chain(&[alive(), alive()]).verdict, Verdict::Ok);
        assert_eq!(chain(&[dead(), alive()]).verdict, Verdict::Warning);
        let none = chain(&[dead()]);
        assert!(none.verdict == Verdict::Failed && none.detail.contains("http://x"), "{none:?}");
    }
}
