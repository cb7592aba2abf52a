//! Which adapter runs a provider's machines: the one whose section is in the configuration.

use std::{path::PathBuf, sync::Arc};

use alloy_primitives::keccak256;
use sublet_adapter::{AdapterError, Owner, backend::Backend};
#[cfg(target_os = "linux")]
use sublet_adapter_hypervisor::Hypervisor;
use sublet_adapter_incus::Incus;
use sublet_aws_settings::Sdk;
use sublet_base::os;
use sublet_volumes::storage::NoMachines;

use crate::config::{Config, ProviderConfig};

/// The chain of `sublet devnet`, anvil and Hardhat, where nobody pays real money for a slow machine.
pub(crate) const DEVELOPMENT_CHAIN_ID: u64 = 31_337;

/// Where the guest images are: `SUBLET_IMAGES`, or the cache folder that `make` builds them in.
pub fn default_images() -> PathBuf {
    if let Some(named) = std::env::var_os("SUBLET_IMAGES") {
        return named.into();
    }
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| os::user_home().map(|home| home.join(".cache")));
    cache.unwrap_or_else(|| ".cache".into()).join("sublet/images")
}

/// The `accel` that a new home gets for `--accel`. Outside a development chain `auto` becomes `kvm`, so that a new host sells
/// emulated machines only by choice. In a configuration, `auto` keeps its released meaning and falls back to them.
#[must_use]
pub fn accel_of_new_host(flag: &str, chain_id: Option<u64>) -> &str {
    if flag == "auto" && chain_id != Some(DEVELOPMENT_CHAIN_ID) { "kvm" } else { flag }
}

/// The adapter for the machines of `owner`. Nothing is started or checked yet.
///
/// # Errors
/// Settings that make no sense, with the key and a valid example.
pub fn open(config: &ProviderConfig, owner: Owner, sdk: &dyn Sdk) -> Result<Arc<dyn Backend>, AdapterError> {
    if let Some(aws) = &config.aws {
        return Ok(sdk.account(aws, owner, config.aws_sev_snp)?);
    }
    if let Some(incus) = &config.incus {
        return Ok(Arc::new(Incus::new(incus.clone(), owner)?));
    }
    match &config.hypervisor {
        #[cfg(not(target_os = "linux"))]
        Some(_) => Err(sublet_adapter_hypervisor::needs_linux()),
        #[cfg(target_os = "linux")]
        Some(hypervisor) => {
            Ok(Arc::new(Hypervisor::from_section(hypervisor.clone(), owner, config.warm_starts)?))
        }
        None if config.storage.is_some() => Ok(Arc::new(NoMachines)),
        None => Err(AdapterError::configuration(
            "the provider section names no backend",
            "add [provider.hypervisor], [provider.incus] or [provider.aws] to node.toml",
        )),
    }
}

/// The adapter for the workers of an application on chain, if this node runs any: the provider's backend, as another owner and
/// in a folder of its own, so that neither engine sees the other's machines.
///
/// # Errors
/// As [`open`].
pub fn open_for_workers(
    config: &Config,
    owner: Owner,
    sdk: &dyn Sdk,
) -> Result<Option<Arc<dyn Backend>>, AdapterError> {
    let Some((section, provider)) = config.orchestrator.as_ref().zip(config.provider.as_ref()) else {
        return Ok(None);
    };
    let mut provider = provider.clone();
    provider.warm_starts = 0;
    if let Some(hypervisor) = &mut provider.hypervisor {
        hypervisor.state_dir.push("workers");
        hypervisor.capacity = section.capacity;
    }
    let market = keccak256([owner.market.as_slice(), section.application.as_slice()].concat());
    open(&provider, Owner { market, ..owner }, sdk).map(Some)
}
