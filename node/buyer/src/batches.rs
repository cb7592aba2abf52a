//! Sends the settlements, top-ups and closes of pooled leases together. A key sends one transaction for each block, so alone most
//! of a large pool's would come too late.

use std::{collections::VecDeque, time::Duration};

use parking_lot::Mutex;
use sublet_chain::{Call, ChainError, LeaseView, TxReport};
use sublet_core::Core;
use sublet_store::Purchase;
use tokio::sync::oneshot;

/// How long a call waits for others.
const WINDOW: Duration = Duration::from_millis(500);
/// A batch that needs more gas than the chain allows is halved.
const MAX_CALLS: usize = 64;

type Outcome = Result<TxReport, ChainError>;
/// Dropping it has the call sent alone.
type Waiting = (Call, oneshot::Sender<Outcome>);

#[derive(Default)]
pub(super) struct Batches {
    waiting: Mutex<VecDeque<Waiting>>,
    /// Held by the caller that sends for all.
    turn: tokio::sync::Mutex<()>,
}

impl Batches {
    /// Makes a call to the Market about a purchase. `lease` is what [`Core::execute_for`] takes.
    pub(super) async fn send(
        &self,
        core: &Core,
        purchase: &Purchase,
        call: Call,
        lease: Option<&LeaseView>,
    ) -> Outcome {
        let alone = || Box::pin(core.execute_for(call.clone(), purchase.id, lease));
        if !purchase.pooled || purchase.without_gas {
            return alone().await;
        }
        let (sender, mut receiver) = oneshot::channel();
        self.waiting.lock().push_back((call.clone(), sender));
        tokio::time::sleep(WINDOW).await;
        loop {
            tokio::select! {
                biased;
                outcome = &mut receiver => match outcome {
                    Ok(outcome) => return outcome,
                    Err(_) => break,
                },
                _turn = self.turn.lock() => Box::pin(self.send_waiting(core)).await,
            }
        }
        alone().await
    }

    async fn send_waiting(&self, core: &Core) {
        let first = std::iter::from_fn(|| self.waiting.lock().pop_front()).take(MAX_CALLS);
        let mut parts: Vec<Vec<Waiting>> = vec![first.collect()];
        while let Some(mut part) = parts.pop() {
            if part.len() < 2 {
                continue;
            }
            match core
                .account
                .execute(Call::Batch { calls: part.iter().map(|it| it.0.clone()).collect() })
                .await
            {
                // One call reverts all, or the batch needs too much gas. The simulation shows both for free.
                Err(ChainError::Reverted { .. } | ChainError::GasMoney { .. } | ChainError::Rpc { .. }) => {
                    parts.extend([part.split_off(part.len() / 2), part])
                }
                Err(error) if !error.is_unclear() => {}
                outcome => part.into_iter().for_each(|(_, sender)| _ = sender.send(outcome.clone())),
            }
        }
    }
}
