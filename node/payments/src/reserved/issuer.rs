//! A provider's series: issuing them, serving and answering their redemptions, and claiming their pay.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_chain::ReservationCall;
use sublet_core::{
    Core, EngineError,
    incidents::{PAYMENT_BLOCKED, RESERVATION_UNSERVED},
};
use sublet_market::{
    Resources, Traits,
    inquiry::Reply,
    interruptible::is_interruptible,
    limits::{MAX_DURATION_SECONDS, MIN_DURATION_SECONDS},
    reserved::{ANSWER_WITHIN, Holding, MAX_HOURS, Redemption, Series, SeriesTerms},
    traits::SPOT,
};
use sublet_provider::{Issued, Provider};
use sublet_runtime::Runner;
use sublet_store::{Promise, SUBLET};
use tokio_util::sync::CancellationToken;

use super::{ReservationError, losses, wallet::Wallet};

const PASS_EVERY: Duration = Duration::from_secs(30);
/// Seconds after which a redemption is answered whose holder has not asked for the machine, and one whose machine is still starting.
/// Most become active leases before that, which costs no transaction.
const ANSWER_AFTER: u64 = 30;
const ANSWER_STARTING_AFTER: u64 = 600;
/// Hours that make a claim worth its gas, before the series has ended.
const CLAIM_HOURS: u16 = 24;
/// Leases read in one call.
const LEASES_AT_ONCE: usize = 100;
/// Pieces of an ended series that one pass retires. Buyers can make thousands, and no answer is sent meanwhile.
const RETIRED_AT_ONCE: usize = 10;

/// What an operator wants to issue. Amounts are base units.
#[derive(Debug, Clone)]
pub struct NewSeries {
    /// What one unit has.
    pub unit: Resources,
    /// How many units.
    pub units: u32,
    /// Beside those of the host.
    pub traits: Traits,
    /// Chain time; an earlier one means now.
    pub start: u64,
    /// How many hours.
    pub hours: u32,
    /// Of one unit-hour.
    pub price: u128,
    /// The bond, in 1/10,000 of the price.
    pub bond_bps: u16,
    /// What giving hours back returns, in 1/10,000 of their price.
    pub return_bps: u16,
}

/// Acts for a provider. Each method fails if the market has no reservations, or the chain refuses.
pub struct Issuer {
    core: Arc<Core>,
    wallet: Arc<Wallet>,
    provider: Arc<Provider>,
}

/// A trait that contradicts a reservation, or whose promise is paid in seconds of the lease's rate.
fn unfit_trait(traits: &Traits) -> Option<String> {
    let is_unfit = |one: &&str| {
        [SPOT, SUBLET, sublet_market::storage::TRAIT].contains(one)
            || one.starts_with("uptime=")
            || Traits::new([*one]).is_ok_and(|alone| is_interruptible(&alone))
    };
    traits.iter().find(is_unfit).map(str::to_owned)
}

impl Issuer {
    pub(super) fn new(core: Arc<Core>, wallet: Arc<Wallet>, provider: Arc<Provider>) -> Self {
        Self { core, wallet, provider }
    }

    async fn terms_of(&self, new: NewSeries) -> Result<SeriesTerms, EngineError> {
        let NewSeries { unit, units, traits, price, bond_bps, return_bps, .. } = new;
        self.wallet.require_able().await?;
        self.wallet.require_price(price)?;
        let now = self.core.now();
        let token = self.core.chain.deployment().unit();
        let length = u16::try_from(new.hours).ok().filter(|hours| (1..=MAX_HOURS).contains(hours));
        let length = length
            .filter(|_| new.start < now + u64::from(MAX_DURATION_SECONDS))
            .ok_or(ReservationError::Period)?;
        if !(1_000..=10_000).contains(&bond_bps) || return_bps > 10_000 {
            return Err(ReservationError::Shares.into());
        }
        let refuse = |traits: &Traits| {
            unfit_trait(traits).map_or(Ok(()), |name| Err(ReservationError::Trait { name }))
        };
        refuse(&traits)?;
        let traits = self.provider.offers.series_traits(unit, units, traits).await?;
        refuse(&traits)?;
        let bond = token.base_units((token.coins(price) * u128::from(bond_bps)).div_ceil(10_000));
        // On the minute, so that people can type the times that they are shown.
        let start = new.start.max(now) / 60 * 60;
        Ok(SeriesTerms { node: self.core.node, start, length, units, return_bps, price, bond, unit, traits })
    }

    /// Sets the capacity aside, locks the bond out of the wallet, and puts the series on sale. Returns its number.
    pub async fn issue(&self, new: NewSeries) -> Result<u32, EngineError> {
        let terms = self.terms_of(new).await?;
        self.provider.drain.windows.require_outside(terms.start, terms.end())?;
        let _turn = self.wallet.turn().await;
        crate::require_funds(&self.core, terms.total_bond()).await?;
        let sent = self
            .provider
            .set_aside
            .set_series_aside(&terms)
            .await?
            .map_err(|fitting| ReservationError::NoRoom { fitting })?;
        if let Err(error) = self.wallet.pay(terms.total_bond(), ReservationCall::Issue(terms.clone())).await {
            if !matches!(&error, EngineError::Chain(error) if error.is_unclear()) {
                self.provider.set_aside.forget_series(&sent)?;
            }
            return Err(ReservationError::of_payment(error));
        }
        let made =
            self.provider.set_aside.read_issued().await?.into_iter().rfind(|one| one.series.terms == terms);
        Ok(made.ok_or(ReservationError::NotShown)?.series.number)
    }

    /// This node's series, the oldest first, each with its unsold tokens.
    pub async fn all(&self) -> Result<Vec<(Issued, Vec<Holding>)>, EngineError> {
        let issued = self.provider.set_aside.read_issued().await?;
        let unsold = if issued.is_empty() { Vec::new() } else { self.unsold().await? };
        let of =
            |one: &Issued| unsold.iter().filter(|it| it.id.series == one.series.number).cloned().collect();
        Ok(issued.into_iter().map(|one| (one.clone(), of(&one))).collect())
    }

    /// Withdraws all that is unsold of a series, and takes its bond back.
    pub async fn retire(&self, number: u32) -> Result<(), EngineError> {
        let _turn = self.wallet.turn().await;
        if self.provider.set_aside.read_issued().await?.iter().all(|one| one.series.number != number) {
            return Err(ReservationError::NoSeries { number }.into());
        }
        self.retire_unsold(number, usize::MAX).await.map_err(ReservationError::of_payment)?;
        self.provider.set_aside.read_issued().await.map(drop)
    }

    async fn unsold(&self) -> Result<Vec<Holding>, EngineError> {
        Ok(self
            .core
            .chain
            .reservations()
            .reservations_of(self.core.chain.deployment().reservations()?)
            .await?)
    }

    /// Retires at most `limit` pieces, and returns whether those were all.
    async fn retire_unsold(&self, number: u32, limit: usize) -> Result<bool, EngineError> {
        let mut unsold = self.unsold().await?;
        unsold.retain(|it| it.id.series == number);
        let is_all = unsold.len() <= limit;
        unsold.truncate(limit);
        for Holding { id, units, .. } in unsold {
            self.wallet.send(ReservationCall::Retire { id, units }).await?;
        }
        Ok(is_all)
    }

    /// The offer for a bid behind which tokens of this node stand.
    pub async fn offer_for(&self, bid: B256) -> Reply {
        match self.provider.offers.private_offer(bid) {
            Some(offer) => Reply::Offer(Box::new(offer)),
            None => self.sign_offer(bid).await.unwrap_or_else(|error| {
                tracing::warn!(%bid, %error, "cannot serve a redemption");
                Reply::NotNow("the provider cannot read the chain or sign now".to_owned())
            }),
        }
    }

    async fn sign_offer(&self, bid: B256) -> Result<Reply, EngineError> {
        let issued = self.provider.set_aside.issued().await?;
        let redemption =
            if issued.is_empty() { None } else { self.core.chain.reservations().redemption(bid).await? };
        let found = redemption.and_then(|it| Some((it, series_of(&issued, &it)?)));
        let Some((redemption, Series { terms, .. })) = found else {
            return Ok(Reply::NotNow("the provider sees no tokens of its own behind this bid".to_owned()));
        };
        // Or the holder could have both the machine and its refund.
        if !redemption.answered && self.core.now() > redemption.made_at + ANSWER_WITHIN / 2 {
            return Ok(Reply::NotNow("the provider has not answered this redemption on chain".to_owned()));
        }
        let end = terms.time_of(redemption.id.until);
        if !fits_lease(self.core.now(), end) {
            return Ok(Reply::NotNow("the reservation has no time left for the shortest lease".to_owned()));
        }
        let what = (terms.unit, redemption.units, terms.traits.clone());
        let offer = self.provider.offers.sign_private_offer(bid, what, end).await?;
        Ok(Reply::Offer(Box::new(offer)))
    }

    pub(super) async fn run(&self, stop: &CancellationToken) {
        Runner::every(PASS_EVERY, stop).interruptible().run("issued reservations", || self.pass()).await;
    }

    async fn pass(&self) -> Result<(), EngineError> {
        let known = self.provider.set_aside.issued().await?;
        let is_done = |one: &Issued| one.series.claimed == one.series.terms.length;
        let is_idle = known.iter().all(is_done) && self.provider.set_aside.unconfirmed(&known)?.is_empty();
        let issued = if is_idle { known } else { self.provider.set_aside.read_issued().await? };
        let unserved = if is_idle { Vec::new() } else { self.unserved(&issued).await? };
        for redemption in unserved {
            let Some(series) = series_of(&issued, &redemption) else { continue };
            if let Err(error) = self.answer(&redemption, series).await {
                tracing::warn!(bid = %redemption.bid, %error, "cannot answer a redemption; trying again");
                self.warn_unserved(
                    &redemption,
                    format!("mend what keeps this node from answering: {error}"),
                )?;
            }
        }
        for Issued { series, .. } in &issued {
            if let Err(error) = self.claim(series).await {
                tracing::warn!(series = series.number, %error, "cannot claim the pay for reservations; trying again");
                self.warn_unpaid(series.number, &error)?;
            }
        }
        losses::find(&self.core, &issued).await
    }

    /// The redemptions of this node's series that have neither an answer nor a lease that became active, the oldest first.
    async fn unserved(&self, issued: &[Issued]) -> Result<Vec<Redemption>, EngineError> {
        let chain = &self.core.chain;
        let now = self.core.now();
        let mut open = chain.reservations().redemptions_of(self.core.account.maker()).await?;
        open.retain(|it| !it.answered && now >= it.made_at + ANSWER_AFTER && series_of(issued, it).is_some());
        open.sort_by_key(|it| it.made_at);
        let mut unserved = Vec::new();
        for some in open.chunks(LEASES_AT_ONCE) {
            let leases = chain.leases(some.iter().map(|it| it.bid).collect()).await?;
            unserved
                .extend(some.iter().zip(leases).filter(|(_, lease)| lease.max_end == 0).map(|(it, _)| *it));
        }
        Ok(unserved)
    }

    /// Says on chain that the capacity is ready, if it is. Where that is too late, refunds the holder, whose node may be off.
    async fn answer(&self, redemption: &Redemption, series: &Series) -> Result<(), EngineError> {
        let Redemption { bid, id, .. } = *redemption;
        let now = self.core.now();
        let is_starting =
            self.core.store.get::<Promise>(bid.as_slice())?.is_some_and(|it| it.holds_capacity());
        if is_starting && now < redemption.made_at + ANSWER_STARTING_AFTER {
            return Ok(());
        }
        let size = series.terms.unit.checked_mul(redemption.units).unwrap_or(series.terms.unit);
        // The contract of release 0.2.0 wants an answer even then.
        let owes_nothing = !fits_lease(redemption.made_at, series.terms.time_of(id.until));
        if now > redemption.deadline() {
            if !owes_nothing && self.wallet.refund(bid).await? {
                losses::report_refund(&self.core, bid, id)?;
            }
        } else if is_starting || owes_nothing || self.provider.set_aside.can_serve(&size).await? {
            self.wallet.send(ReservationCall::Answer { bid }).await?;
        } else {
            self.warn_unserved(redemption, "give the host the capacity that it has issued".to_owned())?;
        }
        Ok(())
    }

    /// Raises an incident while there is still time to answer, or if the refund cannot be sent after that.
    fn warn_unserved(&self, redemption: &Redemption, remedy: String) -> Result<(), EngineError> {
        let Redemption { bid, id, made_at, .. } = *redemption;
        let now = self.core.now();
        if now > redemption.deadline() {
            let what = format!("the reservation {id} was not honoured, and its refund cannot be sent yet");
            let remedy = "keep the node running while a series lasts; its log has the reason".to_owned();
            self.core.raise(RESERVATION_UNSERVED, bid, what, remedy)?;
        } else if now > made_at + ANSWER_STARTING_AFTER {
            // Until then, the machine of the lease before may still be there.
            let what =
                format!("the reservation {id} cannot be honoured, and its bond is burned within the hour");
            self.core.raise(RESERVATION_UNSERVED, bid, what, remedy)?;
        }
        Ok(())
    }

    /// Raises an incident, once for each series, if the token has refused its claim.
    fn warn_unpaid(&self, number: u32, error: &EngineError) -> Result<(), EngineError> {
        let Some(reason) = error.token_refusal() else { return Ok(()) };
        let what = format!("the token refuses to pay out the hours of series {number} ({reason})");
        let remedy = "keep this node running: it collects them once the token pays".to_owned();
        Ok(self.core.raise(PAYMENT_BLOCKED, B256::left_padding_from(&number.to_be_bytes()), what, remedy)?)
    }

    async fn claim(&self, series: &Series) -> Result<(), EngineError> {
        let due = series.claimable(self.core.now().saturating_sub(PASS_EVERY.as_secs()));
        let is_last = due == series.terms.length;
        if due <= series.claimed || (!is_last && due - series.claimed < CLAIM_HOURS) {
            return Ok(());
        }
        // Or every buyer would read them for ever.
        if is_last && !self.retire_unsold(series.number, RETIRED_AT_ONCE).await? {
            return Ok(());
        }
        self.wallet.send(ReservationCall::Claim { series: series.number }).await
    }
}

/// Whether the shortest lease fits between two times.
fn fits_lease(from: u64, end: u64) -> bool {
    from.saturating_add(MIN_DURATION_SECONDS.into()) <= end
}

fn series_of<'a>(issued: &'a [Issued], redemption: &Redemption) -> Option<&'a Series> {
    issued.iter().map(|one| &one.series).find(|series| series.number == redemption.id.series)
}
