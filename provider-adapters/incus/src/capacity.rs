//! Whether an order fits these settings: ever, and now.

use sublet_adapter::{
    AdapterError,
    support::{check_manifest, check_not_confidential, resources_text as text},
};
use sublet_market::{Manifest, Resources, Spec};

use crate::{
    config::{IncusConfig, IncusImage},
    images::{Images, Requirements},
};

/// What a fitting order comes to.
#[derive(Debug)]
pub(crate) struct Fit<'a> {
    pub(crate) total: Resources,
    pub(crate) image: &'a IncusImage,
    pub(crate) requirements: Requirements,
}

/// Whether an order could run if no other lease did.
pub(crate) fn fit<'a>(
    config: &'a IncusConfig,
    images: &Images,
    unit: &Resources,
    units: u32,
    manifest: &Manifest,
) -> Result<Fit<'a>, AdapterError> {
    manifest.check().map_err(|error| {
        AdapterError::permanent(format!("the manifest is not well-formed: {error}"), "correct the manifest")
    })?;
    check_not_confidential(manifest)?;
    let image = config.images.get(&manifest.image).ok_or_else(|| {
        let names: Vec<_> = config.images.keys().map(String::as_str).collect();
        let problem = format!("there is no image {:?} here", manifest.image);
        AdapterError::permanent(problem, format!("choose one of: {}", names.join(", ")))
    })?;
    if manifest.user_data.is_some() && !image.cloud_init {
        let problem = format!("the image {} has no cloud-init, so it runs no user data", manifest.image);
        return Err(AdapterError::permanent(problem, "choose another image, or leave the user data out"));
    }
    if !manifest.env.is_empty() || (images.is_vm && !manifest.files.is_empty()) {
        let what = if images.is_vm { "variables or files" } else { "variables" };
        let problem = format!("machines here take no {what} from a manifest");
        return Err(AdapterError::permanent(problem, "set them by user data, or ask for adapter=hypervisor"));
    }
    if unit.vcpus == 0 || unit.memory_mib == 0 || unit.disk_gib == 0 || units == 0 {
        return Err(AdapterError::permanent(
            "the order has no vcpus, no memory, no disk or no units",
            "ask for at least one of each",
        ));
    }
    if unit.gpus != 0 {
        return Err(AdapterError::permanent("no gpus are passed to machines here", "ask for gpus = 0"));
    }
    let Some(total) = unit.checked_mul(units).filter(|total| config.capacity.covers(total)) else {
        let problem = format!("{units} × ({}) is more than is leased here", text(unit));
        return Err(AdapterError::permanent(problem, format!("ask for at most {}", text(&config.capacity))));
    };
    let requirements = images.requirements.get(&manifest.image).copied().unwrap_or_default();
    if total.disk_gib < requirements.min_disk_gib {
        return Err(AdapterError::permanent(
            format!("the image {} does not fit on a disk of {} GiB", manifest.image, total.disk_gib),
            format!("ask for at least {} GiB", requirements.min_disk_gib),
        ));
    }
    Ok(Fit { total, image, requirements })
}

/// [`fit`] for what a bid says, and that its spec speaks of this manifest.
pub(crate) fn fit_spec(
    config: &IncusConfig,
    images: &Images,
    spec: &Spec,
    manifest: &Manifest,
) -> Result<(), AdapterError> {
    fit(config, images, &spec.unit, spec.units, manifest)?;
    check_manifest(spec, manifest)
}
