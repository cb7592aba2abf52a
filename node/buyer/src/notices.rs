//! Takes a provider's notices: of maintenance, during which the machine is not given up, and of an isolation.

use std::{collections::HashMap, sync::Arc};

use alloy_primitives::B256;
use parking_lot::Mutex;
use ring::signature::{ED25519, UnparsedPublicKey};
use sublet_core::{Core, EngineError};
use sublet_market::{
    inquiry::Reply,
    maintenance::{MAX_MAINTENANCE_SECONDS, MaintenanceNotice},
    traits::MAINTENANCE,
};
use sublet_store::{Promise, Purchase};

use crate::{hooks::Hooks, machines::Machines, purchases::Purchases};

/// Handles what providers announce about machines.
pub struct Notices {
    core: Arc<Core>,
    hooks: Hooks,
    purchases: Arc<Purchases>,
    machines: Arc<Machines>,
    given_at: Mutex<HashMap<B256, u64>>,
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
        self.pass_on_notice(notice.lease);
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
