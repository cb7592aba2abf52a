//! Sends stored transfers, and follows them until they have arrived, expired or been refunded.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_base::failpoint;
use sublet_chain::{BridgeClient, Call, PaymentCall};
use sublet_core::{
    EngineError,
    incidents::{BRIDGE_EXPIRED, BRIDGE_REFUNDED},
};
use sublet_market::{amount::format_amount, relay::Direction};
use sublet_runtime::{Reconciler, Runner};
use sublet_store::{BridgeRefund, BridgeStage, BridgeTransfer};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{Bridge, BridgeError, Wanted, decide};

/// The pause between passes while a transfer is new, and later.
const QUICK_POLL: Duration = Duration::from_secs(2);
const SLOW_POLL: Duration = Duration::from_secs(30);
/// Seconds for which a transfer counts as new.
const NEW_FOR: u64 = 600;
const SEND_AGAIN_AFTER: Duration = Duration::from_secs(20);

struct Follower {
    bridge: Arc<Bridge>,
    /// When each open transfer was last sent.
    sent_at: HashMap<B256, Instant>,
    /// Until the next pass; none while nothing is open.
    pause: Option<Duration>,
}

impl Bridge {
    /// Follows the open transfers until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let follower = Follower { bridge: Arc::clone(&self), sent_at: HashMap::new(), pause: None };
        Runner::on_demand(&stop).interruptible().woken_by(&self.started).run("bridge", follower).await;
    }
}

impl Reconciler for Follower {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        let core = Arc::clone(&self.bridge.core);
        self.pause = Some(SLOW_POLL);
        let open = core.store.all::<BridgeTransfer>()?;
        self.sent_at.retain(|id, _| open.iter().any(|transfer| transfer.id == *id));
        for before in &open {
            let mut transfer = before.clone();
            if let Err(error) = Box::pin(self.advance(&mut transfer)).await {
                transfer.problem = Some(error.to_string());
            }
            if transfer != *before {
                failpoint::reach(&["bridge.observed"]);
                core.store.put(&transfer)?;
            }
            if transfer.stage.is_final() {
                failpoint::reach(&["bridge.ended"]);
                self.conclude(&transfer).await?;
            }
        }
        let newest = open.iter().map(|transfer| transfer.created_at).max();
        self.pause =
            newest.map(|at| if core.now() < at.saturating_add(NEW_FOR) { QUICK_POLL } else { SLOW_POLL });
        Ok(())
    }

    async fn trigger(&mut self) {
        match self.pause {
            Some(pause) => sleep(pause).await,
            None => std::future::pending().await,
        }
    }
}

impl Follower {
    async fn advance(&mut self, transfer: &mut BridgeTransfer) -> Result<(), EngineError> {
        if transfer.stage.is_final() {
            return Ok(());
        }
        let route = transfer.route;
        let order = transfer.signed.order;
        let (origin, destination) = self.bridge.clients(&transfer.chain, &route).await?;
        let departure = origin.departure(&route, &order).await?;
        let arrival = destination.arrival(&route, &order, transfer.deposit_id).await?;
        let stage = decide::stage_of(&order, departure, arrival);
        if departure.has_happened && transfer.stage == BridgeStage::Signed {
            transfer.sent_tx = origin.departure_tx(order.owner, transfer.id, transfer.origin_block).await;
            transfer.relay_node.inspect(|node| self.bridge.gasless.note_relayed(*node));
        }
        transfer.stage = stage;
        match stage {
            BridgeStage::Signed => return self.send(transfer, &origin).await,
            // The last problem says why.
            BridgeStage::Expired => return Ok(()),
            BridgeStage::Arrived => {
                let first = transfer.destination_block;
                transfer.final_tx = destination.arrival_tx(order.origin, transfer.deposit_id, first).await;
            }
            BridgeStage::Unfilled => self.find_refund(transfer, &origin).await?,
            BridgeStage::Sent | BridgeStage::Refunded => {}
        }
        transfer.problem = None;
        Ok(())
    }

    async fn send(&mut self, transfer: &BridgeTransfer, origin: &BridgeClient) -> Result<(), EngineError> {
        if self.sent_at.get(&transfer.id).is_some_and(|at| at.elapsed() < SEND_AGAIN_AFTER) {
            return Ok(());
        }
        self.sent_at.insert(transfer.id, Instant::now());
        let bridge = &self.bridge;
        let BridgeTransfer { route, signed, .. } = transfer;
        if transfer.is_deposit() {
            // Another transfer may have spent the tokens since this one was checked.
            let amount = bridge.core.chain.deployment().unit().base_units(signed.order.total());
            let wanted = Wanted { direction: Direction::Deposit, chain: &transfer.chain, amount, fee: None };
            bridge.check_funds(&transfer.chain, wanted, origin).await?;
            let options = bridge.other_chain(&transfer.chain, route)?.send.clone();
            origin.send(route, signed, bridge.core.account.signer(), options).await?;
        } else if let Some(node) = transfer.relay_node {
            bridge
                .gasless
                .hand_over_bridge(node, signed)
                .await
                .map_err(|why| BridgeError::NotRelayed { why })?;
        } else {
            let call = PaymentCall::Bridge { route: Box::new(*route), signed: Box::new(signed.clone()) };
            bridge.core.account.execute(Call::Payment(call)).await?;
        }
        failpoint::reach(&["bridge.sent"]);
        bridge.started.notify_one();
        Ok(())
    }

    async fn find_refund(
        &self,
        transfer: &mut BridgeTransfer,
        origin: &BridgeClient,
    ) -> Result<(), EngineError> {
        let order = transfer.signed.order;
        let (payments, next) = origin.payments_to(order.owner, transfer.origin_block).await?;
        let store = &self.bridge.core.store;
        let others = store.all_where(|refund: &BridgeRefund| refund.transfer != transfer.id)?;
        let Some(payment) = payments.iter().find(|payment| decide::refunds(payment, &order, &others)) else {
            transfer.origin_block = next;
            return Ok(());
        };
        store.put(&BridgeRefund { transfer: transfer.id, tx: payment.tx, coins: order.input })?;
        transfer.stage = BridgeStage::Refunded;
        transfer.final_tx = Some(payment.tx);
        Ok(())
    }

    /// Reports an end that its owner has not wanted, and archives the transfer.
    async fn conclude(&self, transfer: &BridgeTransfer) -> Result<(), EngineError> {
        let core = &self.bridge.core;
        let order = transfer.signed.order;
        let shown = |coins| format_amount(core.chain.deployment().unit().base_units(coins));
        let chain = &transfer.chain;
        let (name, wallet) = match transfer.is_deposit() {
            true => (format!("the deposit of {} from {chain}", shown(order.total())), chain.as_str()),
            false => (format!("the withdrawal of {} to {chain}", shown(order.total())), "the market's chain"),
        };
        if transfer.stage == BridgeStage::Expired {
            let why = transfer.problem.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
            let what = format!("{name} was not sent in time{why}; the tokens are still yours");
            core.raise(BRIDGE_EXPIRED, transfer.id, what, "repeat the command".to_owned())?;
        } else if transfer.stage == BridgeStage::Refunded {
            let what = format!(
                "{name} was not delivered; {} are back in the wallet on {wallet}",
                shown(order.input)
            );
            let first = if transfer.is_deposit() { "" } else { "deposit them again, and " };
            core.raise(
                BRIDGE_REFUNDED,
                transfer.id,
                what,
                format!("{first}repeat the command with a higher --fee"),
            )?;
        }
        core.refresh_maker(order.owner).await?;
        core.wake.all();
        Ok(core.store.archive::<BridgeTransfer>(transfer.id.as_slice())?)
    }
}
