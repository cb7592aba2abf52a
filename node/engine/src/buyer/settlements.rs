//! Settles bids that are accepted at about the same time in one transaction, which saves gas.

use std::{collections::VecDeque, time::Duration};

use parking_lot::Mutex;
use sublet_chain::{Call, ChainError, TxReport};
use sublet_market::{Accept, Bid, Signed};
use tokio::sync::oneshot;

use crate::Core;

/// How long a trade waits for others.
const WINDOW: Duration = Duration::from_secs(1);
/// Far below any chain's gas limit for a transaction.
const MAX_TRADES: usize = 16;

type Trade = (Signed<Bid>, Signed<Accept>);

#[derive(Default)]
pub(super) struct Settlements(Mutex<VecDeque<(Trade, oneshot::Sender<TxReport>)>>);

impl Settlements {
    pub(super) async fn send(
        &self,
        core: &Core,
        trade: Trade,
        is_batched: bool,
    ) -> Result<TxReport, ChainError> {
        if is_batched && let Some(report) = Box::pin(self.join(core, trade.clone())).await {
            return Ok(report);
        }
        core.account.execute(Call::Settle { bid: trade.0, accept: trade.1 }).await
    }

    /// `None` if the trade is to be settled alone: no other has come, or the batch has failed. One trade can revert all of it.
    async fn join(&self, core: &Core, trade: Trade) -> Option<TxReport> {
        let (sender, receiver) = oneshot::channel();
        self.0.lock().push_back((trade, sender));
        tokio::time::sleep(WINDOW).await;
        let (trades, senders): (Vec<_>, Vec<_>) = {
            let mut waiting = self.0.lock();
            let count = waiting.len().min(MAX_TRADES);
            waiting.drain(..count).unzip()
        };
        let report =
            if trades.len() > 1 { core.account.execute(Call::SettleAll { trades }).await.ok() } else { None };
        for sender in senders {
            report.clone().map(|report| sender.send(report));
        }
        receiver.await.ok()
    }
}
