//! `sublet image`: what the machines of this host boot. Works without a node; one that runs sees a new image at once.

use std::{
    fs::File,
    io::Write as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use sublet_adapter_hypervisor::{
    Boot, Image,
    images::{self, Import, MOST_DISK_GIB},
    measure,
};
use sublet_daemon::{backend::default_images, config::Config};

use crate::{
    content::{self, IpfsArgs},
    context::Context,
    output::{note, or_empty},
    table::{Facts, Table},
    values,
};

/// A server that says nothing for so long will not go on.
const SILENCE: Duration = Duration::from_secs(60);

/// Images that this host's machines boot.
#[derive(Debug, Args)]
pub(crate) struct ImageCommand {
    /// The image folder.
    ///
    /// By default `provider.hypervisor.images_dir` of the home's configuration, or else `SUBLET_IMAGES` or
    /// ~/.cache/sublet/images.
    #[arg(long, global = true, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the images.
    List,
    /// Build an image from Debian packages.
    ///
    /// Takes a minute or two, and ten for `docker-gpu`. Does nothing if the image already exists.
    Build {
        /// The image to build: `debian-12`, `debian-13`, `docker`, `docker-gpu`, `tiny`, `confidential` or `confidential-docker`.
        ///
        /// `docker` is for `sublet run` and `sublet compose`. `tiny` is small and boots in two seconds.
        /// The confidential images contain this program as their agent.
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Import a cloud disk image or a container image.
    ///
    /// A disk must be bootable and have cloud-init, like the cloud images of Debian, Ubuntu and Fedora. A container
    /// image's program becomes the machine's service.
    Import(ImportArgs),
    /// Verify an image's files against its digest.
    Verify {
        /// The image's name.
        name: String,
    },
    /// Compute the SEV-SNP launch measurement of a confidential image.
    ///
    /// It covers the firmware, the kernel, the initrd, the command line, which pins the root file system, and the
    /// initial state of each vCPU, of the model EPYC-v4.
    Measure {
        /// The image's name, or the path of its folder, with a `/`.
        #[arg(value_name = "NAME_OR_DIR")]
        image: PathBuf,
        /// The machine's number of vCPUs.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=255), value_name = "N")]
        vcpus: u32,
    },
    /// Remove an image.
    ///
    /// Machines created from it keep running.
    Remove {
        /// The image's name.
        name: String,
    },
}

#[derive(Debug, Args)]
struct ImportArgs {
    /// The disk or container image to import.
    ///
    /// A disk is a qcow2 or raw file, its URL (https://…), or ipfs://CID. A container image is `oci:REF` as for `docker run`
    /// (`oci:nginx:1.27`), `oci-layout:DIR[:TAG]`, `docker-archive:FILE` from `docker save`, or `oci-archive:FILE`.
    #[arg(value_name = "SOURCE")]
    source: String,
    /// The file's published SHA-256; required for a URL.
    #[arg(long, value_parser = values::sha256, value_name = "HEX")]
    sha256: Option<String>,
    #[command(flatten)]
    gateway: IpfsArgs,
    /// The image's name; by default the file name.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Boot mode, `bios` or `uefi`; by default detected from the boot sector.
    #[arg(long, value_parser = ["bios", "uefi"], value_name = "HOW")]
    boot: Option<String>,
    /// The user that buyers log in as.
    #[arg(long, default_value = "root", value_name = "USER")]
    user: String,
}

impl ImageCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (dir, qemu_img) = places(self.dir, context)?;
        match self.action {
            Action::List => {
                images::faults(&dir).iter().for_each(|fault| note!("warning: {fault}"));
                context.output.print(&images::list(&dir), |images| list(images, &dir))
            }
            Action::Build { name } => {
                images::build(&dir, &name)?;
                context.output.print(&images::verify(&dir, &name)?, show)
            }
            Action::Import(args) => context.output.print(&import(&dir, qemu_img, args).await?, show),
            Action::Verify { name } => context.output.print(&images::verify(&dir, &name)?, show),
            Action::Measure { image, vcpus } => print_measurement(context, &dir, &image, vcpus),
            Action::Remove { name } => {
                images::remove(&dir, &name)?;
                let done = json!({ "name": name, "removed": true });
                context.output.print(&done, |_| format!("the image {name} is removed"))
            }
        }
    }
}

fn print_measurement(context: &Context, dir: &Path, image: &Path, vcpus: u32) -> anyhow::Result<()> {
    let name = image.to_string_lossy();
    let folder = if name.contains('/') || name.starts_with('.') { image.to_owned() } else { dir.join(image) };
    let images = measure(&folder)?;
    let measurement = images.hardware.with_vcpus(vcpus).context("too many vCPUs: lower --vcpus")?;
    let emulated = images.emulated.and_then(|emulated| emulated.with_vcpus(vcpus));
    let all = json!({ "vcpus": vcpus, "measurement": measurement, "emulated": emulated, "images": images });
    context.output.print(&all, |_| {
        Facts::of("vcpus", vcpus)
            .row("measurement", measurement)
            .row("if emulated", or_empty(emulated))
            .row("in a sealed document", images.hardware)
    })
}

/// The folder of the images, and `qemu-img`. A home is not needed, but one that is there has to be right.
fn places(dir: Option<PathBuf>, context: &Context) -> anyhow::Result<(PathBuf, PathBuf)> {
    let config = if context.home.has_node() { Some(Config::load(&context.home)?) } else { None };
    let hypervisor = config.and_then(|config| config.provider).and_then(|provider| provider.hypervisor);
    let (configured, qemu_img) = hypervisor.map_or((None, "qemu-img".into()), |host| {
        (Some(host.images_dir.clone()), host.qemu_img_binary.clone())
    });
    Ok((dir.or(configured).unwrap_or_else(default_images), qemu_img))
}

async fn import(dir: &Path, qemu_img: PathBuf, args: ImportArgs) -> anyhow::Result<Image> {
    if let Some((source, reference)) = container(&args.source) {
        ensure!(
            args.sha256.is_none() && args.boot.is_none(),
            "a container image is pinned by its own digest (oci:NAME@sha256:…), and boots by the host's kernel: leave \
             --sha256 and --boot out"
        );
        let name = args.name.unwrap_or_else(|| name_of_container(reference));
        images::import_container(dir, &source, &name)?;
        return Ok(images::verify(dir, &name)?);
    }
    let file_name = args.source.rsplit('/').next().unwrap_or_default();
    let name = args.name.unwrap_or_else(|| name_of(file_name));
    let boot = args.boot.map(|how| if how == "uefi" { Boot::Uefi } else { Boot::Bios });
    std::fs::create_dir_all(dir).with_context(|| format!("cannot make {}", dir.display()))?;
    // Gone when this returns.
    let mut download = tempfile::NamedTempFile::new_in(dir)?;
    let is_address = args.source.starts_with("https://") || args.source.starts_with("http://");
    let file = if is_address {
        ensure!(
            args.sha256.is_some(),
            "a download needs --sha256: use the checksum that is published beside the file"
        );
        fetch(&args.source, download.as_file_mut()).await?;
        download.path().to_owned()
    } else if content::is_address(&args.source) {
        args.gateway.save(&args.source, download.path()).await?;
        download.path().to_owned()
    } else {
        PathBuf::from(&args.source)
    };
    note("checking and converting the disk; this may take a minute…");
    let (sha256, user, source) = (args.sha256, args.user, args.source);
    let import = Import { sha256, boot, user, source, qemu_img, ..Import::new(file, name) };
    Ok(images::import(dir, &import).await?)
}

/// What `skopeo` calls a container image, and its name.
fn container(source: &str) -> Option<(String, &str)> {
    if let Some(file) = ["docker-archive:", "oci-archive:"].iter().find_map(|kind| source.strip_prefix(kind))
    {
        return Some((source.to_owned(), file.strip_suffix(".tar").unwrap_or(file)));
    }
    let layout = source.strip_prefix("oci-layout:").map(|dir| (format!("oci:{dir}"), dir));
    layout.or_else(|| source.strip_prefix("oci:").map(|name| (format!("docker://{name}"), name)))
}

/// `registry.example.org/team/web:1.2` makes `web-1.2`.
fn name_of_container(reference: &str) -> String {
    let last = reference.rsplit('/').next().unwrap_or_default();
    let name = last.split('@').next().unwrap_or_default();
    name.to_ascii_lowercase().replace([':', '_'], "-")
}

/// `debian-12-genericcloud-amd64.qcow2` makes `debian-12-genericcloud-amd64`.
fn name_of(file: &str) -> String {
    let stem = [".qcow2", ".img", ".raw"].iter().find_map(|end| file.strip_suffix(end)).unwrap_or(file);
    stem.to_ascii_lowercase().replace('_', "-")
}

/// Loads a file over HTTP, of at most the size that a disk may have.
async fn fetch(address: &str, to: &mut File) -> anyhow::Result<()> {
    let client = reqwest::Client::builder().read_timeout(SILENCE).connect_timeout(SILENCE).build()?;
    let mut answer = client.get(address).send().await?.error_for_status()?;
    let bar = ProgressBar::new(answer.content_length().unwrap_or(0));
    if let Ok(style) = ProgressStyle::with_template("{bytes} of {total_bytes}, {bytes_per_sec}, {eta} left") {
        bar.set_style(style);
    }
    let mut room = MOST_DISK_GIB << 30;
    while let Some(part) = answer.chunk().await? {
        let bytes = u64::try_from(part.len())?;
        let Some(left) = room.checked_sub(bytes) else {
            bail!("{address} has more than {MOST_DISK_GIB} GiB: no image is so large");
        };
        room = left;
        to.write_all(&part)?;
        bar.inc(bytes);
    }
    bar.finish_and_clear();
    Ok(to.flush()?)
}

fn list(images: &[Image], dir: &Path) -> String {
    Table::of(images)
        .column("name", |image| &image.name)
        .column("version", |image| &image.version)
        .column("boots by", |image| &image.boot)
        .column("login", |image| &image.user)
        .column("at least", |image| format!("{}MiB, {}GiB disk", image.min_memory_mib, image.min_disk_gib))
        .column("user data", |image| if image.cloud_init { "yes" } else { "no" })
        .column("digest", |image| &image.digest)
        .or(format!("no images in {}: build one with `sublet image build debian-12`", dir.display()))
}

fn show(image: &Image) -> Facts {
    let also = if image.is_confidential() { format!(", confidential={}", image.name) } else { String::new() };
    Facts::of("name", &image.name)
        .row("version", &image.version)
        .row("digest", &image.digest)
        .row("source", &image.source)
        .row("offered as", format!("image={}{also}", image.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_named_after_its_file() {
        for (file, name) in [
            ("debian-12-genericcloud-amd64.qcow2", "debian-12-genericcloud-amd64"),
            ("noble-server-cloudimg-amd64.img", "noble-server-cloudimg-amd64"),
            ("nocloud_alpine-3.20.1-x86_64.qcow2", "nocloud-alpine-3.20.1-x86-64"),
        ] {
            assert_eq!(name_of(file), name);
        }
        let sum = "0".repeat(64);
        for (source, is, name) in [
            ("oci:nginx:1.27".to_owned(), "docker://nginx:1.27".to_owned(), "nginx-1.27"),
            (
                format!("oci:example.org/web@sha256:{sum}"),
                format!("docker://example.org/web@sha256:{sum}"),
                "web",
            ),
            ("oci-layout:/tmp/My_App".to_owned(), "oci:/tmp/My_App".to_owned(), "my-app"),
        ] {
            let (source, reference) = container(&source).unwrap();
            assert_eq!((source, name_of_container(reference).as_str()), (is, name));
        }
        assert_eq!(container("debian.qcow2"), None);
        assert_eq!(values::sha256(&format!("sha256:{}", "a".repeat(64))).unwrap(), "a".repeat(64));
        assert!(values::sha256("abc").unwrap_err().to_string().contains("64"));
    }
}
