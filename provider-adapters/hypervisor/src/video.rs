//! The video adapter of machines that boot by firmware, whose boot loaders expect one.
//!
//! It is QEMU's `ramfb`, a frame buffer in the guest's own memory. Unlike a VGA card it adds no PCI device and nothing to
//! the migration stream, so machines migrate to and from hosts of release 34d856f3, which gives them no adapter.

use sublet_adapter::AdapterError;

use crate::{
    arch::Arch,
    config::HypervisorConfig,
    image::{Boot, Image},
    programs,
};

/// The value of QEMU's `-device` for a machine of this image, if it gets an adapter.
pub(crate) async fn device(
    config: &HypervisorConfig,
    image: &Image,
) -> Result<Option<&'static str>, AdapterError> {
    if image.boot == Boot::Kernel || Arch::here() != Arch::X86_64 {
        return Ok(None);
    }
    let help =
        programs::run_with(&config.qemu_binary, &["-device", "ramfb,help"]).await.map_err(|error| {
            AdapterError::configuration(
                format!("qemu cannot be started: {error}"),
                "run `sublet provider check`",
            )
        })?;
    let device = from_help(&String::from_utf8_lossy(&help.stdout));
    if device.is_none() {
        tracing::warn!(
            "this QEMU has no ramfb device, and some disks do not boot without video; install a full QEMU"
        );
    }
    Ok(device)
}

/// Newer QEMUs migrate the device's registers unless told not to, and older ones refuse that option.
fn from_help(help: &str) -> Option<&'static str> {
    if help.contains("x-migrate") {
        Some("ramfb,x-migrate=off")
    } else {
        help.contains("ramfb").then_some("ramfb")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_adapter_stays_out_of_the_migration_stream() {
        assert_eq!(from_help("There are no options for ramfb.\n"), Some("ramfb"));
        assert_eq!(from_help("ramfb options:\n  x-migrate=<bool>\n"), Some("ramfb,x-migrate=off"));
        assert_eq!(from_help(""), None);
    }
}
