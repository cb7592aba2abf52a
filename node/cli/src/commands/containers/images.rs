//! How each image gets to the machine: it is pulled there, or sent from this host.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use serde::Deserialize;
use serde_json::json;
use sublet_infra::container::Reference;

use super::{
    bundle::Bundle,
    docker,
    docker_config::{self, DockerConfig, Login},
    registry::{LookupError, Repository},
};
use crate::{errors::Refused, output::note};

/// What the machine pulls.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Pulls {
    pub(super) any: bool,
    /// Compressed, as far as the registries have told.
    pub(super) bytes: u64,
}

/// What `docker image inspect` tells.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LocalImage {
    os: String,
    architecture: String,
    repo_digests: Option<Vec<String>>,
}

impl LocalImage {
    /// `None` also on a host without Docker.
    fn find(name: &str) -> Option<Self> {
        let json = docker::output(docker::program("docker").args(["image", "inspect", name]), "").ok()?;
        serde_json::from_slice::<Vec<Self>>(&json).ok()?.pop()
    }

    fn is_from(&self, repository: &Reference) -> bool {
        let mut origins = self.repo_digests.iter().flatten().flat_map(|digest| Reference::parse(digest));
        origins.any(|origin| origin.has_repository_of(repository))
    }
}

/// Collects what the machine needs to get its images.
pub(super) struct Images<'a> {
    platform: &'a str,
    send_all: bool,
    config: DockerConfig,
    pulls: Pulls,
    sent: Vec<String>,
    /// The registries that are pulled from, with the login if they need one.
    registries: BTreeMap<String, Option<Login>>,
}

impl<'a> Images<'a> {
    pub(super) fn new(platform: &'a str, send_all: bool) -> Self {
        let (config, pulls) = (DockerConfig::of_user(), Pulls::default());
        Self { platform, send_all, config, pulls, sent: Vec::new(), registries: BTreeMap::new() }
    }

    /// Checks the images, and adds local ones and the registries' logins to the bundle.
    pub(super) async fn provide(
        mut self,
        names: &BTreeSet<String>,
        bundle: &mut Bundle,
    ) -> anyhow::Result<Pulls> {
        for name in names {
            self.add(name).await?;
        }
        let mut logins = BTreeMap::new();
        for (registry, login) in &self.registries {
            let authorities = self.config.authorities(registry);
            if !authorities.is_empty() {
                bundle.add_bytes(&format!("certs.d/{registry}/ca.crt"), &authorities, 0o644)?;
            }
            if let Some(login) = login {
                bundle.disclose(format!("your login for {registry}"));
                logins.insert(docker_config::server(registry), login);
            }
        }
        bundle.add_bytes("docker/config.json", json!({ "auths": logins }).to_string().as_bytes(), 0o600)?;
        if !self.sent.is_empty() {
            note(format_args!("saving {}…", self.sent.join(", ")));
            let saved =
                bundle.add_output("images.tar", docker::program("docker").arg("save").args(&self.sent));
            saved.context("cannot save the images")?;
            self.sent.iter().for_each(|name| bundle.disclose(format!("the image {name}")));
        }
        Ok(self.pulls)
    }

    async fn add(&mut self, name: &str) -> anyhow::Result<()> {
        let image = Reference::parse(name).map_err(|error| Refused(error.to_string()))?;
        let local = LocalImage::find(name);
        let refusal =
            |why: &dyn std::fmt::Display| Refused(format!("cannot use the image {name}: {why}")).into();
        let is_only_here =
            image.is_on_this_host() || local.as_ref().is_some_and(|local| !local.is_from(&image));
        if !(self.send_all || is_only_here) {
            match self.look_up(&image).await {
                Ok(bytes) => self.pulls.bytes = self.pulls.bytes.saturating_add(bytes),
                Err(LookupError::Inconclusive(why)) => {
                    note(format_args!("warning: cannot check {name}: {why:#}"))
                }
                Err(LookupError::Missing | LookupError::Denied(_)) if local.is_some() => {
                    return self.send(name, local).map_err(|why| refusal(&why));
                }
                Err(why) => return Err(refusal(&why)),
            }
            self.pulls.any = true;
            return Ok(());
        }
        self.send(name, local).map_err(|why| refusal(&why))
    }

    fn send(&mut self, name: &str, local: Option<LocalImage>) -> anyhow::Result<()> {
        let local = local
            .with_context(|| format!("it is to be sent from this host: run `docker pull {name}` first"))?;
        let found = format!("{}/{}", local.os, local.architecture);
        anyhow::ensure!(
            found == self.platform,
            LookupError::Platform { found, wanted: self.platform.to_owned() }
        );
        self.sent.push(name.to_owned());
        Ok(())
    }

    /// Tries without a login first, so that none is sent for a public image.
    async fn look_up(&mut self, image: &Reference) -> Result<u64, LookupError> {
        let authorities = self.config.authorities(&image.registry);
        let mut size = Repository::new(image, None, &authorities)?.size(self.platform).await;
        let mut login = None;
        if matches!(size, Err(LookupError::Missing | LookupError::Denied(_) | LookupError::Inconclusive(_))) {
            login = self.config.login(&image.registry).unwrap_or_else(|error| {
                note(format_args!("warning: no login for {}: {error:#}", image.registry));
                None
            });
        }
        if login.is_some() {
            size = Repository::new(image, login.as_ref(), &authorities)?.size(self.platform).await;
        }
        if matches!(size, Ok(_) | Err(LookupError::Inconclusive(_))) {
            let known = self.registries.entry(image.registry.clone()).or_default();
            *known = known.take().or(login);
        }
        size
    }
}
