//! Prepares this host for QEMU: its programs, its section of node.toml and its images.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use sublet_adapter_hypervisor::images;
use sublet_daemon::backend::{accel_of_new_host, default_images};
use sublet_market::Resources;

use super::{capacity::CapacityArgs, check, draft::Draft};
use crate::{
    context::Context,
    errors::refuse,
    offline::{
        init,
        setup::{Backend, absolute},
    },
    output::note,
    values,
};

const SECTION: &str = "hypervisor";
/// What `sublet rent` and `sublet run` ask for. The first takes seconds, and tests KVM before the others take minutes.
const STOCK: [&str; 3] = ["tiny", "debian-12", "docker"];
/// Programs with their Debian packages: those that run machines, that build any image, and that build a Debian.
const TO_RUN: &[(&str, &str)] = &[
    ("qemu-system-x86_64", "qemu-system-x86"),
    ("qemu-img", "qemu-utils"),
    ("slirp4netns", "slirp4netns"),
    ("bwrap", "bubblewrap"),
    ("nft", "nftables"),
    ("ip", "iproute2"),
];
const TO_BUILD: &[(&str, &str)] =
    &[("cpio", "cpio"), ("lz4", "lz4"), ("xz", "xz-utils"), ("depmod", "kmod"), ("mkfs.ext4", "e2fsprogs")];
const FOR_DEBIAN: &[(&str, &str)] =
    &[("mmdebstrap", "mmdebstrap"), ("newuidmap", "uidmap"), ("zstd", "zstd")];

/// QEMU on this host. In a provider's home, what is not given stays as it is.
#[derive(Debug, Args)]
pub(super) struct QemuArgs {
    /// Build this image if it is missing (repeatable); by default tiny, debian-12 and docker.
    ///
    /// All images of the folder are offered.
    #[arg(long, value_parser = values::image, value_name = "NAME", help_heading = "Provider")]
    image: Vec<String>,
    /// The image folder; by default that of `sublet image`.
    #[arg(long, value_name = "DIR", help_heading = "Provider")]
    images: Option<PathBuf>,
    /// Acceleration: `kvm`, or `tcg` to sell much slower emulated machines.
    ///
    /// Without it, only a host on a development chain falls back to emulation.
    #[arg(long, value_parser = ["kvm", "tcg"], value_name = "KIND", help_heading = "Provider")]
    accel: Option<String>,
    /// Sell this host's cores, memory and disk so many times; offers disclose it.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..), value_name = "N", help_heading = "Provider")]
    overcommit: Option<u32>,
}

impl QemuArgs {
    pub(super) fn is_given(&self) -> bool {
        self.images.is_some() || !self.traits().is_empty()
    }

    /// The traits that the host gives to an offer if these flags hold.
    pub(super) fn traits(&self) -> Vec<String> {
        let images = self.image.iter().map(|name| format!("image={name}"));
        let accel = self.accel.iter().map(|accel| format!("accel={accel}"));
        images.chain(accel).chain(self.overcommit.map(|times| format!("overcommit={times}"))).collect()
    }

    pub(super) async fn prepare(
        &self,
        context: &Context,
        capacity: &CapacityArgs,
        draft: &mut Draft,
    ) -> anyhow::Result<()> {
        if !cfg!(target_os = "linux") {
            return Err(crate::placement::needs_linux("provide").into());
        }
        let own = draft.config()?.provider.and_then(|provider| provider.hypervisor);
        let given = self.images.as_deref().map(absolute);
        let dir = given.clone().or(own.as_ref().map(|own| own.images_dir.clone()));
        let dir = dir.unwrap_or_else(|| absolute(&default_folder(context)));
        let missing = self.missing(&names(&dir), own.is_none());
        require_programs(own.is_none(), &missing)?;
        if own.is_some() {
            capacity.write(SECTION, draft)?;
            draft.set(&[SECTION, "images_dir"], given.map(|dir| dir.display().to_string()))?;
            draft.set(&[SECTION, "accel"], self.accel.as_deref())?;
            draft.set(&[SECTION, "overcommit"], self.overcommit)?;
        } else {
            draft.add(&self.new_backend(context, capacity, &dir).await?)?;
        }
        let (first, rest) = missing.split_at(usize::from(names(&dir).is_empty()).min(missing.len()));
        first.iter().try_for_each(|name| build(&dir, name))?;
        if let Err(error) = check(context, draft).await {
            let hint = if error.to_string().contains("KVM") { ". Without KVM, pass --accel tcg" } else { "" };
            anyhow::bail!("{error:#}{hint}");
        }
        for name in rest {
            match build(&dir, name) {
                Err(error) if self.image.is_empty() => {
                    note!("warning: {error:#}. The host sells without it; `--image {name}` tries again");
                }
                built => built?,
            }
        }
        Ok(())
    }

    /// The images to build. A provider who has removed a stock image does not get it back.
    fn missing(&self, present: &[String], is_new: bool) -> Vec<String> {
        let wants_stock = self.image.is_empty() && (is_new || present.is_empty());
        let mut wanted = if wants_stock { STOCK.map(Into::into).to_vec() } else { self.image.clone() };
        wanted.retain(|name| !present.contains(name));
        wanted
    }

    async fn new_backend(
        &self,
        context: &Context,
        capacity: &CapacityArgs,
        dir: &Path,
    ) -> anyhow::Result<Backend> {
        let overcommit = self.overcommit.unwrap_or(1);
        let spare = spare(context)?.checked_mul(overcommit).context("--overcommit is too high: lower it")?;
        let accel = self.accel.as_deref().unwrap_or("auto");
        Ok(Backend::Hypervisor {
            images_dir: dir.to_owned(),
            capacity: capacity.or(spare)?,
            overcommit,
            accel: accel_of_new_host(accel, Some(context.deployment()?.chain_id)).to_owned(),
            network: init::network().await,
        })
    }
}

#[cfg(target_os = "linux")]
fn spare(context: &Context) -> anyhow::Result<Resources> {
    Ok(sublet_adapter_hypervisor::spare_capacity(&context.home.path().join("machines"))?)
}

#[cfg(not(target_os = "linux"))]
fn spare(_: &Context) -> anyhow::Result<Resources> {
    Err(sublet_adapter_hypervisor::needs_linux().into())
}

fn default_folder(context: &Context) -> PathBuf {
    if super::is_packages(context) { context.home.path().with_file_name("images") } else { default_images() }
}

/// The images of a folder.
pub(super) fn names(dir: &Path) -> Vec<String> {
    images::list(dir).into_iter().map(|image| image.name).collect()
}

fn build(dir: &Path, name: &str) -> anyhow::Result<()> {
    note!("building the image {name} in {}…", dir.display());
    images::build(dir, name).with_context(|| format!("the image {name} cannot be built"))
}

/// Names all missing packages at once. A provider's settings may name programs elsewhere, which the host's check tries.
fn require_programs(is_new: bool, to_build: &[String]) -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders: Vec<PathBuf> =
        std::env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]).collect();
    let needs_debian = to_build.iter().any(|name| name != STOCK[0]);
    let lists = [(is_new, TO_RUN), (!to_build.is_empty(), TO_BUILD), (needs_debian, FOR_DEBIAN)];
    let needed = lists.into_iter().filter(|(is_needed, _)| *is_needed).flat_map(|(_, list)| list);
    let missing = needed.filter(|(program, _)| !folders.iter().any(|folder| folder.join(program).exists()));
    let packages: Vec<&str> = missing.map(|(_, package)| *package).collect();
    if !packages.is_empty() {
        refuse!(
            "this host lacks programs for machines or their images: run `sudo apt-get install --no-install-recommends {}`, \
             and then this command again",
            packages.join(" ")
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_host_gets_the_stock_images_and_a_provider_only_what_it_names() {
        let missing = |image: &[&str], is_new| {
            let image = image.iter().map(ToString::to_string).collect();
            QemuArgs { image, images: None, accel: None, overcommit: None }.missing(&["tiny".into()], is_new)
        };
        assert_eq!(missing(&[], true), ["debian-12", "docker"], "it goes on where it was interrupted");
        assert!(missing(&[], false).is_empty() && missing(&["tiny"], true).is_empty());
        assert_eq!(missing(&["debian-13"], false), ["debian-13"]);
    }
}
