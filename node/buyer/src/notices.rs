//! Takes a provider's notices: of maintenance, during which the machine is not given up, and of an isolation.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use parking_lot::Mutex;
use ring::signature::{ED25519, UnparsedPublicKey};
use sublet_core::{Core, EngineError};
use sublet_market::{
    inquiry::Reply,
    limits::MAX_SETTLE_AHEAD_SECONDS,
    maintenance::{MAX_MAINTENANCE_SECONDS, MaintenanceNotice, WindowNotice},
    traits::MAINTENANCE,
};
use sublet_store::{ChainLease, Promise, Purchase};

use crate::{hooks::Hooks, machines::Machines, purchases::Purchases};

/// The store's key of the last time from which this node has run for [`REACHED_WITHIN`]. What a provider had announced by then
/// has arrived.
const REACHABLE_AT: &str = "reachable_at";
/// Seconds in which a provider reaches a node that runs. It tries twice a minute.
const REACHED_WITHIN: u64 = 300;
/// After a longer pause between two calls of [`Notices::note_running`], the node was off or asleep. Seconds.
const ABSENCE: u64 = 90;

/// A stretch of time in which this node has run without a pause; chain time.
#[derive(Default)]
struct Presence {
    since: u64,
    until: u64,
}

impl Presence {
    /// Returns the start of a stretch that has become long enough for a provider to reach this node, and begins the next.
    fn extend(&mut self, now: u64) -> Option<u64> {
        if now.saturating_sub(self.until) > ABSENCE {
            self.since = now;
        }
        self.until = now;
        (now.saturating_sub(self.since) >= REACHED_WITHIN).then(|| std::mem::replace(&mut self.since, now))
    }
}

/// Handles what providers announce about machines.
pub struct Notices {
    core: Arc<Core>,
    hooks: Hooks,
    purchases: Arc<Purchases>,
    machines: Arc<Machines>,
    given_at: Mutex<HashMap<B256, u64>>,
    presence: Mutex<Presence>,
}

impl Notices {
    /// For how many seconds a notice counts. A draining provider repeats it sooner.
    pub const HOLD_FOR: u64 = 300;

    pub(crate) fn new(
        core: &Arc<Core>,
        hooks: &Hooks,
        purchases: &Arc<Purchases>,
        machines: &Arc<Machines>,
    ) -> Self {
        Self {
            core: core.clone(),
            hooks: hooks.clone(),
            purchases: purchases.clone(),
            machines: machines.clone(),
            given_at: Mutex::default(),
            presence: Mutex::default(),
        }
    }

    /// Whether a machine needs a successor, because its provider has said that it will stop.
    pub fn must_leave(&self, purchase: &Purchase) -> bool {
        let holds = |at: &u64| self.core.now() < at + Self::HOLD_FOR;
        purchase.notice_ends.is_some() || self.given_at.lock().get(&purchase.id).is_some_and(holds)
    }

    /// Tells the services that a provider will stop a machine.
    pub fn pass_on_notice(&self, lease: B256) {
        self.given_at.lock().retain(|_, at| self.core.now() < *at + Self::HOLD_FOR);
        self.given_at.lock().insert(lease, self.core.now());
        if let Err(error) = self.hooks.iter().try_for_each(|hook| hook.on_notice(lease)) {
            tracing::warn!(%lease, %error, "cannot act on a provider's notice");
        }
    }

    /// Answers the peer `node`, which says whether the machine of a lease is isolated.
    pub fn take_isolation(&self, node: B256, lease: B256, isolated: bool) -> Reply {
        let Some((purchase, _)) = self.purchases.running(lease).ok().filter(|(_, its)| *its == node) else {
            return Reply::Refused("this node has leased no such machine from you".to_owned());
        };
        if purchase.isolated == isolated {
            return Reply::Noted;
        }
        match self.note_isolation(lease, purchase.serves.map(|serves| serves.lease), isolated) {
            Ok(()) => Reply::Noted,
            Err(error) => {
                tracing::warn!(%lease, %error, "cannot record an isolation");
                Reply::NotNow("the buyer's node cannot record it now".to_owned())
            }
        }
    }

    /// `sold` is the lease under which this node has resold the machine: its buyer is told in turn.
    fn note_isolation(&self, lease: B256, sold: Option<B256>, isolated: bool) -> Result<(), EngineError> {
        if let Some(sold) = sold {
            self.core.store.update::<Promise>(sold.as_slice(), |it| it.ports.set_isolated(isolated))?;
        }
        self.purchases.update(lease, |purchase| purchase.isolated = isolated)
    }

    /// Notes that providers can reach this node now. Call it at least once a minute while the node has leases.
    pub fn note_running(&self) -> Result<(), EngineError> {
        let reachable_at = self.presence.lock().extend(self.core.now());
        Ok(reachable_at.map_or(Ok(()), |at| self.core.store.put_meta(REACHABLE_AT, &at))?)
    }

    /// Answers the peer `node`, which announces or cancels a maintenance window.
    pub fn take_window(&self, node: B256, notice: &WindowNotice) -> Reply {
        let key = UnparsedPublicKey::new(&ED25519, node);
        if key.verify(&notice.signed(), notice.signature.as_slice()).is_err() {
            return Reply::Refused("the notice is not signed by your node".to_owned());
        }
        // This node may not have read the lease's activation or its last top-up yet.
        let Some((purchase, _)) = self.purchases.running(notice.lease).ok().filter(|(_, its)| *its == node)
        else {
            return Reply::NotNow("this node knows of no such running lease with you".to_owned());
        };
        if purchase.serves.is_some() && notice.window.is_some() {
            return Reply::Refused("the machine is resold, and its tenant does not wait".to_owned());
        }
        self.note_window(&purchase, notice).unwrap_or_else(|error| {
            tracing::warn!(lease = %notice.lease, %error, "cannot record a maintenance window");
            Reply::NotNow("the buyer's node cannot record it now".to_owned())
        })
    }

    fn note_window(&self, purchase: &Purchase, notice: &WindowNotice) -> Result<Reply, EngineError> {
        // A provider that knew of its window earlier would have said so, and would not have sold a lease that reaches into it.
        let reachable_at = self.core.store.meta::<u64>(REACHABLE_AT)?.unwrap_or_default();
        let lease = self.core.store.get::<ChainLease>(purchase.id.as_slice())?;
        let opened =
            lease.as_ref().and_then(ChainLease::opening).map_or(purchase.settled_at, |it| it.timestamp);
        let not_before = reachable_at.max(opened.saturating_sub(MAX_SETTLE_AHEAD_SECONDS));
        let now = self.core.now();
        if notice.window.is_none() && purchase.maintenance.window.is_some() {
            self.given_at.lock().remove(&purchase.id);
        }
        let mut objection = None;
        self.purchases.update(purchase.id, |p| objection = p.maintenance.plan(notice, not_before, now))?;
        Ok(objection.map_or(Reply::Noted, |why| Reply::Refused(why.to_string())))
    }

    /// Answers the notice that the peer `node` has sent.
    pub fn take_notice(&self, node: B256, notice: &MaintenanceNotice) -> Reply {
        let no = |why: &str| Reply::Refused(why.to_owned());
        let signed = MaintenanceNotice::signed(notice.lease, notice.until);
        let is_signed =
            UnparsedPublicKey::new(&ED25519, node).verify(&signed, notice.signature.as_slice()).is_ok();
        let Some((purchase, _)) =
            self.purchases.running(notice.lease).ok().filter(|(_, its)| is_signed && *its == node)
        else {
            return no("this node has leased no such machine from you");
        };
        if notice.until == MaintenanceNotice::WITHDRAWN {
            self.given_at.lock().remove(&notice.lease);
        } else {
            self.pass_on_notice(notice.lease);
        }
        let Some(stated) = purchase.offer.and_then(|offer| offer.order.traits.seconds(MAINTENANCE)) else {
            return no("the offer stated no maintenance");
        };
        if self.machines.warning(notice.lease).is_some() {
            return no("the machine is down already");
        }
        let allowed = stated.min(MAX_MAINTENANCE_SECONDS);
        let now = self.core.now();
        let mut taken = false;
        match self
            .purchases
            .update(notice.lease, |p| taken = p.maintenance.announce(notice.until, allowed, now))
        {
            Ok(()) if taken => Reply::Noted,
            Ok(()) => no("the machine has had its maintenance within the last day"),
            Err(error) => {
                tracing::warn!(lease = %notice.lease, %error, "cannot record a maintenance notice");
                Reply::NotNow("the buyer's node cannot record it now".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_counts_as_reached_only_after_it_has_run_for_five_minutes_without_a_pause() {
        let mut presence = Presence::default();
        let mut run = |from: u64, until: u64| -> Vec<u64> {
            (from..=until).step_by(30).filter_map(|now| presence.extend(now)).collect()
        };
        assert_eq!(run(1_000, 1_630), [1_000, 1_300]);
        assert!(run(90_000, 90_270).is_empty(), "it has just woken up");
        assert_eq!(run(90_300, 90_330), [90_000]);
    }
}
