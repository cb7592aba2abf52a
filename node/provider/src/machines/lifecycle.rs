//! Starts, stops and removes machines. Each operation is safe to repeat.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_adapter::{Instance, InstanceState, LeaseOrder};
use sublet_base::failpoint;
use sublet_chain::ChainError;
use sublet_core::{EngineError, error::ProviderError, follower};
use sublet_market::{
    LeaseState, Power,
    ports::{PortChange, PortSet},
};
use sublet_store::{ChainLease, Promise};

use super::{CONSOLE_LINES, Machines, order_of};
use crate::promises;

/// How long the chain may take to say that a machine whose funds have ended was topped up: it runs unpaid meanwhile.
const LAST_READ_LIMIT: Duration = Duration::from_secs(1);

impl Machines {
    /// Pre-boots the machine of an unconfirmed settlement. `activate_by` is chain time.
    pub async fn prepare(&self, id: B256, activate_by: u64) -> Result<(), EngineError> {
        let Some(pre_boot) = self.adapter.capabilities().pre_boot else { return Ok(()) };
        self.core.store.check_writable()?;
        let Some(promise) = self.core.store.get::<Promise>(id.as_slice())? else { return Ok(()) };
        let order = order_of(promise);
        self.make_room(&order).await?;
        pre_boot.prepare(&order).await?;
        let Some(watchdog) = self.adapter.capabilities().watchdog else { return Ok(()) };
        // Should this node die now and never come back, nobody pays for the machine.
        let left = Duration::from_secs(activate_by.saturating_sub(self.core.now()));
        Ok(watchdog.stop_after(id, left).await?)
    }

    /// Starts the machine of a promise, or starts it again.
    pub async fn provision(&self, promise: Promise) -> Result<(), EngineError> {
        let id = promise.id;
        // A resold machine that is gone is not made anew.
        let had_one = promise.instance.is_some() && !promise.is_sublet();
        // After a sleep or a restore the store may show a lease that has long ended. Without the chain, the store counts.
        if had_one
            && let Ok(Ok(seen)) =
                tokio::time::timeout(LAST_READ_LIMIT, self.core.chain.undisputed_lease(id)).await
            && seen.view.state == LeaseState::Ended
        {
            return follower::refresh_lease(&self.core, id).await;
        }
        let ports = promise.open_ports();
        let order = order_of(promise);
        let exists = self.exists_on_market_v1(id, had_one).await?;
        self.make_room(&order).await?;
        let remade = had_one && self.adapter.describe(id).await?.is_none() && !self.disks.keeps(id).await?;
        if remade {
            // On disk before another one is there: its buyer is told, whatever happens.
            promises::update_existing(&self.core.store, id, |p| p.remade = true)?;
            tracing::error!(lease = %id, "the machine is gone with its disk: another one is made, and its buyer is notified");
        }
        let Instance { id: name, access, .. } =
            if exists { self.adapter.resume(id).await? } else { self.adapter.provision(&order).await? };
        failpoint::reach(&["provider.provision.made"]);
        self.restore_isolation(id).await?;
        self.restore_ports(&order, &ports).await;
        tracing::info!(lease = %id, instance = %name, "the machine runs");
        promises::update_existing(&self.core.store, id, |p| {
            p.instance = Some(name);
            p.access = access;
            p.trouble = None;
            p.give_up = false;
            p.power = p.power.once_started();
        })
    }

    /// Whether a lease on a version 1 Market has a machine already. Such a machine is resumed, not provisioned: the
    /// backend knows its order by the hash of an earlier manifest encoding, and would refuse the order as another one.
    async fn exists_on_market_v1(&self, id: B256, had_one: bool) -> Result<bool, EngineError> {
        if !self.core.chain.deployment().is_market_v1() {
            return Ok(false);
        }
        let exists = self.adapter.describe(id).await?.is_some();
        if !exists && had_one && self.adapter.kind() == "aws" {
            // A second instance would hide the tenant's disk, and the first would be billed for ever.
            return Err(ProviderError::UntaggedInstance {
                id,
                market: self.core.chain.domain().separator(),
                node: self.core.node,
            }
            .into());
        }
        Ok(exists)
    }

    /// Isolates a machine again that may have been made anew.
    async fn restore_isolation(&self, lease: B256) -> Result<(), EngineError> {
        let promise = self.core.store.get::<Promise>(lease.as_slice())?;
        let is_wanted = promise.is_some_and(|promise| promise.ports.isolated && !promise.is_sublet());
        if is_wanted && let Some(isolation) = self.adapter.capabilities().isolation {
            isolation.isolate(lease, true).await?;
        }
        Ok(())
    }

    /// Tells the backend again how the ports differ from the order, from which it may have made the machine anew.
    async fn restore_ports(&self, order: &LeaseOrder, ports: &PortSet) {
        let first = PortSet::of(&order.manifest);
        if first == *ports {
            return;
        }
        let change = PortChange { open: ports.without(&first), close: first.without(ports) };
        let changed =
            async { self.adapter.capabilities().port_changes()?.change_ports(order.lease, &change).await };
        if let Err(error) = changed.await {
            tracing::warn!(lease = %order.lease, %error, "the machine runs, but may have the ports that it was rented with");
        }
    }

    /// Starts a machine again by what the adapter knows of it.
    pub(crate) async fn resume_found(&self, id: B256) -> Result<(), EngineError> {
        let machine = self.adapter.resume(id).await?;
        tracing::info!(lease = %id, instance = %machine.id, "the machine of a recovered lease runs");
        Ok(())
    }

    /// The chain may have ended the lease without our seeing it: no more unpaid work than `max_offline`.
    pub(crate) async fn pause(&self, id: B256) -> Result<(), EngineError> {
        self.adapter.stop(id).await?;
        failpoint::reach(&["provider.pause.stopped"]);
        tracing::warn!(lease = %id, "no new block of the chain for too long: the machine is stopped until there is one");
        promises::update(&self.core.store, id, |p| {
            p.trouble = Some("paused: this node has not seen a new block of the chain for too long".into());
            // Where it is reached is known anew when it runs again.
            p.instance = None;
            p.access = None;
        })
    }

    pub(crate) async fn switch_off(&self, id: B256) -> Result<(), EngineError> {
        // The buyer may have started it again since the pass read its promises. A machine that migrates is stopped too.
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        if promise.is_some_and(|promise| promise.power != Power::Stop && promise.departure.is_none()) {
            return Ok(());
        }
        self.adapter.stop(id).await?;
        tracing::info!(lease = %id, "the machine is stopped, as its buyer has asked");
        // Where it is reached is known anew when it runs again. Its name stays: a disk that is lost meanwhile is noticed.
        promises::update(&self.core.store, id, |promise| {
            promise.access = None;
            promise.trouble = None;
        })
    }

    pub(crate) async fn reboot(&self, id: B256) -> Result<(), EngineError> {
        // A pass reads its promises before it looks at the machines, so the reboot that it saw wanted may be done by now.
        let promise = self.core.store.get::<Promise>(id.as_slice())?;
        if promise.is_none_or(|promise| promise.power != Power::Reboot) {
            return Ok(());
        }
        let Instance { access, state, .. } = self.adapter.reboot(id).await?;
        tracing::info!(lease = %id, state = state.as_str(), "the machine has rebooted, as its buyer has asked");
        promises::update(&self.core.store, id, |promise| {
            promise.access = access;
            promise.trouble = None;
            if state == InstanceState::Running {
                promise.power = promise.power.once_started();
            }
        })
    }

    pub(crate) async fn remove(&self, id: B256) -> Result<(), EngineError> {
        // What cannot be undone is done on the newest state: a top-up may be in a block not yet confirmed. But what
        // is known to be unpaid stops now, whether the chain answers or not; its disk waits.
        let read = tokio::time::timeout(LAST_READ_LIMIT, follower::refresh_lease(&self.core, id)).await;
        let late = || EngineError::from(ProviderError::PaymentUnknown);
        if let Err(error) = read.unwrap_or_else(|_| Err(late())) {
            return self.stop_for(id, error).await;
        }
        let lease = match self.core.store.get::<ChainLease>(id.as_slice()) {
            Ok(lease) => lease,
            Err(error) => return self.stop_for(id, error.into()).await,
        };
        if lease.is_some_and(|lease| lease.view.is_paid(self.core.now())) {
            return Ok(());
        }
        match self.core.is_surely_unpaid(id).await {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            // While one endpoint says that it is paid for, it runs on.
            Err(error @ EngineError::Chain(ChainError::LeaseDisputed { .. })) => return Err(error),
            Err(error) => return self.stop_for(id, error).await,
        }
        // A machine without a last record is removed all the same.
        if let Err(error) = self.checkpoint(id, true).await {
            tracing::warn!(lease = %id, %error, "cannot record what the machine has used at its end");
        }
        // The console is a courtesy to the buyer: a machine without one is removed all the same.
        let console = self.adapter.logs(id, CONSOLE_LINES).await.unwrap_or_default();
        let noted = promises::update(&self.core.store, id, |p| {
            if !console.is_empty() {
                p.console = console;
            }
            p.access = None;
        });
        if let Err(error) = noted {
            return self.stop_for(id, error).await;
        }
        failpoint::reach(&["provider.remove.noted"]);
        self.disks.remove_machine(id).await
    }

    /// What is not paid for must not run, even where its removal cannot go on now.
    async fn stop_for(&self, id: B256, error: EngineError) -> Result<(), EngineError> {
        self.adapter.stop(id).await?;
        Err(error)
    }

    /// Removes all that the backend has left of a lease, but a disk that is to be kept.
    pub async fn clear(&self, id: B256) -> Result<(), EngineError> {
        self.disks.clear(id).await.map(drop)
    }
}
