//! How each image gets to the machine: it is pulled there, or sent from this host.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sublet_base::tar_index::TarIndex;
use sublet_infra::container::Reference;

use super::{
    bundle::Bundle,
    docker,
    docker_config::{self, DockerConfig, Login},
    registry::{Defaults, Found, LookupError, Repository},
    saved_images::SavedImages,
    transfer::IMAGES_FILE,
};
use crate::{errors::Refused, output::note};

/// The registry logins in a bundle.
pub(super) const LOGINS_FILE: &str = "docker/config.json";

/// What the machine pulls.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Pulls {
    pub(super) any: bool,
    /// Compressed, as far as the registries have told.
    pub(super) bytes: u64,
}

impl Pulls {
    fn add(&mut self, bytes: u64) {
        self.any = true;
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// What tells an image's content from another's.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct ImageIdentity {
    pub(super) name: String,
    /// The digest of its configuration. For an image from Docker's containerd store, it is that of its manifest.
    pub(super) id: String,
    /// The digest by which it is pulled; none if it is sent from this host.
    pub(super) digest: Option<String>,
}

impl ImageIdentity {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.id == other.id
            || self.digest.as_ref() == Some(&other.id)
            || other.digest.as_ref() == Some(&self.id)
    }

    /// The name by which a machine gets exactly this image.
    pub(super) fn pinned(&self) -> String {
        match &self.digest {
            Some(digest) if !self.name.contains('@') => format!("{}@{digest}", self.name),
            _ => self.name.clone(),
        }
    }
}

/// How the images get to the machine.
#[derive(Debug, Default)]
pub(super) struct Provided {
    pub(super) pulls: Pulls,
    pub(super) sent: BTreeSet<String>,
    /// The folders that each declares as `VOLUME`.
    pub(super) volumes: BTreeMap<String, BTreeSet<String>>,
    /// Of those that are sent, or whose registry has told.
    pub(super) identities: Vec<ImageIdentity>,
}

/// The images of the services that an update leaves as they are.
#[derive(Default)]
pub(super) struct KeptImages {
    /// For each image that one of them runs, such a service.
    pub(super) users: BTreeMap<String, String>,
    pub(super) pulled: BTreeSet<String>,
    /// For the pulled images, by their key in `auths`.
    pub(super) logins: BTreeMap<String, Login>,
    pub(super) sent: BTreeSet<String>,
    /// It has those that were sent, if there are any.
    pub(super) saved: Option<SavedImages>,
}

impl KeptImages {
    /// The refusal of an update that changes the image of another service. A machine has only one image of each name.
    pub(super) fn conflict(service: &str, image: &str) -> Refused {
        Refused(format!(
            "{service} uses the image {image}, which this update changes, so it cannot stay as it is: name it too"
        ))
    }

    /// The images that were sent and those in `new`, as one archive.
    fn join(&mut self, new: Option<File>, bundle: &Bundle) -> anyhow::Result<Option<File>> {
        let Some(old) = &mut self.saved else { return Ok(new) };
        let new = new.map(|file| SavedImages::read(TarIndex::of(file)?)).transpose()?;
        if let Some(new) = &new {
            let differs = |image: &str| old.id(image).zip(new.id(image)).is_some_and(|(old, new)| old != new);
            if let Some((image, service)) = self.users.iter().find(|(image, _)| differs(image)) {
                return Err(Self::conflict(service, image).into());
            }
            self.sent.retain(|image| new.id(image).is_none());
        }
        old.retain(&self.sent);
        let file = bundle.temporary_file()?;
        let parts: Vec<&SavedImages> = new.iter().chain([&*old]).collect();
        SavedImages::join(&parts, &file).context("cannot join the images: run `up` without service names")?;
        Ok(Some(file))
    }
}

/// What `docker image inspect` tells.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LocalImage {
    #[serde(default)]
    id: String,
    os: String,
    architecture: String,
    repo_digests: Option<Vec<String>>,
    config: Option<Defaults>,
}

impl LocalImage {
    /// `None` also on a host without Docker.
    fn find(name: &str) -> Option<Self> {
        let json = docker::output(docker::program("docker").args(["image", "inspect", name]), "").ok()?;
        serde_json::from_slice::<Vec<Self>>(&json).ok()?.pop()
    }

    /// Its digests in a repository. Docker's containerd store also gives one to an image that was never pushed.
    fn digests_in(&self, repository: &Reference) -> Vec<String> {
        let origins = self.repo_digests.iter().flatten().flat_map(|digest| Reference::parse(digest));
        origins.filter(|origin| origin.has_repository_of(repository)).map(|origin| origin.version).collect()
    }

    fn platform(&self) -> String {
        format!("{}/{}", self.os, self.architecture)
    }
}

/// How the registry's image stands to the one of that name on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Local {
    AbsentOrEqual,
    /// The registry has this host's too, but the tag names another now.
    OtherVersion,
    /// It was built or changed here.
    Unpublished,
}

/// Collects what the machine needs to get its images.
pub(super) struct Images<'a> {
    platform: &'a str,
    send_all: bool,
    /// Whether an image that is to be sent is pulled on this host if it lacks it.
    pub(super) pulls_here: bool,
    /// Whether public images are pulled with the user's login too.
    pub(super) send_logins: bool,
    /// Whether the registry's image is wanted although this host has another.
    pub(super) prefers_registry: bool,
    pub(super) kept: KeptImages,
    config: DockerConfig,
    provided: Provided,
    /// The registries that are pulled from, with the login if they need one.
    registries: BTreeMap<String, Option<Login>>,
}

impl<'a> Images<'a> {
    pub(super) fn new(platform: &'a str, send_all: bool) -> Self {
        Self {
            platform,
            send_all,
            pulls_here: false,
            send_logins: false,
            prefers_registry: false,
            kept: KeptImages::default(),
            config: DockerConfig::of_user(),
            provided: Provided::default(),
            registries: BTreeMap::new(),
        }
    }

    /// Checks the images, and adds local ones and the registries' logins to the bundle.
    pub(super) async fn provide(
        mut self,
        names: &BTreeSet<String>,
        bundle: &mut Bundle,
    ) -> anyhow::Result<Provided> {
        for name in names {
            let image = Reference::parse(name).map_err(|error| Refused(error.to_string()))?;
            let added = Box::pin(self.add(name, &image)).await;
            added.map_err(|why| Refused(format!("cannot use the image {name}: {why}")))?;
        }
        for image in self.kept.pulled.difference(names).filter_map(|name| Reference::parse(name).ok()) {
            // Its size only helps to choose a disk, and the machine may reach a registry that this host does not.
            let (found, _) = Box::pin(self.look_up(&image, &[])).await;
            self.provided.pulls.add(found.map_or(0, |(found, _)| found.bytes));
        }
        let mut logins = std::mem::take(&mut self.kept.logins);
        for (registry, login) in &self.registries {
            let authorities = self.config.authorities(registry);
            if !authorities.is_empty() {
                bundle.add_bytes(&format!("certs.d/{registry}/ca.crt"), &authorities, 0o644)?;
            }
            if let Some(login) = login {
                bundle.disclose(format!("your login for {registry}"));
                logins.insert(docker_config::server(registry).to_owned(), login.clone());
            }
        }
        bundle.add_bytes(LOGINS_FILE, json!({ "auths": logins }).to_string().as_bytes(), 0o600)?;
        let sent: Vec<&str> = self.provided.sent.iter().map(String::as_str).collect();
        let mut saved = None;
        if !sent.is_empty() {
            note!("saving {}…", sent.join(", "));
            let file = bundle.output_of(docker::program("docker").arg("save").args(&sent));
            saved = Some(file.context("cannot save the images")?);
            sent.iter().for_each(|name| bundle.disclose(format!("the image {name}")));
        }
        if let Some(file) = self.kept.join(saved, bundle)? {
            bundle.add_file(IMAGES_FILE, &file)?;
        }
        Ok(self.provided)
    }

    /// The machine runs the image that `docker run` would run here, or the user is told that it does not.
    async fn add(&mut self, name: &str, image: &Reference) -> anyhow::Result<()> {
        let local = LocalImage::find(name);
        if self.send_all || image.is_on_this_host() {
            return self.send(name, local);
        }
        let local = local.filter(|_| !self.prefers_registry);
        let digests = local.as_ref().map(|local| local.digests_in(image));
        if digests.as_ref().is_some_and(Vec::is_empty) {
            return self.send(name, local);
        }
        let fits = local.as_ref().is_some_and(|local| local.platform() == self.platform);
        let (looked_up, login) = self.look_up(image, &digests.unwrap_or_default()).await;
        let found = match looked_up {
            Ok((_, Local::Unpublished)) => return self.send(name, local),
            Ok((found, standing)) => {
                if standing == Local::OtherVersion {
                    note!(
                        "note: the machine pulls the registry's {name}, which is not the one in your Docker; --send-images sends yours"
                    );
                }
                found
            }
            Err(_) if fits => return self.send(name, local),
            Err(LookupError::Inconclusive(why)) => {
                note!("warning: cannot check {name}: {why:#}");
                Found::default()
            }
            Err(LookupError::Missing | LookupError::Denied(_)) if local.is_some() => {
                return self.send(name, local);
            }
            Err(why) => return Err(why.into()),
        };
        let known = self.registries.entry(image.registry.clone()).or_default();
        *known = known.take().or(login);
        self.provided.pulls.add(found.bytes);
        if found.digest.is_some() {
            self.provided.identities.push(ImageIdentity {
                name: name.to_owned(),
                id: found.id,
                digest: found.digest,
            });
        }
        self.provided.volumes.insert(name.to_owned(), found.volumes);
        Ok(())
    }

    fn send(&mut self, name: &str, mut local: Option<LocalImage>) -> anyhow::Result<()> {
        if local.is_none() && self.pulls_here {
            note!("pulling {name}…");
            docker::output(docker::program("docker").args(["pull", "--platform", self.platform, name]), "")?;
            local = LocalImage::find(name);
        }
        let local = local
            .with_context(|| format!("it is to be sent from this host: run `docker pull {name}` first"))?;
        anyhow::ensure!(
            local.platform() == self.platform,
            LookupError::Platform { found: local.platform(), wanted: self.platform.to_owned() }
        );
        self.provided.sent.insert(name.to_owned());
        self.provided.identities.push(ImageIdentity { name: name.to_owned(), id: local.id, digest: None });
        self.provided.volumes.insert(name.to_owned(), local.config.unwrap_or_default().volumes());
        Ok(())
    }

    /// Also returns the login that the machine needs. It tries without one first, so that none is sent for a public image.
    async fn look_up(
        &self,
        image: &Reference,
        digests: &[String],
    ) -> (Result<(Found, Local), LookupError>, Option<Login>) {
        let anonymous = self.compare(image, None, digests).await;
        if !self.send_logins && matches!(anonymous, Ok(_) | Err(LookupError::Platform { .. })) {
            return (anonymous, None);
        }
        let login = self.config.login(&image.registry).unwrap_or_else(|error| {
            note!("warning: no login for {}: {error:#}", image.registry);
            None
        });
        match &login {
            Some(own) => (self.compare(image, Some(own), digests).await, login),
            None => (anonymous, None),
        }
    }

    /// `digests` are those of this host's image.
    async fn compare(
        &self,
        image: &Reference,
        login: Option<&Login>,
        digests: &[String],
    ) -> Result<(Found, Local), LookupError> {
        let mut repository = Repository::new(image, login, &self.config.authorities(&image.registry))?;
        let found = repository.find(self.platform).await?;
        if digests.is_empty() || found.digest.as_ref().is_some_and(|digest| digests.contains(digest)) {
            return Ok((found, Local::AbsentOrEqual));
        }
        for digest in digests {
            if repository.has(digest).await {
                return Ok((found, Local::OtherVersion));
            }
        }
        Ok((found, Local::Unpublished))
    }
}

/// The registry has refused the machine's pull, because others at its address have pulled too much.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct PullLimited(pub(super) String);

/// Whether a start has failed at a registry's limit, and this host's Docker can send the images instead.
pub(super) fn can_send_instead(start: &anyhow::Result<()>) -> bool {
    let can = start.as_ref().is_err_and(anyhow::Error::is::<PullLimited>)
        && docker::output(docker::program("docker").arg("version"), "").is_ok();
    if can {
        note("the registry limits pulls from the provider's address, so the images are sent from this host");
    }
    can
}
