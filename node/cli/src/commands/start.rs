//! The flags that `rent` and `bid post` share: the machine's spec and the bid's policy.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use sublet_api::types::BidRequest;
use sublet_base::{os::MetadataExt as _, phase::OnFailure, text_file};
use sublet_infra::{BidPolicy, confidential, user_data};
use sublet_market::{
    MachineSpec, TradeTerms,
    labels::{Labels, check_labels},
    limits::{MAX_MANIFEST_CONTENT_BYTES, MAX_USER_DATA_BYTES},
    manifest::{
        Environment, Files, MachineFile, check_environment, check_files, check_host_name, check_image,
    },
};

use super::{confidential::ConfidentialArgs, credential::RequireArgs, gpu::GpuArgs};
use sublet_base::reach::Reach;
use sublet_infra::specification::over_http;
use sublet_ipfs::ContentAddress;

use crate::{
    content::{self, IpfsArgs},
    context::Context,
    offline::reach::reach_of_url,
    output::note,
    values,
};

/// The private parts of a bid.
#[derive(Debug, clap::Args)]
pub(crate) struct StartArgs {
    /// OpenSSH public key file that may log in, besides the home's own key; may be given several times.
    #[arg(long, value_name = "FILE", help_heading = "Machine")]
    ssh_key: Vec<PathBuf>,
    /// Port of the machine that you can reach, beside ssh's: 80, or 53/udp; may be given several times.
    #[arg(long = "port", value_parser = values::port, value_name = "PORT", help_heading = "Machine")]
    ports: Vec<values::OpenPort>,
    /// Minimum attested uptime of the provider's machines over thirty days, in percent.
    #[arg(long, default_value = "0", value_parser = values::percent, value_name = "PERCENT", help_heading = "Machine")]
    min_uptime: u16,
    /// Minimum measured speed of one vCPU, as `sublet offer list` shows it.
    #[arg(long, value_name = "SPEED", help_heading = "Machine")]
    min_speed: Option<u32>,
    #[command(flatten)]
    pub(crate) gpu: GpuArgs,
    #[command(flatten)]
    require: RequireArgs,
    /// Image to boot: one that offers name (`image=…`), or a disk of your own by its address: `ipfs://CID`, or `https://…`
    /// with --image-sha256.
    #[arg(long, default_value = "tiny", value_name = "NAME|URL", help_heading = "Machine")]
    #[arg(default_value_if("confidential", "true", confidential::IMAGE))]
    image: String,
    /// SHA-256 of the disk that --image names by its address, as `sha256sum` prints it.
    #[arg(long, value_parser = values::sha256, value_name = "HEX", help_heading = "Machine")]
    image_sha256: Option<String>,
    #[command(flatten, next_help_heading = "Machine")]
    gateway: IpfsArgs,
    /// The machine's name, for commands and as its host name; by default made from the lease's id.
    #[arg(long, value_parser = host_name, value_name = "NAME", help_heading = "Machine")]
    name: Option<String>,
    /// File of at most 16 KiB that the machine runs at its first boot: a script that begins with `#!`, or
    /// cloud-init's `#cloud-config`. Needs an image with cloud-init, such as debian-12.
    #[arg(long, value_name = "FILE", help_heading = "Machine")]
    user_data: Option<PathBuf>,
    /// Environment variable for logins, services and user data; `NAME` alone takes its local
    /// value. May be given several times.
    #[arg(long = "env", value_name = "NAME=VALUE", help_heading = "Machine")]
    env: Vec<String>,
    /// File to write at the first boot, `LOCAL:REMOTE` or `LOCAL:REMOTE:MODE`, for example
    /// `app.conf:/etc/app.conf:0600`. May be given several times; 56 KiB in all.
    #[arg(long = "file", value_name = "LOCAL:REMOTE", help_heading = "Machine")]
    files: Vec<String>,
    /// Volume to mount and back up, for example data:/srv; a new name creates one. May be given several times.
    #[arg(long = "volume", short = 'v', value_name = "NAME:PATH", help_heading = "Machine")]
    volumes: Vec<String>,
    /// Boot the machine, instead of starting it from a memory snapshot of its image. Slower, but it then shares no address space
    /// layout with other machines.
    #[arg(long, help_heading = "Machine")]
    cold_boot: bool,
    /// Private network to join, in which others reach the machine by its name: see `sublet net create`.
    #[arg(long, requires = "name", value_name = "NAME", help_heading = "Machine")]
    net: Option<String>,
    /// Label by which `sublet bill` groups costs, for example team=ml; may be given several times.
    #[arg(long = "label", value_name = "KEY=VALUE", help_heading = "Price and funds")]
    labels: Vec<String>,
    /// Budget for automatic top-ups, for example 5. Whenever the funds run low, the lease is extended by its original length.
    #[arg(long, default_value = "0", value_parser = values::amount)]
    #[arg(value_name = "AMOUNT", help_heading = "Price and funds")]
    auto_top_up: u128,
    /// Migrate the machine when its provider drains the host, for the remaining time and at the same maximum price. After a spot
    /// interruption, a replacement with an empty disk is rented.
    #[arg(long, help_heading = "Behaviour")]
    allow_evacuation: bool,
    /// Refuse resold machines, whose offers have the trait sublet=yes.
    #[arg(long, help_heading = "Machine")]
    no_sublet: bool,
    /// Also take interruptible offers: they are cheaper, and their provider may take the machine back after a notice.
    #[arg(long, help_heading = "Machine")]
    interruptible: bool,
    /// What to do if the machine is unreachable, or its provider gives the lease up.
    #[arg(long, default_value = "end", value_parser = values::on_failure(), value_name = "ACTION", help_heading = "Behaviour")]
    on_failure: OnFailure,
    #[command(flatten)]
    confidential: ConfidentialArgs,
}

impl StartArgs {
    /// The bid for a machine with `image`. Reads and checks the files that the flags name.
    pub(crate) async fn bid(
        &self,
        context: &Context,
        terms: TradeTerms,
        image: String,
    ) -> anyhow::Result<BidRequest> {
        let mut keys = context.node_public_key().await?;
        let mut others = values::public_keys(&self.ssh_key)?;
        others.retain(|key| !keys.contains(key));
        keys.extend(others);
        let mut machine = MachineSpec::new(image, keys);
        machine.name.clone_from(&self.name);
        machine.user_data = self.user_data()?;
        machine.cold_boot = self.cold_boot;
        machine.env = self.env()?;
        machine.files = self.files()?;
        (machine.ports, machine.udp_ports) = values::ports(&self.ports);
        let mut bid = BidRequest::new(terms, machine, self.policy()?);
        bid.net.clone_from(&self.net);
        Ok(bid)
    }

    pub(crate) fn policy(&self) -> anyhow::Result<BidPolicy> {
        let mut policy = BidPolicy::default();
        policy.require = self.require.requirements();
        policy.min_uptime_bps = self.min_uptime;
        policy.min_speed = self.min_speed.unwrap_or(0);
        policy.min_gpu_gib = self.gpu.gpu_memory.unwrap_or(0);
        policy.no_sublet = self.no_sublet;
        policy.interruptible = self.interruptible;
        policy.on_failure = self.on_failure;
        policy.allow_evacuation = self.allow_evacuation;
        policy.top_up_budget = self.auto_top_up;
        policy.labels = self.labels()?;
        policy.key_holders = self.confidential.holders();
        for given in &self.volumes {
            let (name, path) =
                given.split_once(':').with_context(|| format!("--volume {given}: write it as NAME:/PATH"))?;
            let earlier = policy.volumes.insert(name.to_owned(), path.trim_end_matches('/').to_owned());
            ensure!(earlier.is_none(), "--volume names {name} twice: mount it once");
        }
        Ok(policy)
    }

    /// The image as a manifest names it. A content address becomes the gateway's URL, pinned to the bytes that the CID names.
    pub(crate) async fn image(&self) -> anyhow::Result<String> {
        if !content::is_address(&self.image) {
            return self.named_image();
        }
        let sum = format!("{:x}", self.gateway.sha256(&self.image).await?);
        ensure!(
            self.image_sha256.as_ref().is_none_or(|given| *given == sum),
            "{} has the SHA-256 {sum}: correct --image-sha256, or leave it out",
            self.image
        );
        let gateway = self.gateway.gateway()?;
        if reach_of_url(gateway.url()) <= Reach::Host {
            note(
                "warning: providers on other hosts cannot load the disk from your own gateway: name a public one with --ipfs-gateway",
            );
        }
        let address = self.image.parse::<ContentAddress>()?.to_string();
        let image = format!("{}@sha256:{sum}", over_http(&address, Some(gateway.url())).unwrap_or_default());
        check_image(&image).with_context(|| format!("--image {} cannot be booted", self.image))?;
        Ok(image)
    }

    fn named_image(&self) -> anyhow::Result<String> {
        let pin = self.image_sha256.as_ref().map(|sum| format!("@sha256:{sum}")).unwrap_or_default();
        let image = format!("{}{pin}", self.image);
        check_image(&image).with_context(|| format!("--image {} cannot be booted", self.image))?;
        Ok(image)
    }

    /// The labels.
    fn labels(&self) -> anyhow::Result<Labels> {
        let mut all = Labels::new();
        for given in &self.labels {
            let (key, value) = given.split_once('=').unwrap_or((given, ""));
            all.insert(key.to_owned(), value.to_owned());
        }
        check_labels(&all).context("--label cannot be taken")?;
        Ok(all)
    }

    /// The variables, each checked, so that the one at fault is named.
    fn env(&self) -> anyhow::Result<Environment> {
        let mut all = Environment::new();
        for given in &self.env {
            let (name, value) = match given.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => {
                    let missing = || format!("--env {given} has no value, here neither");
                    (given.as_str(), std::env::var(given).with_context(missing)?)
                }
            };
            check_environment(&[(name.to_owned(), value.clone())].into())
                .with_context(|| format!("--env {name} cannot be set"))?;
            all.insert(name.to_owned(), value);
        }
        Ok(all)
    }

    /// The files, read and checked in the same way.
    fn files(&self) -> anyhow::Result<Files> {
        let mut all = Files::new();
        for given in &self.files {
            let (local, remote, mode) = places(given)
                .with_context(|| format!("--file {given}: write it as LOCAL:REMOTE or LOCAL:REMOTE:MODE"))?;
            let (bytes, own_mode) = read(local, MAX_MANIFEST_CONTENT_BYTES)
                .with_context(|| format!("cannot read {}", local.display()))?;
            ensure!(
                bytes.len() <= MAX_MANIFEST_CONTENT_BYTES,
                "{} has more than {MAX_MANIFEST_CONTENT_BYTES} bytes: copy it with `sublet cp` once the machine runs",
                local.display()
            );
            let file = MachineFile { content: bytes.into(), mode: mode.unwrap_or(own_mode) };
            check_files(&[(remote.to_owned(), file.clone())].into())
                .with_context(|| format!("--file {given} has no place"))?;
            all.insert(remote.to_owned(), file);
        }
        Ok(all)
    }

    /// The content of the file, checked.
    fn user_data(&self) -> anyhow::Result<Option<String>> {
        let Some(path) = &self.user_data else { return Ok(None) };
        let in_file = || format!("the user data in {}", path.display());
        let text = text_file::read(path, MAX_USER_DATA_BYTES)
            .with_context(|| format!("cannot read {}", in_file()))?;
        let text = user_data::check(&text).with_context(in_file)?;
        if let Some(doubt) = user_data::doubt(&text) {
            note!("warning: {doubt}");
        }
        Ok(Some(text))
    }
}

/// A file's bytes, one more than `most` of them at most, and who may read it here.
fn read(path: &Path, most: usize) -> io::Result<(Vec<u8>, u16)> {
    let file = File::open(path)?;
    let mode = file.metadata()?.mode() & 0o777;
    let mut bytes = Vec::new();
    file.take((most as u64).saturating_add(1)).read_to_end(&mut bytes)?;
    Ok((bytes, u16::try_from(mode).unwrap_or(0o600)))
}

/// `LOCAL:REMOTE[:MODE]`. The remote path has no colon, the local one may.
fn places(given: &str) -> Option<(&Path, &str, Option<u16>)> {
    let (rest, last) = given.rsplit_once(':')?;
    let (local, remote, mode) = if last.starts_with('/') {
        (rest, last, None)
    } else {
        let (local, remote) = rest.rsplit_once(':')?;
        (local, remote, Some(u16::from_str_radix(last, 8).ok()?))
    };
    (!local.is_empty()).then_some((Path::new(local), remote, mode))
}

fn host_name(text: &str) -> anyhow::Result<String> {
    Ok(check_host_name(text).map(|()| text.to_owned())?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn args() -> StartArgs {
        let command = <StartArgs as clap::Args>::augment_args(clap::Command::new("rent"));
        clap::FromArgMatches::from_arg_matches(&command.get_matches_from(["rent", "--image", "debian-12"]))
            .unwrap()
    }

    #[test]
    fn a_disk_of_ones_own_needs_its_checksum() {
        let sum = "0f".repeat(32);
        let image = |image: &str, sum: Option<&str>| {
            let (image, image_sha256) = (image.to_owned(), sum.map(str::to_owned));
            StartArgs { image, image_sha256, ..args() }.named_image().map_err(|error| format!("{error:#}"))
        };
        assert_eq!(image("debian-12", None).unwrap(), "debian-12");
        let own = format!("https://example.org/a.qcow2@sha256:{sum}");
        assert_eq!(image("https://example.org/a.qcow2", Some(&sum)).unwrap(), own);
        assert_eq!(image(&own, None).unwrap(), own);
        assert!(image("https://example.org/a.qcow2", None).unwrap_err().contains("sha256sum"));
    }

    fn user_data(bytes: &[u8]) -> anyhow::Result<String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("start");
        std::fs::write(&path, bytes).unwrap();
        let args = StartArgs { user_data: Some(path), ..args() };
        args.user_data().map(Option::unwrap)
    }

    #[test]
    fn user_data_that_would_do_nothing_is_refused() {
        assert_eq!(user_data(b"#!/bin/sh\r\necho hi\r\n").unwrap(), "#!/bin/sh\necho hi\n");
        assert_eq!(user_data(b"\xef\xbb\xbf#!/bin/sh\n").unwrap(), "#!/bin/sh\n");
        user_data(b"#cloud-config\npackages: [git]\n").unwrap();
        user_data(b"#cloud-config\npackages: [git\n").expect("a warning only: parsers differ");
        let refused: [(&[u8], &str); 4] = [
            (b"echo hi\n", "first line has to begin with #!"),
            (b"", "first line"),
            (b"#!\xff", "is not text"),
            (&[b'#'; MAX_USER_DATA_BYTES + 1], "more than 16384 bytes"),
        ];
        for (bytes, reason) in refused {
            let said = format!("{:#}", user_data(bytes).unwrap_err());
            assert!(said.contains(reason), "{said}");
        }
        assert!(host_name("-x").unwrap_err().to_string().contains("web1"));
    }

    #[test]
    fn variables_come_from_here_or_from_the_line() {
        let env = |given: &[&str]| {
            StartArgs { env: given.iter().map(|s| (*s).to_owned()).collect(), ..args() }.env()
        };
        let all = env(&["A=1=2", "B=", "A=3", "CARGO_MANIFEST_DIR"]).unwrap();
        assert_eq!((all["A"].as_str(), all["B"].as_str(), all.len()), ("3", "", 3));
        assert_eq!(all["CARGO_MANIFEST_DIR"], env!("CARGO_MANIFEST_DIR"));
        for (wrong, reason) in
            [("NOT_SET_ANYWHERE", "has no value"), ("A-B=1", "cannot be set"), ("A=1\n2", "cannot be set")]
        {
            assert!(env(&[wrong]).unwrap_err().to_string().contains(reason), "{wrong}");
        }
    }

    #[test]
    fn a_file_keeps_its_mode_unless_another_is_given() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a:b");
        std::fs::write(&path, b"\xff\0").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o750)).unwrap();
        let files = |rest: &str| {
            let given = format!("{}{rest}", path.display());
            StartArgs { files: vec![given], ..args() }.files().map_err(|error| format!("{error:#}"))
        };
        let file = files(":/etc/a").unwrap().remove("/etc/a").unwrap();
        assert_eq!((&file.content[..], file.mode), (&b"\xff\0"[..], 0o750));
        assert_eq!(files(":/etc/a:0600").unwrap()["/etc/a"].mode, 0o600);
        for (wrong, reason) in [
            ("", "LOCAL:REMOTE"),
            (":/etc/a:rw", "LOCAL:REMOTE:MODE"),
            (":/etc/../a", "no plain absolute path"),
            ("c:/etc/a", "cannot read"),
        ] {
            let said = files(wrong).unwrap_err();
            assert!(said.contains(reason), "{said}");
        }
    }
}
