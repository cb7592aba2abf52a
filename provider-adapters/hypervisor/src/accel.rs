//! Chooses between KVM and software emulation.
//!
//! `/dev/kvm` may open while guests hang under it, as in some nested set-ups. So KVM is used only after a guest has booted
//! under it. That takes seconds, or the whole timeout where it hangs, so the result is cached in the state folder.

use std::{
    fs::{self, OpenOptions},
    io::{self, ErrorKind},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use sublet_adapter::AdapterError;

use crate::{
    config::{Accel, AccelChoice, HypervisorConfig},
    probe, programs,
    state::replace,
};

/// The result's file in the state folder.
const CACHE: &str = "accel.json";
const KVM_DEVICE: &str = "/dev/kvm";
/// A Debian boots within seconds under KVM.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
const OR_EMULATE: &str = "or set accel = \"tcg\" in [provider.hypervisor] to sell emulated machines";

#[derive(Debug, Serialize, Deserialize)]
struct Cached {
    /// The host's kernel and QEMU.
    host: String,
    /// The digest of the image that was booted, as a failure may be the image's. Release 34d856f3 did not write it.
    #[serde(default)]
    image: Option<String>,
    /// Why KVM cannot be used; `None` when it can.
    kvm_fails_with: Option<String>,
}

/// What to do with a failure in the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CachedFailure {
    Trust,
    Retest,
}

/// Decides for this host, and logs a warning if it falls back to emulation.
pub(crate) async fn choose(config: &HypervisorConfig) -> Result<Accel, AdapterError> {
    let is_auto = config.accel == AccelChoice::Auto;
    let (accel, warning) =
        decide(config, if is_auto { CachedFailure::Trust } else { CachedFailure::Retest }).await?;
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    Ok(accel)
}

/// The accelerator, with a warning if that is emulation and the operator has not chosen it.
pub(crate) async fn decide(
    config: &HypervisorConfig,
    cached: CachedFailure,
) -> Result<(Accel, Option<AdapterError>), AdapterError> {
    if config.accel == AccelChoice::Tcg {
        return Ok((Accel::Tcg, None));
    }
    let fault = match OpenOptions::new().read(true).write(true).open(KVM_DEVICE) {
        Ok(_) => boot_fault(config, cached).await?,
        Err(error) => Some(device_fault(&error)),
    };
    let Some(fault) = fault else { return Ok((Accel::Kvm, None)) };
    let (why, remedy) = (fault.problem(), format!("{}; {OR_EMULATE}", fault.remedy()));
    if config.accel == AccelChoice::Kvm {
        return Err(AdapterError::configuration(format!("accel is \"kvm\", but {why}"), remedy));
    }
    let problem = format!("machines run many times slower under software emulation, because {why}");
    Ok((Accel::Tcg, Some(AdapterError::configuration(problem, remedy))))
}

fn device_fault(error: &io::Error) -> AdapterError {
    let remedy = if error.kind() == ErrorKind::PermissionDenied {
        "add the node's user to the group kvm, and see that its service or container may use the device"
    } else {
        "enable virtualisation in the firmware and load the kvm module"
    };
    AdapterError::configuration(format!("{KVM_DEVICE} cannot be opened ({error})"), remedy)
}

/// Why guests do not boot under KVM; `None` when they do.
async fn boot_fault(
    config: &HypervisorConfig,
    failure: CachedFailure,
) -> Result<Option<AdapterError>, AdapterError> {
    let host = host_identity(config).await?;
    let cached = read_cache(config).filter(|cached| cached.host == host);
    if cached.as_ref().is_some_and(|cached| cached.kvm_fails_with.is_none()) {
        return Ok(None);
    }
    let image = probe::smallest(config)?;
    let fault = |why| {
        let remedy =
            "repair the host's (nested) virtualisation, and test it again with `sublet provider check`";
        AdapterError::configuration(why, remedy)
    };
    let cached = cached.filter(|cached| cached.image.as_ref() == Some(&image.digest));
    if let (Some(cached), CachedFailure::Trust) = (cached, failure) {
        return Ok(cached.kvm_fails_with.map(fault));
    }
    tracing::info!(image = image.name, "probing whether guests boot under kvm");
    let failed = probe::boots(config, Accel::Kvm, &image, PROBE_TIMEOUT).await.err();
    if let (Some(why), None) = (&failed, &image.ready_line) {
        // The guest may be up and silent, so this is no result to cache.
        return Ok(Some(AdapterError::configuration(
            format!("kvm could not be tested: the image {} has no ready_line, and {why}", image.name),
            "run `sublet image build tiny`, which can test it",
        )));
    }
    let kvm_fails_with = failed.map(|why| format!("a guest did not boot under kvm ({why})"));
    let result = Cached { host, image: Some(image.digest), kvm_fails_with };
    write_cache(config, &result)?;
    Ok(result.kvm_fails_with.map(fault))
}

fn read_cache(config: &HypervisorConfig) -> Option<Cached> {
    serde_json::from_slice(&fs::read(config.state_dir.join(CACHE)).ok()?).ok()
}

fn write_cache(config: &HypervisorConfig, result: &Cached) -> Result<(), AdapterError> {
    // `provider check` may run before the first node has made the folder.
    if !config.state_dir.exists() {
        return Ok(());
    }
    let path = config.state_dir.join(CACHE);
    let write = || replace(&path, &serde_json::to_vec_pretty(result)?);
    write().map_err(|error| {
        let problem = format!("cannot write the result of the kvm probe to {}: {error}", path.display());
        AdapterError::configuration(problem, "make state_dir writable for the node's user")
    })
}

pub(crate) async fn host_identity(config: &HypervisorConfig) -> Result<String, AdapterError> {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let qemu = programs::version(&config.qemu_binary).await?;
    Ok(format!("linux {}, {qemu}", kernel.trim()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use sublet_market::Resources;
    use tempfile::TempDir;

    use super::*;
    use crate::image::{
        Image,
        tests::{image, write_image},
    };

    /// Prints the file `console` beside it, and ends.
    const FAKE_QEMU: &str = "#!/bin/sh\n[ \"$1\" = --version ] || cat \"${0%/*}/console\"\n";

    fn add_image(config: &HypervisorConfig, name: &str, ready_line: Option<&str>) {
        write_image(&config.images_dir, name);
        let image =
            Image { digest: name.to_owned(), ready_line: ready_line.map(str::to_owned), ..image(name) };
        image.write(&config.images_dir.join(name)).unwrap();
    }

    fn host(ready_line: Option<&str>) -> (TempDir, HypervisorConfig) {
        let dir = tempfile::tempdir().unwrap();
        let mut config = HypervisorConfig::new(dir.path().into(), dir.path().into(), Resources::default());
        config.qemu_binary = dir.path().join("qemu");
        fs::write(&config.qemu_binary, FAKE_QEMU).unwrap();
        fs::set_permissions(&config.qemu_binary, fs::Permissions::from_mode(0o755)).unwrap();
        add_image(&config, "first", ready_line);
        (dir, config)
    }

    async fn has_kvm(config: &HypervisorConfig, console: &str, cached: CachedFailure) -> bool {
        fs::write(config.state_dir.join("console"), console).unwrap();
        boot_fault(config, cached).await.unwrap().is_none()
    }

    #[tokio::test]
    async fn an_image_without_a_ready_line_proves_kvm_by_its_login_prompt_and_never_disproves_it() {
        let (_dir, config) = host(None);
        assert!(!has_kvm(&config, "Welcome to GRUB!\nLinux version 6.1\n", CachedFailure::Trust).await);
        assert!(read_cache(&config).is_none());
        assert!(
            has_kvm(&config, &format!("{}host login: ", "line\n".repeat(999)), CachedFailure::Trust).await
        );
        assert!(has_kvm(&config, "", CachedFailure::Retest).await, "a success is cached");
    }

    #[tokio::test]
    async fn a_failure_is_cached_until_it_is_retested_or_the_image_changes() {
        let (_dir, config) = host(Some("up"));
        assert!(!has_kvm(&config, "", CachedFailure::Trust).await);
        assert!(!has_kvm(&config, "up", CachedFailure::Trust).await);
        assert!(has_kvm(&config, "up", CachedFailure::Retest).await);

        let (_dir, config) = host(Some("up"));
        assert!(!has_kvm(&config, "", CachedFailure::Trust).await);
        add_image(&config, "another", Some("up"));
        assert!(has_kvm(&config, "up", CachedFailure::Trust).await);
    }

    #[tokio::test]
    async fn kvm_that_the_release_cached_as_lost_is_found_again() {
        let (_dir, config) = host(Some("up"));
        let why = "there is no image with a ready_line to try it with";
        let cached =
            serde_json::json!({ "host": host_identity(&config).await.unwrap(), "kvm_fails_with": why });
        fs::write(config.state_dir.join(CACHE), cached.to_string()).unwrap();
        assert!(has_kvm(&config, "up", CachedFailure::Trust).await);
    }

    #[tokio::test]
    async fn without_kvm_auto_warns_kvm_refuses_and_tcg_starts_no_probe() {
        let (_dir, mut config) = host(Some("up"));
        let (accel, warning) = decide(&config, CachedFailure::Trust).await.unwrap();
        assert_eq!(accel, Accel::Tcg);
        assert!(warning.unwrap().remedy().ends_with(OR_EMULATE));
        config.accel = AccelChoice::Kvm;
        assert!(choose(&config).await.unwrap_err().remedy().ends_with(OR_EMULATE));
        config.accel = AccelChoice::Tcg;
        config.qemu_binary = "/nonexistent/qemu".into();
        assert!(matches!(decide(&config, CachedFailure::Retest).await, Ok((Accel::Tcg, None))));
    }
}
