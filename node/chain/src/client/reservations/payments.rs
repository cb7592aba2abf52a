//! What reservations have moved in and out of a wallet.

use std::ops::Range;

use alloy::{
    rpc::types::Filter,
    sol_types::{SolEvent as _, SolEventInterface as _},
};
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::Reservations::{self, ReservationsEvents as Event};
use sublet_market::reserved::ReservationId;

use super::ReservationsClient;
use crate::{
    error::{ChainError, unreadable_log},
    event,
};

/// What a payment is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReservationCharge {
    /// Hours were bought.
    Bought,
    /// A holder has sold hours.
    Sold,
    /// Hours were not honoured, or were given back.
    Refund,
    /// A provider has locked its bond.
    Bond,
    /// Some of it has come back.
    BondReturned,
    /// A provider was paid, without the fee.
    Earned,
}

/// One change of a wallet's balance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReservationPayment {
    /// Unix seconds of chain time.
    pub at: u64,
    /// The transaction.
    pub tx: B256,
    /// What for.
    pub charge: ReservationCharge,
    /// Base units; never 0. Only `Bought` and `Bond` leave the wallet.
    pub amount: u128,
    /// The series.
    pub series: u32,
    /// The tokens, unless it is about the whole series.
    pub id: Option<ReservationId>,
}

/// Hours that their provider has sold, and is not paid for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReservationLoss {
    /// Unix seconds of chain time.
    pub at: u64,
    /// The transaction.
    pub tx: B256,
    /// The tokens.
    pub id: ReservationId,
    /// The bid that was not served; `None` if their holder gave them back.
    pub bid: Option<B256>,
    /// What was burned of the bond, base units.
    pub burned: u128,
}

impl ReservationsClient<'_> {
    /// A provider's hours that were refunded or given back: all since `since` (Unix seconds), and the earlier ones whose logs the
    /// RPC still has. None on a market without `Reservations`.
    ///
    /// # Errors
    /// As [`Self::reservation_payments`].
    pub async fn reservation_losses(
        self,
        provider: Address,
        since: u64,
    ) -> Result<Vec<ReservationLoss>, ChainError> {
        let Ok(contract) = self.0.deployment().reservations() else { return Ok(Vec::new()) };
        let issued = self.series_issued_by(provider).await?;
        if issued.is_empty() {
            return Ok(Vec::new());
        }
        let Some(first) = self.first_reservation_block(provider).await? else { return Ok(Vec::new()) };
        // A refund does not name the provider.
        let all = Filter::new().address(contract);
        let filters = [
            all.clone().event_signature(Reservations::Refunded::SIGNATURE_HASH),
            all.event_signature(Reservations::Returned::SIGNATURE_HASH).topic2(provider.into_word()),
        ];
        let mut losses = Vec::new();
        for log in self.0.scanner().complete(&filters, first, since).await? {
            let event = Event::decode_log(&log.inner).map_err(unreadable_log)?;
            let (token, bid, coins) = match &event.data {
                Event::Refunded(e) => (e.id, Some(e.bid), e.burned),
                Event::Returned(e) => (e.id, None, U256::ZERO),
                _ => continue,
            };
            let id = ReservationId::of_token(token.saturating_to());
            if issued.iter().any(|series| series.number == id.series) {
                let (_, tx, at) = self.0.scanner().place(&log).await?;
                let burned = self.0.deployment().unit().base_units(coins.saturating_to());
                losses.push(ReservationLoss { at, tx, id, bid, burned });
            }
        }
        Ok(losses)
    }

    /// The payments of a wallet in `time` (Unix seconds), the oldest first. None on a market without `Reservations`.
    ///
    /// # Errors
    /// The RPC does not answer, or does not have the logs of that time.
    pub async fn reservation_payments(
        self,
        wallet: Address,
        time: Range<u64>,
    ) -> Result<Vec<ReservationPayment>, ChainError> {
        let Ok(contract) = self.0.deployment().reservations() else { return Ok(Vec::new()) };
        // Most accounts have none, and need no search of the logs.
        let Some(first) = self.first_reservation_block(wallet).await? else { return Ok(Vec::new()) };
        let as_first = vec![
            Reservations::Bought::SIGNATURE_HASH,
            Reservations::Refunded::SIGNATURE_HASH,
            Reservations::Returned::SIGNATURE_HASH,
            Reservations::Issued::SIGNATURE_HASH,
            Reservations::Retired::SIGNATURE_HASH,
            Reservations::Claimed::SIGNATURE_HASH,
        ];
        let as_second = vec![Reservations::Bought::SIGNATURE_HASH, Reservations::Returned::SIGNATURE_HASH];
        let all = Filter::new().address(contract);
        let filters = [
            all.clone().event_signature(as_first).topic1(wallet.into_word()),
            all.event_signature(as_second).topic2(wallet.into_word()),
        ];
        let mut payments = Vec::new();
        for log in self.0.scanner().complete(&filters, first, time.start).await? {
            let (_, tx, at) = self.0.scanner().place(&log).await?;
            let event = Event::decode_log(&log.inner).map_err(unreadable_log)?;
            let (series, id, moved) = movements(&event.data, wallet);
            for (charge, coins) in
                moved.into_iter().filter(|(_, coins)| time.contains(&at) && !coins.is_zero())
            {
                let amount = self.0.deployment().unit().base_units(coins.saturating_to());
                payments.push(ReservationPayment { at, tx, charge, amount, series, id });
            }
        }
        Ok(payments)
    }

    /// Whether the tokens behind a holder's bid were refunded, at `since` (Unix seconds) or later.
    ///
    /// # Errors
    /// The market has no `Reservations`, or as [`Self::reservation_payments`].
    pub async fn was_refunded(self, holder: Address, bid: B256, since: u64) -> Result<bool, ChainError> {
        let Some(first) = self.first_reservation_block(holder).await? else { return Ok(false) };
        let refunds = event::filter::<Reservations::Refunded>(self.0.deployment().reservations()?);
        Ok(!self
            .0
            .scanner()
            .complete(&[refunds.topic1(holder.into_word()).topic2(bid)], first, since)
            .await?
            .is_empty())
    }

    async fn first_reservation_block(self, account: Address) -> Result<Option<u64>, ChainError> {
        let block = self.view(Reservations::firstBlockOfCall { account }).await?;
        Ok((!block.is_zero()).then(|| block.saturating_to()))
    }
}

/// The series and tokens that an event is about, and the coins that it moves for a wallet.
fn movements(event: &Event, wallet: Address) -> (u32, Option<ReservationId>, Vec<(ReservationCharge, U256)>) {
    use ReservationCharge::{Bond, BondReturned, Bought, Earned, Refund, Sold};
    let of_tokens = |token: U256, parties: &[(Address, ReservationCharge, U256)]| {
        let id = ReservationId::of_token(token.saturating_to());
        let own = parties.iter().filter(|(party, ..)| *party == wallet);
        (id.series, Some(id), own.map(|&(_, charge, coins)| (charge, coins)).collect())
    };
    match event {
        Event::Bought(e) => of_tokens(e.id, &[(e.buyer, Bought, e.coins), (e.seller, Sold, e.coins)]),
        Event::Refunded(e) => of_tokens(e.id, &[(e.holder, Refund, e.coins)]),
        Event::Returned(e) => {
            of_tokens(e.id, &[(e.holder, Refund, e.coins), (e.provider, BondReturned, e.bond)])
        }
        Event::Retired(e) => of_tokens(e.id, &[(e.provider, BondReturned, e.bond)]),
        Event::Issued(e) => (e.series, None, vec![(Bond, e.bond)]),
        Event::Claimed(e) => (e.series, None, vec![(Earned, e.pay), (BondReturned, e.bond)]),
        _ => (0, None, Vec::new()),
    }
}
