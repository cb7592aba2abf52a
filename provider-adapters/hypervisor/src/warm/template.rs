//! Makes templates in the background. A template is a machine of a second adapter, which has no tenant and no network.

use std::{error::Error, fs::File, path::Path, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use serde_json::json;
use sublet_adapter::{AdapterError, LeaseOrder, support::HostKey};
use sublet_market::{Manifest, Traits};
use tokio::time::{Instant, sleep, timeout};

use super::{AGENT, MEMORY, Shape, prune};
use crate::{
    config::HypervisorConfig,
    control::Control,
    devices::Network,
    folder::{CONSOLE, DISK},
    greeting::prints,
    limits, live,
    process::Process,
    qmp::QmpError,
    shared::Shared,
    state::{Record, StateDir},
    watchdog,
};

/// What the agent prints when the snapshot can be taken.
const READY_LINE: &str = "sublet: ready to be cloned";
/// Every tenant has priority, so this is many times a boot.
const MADE_WITHIN: Duration = Duration::from_secs(1800);
/// A shape is tried at most this often, also if its template is deleted: two shapes must not evict each other for ever.
const RETRY_AFTER: Duration = Duration::from_secs(3600);
/// The most that a booted stock image has in memory and has written, MiB.
const MAX_USED_MIB: u32 = 1024;
const POLL: Duration = Duration::from_millis(50);

type Failure = Box<dyn Error + Send + Sync>;

/// Kills a template's machine if the node stops while it boots.
struct Booting(Process);

impl Drop for Booting {
    fn drop(&mut self) {
        let _ = self.0.kill();
    }
}

impl Shared {
    /// Makes the template of a shape, after those that were asked for earlier. A failure is logged.
    pub(super) async fn make_template(self: Arc<Self>, key: B256, shape: Shape) {
        let mut attempts = self.templates.attempts.lock().await;
        attempts.retain(|_, at| at.elapsed() < RETRY_AFTER);
        if attempts.contains_key(&key) {
            return;
        }
        let began = Instant::now();
        attempts.insert(key, began);
        let made = timeout(MADE_WITHIN, self.boot_and_save(key, &shape)).await;
        let Shape { image, size } = shape;
        match made.unwrap_or_else(|_| Err("the host is too busy".into())) {
            Ok(()) => {
                tracing::info!(image, ?size, seconds = began.elapsed().as_secs(), "new machines start warm")
            }
            Err(error) => {
                tracing::warn!(image, ?size, %error, "cannot make a memory snapshot: new machines boot")
            }
        }
        if let Err(error) = self.tidy().await {
            tracing::warn!(%error, "cannot delete unused memory snapshots");
        }
    }

    /// Removes unfinished templates, and those beyond the configured number.
    pub(crate) async fn tidy_templates(&self) -> Result<(), AdapterError> {
        let Ok(_idle) = self.templates.attempts.try_lock() else { return Ok(()) };
        self.tidy().await
    }

    async fn tidy(&self) -> Result<(), AdapterError> {
        let host = self.template_host(self.config.clone());
        for key in host.blocking("list the templates", StateDir::leases).await? {
            host.end_for_good(key).await?;
            host.blocking("remove an unfinished template", move |state| state.remove(key)).await?;
        }
        let keep = self.templates.keep;
        let remove = move |state: &StateDir| {
            state.leftovers()?.into_iter().try_for_each(|key| state.sweep(key))?;
            prune(state, keep)
        };
        host.blocking("remove old templates", remove).await
    }

    /// The adapter whose machines are this one's templates.
    fn template_host(&self, config: HypervisorConfig) -> Self {
        let state = self.templates.state.clone();
        // The guest sees no difference between a bridge and the internet, except that a bridge has no IPv6.
        let mut taps = self.taps.clone();
        if config.network == Network::Bridge {
            taps.config.ipv6 = Some(false);
        }
        let network = if config.network == Network::Bridge { Network::Internet } else { config.network };
        let config =
            HypervisorConfig { state_dir: state.root().into(), network, pinned_cpus: Vec::new(), ..config };
        Self {
            accel: self.accel.clone(),
            confines: self.confines.clone(),
            taps,
            ..Self::new(config, self.owner, state)
        }
    }

    async fn boot_and_save(&self, key: B256, shape: &Shape) -> Result<(), Failure> {
        let _space = self.reserve(u64::from(shape.size.memory_mib.min(MAX_USED_MIB)) << 20).await?;
        let host = self.template_host(HypervisorConfig { capacity: shape.size, ..self.config.clone() });
        let mut record = Record { isolated: true, ..host.record_of(&order(key, shape)?).await? };
        if self.template_key(shape).await? != key {
            return Err("the image has changed".into());
        }
        let dir = host.state.lease_dir(key);
        watchdog::stop_after(&dir, MADE_WITHIN)?;
        let machine = Booting(host.launch(&mut record).await?.ok_or("QEMU has ended at once")?);
        host.link_out(&record, &machine.0).await?;
        limits::lower_priority(machine.0.pid());
        tokio::select! {
            () = prints(&dir, READY_LINE, 0) => {}
            _ = machine.0.ended() => {
                return Err(format!("the guest has ended: {}", host.tail(key, CONSOLE, 5).join(" | ")).into());
            }
        }
        save(&dir, File::create(dir.join(MEMORY))?).await?;
        host.end_for_good(key).await?;
        let finish = move |state: &StateDir| {
            [DISK, MEMORY].iter().try_for_each(|file| File::open(dir.join(file))?.sync_all())?;
            state.retire(key, &[DISK, MEMORY])
        };
        Ok(host.blocking("keep a template", finish).await?)
    }
}

fn order(key: B256, shape: &Shape) -> Result<LeaseOrder, AdapterError> {
    let manifest = Manifest {
        image: shape.image.clone(),
        // A manifest needs a key. Nobody has this one's secret.
        ssh_authorized_keys: vec![HostKey::generate()?.public_line()?],
        hostname: Some("sublet-template".to_owned()),
        user_data: Some(AGENT.to_owned()),
        // With any UDP port, DHCP names a gateway on every host. A clone that would get none drops it (agent.py).
        udp_ports: vec![1],
        ..Manifest::default()
    };
    let (provider, traits) = (Address::ZERO, Traits::default());
    Ok(LeaseOrder { lease: key, unit: shape.size, units: 1, manifest, cost: 0, provider, traits })
}

/// Stops the machine, which flushes its disk, and writes its state into `file`.
async fn save(dir: &Path, file: File) -> Result<(), QmpError> {
    let mut qemu = Control::open(dir).await?;
    qemu.ask("stop", json!({})).await?;
    qemu.ask("migrate-set-parameters", json!({ "max-bandwidth": 1_u64 << 34 })).await?;
    qemu.give(MEMORY, file.into()).await?;
    qemu.ask("migrate", json!({ "uri": format!("fd:{MEMORY}") })).await?;
    loop {
        match live::migration(&mut qemu).await?.as_str() {
            "completed" => return Ok(()),
            "failed" | "cancelled" => {
                return Err(QmpError::Refused("its state cannot be written".to_owned()));
            }
            _ => sleep(POLL).await,
        }
    }
}
