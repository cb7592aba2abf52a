//! What reservations have moved in a period. They are paid from the wallet, so they are no lines of the free balance.

use std::{
    collections::{HashMap, hash_map::Entry},
    ops::Range,
};

use alloy_primitives::Address;
use sublet_api::{
    reservations::{ReservationCharge, ReservationLine},
    types::Change,
};
use sublet_chain::{Chain, ChainError, ReservationCharge as Moved};

pub(super) async fn lines(
    chain: &Chain,
    wallet: Address,
    time: Range<u64>,
) -> Result<Vec<ReservationLine>, ChainError> {
    let mut providers = HashMap::new();
    let mut lines = Vec::new();
    for payment in chain.reservations().reservation_payments(wallet, time).await? {
        let provider = match providers.entry(payment.series) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(
                chain.reservations().series(payment.series).await?.map(|it| it.provider).unwrap_or_default(),
            ),
        };
        let (charge, sign) = match payment.charge {
            Moved::Bought => (ReservationCharge::Bought, -1),
            Moved::Sold => (ReservationCharge::Sold, 1),
            Moved::Refund => (ReservationCharge::Refund, 1),
            Moved::Bond => (ReservationCharge::Bond, -1),
            Moved::BondReturned => (ReservationCharge::BondReturned, 1),
            Moved::Earned => (ReservationCharge::Earned, 1),
        };
        let reservation = payment.id.map_or_else(|| payment.series.to_string(), |id| id.to_string());
        let amount = Change(sign * Change::more(payment.amount).0);
        lines.push(ReservationLine { at: payment.at, charge, amount, reservation, provider, tx: payment.tx });
    }
    Ok(lines)
}

/// What was burned of the bonds of this wallet's series.
pub(super) async fn forfeits(
    chain: &Chain,
    wallet: Address,
    time: Range<u64>,
) -> Result<Vec<ReservationLine>, ChainError> {
    let losses = chain.reservations().reservation_losses(wallet, time.start).await?;
    let burned = losses.into_iter().filter(|loss| loss.burned > 0 && time.contains(&loss.at));
    let lines = burned.map(|loss| ReservationLine {
        at: loss.at,
        charge: ReservationCharge::Bond,
        amount: Change::less(loss.burned),
        reservation: loss.id.to_string(),
        provider: wallet,
        tx: loss.tx,
    });
    Ok(lines.collect())
}
