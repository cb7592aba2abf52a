//! Answers a buyer's requests about its machine: its state, power, console and snapshots.
//!
//! The wanted power state is stored in the promise before the answer, so neither a pass nor a restart of this node starts a
//! machine that is to stay stopped.

use alloy_primitives::B256;
use sublet_adapter::{Instance, InstanceState};
use sublet_base::{failpoint, phase::ProviderPhase};
use sublet_market::{
    AccessState, Decline, DeclineCode, LeaseState, MoveProgress, Power, REMADE, STOPPED, STOPPING, Snapshot,
    SnapshotAction, clean_text,
};
use sublet_store::{ChainLease, Departure, Promise};

use super::{CONSOLE_LINES, Machines, is_reading};
use crate::{
    declines::{busy, decline, not_yours},
    promises,
};

impl Machines {
    /// `progress` reads how far the copy of a machine is that migrates here.
    pub async fn access(
        &self,
        node: B256,
        lease: B256,
        progress: impl FnOnce() -> Option<MoveProgress>,
    ) -> Result<AccessState, Decline> {
        let promise = self.core.store.find::<Promise>(lease.as_slice()).map_err(|e| busy(&e))?;
        let Some(promise) = promise else { return self.access_to_found(node, lease).await };
        if promise.bid.order.node != node {
            return Err(not_yours());
        }
        let gone = |reason: &str| AccessState::Gone { reason: reason.to_owned() };
        Ok(match promise.phase {
            ProviderPhase::Held => pending("waiting for the settlement on chain"),
            ProviderPhase::Lapsed => gone("not settled in time"),
            ProviderPhase::Done => gone(&self.end_of(lease)),
            ProviderPhase::Leased if promise.remade => {
                promises::update(&self.core.store, lease, |p| p.remade = false).map_err(|e| busy(&e))?;
                pending(REMADE)
            }
            ProviderPhase::Leased if promise.departure.as_ref().is_some_and(Departure::stands_still) => {
                pending(sublet_market::MOVING)
            }
            ProviderPhase::Leased if promise.awaits_machine() && promise.trouble.is_none() => {
                match progress() {
                    Some(progress) => pending(&progress.to_string()),
                    None => pending("the machine is about to come from its other provider"),
                }
            }
            ProviderPhase::Leased if promise.power != Power::Start => {
                return self.state_as_asked(&promise).await;
            }
            ProviderPhase::Leased => match (&promise.access, &promise.trouble) {
                // What was noted at its start may be out of date.
                (Some(_), _) => return self.state_of(lease).await,
                (None, Some(trouble)) => pending(trouble),
                (None, None) => pending("the machine is starting"),
            },
        })
    }

    fn end_of(&self, lease: B256) -> String {
        let record = self.core.store.find::<ChainLease>(lease.as_slice()).ok().flatten();
        record.and_then(|lease| lease.end).map_or("ended", |end| end.reason.as_str()).to_owned()
    }

    /// Where the machine of a lease is that no promise explains. The settlement names its buyer's node.
    async fn access_to_found(&self, node: B256, id: B256) -> Result<AccessState, Decline> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice()).map_err(|e| busy(&e))?;
        let Some(lease) = lease else {
            // What is not read yet may be a lease: a no would be taken for the machine's end.
            return Err(if is_reading(&self.core) {
                busy(&"the chain is still being read")
            } else {
                not_yours()
            });
        };
        if lease.view.provider != self.core.account.maker() || lease.buyer_node() != Some(node) {
            return Err(not_yours());
        }
        if lease.view.state == LeaseState::Ended || lease.end.is_some() {
            return Ok(AccessState::Gone { reason: self.end_of(id) });
        }
        self.state_of(id).await
    }

    /// The state of a machine that is paid for, as of now.
    async fn state_of(&self, id: B256) -> Result<AccessState, Decline> {
        Ok(match self.adapter.describe(id).await.map_err(|e| busy(&e))? {
            Some(Instance { state: InstanceState::Running, access: Some(access), .. }) => {
                AccessState::Ready(access)
            }
            Some(Instance { state: InstanceState::Running, .. }) => {
                pending("the machine does not answer its host")
            }
            Some(Instance {
                state: InstanceState::Failed { reason } | InstanceState::Blocked { reason },
                ..
            }) => pending(&reason),
            Some(_) => pending("the machine is starting"),
            None => pending("the machine is gone"),
        })
    }

    /// The state of a machine of which its buyer wants something.
    async fn state_as_asked(&self, promise: &Promise) -> Result<AccessState, Decline> {
        if promise.power == Power::Reboot {
            return Ok(pending("the machine is rebooting, as its buyer has asked"));
        }
        let machine = self.adapter.describe(promise.id).await.map_err(|e| busy(&e))?;
        Ok(match machine.map(|machine| machine.state) {
            // What is lost while it stands still is said now, not when it is wanted again.
            None => pending("the machine is gone"),
            Some(state) if state.is_up() => pending(STOPPING),
            Some(_) => pending(STOPPED),
        })
    }

    /// Takes in what the peer that the bid names, and nobody else, wants of its machine's power.
    pub fn set_power(&self, node: B256, lease: B256, power: Power) -> Result<(), Decline> {
        promises::running(&self.core.store, node, lease)?;
        promises::update(&self.core.store, lease, |promise| promise.power = power).map_err(|e| busy(&e))?;
        failpoint::reach(&["provider.power.noted"]);
        tracing::info!(%lease, %power, "its buyer wants something of a machine");
        self.core.wake.provider.notify_one();
        Ok(())
    }

    /// The last console lines of a lease, for the peer that the bid names and nobody else.
    pub async fn console_for(&self, node: B256, lease: B256) -> Result<Vec<String>, Decline> {
        // A buyer of 0.2.0 sends no other message after it has ended a lease.
        sublet_core::hints::take(&self.core, node, lease);
        let promise = self.core.store.find::<Promise>(lease.as_slice()).map_err(|e| busy(&e))?;
        match promise {
            Some(promise) if promise.bid.order.node == node => Ok(self.console_of(&promise).await),
            _ => Err(not_yours()),
        }
    }

    /// What the machine has printed, or what was kept of it.
    pub async fn console_of(&self, promise: &Promise) -> Vec<String> {
        if promise.phase != ProviderPhase::Leased {
            return promise.console.clone();
        }
        // Between the end of the machine and the end of the lease only the kept lines are left.
        let now = self.adapter.logs(promise.id, CONSOLE_LINES).await.unwrap_or_default();
        if now.is_empty() { promise.console.clone() } else { now }
    }

    /// Does what the peer that the bid names wants with its machine's snapshots, and gives those that there are then. A
    /// machine that is set back starts again by itself, unless its buyer has stopped it.
    pub async fn snapshots(
        &self,
        node: B256,
        lease: B256,
        action: SnapshotAction,
    ) -> Result<Vec<Snapshot>, Decline> {
        promises::running(&self.core.store, node, lease)?;
        let restores = matches!(action, SnapshotAction::Restore(_));
        let done = async { self.adapter.capabilities().snapshots()?.snapshots(lease, action).await }.await;
        if restores {
            self.core.wake.provider.notify_one();
        }
        done.map_err(|error| {
            tracing::warn!(%lease, %error, "a snapshot");
            let code = if error.is_retryable() { DeclineCode::Busy } else { DeclineCode::Unable };
            decline(code, &error.to_string())
        })
    }
}

fn pending(state: &str) -> AccessState {
    AccessState::Pending { state: clean_text(state) }
}
