//! A holder's orders: buying, dividing, selling and giving away.

use std::{sync::Arc, time::Duration};

use alloy_primitives::Address;
use sublet_chain::ReservationCall;
use sublet_core::{Core, EngineError, random};
use sublet_market::reserved::{ReservationId, Sale, SignedSale};
use sublet_runtime::Runner;
use tokio::sync::{MutexGuard, Notify};
use tokio_util::sync::CancellationToken;

use super::{
    ReservationError,
    board::{Board, MAX_OF_SELLER},
    holdings::{Held, SALES, choose, stored_sales, units_left},
    redeemer::Redeemer,
    wallet::Wallet,
};

/// How often a sale is signed and gossiped anew, and for how many seconds. A node that stops sells nothing after that.
const RENEW_EVERY: Duration = Duration::from_secs(60);
const SALE_LIFE: u64 = 300;
/// The least pause between two announcements, however many peers join.
const MIN_PAUSE: Duration = Duration::from_secs(5);

/// What a buyer has confirmed.
#[derive(Debug, Clone, Copy)]
pub struct Order {
    /// The hours to buy.
    pub hours: ReservationId,
    /// How many units.
    pub units: u32,
    /// The holder that sells them; `None` for unsold hours.
    pub seller: Option<Address>,
    /// The most that they may cost, base units.
    pub max_cost: u128,
}

/// Acts for the owner of reservations. Each method fails if the market has none, or the chain refuses. `units` default to all
/// that are free.
pub struct Holder {
    core: Arc<Core>,
    pub(super) wallet: Arc<Wallet>,
    pub(super) redeemer: Arc<Redeemer>,
    board: Arc<Board>,
    announce: Notify,
}

impl Holder {
    pub(super) fn new(core: &Arc<Core>, board: Arc<Board>) -> Self {
        let wallet = Arc::new(Wallet::new(Arc::clone(core)));
        let redeemer = Arc::new(Redeemer::new(Arc::clone(core), Arc::clone(&wallet)));
        Self { core: Arc::clone(core), wallet, redeemer, board, announce: Notify::new() }
    }

    /// What this account holds; nothing on a market without reservations.
    pub async fn held(&self) -> Result<Vec<Held>, EngineError> {
        match self.core.chain.deployment().reservations() {
            Ok(_) => self.redeemer.held().await,
            Err(_) => Ok(Vec::new()),
        }
    }

    /// Refuses a purchase of this cost that the node could not make.
    pub async fn check_purchase(&self, cost: u128) -> Result<(), EngineError> {
        self.wallet.require_able().await?;
        crate::require_funds(&self.core, cost).await
    }

    /// Buys hours out of the wallet.
    pub async fn buy(&self, Order { hours, units, seller, max_cost }: Order) -> Result<(), EngineError> {
        let _turn = self.wallet.turn().await;
        let lots =
            self.board.offered(|lot| lot.seller == seller && lot.source.series == hours.series).await?;
        let found = lots.into_iter().find_map(|(lot, order)| {
            // An hour that has ended since the quote is neither bought nor paid.
            let wanted = lot.series.rest_of(hours, self.core.now())?;
            let has_them =
                if seller.is_some() { Some(lot.hours) } else { lot.hours.part(wanted.from, wanted.until) };
            let cost = wanted.cost(units, lot.price);
            let fits = has_them == Some(wanted) && (1..=lot.units).contains(&units);
            // The next block may still be of the hour before.
            let allowed = hours.cost(units, lot.price).min(max_cost);
            (fits && cost <= max_cost).then_some((lot, wanted, order, allowed))
        });
        let (lot, hours, order, cost) = found.ok_or(ReservationError::Gone)?;
        self.check_purchase(cost).await?;
        if let Some(account) = self.board.blocked_party(&lot).await? {
            return Err(ReservationError::Blocked { account }.into());
        }
        let call = order.map_or(ReservationCall::Buy { source: lot.source, hours, units }, |order| {
            ReservationCall::Fill { order, units }
        });
        choose(&self.core, hours.series)?;
        self.wallet.pay(cost, call).await.map_err(ReservationError::of_payment)
    }

    /// Divides tokens into those before `hour`, and those from it on.
    pub async fn split(&self, id: ReservationId, hour: u16, units: Option<u32>) -> Result<(), EngineError> {
        let (_turn, held, units) = self.take(id, units).await?;
        if hour <= held.id.from || hour >= held.id.until {
            return Err(ReservationError::NoSplit { id: held.id, hour }.into());
        }
        self.wallet.send(ReservationCall::Split { id: held.id, hour, units }).await
    }

    /// Gives hours to another account.
    pub async fn transfer(
        &self,
        id: ReservationId,
        units: Option<u32>,
        to: Address,
    ) -> Result<(), EngineError> {
        let from = self.core.account.maker();
        if [Address::ZERO, from, self.core.chain.deployment().reservations()?].contains(&to) {
            return Err(ReservationError::OwnAccount.into());
        }
        let (_turn, held, units) = self.take(id, units).await?;
        self.carve(held.id, id, units).await?;
        self.wallet.send(ReservationCall::Transfer { from, to, id, units }).await
    }

    /// Gives the hours after the current one back to their provider, for the part of their price that the series states.
    pub async fn give_back(&self, id: ReservationId, units: Option<u32>) -> Result<(), EngineError> {
        let (_turn, held, units) = self.take(id, units).await?;
        let terms = &held.series.terms;
        let now = self.core.now();
        if held.id != id {
            return Err(ReservationError::NotHeld { id }.into());
        } else if now < terms.time_of(id.from) {
            return Err(ReservationError::NotBegun { id }.into());
        } else if terms.hour_at(now).saturating_add(1) >= id.until {
            return Err(ReservationError::LastHour { id }.into());
        }
        self.wallet.send(ReservationCall::GiveBack { id, units }).await.map_err(ReservationError::of_payment)
    }

    /// Offers hours to everybody, at a price in base units for one unit-hour.
    pub async fn sell(&self, id: ReservationId, units: Option<u32>, price: u128) -> Result<(), EngineError> {
        self.wallet.require_price(price)?;
        let (_turn, held, units) = self.take(id, units).await?;
        let seller = self.core.account.maker();
        let mut sales = self.open_sales().await?;
        if sales.len() >= MAX_OF_SELLER {
            return Err(ReservationError::TooManySales { max: MAX_OF_SELLER }.into());
        } else if self.core.refresh_maker(seller).await?.free < self.board.floor {
            return Err(ReservationError::BelowFloor { floor: self.board.floor }.into());
        }
        self.carve(held.id, id, units).await?;
        let price = self.core.chain.deployment().unit().coins(price);
        let salt = u64::from_be_bytes(random()?);
        // Its end is set at each renewal. Until then this says when it was listed.
        sales.push(Sale {
            seller,
            id,
            from: id.from,
            until: id.until,
            units,
            price,
            valid_until: self.core.now(),
            salt,
        });
        self.core.store.put_meta(SALES, &sales)?;
        self.announce_soon();
        Ok(())
    }

    /// Takes tokens off sale, and voids the orders that peers have.
    pub async fn unlist(&self, id: ReservationId) -> Result<(), EngineError> {
        let _turn = self.wallet.turn().await;
        let (its, others): (Vec<Sale>, Vec<Sale>) =
            stored_sales(&self.core)?.into_iter().partition(|sale| sale.id == id);
        if its.is_empty() {
            return Err(ReservationError::NotListed { id }.into());
        }
        for sale in its {
            self.wallet.send(ReservationCall::CancelSale { salt: sale.salt }).await?;
        }
        Ok(self.core.store.put_meta(SALES, &others)?)
    }

    /// Has this account's sales gossiped, as for a peer that has just joined.
    pub fn announce_soon(&self) {
        self.announce.notify_one();
    }

    /// The wallet's turn, and the smallest holding that has these hours free, with no release outstanding.
    async fn take(
        &self,
        hours: ReservationId,
        units: Option<u32>,
    ) -> Result<(MutexGuard<'_, ()>, Held, u32), EngineError> {
        self.wallet.require_able().await?;
        let turn = self.wallet.turn().await;
        self.redeemer.conclude_uses().await?;
        let mut all = self.redeemer.held().await?;
        all.retain(|held| held.id.includes(hours) && held.series.rest_of(hours, self.core.now()).is_some());
        let wanted = units.unwrap_or(1).max(1);
        let held = all.into_iter().min_by_key(|held| (held.free < wanted, held.id.hours()));
        let held = held.ok_or(ReservationError::NotHeld { id: hours })?;
        if held.free < wanted {
            return Err(ReservationError::NotFree { id: held.id, free: held.free, wanted }.into());
        }
        let units = units.unwrap_or(held.free);
        Ok((turn, held, units))
    }

    /// Splits `part` off the tokens `whole`, so that the other hours stay free.
    async fn carve(
        &self,
        mut whole: ReservationId,
        part: ReservationId,
        units: u32,
    ) -> Result<(), EngineError> {
        if whole.from < part.from {
            self.wallet.send(ReservationCall::Split { id: whole, hour: part.from, units }).await?;
            whole.from = part.from;
        }
        if part.until < whole.until {
            self.wallet.send(ReservationCall::Split { id: whole, hour: part.until, units }).await?;
        }
        Ok(())
    }

    /// The sales that have units left. The others are forgotten, unless the endpoint may not show their tokens yet. The caller has
    /// the wallet's turn.
    async fn open_sales(&self) -> Result<Vec<Sale>, EngineError> {
        let stored = stored_sales(&self.core)?;
        let mut open = Vec::new();
        for sale in &stored {
            if self.core.now() < sale.valid_until + RENEW_EVERY.as_secs()
                || units_left(&self.core, sale).await? > 0
            {
                open.push(*sale);
            }
        }
        if open != stored {
            self.core.store.put_meta(SALES, &open)?;
        }
        Ok(open)
    }

    pub(super) async fn run(&self, stop: &CancellationToken) {
        let runner = Runner::every(RENEW_EVERY, stop).woken_by(&self.announce).interruptible();
        runner.run("the sales of reservations", || self.renew_sales()).await;
    }

    async fn renew_sales(&self) -> Result<(), EngineError> {
        let core = &self.core;
        let turn = self.wallet.turn().await;
        let sales = self.open_sales().await?;
        for sale in &sales {
            let sale = Sale { valid_until: core.now() + SALE_LIFE, ..*sale };
            let signature = core.account.sign_digest(sale.digest(&core.chain.domain())).await?;
            if let Err(error) = core.p2p.announce_sale(&SignedSale { sale, signature }).await {
                tracing::debug!(%error, reservation = %sale.id, "no peer has heard of a sale");
            }
        }
        drop(turn);
        if !sales.is_empty() {
            tokio::time::sleep(MIN_PAUSE).await;
        }
        Ok(())
    }
}
