//! Asks a registry about an image before a machine is rented for it (OCI Distribution Specification, "Pull").

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::Context as _;
use reqwest::{Certificate, Client, Response, StatusCode, Url, header};
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use sublet_infra::container::{DOCKER_HUB, Reference};

use super::docker_config::Login;

const ACCEPTED: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
const REQUEST_LIMIT: Duration = Duration::from_secs(15);
/// The size of a manifest that the specification asks clients to accept.
const MAX_ANSWER_BYTES: usize = 4 << 20;

/// Why an image was not found.
#[derive(Debug, thiserror::Error)]
pub(super) enum LookupError {
    #[error("the registry has no such image: check its name and tag")]
    Missing,
    #[error(
        "the registry refused the login, or has no such image: check the name, and run `docker login {0}`"
    )]
    Denied(String),
    #[error("it is built for {found}, not for {wanted}: build it with `--platform {wanted}`")]
    Platform { found: String, wanted: String },
    /// The machine may still be able to pull it.
    #[error("{0:#}")]
    Inconclusive(#[from] anyhow::Error),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    manifests: Vec<Descriptor>,
    config: Descriptor,
    layers: Vec<Descriptor>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Descriptor {
    digest: String,
    size: u64,
    platform: Platform,
}

/// An image's configuration.
#[derive(Deserialize)]
struct Configuration {
    #[serde(flatten)]
    platform: Platform,
    config: Option<Defaults>,
}

/// What an image's containers start with.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Defaults {
    volumes: Option<BTreeMap<String, IgnoredAny>>,
}

impl Defaults {
    /// The folders that it declares as `VOLUME`.
    pub(super) fn volumes(&self) -> BTreeSet<String> {
        self.volumes.iter().flat_map(BTreeMap::keys).map(|path| sublet_market::text::clean(path)).collect()
    }
}

/// An image in a registry.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// Compressed.
    pub(super) bytes: u64,
    /// Of what its tag names, if the registry says so.
    pub(super) digest: Option<String>,
    /// The digest of its configuration.
    pub(super) id: String,
    pub(super) volumes: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Platform {
    os: String,
    architecture: String,
}

impl Platform {
    fn name(&self) -> String {
        format!("{}/{}", self.os, self.architecture)
    }
}

#[derive(Deserialize)]
struct Token {
    token: Option<String>,
    access_token: Option<String>,
}

/// One image's repository, as one user sees it.
pub(super) struct Repository<'a> {
    http: Client,
    image: &'a Reference,
    login: Option<&'a Login>,
    authorization: Option<String>,
}

impl<'a> Repository<'a> {
    /// `authorities` are trusted beside the system's, in PEM.
    pub(super) fn new(
        image: &'a Reference,
        login: Option<&'a Login>,
        authorities: &[u8],
    ) -> anyhow::Result<Self> {
        let http = Client::builder().timeout(REQUEST_LIMIT).https_only(true);
        let http = http.tls_certs_merge(Certificate::from_pem_bundle(authorities)?).build()?;
        Ok(Self { http, image, login, authorization: None })
    }

    /// The image for a platform such as `linux/amd64`.
    pub(super) async fn find(&mut self, platform: &str) -> Result<Found, LookupError> {
        let other = |found: String| LookupError::Platform { found, wanted: platform.to_owned() };
        let answer = self.request(&format!("manifests/{}", self.image.version)).await?;
        let digest =
            answer.headers().get("docker-content-digest").and_then(|it| Some(it.to_str().ok()?.to_owned()));
        let mut manifest: Manifest = self.read(answer).await?;
        if !manifest.manifests.is_empty() {
            let names: Vec<String> = manifest.manifests.iter().map(|one| one.platform.name()).collect();
            let found =
                names.iter().position(|name| name == platform).ok_or_else(|| other(names.join(", ")))?;
            manifest = self.get(&format!("manifests/{}", manifest.manifests[found].digest)).await?;
        }
        let configuration: Configuration = self.get(&format!("blobs/{}", manifest.config.digest)).await?;
        if configuration.platform.name() != platform {
            return Err(other(configuration.platform.name()));
        }
        let bytes = manifest.layers.iter().fold(0, |sum: u64, layer| sum.saturating_add(layer.size));
        Ok(Found {
            bytes,
            digest,
            id: manifest.config.digest,
            volumes: configuration.config.unwrap_or_default().volumes(),
        })
    }

    /// Whether the repository is known to have an image with this digest, under any tag.
    pub(super) async fn has(&mut self, digest: &str) -> bool {
        self.get::<IgnoredAny>(&format!("manifests/{digest}")).await.is_ok()
    }

    async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, LookupError> {
        let answer = self.request(path).await?;
        self.read(answer).await
    }

    async fn request(&mut self, path: &str) -> Result<Response, LookupError> {
        let Reference { registry, repository, .. } = self.image;
        let host = if registry == DOCKER_HUB { "registry-1.docker.io" } else { registry };
        let url = format!("https://{host}/v2/{repository}/{path}");
        let mut answer = self.send(&url, self.authorization.as_deref()).await?;
        if answer.status() == StatusCode::UNAUTHORIZED {
            let challenge =
                answer.headers().get(header::WWW_AUTHENTICATE).and_then(|value| value.to_str().ok());
            self.authorization = self.authorize(challenge.unwrap_or_default()).await?;
            answer = self.send(&url, self.authorization.as_deref()).await?;
        }
        Ok(answer)
    }

    /// The `Authorization` that answers a `WWW-Authenticate`.
    async fn authorize(&self, challenge: &str) -> Result<Option<String>, LookupError> {
        if self.login.is_some_and(|login| !login.identitytoken.is_empty()) {
            return Err(anyhow::anyhow!("its login is an identity token, which only Docker can use").into());
        }
        let basic = self.login.map(|login| format!("Basic {}", login.auth));
        let Some(parameters) = bearer_parameters(challenge) else { return Ok(basic) };
        let realm = parameters.get("realm").and_then(|realm| Url::parse(realm).ok());
        let mut url = realm.context("the registry names no token service")?;
        url.query_pairs_mut()
            .append_pair("scope", &format!("repository:{}:pull", self.image.repository))
            .extend_pairs(parameters.get_key_value("service"));
        let token: Token = self.read(self.send(url.as_str(), basic.as_deref()).await?).await?;
        Ok(token.token.or(token.access_token).map(|token| format!("Bearer {token}")))
    }

    async fn send(&self, url: &str, authorization: Option<&str>) -> anyhow::Result<Response> {
        let mut request = self.http.get(url).header(header::ACCEPT, ACCEPTED);
        if let Some(authorization) = authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        Ok(request.send().await?)
    }

    async fn read<T: DeserializeOwned>(&self, answer: Response) -> Result<T, LookupError> {
        match answer.status() {
            StatusCode::NOT_FOUND => Err(LookupError::Missing),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Err(LookupError::Denied(self.image.registry.clone()))
            }
            _ => Ok(json(answer).await?),
        }
    }
}

async fn json<T: DeserializeOwned>(answer: Response) -> anyhow::Result<T> {
    let (mut answer, mut body) = (answer.error_for_status()?, Vec::new());
    while let Some(chunk) = answer.chunk().await? {
        body.extend(chunk);
        anyhow::ensure!(body.len() <= MAX_ANSWER_BYTES, "the registry's answer is too large");
    }
    serde_json::from_slice(&body).context("the registry's answer is invalid")
}

/// The quoted parameters of `Bearer realm="…",service="…"`.
fn bearer_parameters(challenge: &str) -> Option<BTreeMap<&str, &str>> {
    let (_, rest) = challenge.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))?;
    let parts: Vec<&str> = rest.split('"').collect();
    Some(parts.as_chunks().0.iter().map(|[key, value]| (key.trim_matches([',', ' ', '=']), *value)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_in_quotes_separates_no_parameters() {
        let found = bearer_parameters(
            r#"Bearer scope="repository:a:pull,push", realm="https://r/token",service="r""#,
        );
        let expected = [("realm", "https://r/token"), ("scope", "repository:a:pull,push"), ("service", "r")];
        assert_eq!(found, Some(expected.into()));
        assert_eq!(bearer_parameters(r#"Basic realm="r""#), None);
    }
}
