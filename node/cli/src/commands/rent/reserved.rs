//! Which reservation pays for a machine, if any does.

use alloy_primitives::Address;
use sublet_api::{
    client::{ApiClient, ClientError},
    reservations::ReservationInfo,
    types::BidRequest,
};
use sublet_infra::{BidPolicy, quote::QuoteRequest};
use sublet_market::{
    MachineSpec, TradeTerms, TraitError,
    amount::format_duration,
    limits::MIN_DURATION_SECONDS,
    manifest::image_trait,
    reserved::{NOMINAL_RATE, ReservationId},
};

use crate::{
    errors::{Refused, refuse},
    output::note,
    values::{describe, time},
};

/// A reservation, and the machine that it is to pay for.
pub(super) struct Paid {
    pub(super) reservation: ReservationInfo,
    pub(super) request: QuoteRequest,
}

impl Paid {
    /// The reservation for the first of `requests` that has one: the smallest, and of those the one that ends first. Says why one of
    /// the right size is not used, which is an error if it is `named`.
    pub(super) async fn find(
        client: &ApiClient,
        requests: Vec<QuoteRequest>,
        provider: Option<Address>,
        named: Option<ReservationId>,
        policy: &BidPolicy,
    ) -> anyhow::Result<Option<Self>> {
        let mut held = match client.reservations().await {
            // A node of an earlier release.
            Err(ClientError::Refused(error)) if error.code == "not_found" && named.is_none() => {
                return Ok(None);
            }
            held => held?,
        };
        held.retain(|one| provider.is_none_or(|only| only == one.series.provider));
        held.retain(|one| named.is_none_or(|id| id == one.id));
        held.iter_mut().for_each(|one| one.chosen |= named.is_some());
        held.sort_by_key(|one| (one.series.unit, one.end));
        let mut missed = None;
        for request in requests {
            for one in held.iter().filter(|one| has_machine(one, &request)) {
                let paid = Self { reservation: one.clone(), request: request.clone() };
                let why = match why_not(one, request.duration) {
                    None => paid.unmet(client, policy).await?,
                    why => why,
                };
                match why {
                    None => return Ok(Some(paid)),
                    Some(why) => {
                        _ = missed
                            .get_or_insert_with(|| format!("the reservation {} is not used: {why}", one.id))
                    }
                }
            }
        }
        match (missed, named) {
            (Some(missed), Some(_)) => return Err(Refused(missed).into()),
            (None, Some(id)) => {
                refuse!(
                    "this account holds no reservation {id} with this size, image and traits: see `sublet reserve list`"
                );
            }
            (Some(missed), None) => note!("note: {missed}"),
            (None, None) => {}
        }
        Ok(None)
    }

    /// Why its provider lacks the credentials that are required, if it does. Only the node can fetch and verify them.
    async fn unmet(&self, client: &ApiClient, policy: &BidPolicy) -> anyhow::Result<Option<String>> {
        if policy.require.is_empty() {
            return Ok(None);
        }
        let mut only = BidPolicy::default();
        (only.require, only.reservation) = (policy.require.clone(), Some(self.reservation.id));
        let bid =
            BidRequest::new(self.terms()?, MachineSpec::new(self.request.image.clone(), Vec::new()), only);
        match client.check_bid(&bid).await {
            Err(ClientError::Refused(error)) if error.code == "refused" => Ok(Some(error.error)),
            // Whatever else is wrong shows when the whole bid is checked.
            Ok(_) | Err(ClientError::Refused(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn terms(&self) -> Result<TradeTerms, TraitError> {
        self.request.terms(NOMINAL_RATE)
    }

    /// The budget for top-ups that lasts to the reservation's end.
    pub(super) fn top_up_budget(&self) -> u128 {
        u128::from(NOMINAL_RATE) * u128::from(self.reservation.longest_lease)
    }

    pub(super) fn describe(&self) -> String {
        let Self { reservation, request } = self;
        format!(
            "{} for {}\n  boots the image {}\n  is paid for by the reservation {}, so it costs only gas; --no-reservation rents another machine\n  \
             can be topped up only until about {}: before then, move it with `sublet migrate --max-rate PRICE`",
            describe(&reservation.series.unit),
            format_duration(request.duration.into()),
            request.image,
            reservation.id,
            time(reservation.end),
        )
    }
}

fn has_machine(held: &ReservationInfo, request: &QuoteRequest) -> bool {
    let series = &held.series;
    series.unit.covers(&request.unit)
        && series.traits.contains_all(&request.traits)
        && series.traits.contains(&image_trait(&request.image))
}

fn why_not(held: &ReservationInfo, duration: u32) -> Option<String> {
    if held.longest_lease < MIN_DURATION_SECONDS {
        Some(format!("it is for {} until {}", time(held.start), time(held.end)))
    } else if !held.chosen {
        Some(format!(
            "this node has not bought it; --reservation {} uses it, at the provider {}",
            held.id, held.series.provider
        ))
    } else if held.free == 0 {
        Some("none of its units is free (see `sublet reserve list`)".to_owned())
    } else {
        (held.longest_lease < duration).then(|| {
            format!("it has time only for --for {}m", (held.longest_lease / 60).saturating_sub(1).max(5))
        })
    }
}
