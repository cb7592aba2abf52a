//! Warm starts: a new machine is restored from a memory snapshot of its image instead of booted. See docs/design/qemu.md.
//!
//! ```text
//! STATE_DIR/.warm/<key>/          a template that is booting, laid out as a lease's folder
//!                 .kept-<key>/    a finished one: disk.qcow2, and `memory`, whose modification time is its last use
//! ```

mod clone;
mod template;
pub(crate) mod templates;

use std::{fs::File, io, time::SystemTime};

use alloy_primitives::{B256, keccak256};
use sublet_adapter::AdapterError;
use sublet_market::Resources;

use crate::{
    accel,
    folder::DISK,
    image::{self, Boot, Image},
    images::BUILDABLE,
    shared::Shared,
    state::{KEPT_PREFIX, Record, StateDir},
};

/// The state of a template's memory and devices, as QEMU's migration writes it.
const MEMORY: &str = "memory";
const AGENT: &str = include_str!("agent.py");

/// What a machine must have in common with its template.
#[derive(Debug, Clone)]
struct Shape {
    image: String,
    size: Resources,
}

impl Shape {
    fn of(record: &Record) -> Self {
        let Resources { vcpus, memory_mib, disk_gib, .. } = record.total();
        let size = Resources { vcpus, memory_mib, disk_gib, ..Resources::default() };
        Self { image: record.image.clone(), size }
    }
}

/// The files of a finished template.
struct Template {
    disk: File,
    memory: File,
}

/// Opens a template, which counts as a use.
fn open(templates: &StateDir, key: B256) -> io::Result<Template> {
    let dir = templates.kept_dir(key);
    let memory = File::open(dir.join(MEMORY))?;
    memory.set_modified(SystemTime::now())?;
    Ok(Template { disk: File::open(dir.join(DISK))?, memory })
}

/// Deletes all but the `keep` templates that were used last.
fn prune(templates: &StateDir, keep: usize) -> io::Result<()> {
    let mut keys = templates.with_prefix(KEPT_PREFIX)?;
    keys.sort_by_cached_key(|key| {
        templates.kept_dir(*key).join(MEMORY).metadata().and_then(|it| it.modified()).ok()
    });
    keys.into_iter().rev().skip(keep).try_for_each(|key| templates.remove_kept(key))
}

impl Shared {
    /// Whether this host can restore a new machine that has nothing but its image.
    async fn can_start_warm(&self, record: &Record) -> Result<bool, AdapterError> {
        let is_stock = |image: Image| {
            image.boot == Boot::Kernel && image.cloud_init && BUILDABLE.contains(&record.image.as_str())
        };
        Ok(self.templates.keep > 0
            && !self.config.hugepages
            && record.gpus.is_empty()
            && !record.confidential
            && Image::read(&self.state.lease_dir(record.lease)).is_ok_and(is_stock)
            && self.confines().await?)
    }

    /// Names the template of a shape. A change of the image, the host or this program gives another name.
    async fn template_key(&self, shape: &Shape) -> Result<B256, AdapterError> {
        let host = self.host_identity.get_or_try_init(|| accel::host_identity(&self.config)).await?;
        let processor = self.live_kind.get_or_try_init(|| self.find_live_kind()).await?;
        let revision = image::revision(&self.config.images_dir, &shape.image)?;
        let Shape { image, size: Resources { vcpus, memory_mib, disk_gib, .. } } = shape;
        let tap = self.new_tap(&[]).await?;
        let version = env!("CARGO_PKG_VERSION");
        Ok(keccak256(format!(
            "{version}\n{host}\n{processor}\n{image}\n{revision}\n{vcpus} {memory_mib} {disk_gib}\n{tap:?}\n{AGENT}"
        )))
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use super::*;

    #[test]
    fn the_templates_that_were_used_last_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (templates, keys) = (StateDir::new(dir.path().into()), [1, 2, 3].map(B256::repeat_byte));
        for key in keys {
            let folder = templates.kept_dir(key);
            fs::create_dir(&folder).and_then(|()| File::create(folder.join(DISK))).unwrap();
            let made = SystemTime::UNIX_EPOCH + Duration::from_secs(key[0].into());
            File::create(folder.join(MEMORY)).unwrap().set_modified(made).unwrap();
        }
        open(&templates, keys[0]).unwrap();
        prune(&templates, 2).unwrap();
        assert_eq!(keys.map(|key| templates.kept_dir(key).exists()), [true, false, true]);
    }

    #[test]
    fn the_agent_fits_into_user_data() {
        assert!(AGENT.len() <= sublet_market::limits::MAX_USER_DATA_BYTES);
    }
}
