//! Carries a bid that names a reservation: redeems its tokens, fetches its offer, and gets the tokens or their price back.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use sublet_buyer::{Buyer, NewBid, ask::ASK_LIMIT, hooks::BuyerHook};
use sublet_chain::{Call, ReservationCall};
use sublet_core::{Core, EngineError, error::LeaseError, moves::inquire};
use sublet_market::{
    DEFAULT_ACTIVATE_WITHIN, TradeTerms,
    inquiry::{Inquiry, Reply},
    reserved::{Redemption, nominal_rate},
};
use sublet_runtime::Runner;
use sublet_store::Purchase;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    ReservationError,
    holdings::{self, Held, Step, Use},
    refunds,
    wallet::Wallet,
};

/// The store's key of whether this account has ever redeemed. If not, the chain is not asked.
const IS_HOLDER: &str = "is_reservation_holder";
/// The pause between passes while tokens are redeemed, and while a bid looks for its provider.
const SLOW: Duration = Duration::from_secs(30);
const FAST: Duration = Duration::from_secs(2);

pub(crate) struct Redeemer {
    core: Arc<Core>,
    wallet: Arc<Wallet>,
    wake: Notify,
    /// The last pass found nothing, and no bid was made since.
    is_idle: AtomicBool,
}

impl Redeemer {
    pub(super) fn new(core: Arc<Core>, wallet: Arc<Wallet>) -> Self {
        Self { core, wallet, wake: Notify::new(), is_idle: AtomicBool::new(false) }
    }

    /// What this account holds. A restored home learns of its redemptions by this.
    pub(super) async fn held(&self) -> Result<Vec<Held>, EngineError> {
        let held = holdings::read(&self.core).await?;
        if !held.is_empty() {
            if self.core.store.meta::<bool>(IS_HOLDER)?.is_none() {
                self.core.store.put_meta(IS_HOLDER, &true)?;
            }
            self.is_idle.store(false, Ordering::SeqCst);
        }
        Ok(held)
    }

    pub(super) async fn run(&self, buyer: &Buyer, stop: &CancellationToken) {
        let pass =
            || async { self.pass(buyer).await.inspect_err(|_| self.is_idle.store(false, Ordering::SeqCst)) };
        let runner = Runner::every(SLOW, stop).woken_by(&self.wake).interruptible();
        runner.run("redeemed reservations", pass).await;
    }

    async fn pass(&self, buyer: &Buyer) -> Result<(), EngineError> {
        let core = &self.core;
        if self.is_idle.swap(true, Ordering::SeqCst) || core.store.meta::<bool>(IS_HOLDER)?.is_none() {
            return Ok(());
        }
        // The bid that has woken this pass is stored when its turn ends.
        drop(core.ledger.lock().await);
        let turn = self.wallet.turn().await;
        let (purchases, uses) = self.conclude_uses().await?;
        let may_be_refunded = refunds::find_missed(core, &uses).await?;
        if may_be_refunded || !purchases.is_empty() || !uses.is_empty() {
            self.is_idle.store(false, Ordering::SeqCst);
        }
        let mut redeemed = Vec::new();
        for purchase in purchases.iter().filter(|purchase| holdings::is_seeking(purchase)) {
            match self.redeem(purchase, &uses).await {
                Ok(()) => redeemed.push(purchase),
                Err(error) => self.note(purchase, format!("its reservation is not redeemed yet: {error}"))?,
            }
        }
        drop(turn);
        for purchase in redeemed {
            if let Some(why) = self.fetch_offer(buyer, purchase).await? {
                let refund = "if it does not answer on chain within an hour, the reservation is refunded";
                self.note(
                    purchase,
                    format!("the reservation's provider does not serve it ({why}); {refund}"),
                )?;
            }
        }
        if purchases.iter().any(holdings::is_seeking) {
            tokio::time::sleep(FAST).await;
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Releases and refunds what is due. Returns the open purchases and the redemptions before that. The caller has the wallet's turn.
    pub(super) async fn conclude_uses(&self) -> Result<(Vec<Purchase>, Vec<Use>), EngineError> {
        let purchases = holdings::purchases(&self.core)?;
        let uses = holdings::uses(&self.core, &purchases).await?;
        refunds::observe(&self.core, &uses)?;
        for one in &uses {
            if let Err(error) = self.conclude(one).await {
                tracing::warn!(bid = %one.redemption.bid, step = ?one.step, %error, "cannot end a redemption; trying again");
            }
        }
        Ok((purchases, uses))
    }

    async fn conclude(&self, one: &Use) -> Result<(), EngineError> {
        let bid = one.redemption.bid;
        match one.step {
            Step::Wait => return Ok(()),
            Step::Refund => return self.refund(one.redemption).await,
            Step::Cancel => {
                // Another node of this account may have made it.
                let Some(purchase) = self.core.store.find::<Purchase>(bid.as_slice())? else { return Ok(()) };
                self.core.account.execute(Call::Cancel { bid: purchase.bid.order }).await?;
            }
            Step::Release => {}
        }
        self.wallet.send(ReservationCall::Release { bid }).await
    }

    async fn refund(&self, Redemption { bid, id, .. }: Redemption) -> Result<(), EngineError> {
        match self.wallet.refund(bid).await {
            Ok(true) => refunds::report(&self.core, bid, id),
            Ok(false) => Ok(()),
            Err(error) => match error.token_refusal() {
                Some(reason) => refunds::report_blocked(&self.core, bid, id, &reason),
                None => Err(error),
            },
        }
    }

    async fn redeem(&self, purchase: &Purchase, uses: &[Use]) -> Result<(), EngineError> {
        let Some(id) = purchase.policy.reservation.filter(|_| holdings::is_to_redeem(purchase, uses)) else {
            return Ok(());
        };
        let bid = Box::new(purchase.bid.order.clone());
        holdings::choose(&self.core, id.series)?;
        refunds::expect(&self.core, purchase.id, id)?;
        self.wallet.send(ReservationCall::Redeem { id, units: purchase.spec.units, bid }).await
    }

    /// Hands the provider's offer for this bid to the buyer, or says why there is none.
    async fn fetch_offer(&self, buyer: &Buyer, purchase: &Purchase) -> Result<Option<String>, EngineError> {
        let core = &self.core;
        let bid = purchase.id;
        let Some(id) = purchase.policy.reservation else { return Ok(None) };
        let node = core
            .chain
            .reservations()
            .series(id.series)
            .await?
            .ok_or(ReservationError::NotHeld { id })?
            .terms
            .node;
        let inquiry = Inquiry::ReservedOffer { bid };
        Ok(match tokio::time::timeout(ASK_LIMIT, inquire(core, node, bid, &inquiry)).await {
            Ok(Ok((Reply::Offer(offer), _))) => {
                let rate = nominal_rate(purchase.spec.units);
                buyer.candidates.take_quote(node, bid, *offer, rate).await.err().map(|no| no.detail)
            }
            Ok(Ok((refusal, _))) => Some(refusal.to_string()),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!("no answer within {} s", ASK_LIMIT.as_secs())),
        })
    }

    fn note(&self, purchase: &Purchase, last_error: String) -> Result<(), EngineError> {
        self.core.store.update::<Purchase>(purchase.id.as_slice(), |now| {
            if holdings::is_seeking(now) {
                now.trouble = Some(last_error);
            }
        })?;
        Ok(())
    }
}

#[async_trait]
impl BuyerHook for Redeemer {
    async fn bid_terms(&self, new: &NewBid, terms: TradeTerms) -> Result<TradeTerms, EngineError> {
        let Some(id) = new.policy.reservation else { return Ok(terms) };
        if new.claim.is_some() || new.serves.is_some() || new.migrate_from.is_some() {
            return Err(ReservationError::NotSingle.into());
        }
        self.wallet.require_able().await?;
        let held = self.held().await?.into_iter().find(|held| held.id == id);
        let Some(Held { series, free, .. }) = held else {
            return Err(new
                .disk_of
                .map_or(ReservationError::NotHeld { id }.into(), |_| LeaseError::NoRate.into()));
        };
        let now = self.core.now();
        let left = series.longest_lease(id, now);
        if !series.terms.serves(&terms.unit, &terms.traits)
            || terms.provider.is_some_and(|it| it != series.provider)
        {
            return Err(ReservationError::Unfit { id }.into());
        } else if now < series.terms.time_of(id.from) {
            return Err(ReservationError::NotBegun { id }.into());
        } else if terms.duration > left && new.continues.is_none() {
            return Err(ReservationError::TooShort { id, left }.into());
        } else if free < terms.units && new.continues.is_none() {
            // A successor gets its predecessor's tokens once they are released.
            return Err(ReservationError::NotFree { id, free, wanted: terms.units }.into());
        }
        self.wake.notify_one();
        Ok(TradeTerms {
            max_rate: nominal_rate(terms.units),
            min_bond: Some(0),
            min_points: 0,
            duration: terms.duration.min(left),
            max_activate_within: terms.max_activate_within.max(DEFAULT_ACTIVATE_WITHIN),
            provider: Some(series.provider),
            ..terms
        })
    }
}
