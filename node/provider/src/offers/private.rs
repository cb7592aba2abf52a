//! Offers that are signed for one bid, whose buyer has redeemed a reservation. Nobody else can ask for them.

use std::collections::HashMap;

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_core::EngineError;
use sublet_market::{
    DEFAULT_ACTIVATE_WITHIN, Offer, OfferTerms, OfferVersion, Order as _, Resources, Signed, Traits,
    limits::{MAX_DURATION_SECONDS, MIN_DURATION_SECONDS},
    reserved::{NOMINAL_RATE, PRIVATE_SERIES},
};

use super::Offers;
use crate::live_offer::LiveOffer;

/// How long one can be asked for, seconds. The Market counts a lease's longest duration from its activation, so a lease may
/// outlast its reservation by this, its settlement and its machine's boot.
const LIFE: u64 = 60;
/// One with less time left is signed anew.
const MIN_LIFE: u64 = 20;

/// By the bid.
#[derive(Default)]
pub(super) struct PrivateOffers(Mutex<HashMap<B256, Vec<LiveOffer>>>);

impl PrivateOffers {
    pub(super) fn find(&self, bid: B256, digest: B256, now: u64) -> Option<LiveOffer> {
        let all = self.0.lock();
        all.get(&bid)?
            .iter()
            .find(|live| live.digest == digest && live.signed.order.valid_until > now)
            .cloned()
    }
}

/// The terms of a reserved lease that may run for `longest` seconds.
fn terms_of(unit: Resources, units: u32, traits: Traits, longest: u64) -> OfferTerms {
    OfferTerms {
        unit,
        units,
        price_per_second: NOMINAL_RATE,
        // The series has the bond. This one would be worth nothing, and would need a free balance.
        bond_seconds: 0,
        min_duration: MIN_DURATION_SECONDS,
        max_duration: u32::try_from(longest)
            .unwrap_or(u32::MAX)
            .clamp(MIN_DURATION_SECONDS, MAX_DURATION_SECONDS),
        activate_within: DEFAULT_ACTIVATE_WITHIN,
        burn: false,
        traits,
    }
}

impl Offers {
    /// The offer that was signed for a bid a moment ago.
    pub fn private_offer(&self, bid: B256) -> Option<Signed<Offer>> {
        let newest = self.private.0.lock().get(&bid)?.last()?.signed.clone();
        (newest.order.valid_until >= self.core.now() + MIN_LIFE).then_some(newest)
    }

    /// Signs an offer for one bid, of a lease that may run for as long as it is until `end`, chain time.
    pub async fn sign_private_offer(
        &self,
        bid: B256,
        (unit, units, traits): (Resources, u32, Traits),
        end: u64,
    ) -> Result<Signed<Offer>, EngineError> {
        let core = &self.core;
        let now = self.core.now();
        let provider = core.account.maker();
        let node = core.node;
        let version =
            OfferVersion { provider, node, series: PRIVATE_SERIES, seq: now, valid_until: now + LIFE };
        let signed =
            core.account.sign(terms_of(unit, units, traits, end.saturating_sub(now)).offer(version)).await?;
        let live = LiveOffer::unpublished(signed.order.digest(&core.chain.domain()), signed.clone());
        let mut all = self.private.0.lock();
        all.retain(|_, versions| {
            versions.retain(|live| live.signed.order.valid_until > now);
            !versions.is_empty()
        });
        all.entry(bid).or_default().push(live);
        Ok(signed)
    }

    /// The traits of a new series: the operator's, and those of the host.
    ///
    /// # Errors
    /// This node could not serve it.
    pub async fn series_traits(
        &self,
        unit: Resources,
        units: u32,
        own: Traits,
    ) -> Result<Traits, EngineError> {
        let terms = terms_of(unit, units, own, 0);
        unit.check_unit()?;
        terms.check()?;
        self.capacity.check_size(&terms).await?;
        self.require_free(self.config.floor).await?;
        self.complete_traits(&terms).await
    }
}
