//! Readiness: whether the node sees the chain, has its network task, and can write its store.

use std::time::Duration;

use serde::Serialize;
use sublet_core::Core;

/// The least time without a new block that counts as being offline.
const LEAST_OFFLINE: Duration = Duration::from_secs(60);
/// Or this many looks at the chain.
const POLLS: u32 = 10;
/// The network task answers within microseconds.
const P2P_LIMIT: Duration = Duration::from_secs(2);

/// What `/readyz` says.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Readiness {
    /// Nothing is missing.
    pub(super) ready: bool,
    /// What is missing.
    pub(super) missing: Vec<Missing>,
}

/// A part that does not work.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Missing {
    /// `chain`, `network` or `store`.
    pub(super) part: &'static str,
    /// What is wrong, in words.
    pub(super) detail: String,
}

/// How long no new block may come before the node counts as offline, when the head is asked for every `poll`.
fn offline_after(poll: Duration) -> Duration {
    poll.saturating_mul(POLLS).max(LEAST_OFFLINE)
}

/// Checks the parts of a node that asks for the chain's head every `poll`.
pub(super) async fn check(core: &Core, poll: Duration) -> Readiness {
    let network = match tokio::time::timeout(P2P_LIMIT, core.p2p.status()).await {
        Ok(status) => status.err().map(|error| error.to_string()),
        Err(_) => Some(format!("the network task does not answer within {} s", P2P_LIMIT.as_secs())),
    };
    let store = core.store.check_writable().err().map(|error| error.to_string());
    judge(core.chain.silence(), offline_after(poll), network, store)
}

/// `network` and `store` say what is wrong with these parts.
fn judge(
    head_age: Duration,
    offline_after: Duration,
    network: Option<String>,
    store: Option<String>,
) -> Readiness {
    let chain = (head_age > offline_after).then(|| {
        format!(
            "no new block for {} s: check whether the RPC at chain.rpc_url answers and the chain advances",
            head_age.as_secs()
        )
    });
    let parts = [("chain", chain), ("network", network), ("store", store)].into_iter();
    let missing: Vec<_> =
        parts.filter_map(|(part, detail)| Some(Missing { part, detail: detail? })).collect();
    Readiness { ready: missing.is_empty(), missing }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn an_offline_node_is_not_ready() {
        let limit = offline_after(SECOND);
        assert_eq!(limit, 60 * SECOND);
        assert_eq!(offline_after(12 * SECOND), 120 * SECOND);
        assert!(judge(limit, limit, None, None).ready);
        let offline = judge(limit + SECOND, limit, None, None);
        assert!(!offline.ready);
        assert_eq!(offline.missing[0].part, "chain");
        assert!(offline.missing[0].detail.contains("no new block for 61 s"));
    }

    #[test]
    fn all_that_is_missing_is_named() {
        let lost = judge(100 * SECOND, 60 * SECOND, Some("gone".into()), Some("full".into()));
        let parts: Vec<_> = lost.missing.iter().map(|missing| missing.part).collect();
        assert_eq!(parts, ["chain", "network", "store"]);
        let json = serde_json::to_value(&lost).unwrap();
        assert_eq!(json["ready"], false);
        assert_eq!(json["missing"][1]["detail"], "gone");
    }
}
