//! Capacity that this node has issued as reservations. No other lease gets it, if that lease could last into their time.
//!
//! The chain lists a provider's series, so nothing is sold before they are read, and a lost store forgets none. Only a series
//! that is being issued is on disk.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_adapter::backend::Backend;
use sublet_core::{Core, EngineError};
use sublet_market::{
    Resources,
    limits::{MAX_RAISED_BOND_SECONDS, MAX_SETTLE_AHEAD_SECONDS},
    reserved::{HOUR, Owed, Series, SeriesTerms, nominal_rate, peak},
};

use super::{
    capacity::Capacity,
    commitments::{self, Commitments},
};

/// The store's key of the series that were sent to the chain lately.
const SENT: &str = "series_sent";

/// A series of this node.
#[derive(Debug, Clone)]
pub struct Issued {
    /// As the chain has it.
    pub series: Series,
    /// The most units that any hour from now on has.
    pub units_owed: u32,
    /// When those were read, chain time.
    read_at: u64,
}

/// A series that the chain may not show yet.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Sent {
    terms: SeriesTerms,
    /// The highest number of this node's series before it.
    after: u32,
    /// When it is forgotten, chain time.
    until: u64,
}

fn owed_by(terms: &SeriesTerms, units: u32) -> Owed {
    // Any account can be made to issue anything by its own key; too much leaves nothing to sell.
    let resources = terms.unit.checked_mul(units).unwrap_or(Resources { vcpus: u32::MAX, ..terms.unit });
    Owed { resources, start: terms.start, end: terms.end() }
}

/// Whether a host of `capacity` has all that is `promised` for this second, and is large enough for a machine of `size`.
fn keeps_promises(capacity: Resources, promised: &[Owed], size: &Resources, now: u64) -> bool {
    peak(promised, now, now.saturating_add(1)).is_some_and(|needed| capacity.covers(&needed.at_least(size)))
}

/// This node's series, as they were read last.
pub struct SetAside {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    capacity: Arc<Capacity>,
    floor: u128,
    issued: Mutex<Option<Vec<Issued>>>,
    /// What the store has under [`SENT`], once it is read. Every pass needs it.
    sent: Mutex<Option<Vec<Sent>>>,
    /// So that an older answer never replaces a newer one.
    reading: tokio::sync::Mutex<()>,
}

impl SetAside {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        capacity: &Arc<Capacity>,
        floor: u128,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            capacity: Arc::clone(capacity),
            floor,
            issued: Mutex::default(),
            sent: Mutex::default(),
            reading: tokio::sync::Mutex::default(),
        })
    }

    /// The series for which capacity was set aside when they were read last.
    pub(super) fn owing(&self) -> Vec<Issued> {
        self.issued.lock().iter().flatten().filter(|one| one.units_owed > 0).cloned().collect()
    }

    /// This node's series as they were read last, the oldest first.
    pub async fn issued(&self) -> Result<Vec<Issued>, EngineError> {
        let known = self.issued.lock().clone();
        match known {
            Some(known) => Ok(known),
            None => self.read_issued().await,
        }
    }

    /// This node's series as the chain has them now.
    pub async fn read_issued(&self) -> Result<Vec<Issued>, EngineError> {
        let _reading = self.reading.lock().await;
        let chain = &self.core.chain;
        let known = self.issued.lock().clone().unwrap_or_default();
        let known: HashMap<u32, Issued> = known.into_iter().map(|one| (one.series.number, one)).collect();
        let all = match chain.deployment().reservations() {
            Ok(_) => chain.reservations().series_issued_by(self.core.account.maker()).await?,
            Err(_) => Vec::new(),
        };
        let now = self.core.now();
        let mut issued = Vec::new();
        for series in all.into_iter().filter(|series| series.terms.node == self.core.node) {
            let is_fresh = |old: &&Issued| old.series.voided == series.voided && now < old.read_at + HOUR;
            let (units_owed, read_at) = match known.get(&series.number).filter(is_fresh) {
                _ if now >= series.terms.end() => (0, now),
                _ if series.voided == 0 => (series.terms.units, now),
                Some(old) => (old.units_owed, old.read_at),
                // It takes much gas for a long series, and any holder can make it necessary. Answers must not depend on it.
                None => match chain.reservations().units_owed(series.number).await {
                    Ok(units) => (units, now),
                    Err(error) => {
                        tracing::warn!(series = series.number, %error, "cannot read what a series owes; trying again");
                        (series.terms.units, 0)
                    }
                },
            };
            issued.push(Issued { series, units_owed, read_at });
        }
        *self.issued.lock() = Some(issued.clone());
        Ok(issued)
    }

    fn sent(&self) -> Result<Vec<Sent>, EngineError> {
        let mut cached = self.sent.lock();
        if cached.is_none() {
            *cached = Some(self.core.store.meta(SENT)?.unwrap_or_default());
        }
        Ok(cached.clone().unwrap_or_default())
    }

    fn put_sent(&self, sent: &[Sent]) -> Result<(), EngineError> {
        let mut cached = self.sent.lock();
        // A write that fails may have reached the disk all the same.
        *cached = None;
        Ok(self.core.store.put_meta(SENT, &sent)?)
    }

    /// The series that were sent and are not among `issued`.
    pub fn unconfirmed(&self, issued: &[Issued]) -> Result<Vec<Sent>, EngineError> {
        let mut sent = self.sent()?;
        let is_shown = |sent: &Sent| {
            issued.iter().any(|one| one.series.number > sent.after && one.series.terms == sent.terms)
        };
        sent.retain(|sent| self.core.now() <= sent.until && !is_shown(sent));
        Ok(sent)
    }

    /// All that this node's series take, and when.
    pub(super) async fn owed(&self) -> Result<Vec<Owed>, EngineError> {
        let issued = self.issued().await?;
        let sent = self.unconfirmed(&issued)?.into_iter().map(|sent| owed_by(&sent.terms, sent.terms.units));
        let open = issued.iter().filter(|one| one.units_owed > 0);
        Ok(open.map(|one| owed_by(&one.series.terms, one.units_owed)).chain(sent).collect())
    }

    /// Corrects what the other nodes of this host know of this one's promises, and reads theirs.
    pub(super) async fn share_host(&self) -> Result<(), EngineError> {
        if !self.capacity.is_shared() {
            return Ok(());
        }
        let _turn = self.core.ledger.lock().await;
        self.capacity.share(&self.owed().await?, &Resources::default())
    }

    /// What is left of `free` beside reservations, for a lease that is accepted now and may run for `longest` seconds.
    pub(super) fn unreserved(
        &self,
        free: Resources,
        commitments: &Commitments,
        owed: &[Owed],
        longest: u32,
    ) -> Resources {
        let now = self.core.now();
        let unused = || {
            let most = peak(owed, now, now + MAX_SETTLE_AHEAD_SECONDS + u64::from(longest))?;
            let used = commitments.reserved()?;
            most.at_least(&used).checked_sub(&used)
        };
        unused().and_then(|unused| free.checked_sub(&unused)).unwrap_or_default()
    }

    /// Sets the capacity of a new series aside before it is sent. `Err` inside is how many units would fit.
    pub async fn set_series_aside(&self, terms: &SeriesTerms) -> Result<Result<Sent, u32>, EngineError> {
        let issued = self.read_issued().await?;
        let capacity = self.adapter.capacity().await?;
        let _turn = self.core.ledger.lock().await;
        let mut taken = self.owed().await?;
        self.capacity.share(&taken, &owed_by(terms, terms.units).resources)?;
        taken.extend(Commitments::read(&self.core.store)?.on_demand());
        let left = peak(&taken, terms.start, terms.end())
            .and_then(|taken| capacity.checked_sub(&taken.checked_add(&self.capacity.unexplained())?));
        let fitting = left.map_or(0, |left| left.units_of(&terms.unit));
        if fitting < terms.units {
            return Ok(Err(fitting));
        }
        let after = issued.last().map_or(0, |one| one.series.number);
        let new = Sent { terms: terms.clone(), after, until: self.core.now() + HOUR };
        let mut sent = self.unconfirmed(&issued)?;
        sent.push(new.clone());
        self.put_sent(&sent)?;
        Ok(Ok(new))
    }

    /// Frees what was set aside for a series that the chain has refused.
    pub fn forget_series(&self, refused: &Sent) -> Result<(), EngineError> {
        let mut sent = self.sent()?;
        sent.retain(|sent| sent != refused);
        self.put_sent(&sent)
    }

    /// Whether a holder could have a machine of this size now, or only holders keep it from that.
    ///
    /// A holder can fill the host with a lease that outlasts its hours, or with one of the next hour, and can lock the free
    /// balance in bonds. So neither counts.
    pub async fn can_serve(&self, size: &Resources) -> Result<bool, EngineError> {
        let capacity = self.adapter.capacity().await?;
        let mut promised = self.owed().await?;
        let commitments = Commitments::read(&self.core.store)?;
        let unexplained = self.capacity.unexplained();
        promised.extend(commitments.on_demand());
        let own = capacity.checked_sub(&unexplained).unwrap_or_default();
        Ok(commitments::free(capacity, &commitments, &unexplained).covers(size)
            || keeps_promises(own, &promised, size, self.core.now()))
    }

    /// What of the free balance the bonds of other leases must leave, base units. Holders of release 0.2.0 ask for a nominal
    /// bond, and take no offer from a provider below the floor.
    pub(super) fn kept_for_holders(&self) -> u128 {
        let owing = self.owing();
        let rate: u128 = owing.iter().map(|one| u128::from(nominal_rate(one.units_owed))).sum();
        let bonds = rate.saturating_mul(MAX_RAISED_BOND_SECONDS.into());
        if owing.is_empty() { 0 } else { self.floor.saturating_add(bonds) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_host_that_has_promised_too_much_withholds_its_answer() {
        let size = |vcpus| Resources { vcpus, ..Resources::default() };
        let series = Owed { resources: size(3), start: 100, end: 200 };
        let lease = |vcpus, end| Owed { resources: size(vcpus), start: 0, end };
        for (capacity, other, now, keeps) in [
            (4, lease(1, 999), 150, true),
            (3, lease(1, 999), 150, false),
            // A lease that has ended and still holds its place, and one that takes the host after the series.
            (4, lease(4, 100), 100, true),
            (4, lease(4, 999), 200, true),
            (1, lease(0, 0), 200, false),
        ] {
            assert_eq!(
                keeps_promises(size(capacity), &[series, other], &size(2), now),
                keeps,
                "{capacity} at {now}"
            );
        }
    }
}
