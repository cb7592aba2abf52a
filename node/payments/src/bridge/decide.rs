//! The stage of a transfer, from what its two chains show.

use sublet_chain::{Observed, PoolPayment};
use sublet_market::bridge::BridgeOrder;
use sublet_store::{BridgeRefund, BridgeStage};

/// Seconds beyond a deadline after which a reorganisation is no longer expected to put a transaction before it.
const MARGIN: u64 = 60;

/// An arrival counts even if a lagging endpoint shows no departure: the relayer has seen one, and has paid.
pub(super) fn stage_of(order: &BridgeOrder, departure: Observed, arrival: Observed) -> BridgeStage {
    let is_past = |seen: Observed, deadline: u32| seen.at > u64::from(deadline) + MARGIN;
    match (departure.has_happened, arrival.has_happened) {
        (_, true) => BridgeStage::Arrived,
        (false, false) if is_past(departure, order.valid_until) => BridgeStage::Expired,
        (false, false) => BridgeStage::Signed,
        (true, false) if is_past(arrival, order.fill_deadline) => BridgeStage::Unfilled,
        (true, false) => BridgeStage::Sent,
    }
}

/// Whether a payment has room for the refund of `order`, beside the transfers that it is known to refund.
pub(super) fn refunds(payment: &PoolPayment, order: &BridgeOrder, others: &[BridgeRefund]) -> bool {
    let refunded = others.iter().filter(|other| other.tx == payment.tx);
    let needed = refunded.map(|other| other.coins).fold(order.input, u128::saturating_add);
    payment.at > u64::from(order.fill_deadline) && payment.coins >= needed
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID_UNTIL: u32 = 300;
    const FILL_DEADLINE: u32 = 7_200;

    /// Endpoints may lag by any time, and each by another.
    #[test]
    fn no_view_of_the_chains_gives_up_a_transfer_that_is_made() {
        let mut order = BridgeOrder::default();
        (order.valid_until, order.fill_deadline) = (VALID_UNTIL, FILL_DEADLINE);
        let times = [0, 299, 300, 301, 360, 361, 7_199, 7_200, 7_201, 7_260, 7_261, 99_999];
        let seen =
            |event: Option<u64>, at: u64| Observed { has_happened: event.is_some_and(|it| it <= at), at };
        let last = |deadline: u32| Some(u64::from(deadline));
        for (sent, filled, end) in [
            (None, None, BridgeStage::Expired),
            (Some(1), None, BridgeStage::Unfilled),
            (last(VALID_UNTIL), None, BridgeStage::Unfilled),
            (Some(1), Some(2), BridgeStage::Arrived),
            (last(VALID_UNTIL), last(FILL_DEADLINE), BridgeStage::Arrived),
        ] {
            for origin in times {
                for destination in times {
                    let stage = stage_of(&order, seen(sent, origin), seen(filled, destination));
                    let is_undecided = matches!(stage, BridgeStage::Signed | BridgeStage::Sent);
                    assert!(
                        is_undecided || stage == end,
                        "{sent:?} {filled:?} {origin} {destination}: {stage:?}"
                    );
                }
            }
            assert_eq!(stage_of(&order, seen(sent, 99_999), seen(filled, 99_999)), end);
        }
    }
}
