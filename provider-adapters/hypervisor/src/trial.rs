//! A machine that is booted for no tenant, to see whether that works on this host.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use sublet_adapter::AdapterError;

use crate::{
    accel,
    config::HypervisorConfig,
    host, image,
    probe::{boots, smallest},
    state::{StateDir, replace},
};

/// In the state folder: the host on which a machine has booted.
const BOOTED: &str = "booted";
/// A whole Debian under emulation takes some forty seconds.
const PATIENCE: Duration = Duration::from_secs(120);

/// A boot that has worked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trial {
    /// The image.
    pub image: String,
    /// How its processor was run: `kvm` or `tcg`.
    pub accel: String,
    /// From the start of QEMU to a machine that is up.
    pub took: Duration,
}

/// Boots the smallest image once, without a network, and removes it. Machines that run are not touched.
///
/// # Errors
/// What is missing on this host, or what became of the machine, with the remedy.
pub async fn try_boot(config: &HypervisorConfig) -> Result<Trial, AdapterError> {
    config.check_host()?;
    host::check_programs(config).await?;
    image::check(&config.images_dir)?;
    StateDir::new(config.state_dir.clone()).prepare().map_err(|error| unwritable(config, &error))?;
    let accel = accel::choose(config).await?;
    let image = smallest(config)?;
    let start = Instant::now();
    if let Err(why) = boots(config, accel, &image, PATIENCE).await {
        let remedy = if image.ready_line.is_some() {
            "look whether QEMU runs for this user, and whether `sublet image verify` finds the image whole"
        } else {
            "set its ready_line to what it prints when it is up, or run `sublet image build tiny`"
        };
        return Err(AdapterError::configuration(
            format!("the image {} did not boot under {accel}: {why}", image.name),
            remedy,
        ));
    }
    let took = start.elapsed();
    // Only spares the next one.
    let _ = replace(&config.state_dir.join(BOOTED), accel::host_identity(config).await?.as_bytes());
    Ok(Trial { image: image.name, accel: accel.to_string(), took })
}

/// Whether a machine has booted on this host since its kernel and QEMU last changed.
pub async fn has_booted(config: &HypervisorConfig) -> bool {
    let path: PathBuf = config.state_dir.join(BOOTED);
    let Ok(booted) = fs::read_to_string(path) else { return false };
    accel::host_identity(config).await.is_ok_and(|host| host == booted)
}

fn unwritable(config: &HypervisorConfig, error: &std::io::Error) -> AdapterError {
    AdapterError::configuration(
        format!("cannot write to state_dir {}: {error}", config.state_dir.display()),
        "make it a folder that the node's user owns and can write",
    )
}
