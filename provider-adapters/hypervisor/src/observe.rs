//! The observed state of a lease's machine, from its record, its process and what QEMU reports.
//!
//! Nothing here waits: the answers come while a machine boots, and while another one hangs.

use alloy_primitives::B256;
use qapi::qmp::RunState;
use sublet_adapter::{AdapterError, Instance, InstanceState};
use sublet_market::{Access, Resources};

use crate::{
    capacity,
    folder::CONSOLE,
    qmp,
    shared::Shared,
    state::{Record, StateDir, Wanted},
    watchdog,
};

impl Shared {
    /// The record of a machine that must be there.
    pub(crate) async fn known(&self, lease: B256) -> Result<Record, AdapterError> {
        self.load(lease).await?.ok_or_else(|| {
            AdapterError::permanent(format!("there is no machine for lease {lease}"), "check the lease id")
        })
    }

    /// What there is now, without waiting for anybody.
    pub(crate) async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        Ok(self.describe_and_hangs(lease).await?.map(|(instance, _)| instance))
    }

    /// As [`Self::describe`], but a machine that hangs has no address: its buyer would take one to mean that it can be used.
    pub(crate) async fn describe_usable(&self, lease: B256) -> Result<Option<Instance>, AdapterError> {
        let described = self.describe_and_hangs(lease).await?;
        Ok(described.map(|(it, hangs)| Instance { access: it.access.filter(|_| !hangs), ..it }))
    }

    async fn describe_and_hangs(&self, lease: B256) -> Result<Option<(Instance, bool)>, AdapterError> {
        let loaded = self.blocking("read a lease", move |state| Ok(state.load(lease)));
        let record = match loaded.await? {
            Ok(None) => return Ok(None),
            Ok(Some(record)) => record,
            Err(why) => {
                let reason = format!("its record cannot be read ({why}); deprovision it");
                let id = format!("qemu-damaged-{}", hex::encode(lease));
                let instance = Instance {
                    lease,
                    id,
                    state: InstanceState::Failed { reason },
                    access: None,
                    // It holds nothing that could be counted.
                    total: Resources::default(),
                };
                return Ok(Some((instance, false)));
            }
        };
        let access = record.ssh_port.map(|port| Access {
            user: record.user.clone(),
            host: self.config.public_host(),
            port,
            host_key: record.host_key.clone(),
        });
        let (state, hangs) = self.observe(&record).await?;
        let total = record.total();
        Ok(Some((Instance { lease, id: record.id, state, access, total }, hangs)))
    }

    pub(crate) async fn instance_state(&self, record: &Record) -> Result<InstanceState, AdapterError> {
        Ok(self.observe(record).await?.0)
    }

    /// The state, and whether QEMU runs without answering.
    async fn observe(&self, record: &Record) -> Result<(InstanceState, bool), AdapterError> {
        let process = self.process(record.lease).await?;
        let runs = process.is_some();
        if let Some(process) = process {
            self.ensure_watchdog(record.lease);
            if let Some(bridge) = self.bridge_of(record) {
                bridge.rejoin(&process);
            }
        }
        if record.arriving {
            // It runs with another provider still.
            return Ok((InstanceState::Stopped, false));
        }
        if !runs {
            return Ok((self.state_without_process(record), false));
        }
        if !record.ready {
            return Ok((InstanceState::Starting, false));
        }
        let status = qmp::status(&self.state.lease_dir(record.lease)).await;
        let hangs = matches!(status, Err(qmp::QmpError::Silent));
        let state = match status {
            Ok(RunState::io_error) => self.after_a_full_disk(record.lease).await?,
            Ok(status) => state_of(status),
            // Whatever carries the marker, QEMU is gone from it: one that lives listens there.
            Err(error) if error.is_refused() => InstanceState::Failed {
                reason: "the machine's process runs, but nothing listens on its control socket".to_owned(),
            },
            Err(error) => {
                // Another conversation holds the socket, or the host is slow: the process is what counts.
                tracing::debug!(lease = %record.lease, %error, "status");
                InstanceState::Running
            }
        };
        Ok((state, hangs))
    }

    fn state_without_process(&self, record: &Record) -> InstanceState {
        if record.wanted == Wanted::Stop || watchdog::time_is_over(&self.state.lease_dir(record.lease)) {
            return InstanceState::Stopped;
        }
        // Between the record and the process lies a moment in which the one who provisions holds the lock.
        if !record.ready && self.locks.try_lock(record.lease).is_none() {
            return InstanceState::Starting;
        }
        let last = self.tail(record.lease, CONSOLE, 1).concat();
        let reason = if record.ready {
            format!("the machine has ended by itself or was killed; the console's last line: {last}")
        } else {
            format!("the machine did not finish starting; the console's last line: {last}")
        };
        InstanceState::Failed { reason }
    }

    /// QEMU halts a machine that writes when the host's disk is full. It goes on where it stood once there is space.
    async fn after_a_full_disk(&self, lease: B256) -> Result<InstanceState, AdapterError> {
        let free = self.blocking("look for free space", StateDir::free_bytes).await?;
        let Err(full) = capacity::check_disk(free) else {
            // If that fails, the next poll finds it halted still.
            let went_on = qmp::go_on(&self.state.lease_dir(lease)).await;
            tracing::info!(%lease, ?went_on, "the host's disk has space again: the machine goes on");
            return Ok(InstanceState::Running);
        };
        let reason =
            format!("{}; the machine waits, and goes on by itself once there is space", full.problem());
        Ok(InstanceState::Blocked { reason })
    }
}

/// QEMU's view of a machine that has been up.
fn state_of(status: RunState) -> InstanceState {
    match status {
        RunState::running | RunState::suspended => InstanceState::Running,
        other => {
            InstanceState::Failed { reason: format!("qemu says that the machine is in state {other:?}") }
        }
    }
}
