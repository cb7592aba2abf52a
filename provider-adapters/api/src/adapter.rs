//! The flat interface to a backend.

use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_market::{Manifest, Resources, Snapshot, SnapshotAction, Spec, Usage, limits::SSH_PORT};

use crate::{
    AdapterError, Connection, Finding, Instance, KeptDisk, LeaseOrder, Mover, Parcel, Ware, support::connect,
};

/// A backend that runs one machine (or machine group) per lease.
///
/// Every [`Backend`](crate::backend::Backend) implements it. Write new backends against that trait: here, a caller cannot tell a
/// missing capability from a call that has succeeded.
///
/// All methods may be called concurrently, for the same lease too. A dropped future leaves a state from which the next
/// call goes on. Time is bounded in every method.
///
/// An adapter is made for one [`Owner`](crate::Owner). It sees, stops and removes that one's machines only; those of
/// others at the same place merely take room.
#[async_trait]
pub trait Adapter: Send + Sync + 'static {
    /// The backend's name, as in the trait `adapter=NAME`.
    fn kind(&self) -> &'static str;

    /// Facts (`key=value`) that an offer of this backend gets by itself, sorted. Complete once [`Adapter::check`] has
    /// succeeded; cheap, from memory or local disk.
    fn traits(&self) -> Vec<String>;

    /// The same for an offer whose machines have `largest` at most: without the images that need more.
    fn traits_for(&self, _largest: &Resources) -> Vec<String> {
        self.traits()
    }

    /// A text that changes whenever the offered image of this name may boot differently. The node then tries it again. Empty where
    /// the configuration names an image that cannot change.
    ///
    /// # Errors
    /// When there is no such image, or the backend cannot be asked.
    async fn image_revision(&self, _image: &str) -> Result<String, AdapterError> {
        Ok(String::new())
    }

    /// Can this host run machines now?
    ///
    /// # Errors
    /// The first thing that is missing, with the remedy.
    async fn check(&self) -> Result<(), AdapterError>;

    /// Each thing that this host needs, and whether it is there: for people who set it up. Takes nothing, so that another
    /// process may use the backend meanwhile.
    async fn examine(&self) -> Vec<Finding> {
        vec![Finding::of(self.kind(), self.check().await)]
    }

    /// All that leases may use together, whether in use now or not: less what other owners' machines take there.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn capacity(&self) -> Result<Resources, AdapterError>;

    /// What is to be offered without anybody posting it, with prices and numbers as they are now. Asked for every few
    /// seconds; nothing where the operator alone decides.
    ///
    /// # Errors
    /// When the backend cannot tell; what was offered stays as it is.
    async fn wares(&self) -> Result<Vec<Ware>, AdapterError> {
        Ok(Vec::new())
    }

    /// Machines that the backend will take away within minutes, whatever is paid for them, and why.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn leaving(&self) -> Result<Vec<(B256, String)>, AdapterError> {
        Ok(Vec::new())
    }

    /// Would [`Adapter::provision`] take such an order on an otherwise idle host? Asked before an accept is signed. The spec's
    /// unit and traits are those of the offer.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) with what is wrong in the order; other kinds when the
    /// backend cannot tell.
    async fn validate(&self, spec: &Spec, manifest: &Manifest) -> Result<(), AdapterError>;

    /// Begins what [`Adapter::provision`] will be asked for in a moment: the order is paid for, and that may still be undone.
    /// What is there then is no [`InstanceState::Running`](crate::InstanceState::Running) machine, and nobody gets in. Returns
    /// when nothing more can be done. Backends that could not do this, or would pay for it, do nothing.
    ///
    /// # Errors
    /// As [`Adapter::provision`], which is to be called all the same.
    async fn prepare(&self, order: &LeaseOrder) -> Result<(), AdapterError> {
        let _ = order;
        Ok(())
    }

    /// Makes the lease's machine run and returns once its ssh port answers
    /// ([`InstanceState::Running`](crate::InstanceState::Running)).
    ///
    /// Idempotent by lease id: a second call finds the first one's instance. An instance that was stopped or
    /// has died is started again with its id, disk and host key.
    ///
    /// # Errors
    /// Within a bounded time; whatever was begun is found by [`Adapter::list`] and taken up by the next call.
    async fn provision(&self, order: &LeaseOrder) -> Result<Instance, AdapterError>;

    /// Makes a machine that is there run again, as [`Adapter::provision`] does, by what the backend knows of
    /// it alone: for a node that has lost the order.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) when there is no machine for the lease.
    async fn resume(&self, lease: B256) -> Result<Instance, AdapterError>;

    /// The lease's instance as it is now, `None` if there is none.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn describe(&self, lease: B256) -> Result<Option<Instance>, AdapterError>;

    /// Everything that this adapter's owner ever started and has not deprovisioned, also by an earlier process,
    /// sorted by lease.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn list(&self) -> Result<Vec<Instance>, AdapterError>;

    /// The last `lines` lines of the machine's console, oldest first, without control characters.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) for an unknown lease.
    async fn logs(&self, lease: B256, lines: usize) -> Result<Vec<String>, AdapterError>;

    /// Connects to a TCP port of the machine: ssh's, or one that its manifest opens. Whether it does is for the caller to
    /// know. Without a way of the backend's own, ssh is reached where tenants reach it, and nothing else.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) when there is no such machine or no way to the port; other
    /// kinds when nothing answers there now.
    async fn connect(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        connect_ssh(self.describe(lease).await?, lease, port).await
    }

    /// Connects to a UDP port of the machine that its manifest opens; [`Datagrams`](crate::Datagrams) come and go over the
    /// connection. Whether anybody listens there is not known. To the machine, whoever is connected is its gateway, the first
    /// of them at the port of the same number. Not where a backend has no way.
    ///
    /// # Errors
    /// As [`Adapter::connect`].
    async fn connect_udp(&self, lease: B256, port: u16) -> Result<Connection, AdapterError> {
        Err(AdapterError::permanent(
            format!("UDP port {port} of lease {lease} cannot be reached from here"),
            "rent a machine whose offer has adapter=hypervisor; this backend forwards ssh only",
        ))
    }

    /// What the machine has used since its lease began, over all its starts, as the backend counts it.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) when there is no such machine or the backend counts nothing.
    async fn usage(&self, lease: B256) -> Result<Usage, AdapterError> {
        let problem = format!("this backend does not count what the machine of lease {lease} uses");
        Err(AdapterError::permanent(problem, "look at the console of the cloud that runs it"))
    }

    /// The last readings of all machines, at most some seconds old: cheap enough to be asked for all the time. None where the
    /// backend counts nothing.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn usages(&self) -> Result<Vec<(B256, Usage)>, AdapterError> {
        Ok(Vec::new())
    }

    /// Cuts the machine off from every network, or gives it back what it had; its tenant still reaches it. Also after a
    /// restart of the machine, until the opposite is said.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) when there is no such machine or the backend cannot do it.
    async fn isolate(&self, lease: B256, isolated: bool) -> Result<(), AdapterError> {
        let _ = isolated;
        let problem = format!("this backend cannot cut the machine of lease {lease} off");
        Err(AdapterError::permanent(problem, "change its network where it runs, or end the lease"))
    }

    /// Makes sure that the machine stops by itself once `left` has passed, whatever has become of this process by then:
    /// how long the lease is paid for from now on. Called when a machine has started, and again when that time changes;
    /// the newest call counts. The disk stays. Fine when the lease is unknown.
    ///
    /// # Errors
    /// When the backend could not be told; call again.
    async fn stop_after(&self, lease: B256, left: Duration) -> Result<(), AdapterError> {
        let _ = (lease, left);
        Ok(())
    }

    /// Stops the machine (politely first) and keeps its disk. Fine when it is stopped or unknown.
    ///
    /// # Errors
    /// When the machine could not be stopped; call again.
    async fn stop(&self, lease: B256) -> Result<(), AdapterError>;

    /// Starts the machine anew, politely first, with its disk; returns as [`Adapter::provision`] does.
    ///
    /// # Errors
    /// As [`Adapter::stop`] and [`Adapter::resume`]; the machine may have stopped by then.
    async fn reboot(&self, lease: B256) -> Result<Instance, AdapterError> {
        self.stop(lease).await?;
        self.resume(lease).await
    }

    /// The machine's serial console, both ways, from now on: what is printed meanwhile, and what is typed. One at a time
    /// has it. Not where a backend gives none.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where there is no such machine or no way in; other kinds when
    /// it does not run, or somebody else has its console.
    async fn console(&self, lease: B256) -> Result<Connection, AdapterError> {
        Err(AdapterError::permanent(
            format!("the console of lease {lease} takes no input on this backend"),
            "`sublet lease logs` shows what it prints",
        ))
    }

    /// Takes, restores or deletes a snapshot of the machine's disk, which belongs to the disk and goes where it goes, and
    /// gives all that there are then, the oldest first. A machine that runs goes on while one is taken; one whose disk is
    /// set back is ended without asking, and has to be started again.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where the backend keeps none, no more, or none of that name;
    /// other kinds when it cannot be done now.
    async fn snapshots(&self, lease: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, AdapterError> {
        let _ = (lease, action);
        Err(AdapterError::permanent(
            "this backend keeps no snapshots",
            "copy what matters out of the machine",
        ))
    }

    /// A snapshot of the machine's disk in a form that [`Adapter::import`] takes on any host. One at a time leaves or enters
    /// a machine.
    ///
    /// # Errors
    /// As [`Adapter::snapshots`].
    async fn export(&self, lease: B256, name: &str) -> Result<Parcel, AdapterError> {
        Err(no_parcels(&format!("the snapshot {name} of lease {lease}")))
    }

    /// Whether a parcel of so many bytes would be taken in: asked before it is sent.
    ///
    /// # Errors
    /// Why not.
    async fn has_room_for(&self, lease: B256, bytes: u64) -> Result<(), AdapterError> {
        let _ = bytes;
        Err(no_parcels(&format!("a snapshot for lease {lease}")))
    }

    /// Gives the machine the disk that [`Adapter::export`] has made somewhere, maybe for a stranger: nothing in it is
    /// believed. The machine is ended without asking, and has to be started again; its own snapshots are gone. Takes as long
    /// as the content does to come.
    ///
    /// # Errors
    /// [`ErrorKind::Permanent`](crate::ErrorKind::Permanent) where the content does not fit this machine; the machine is
    /// untouched then.
    async fn import(&self, lease: B256, parcel: Parcel) -> Result<(), AdapterError> {
        drop(parcel);
        Err(no_parcels(&format!("a snapshot for lease {lease}")))
    }

    /// The part that moves machines to other hosts, where the backend has one.
    fn mover(&self) -> Option<&dyn Mover> {
        None
    }

    /// Removes the machine and everything that was kept for it, its disk too. Fine when the lease is unknown.
    ///
    /// # Errors
    /// When something is left; call again.
    async fn deprovision(&self, lease: B256) -> Result<(), AdapterError>;

    /// Whether a disk can outlive its machine.
    fn keeps_disks(&self) -> bool {
        false
    }

    /// Removes the machine and keeps its disk, until a later order takes it ([`Manifest::disk_of`]) or
    /// [`Adapter::deprovision`] removes it too. An order for the same lease, whose end was taken back, gets
    /// it again. Where disks cannot be kept, as `deprovision`. Fine when the lease is unknown.
    ///
    /// # Errors
    /// When the machine could not be removed; call again.
    async fn retire(&self, lease: B256) -> Result<(), AdapterError> {
        self.deprovision(lease).await
    }

    /// The disks that are kept, sorted by lease. They take nothing of the capacity: who calls makes room.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn kept(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        Ok(Vec::new())
    }

    /// Whether there is so little space left, whatever has taken it, that nothing new is accepted: kept disks give way then.
    ///
    /// # Errors
    /// When the backend cannot be asked.
    async fn is_out_of_space(&self) -> Result<bool, AdapterError> {
        Ok(false)
    }
}

fn no_parcels(what: &str) -> AdapterError {
    let problem = format!("this backend neither hands over nor takes in {what}");
    AdapterError::permanent(problem, "copy what matters with `sublet lease cp`")
}

/// Reaches ssh where tenants do, and refuses other ports.
pub(crate) async fn connect_ssh(
    instance: Option<Instance>,
    lease: B256,
    port: u16,
) -> Result<Connection, AdapterError> {
    let access = instance.and_then(|instance| instance.access);
    let Some(access) = access.filter(|_| port == SSH_PORT) else {
        let problem = format!("port {port} of lease {lease} cannot be reached from here");
        return Err(AdapterError::permanent(problem, "check the lease id; this backend forwards ssh only"));
    };
    connect(lease, port, (access.host.as_str(), access.port)).await
}
