//! A chain that makes no blocks while something waits for one: it is said, not waited out in silence.
//!
//! Development chains often mine only when there is a transaction. Then a settlement never gets its confirmations, and
//! a trade stands still although every part works.

use std::{future::ready, iter, sync::Arc, time::Duration};

use sublet_chain::Journal as _;
use sublet_runtime::Runner;
use sublet_store::{Promise, Purchase, Store, StoreError};
use tokio_util::sync::CancellationToken;

use crate::Core;

/// Longer than two blocks of the slowest chains in use take, seconds.
const LONGEST_PAUSE: u64 = 30;
/// The interval between polls.
const INTERVAL: Duration = Duration::from_secs(5);

/// Whether a transaction, or a trade that is on chain or about to be, needs further blocks.
fn waits_for_blocks(store: &Store) -> Result<bool, StoreError> {
    use sublet_base::phase::BuyerPhase::Seeking;
    let buys = |purchase: &Purchase| purchase.is_open() && purchase.phase != Seeking;
    Ok(store.flights().is_ok_and(|flights| !flights.is_empty())
        || store.all::<Purchase>()?.iter().any(buys)
        || store.all::<Promise>()?.iter().any(Promise::holds_capacity))
}

/// The time that is named doubles: who shows each new text once shows few.
pub(crate) fn stalled(age: Duration) -> Option<String> {
    let passed = |seconds: &u64| *seconds <= age.as_secs();
    let pause =
        iter::successors(Some(LONGEST_PAUSE), |pause| pause.checked_mul(2)).take_while(passed).last()?;
    Some(format!(
        "no new block for more than {pause} s, and a trade needs blocks to go on: check chain.rpc_url, and on a \
         development chain let it mine by itself (`anvil --block-time 1`)"
    ))
}

/// Warns once for each pause of the chain that something waits in, until `stop`.
pub async fn watch(core: Arc<Core>, stop: CancellationToken) {
    let mut warned_at = None;
    let mut check = || {
        let newest = core.chain.newest().head.hash;
        if let Some(stall) = core.stall().filter(|_| warned_at != Some(newest))
            && waits_for_blocks(&core.store)?
        {
            tracing::warn!("{stall}");
            warned_at = Some(newest);
        }
        Ok::<_, StoreError>(())
    };
    Runner::every(INTERVAL, &stop).delayed().run("the chain's progress", || ready(check())).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_pause_is_named_with_its_length_and_the_remedy() {
        assert_eq!(stalled(Duration::from_secs(29)), None);
        let said = stalled(Duration::from_secs(59)).unwrap();
        assert!(
            said.starts_with("no new block for more than 30 s") && said.contains("--block-time"),
            "{said}"
        );
        assert!(stalled(Duration::from_secs(130)).unwrap().contains("more than 120 s"));
    }
}
