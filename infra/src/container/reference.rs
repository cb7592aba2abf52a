//! The parts of a container image's name.

use std::net::IpAddr;

use super::ContainerError;

/// The registry of a name without one.
pub const DOCKER_HUB: &str = "docker.io";

/// `[REGISTRY/]REPOSITORY[:TAG][@DIGEST]`, with Docker's defaults.
#[derive(Debug, PartialEq, Eq)]
pub struct Reference {
    /// A host, perhaps with a port.
    pub registry: String,
    /// The path in the registry.
    pub repository: String,
    /// The digest, or else the tag.
    pub version: String,
}

impl Reference {
    /// Reads an image's name.
    ///
    /// # Errors
    /// [`ContainerError::Image`]
    pub fn parse(text: &str) -> Result<Self, ContainerError> {
        let (named, digest) =
            text.split_once('@').map_or((text, None), |(named, digest)| (named, Some(digest)));
        let (name, tag) =
            named.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((named, "latest"));
        let is_host = |first: &str| first.contains(['.', ':']) || first == "localhost";
        let (registry, path) =
            name.split_once('/').filter(|(first, _)| is_host(first)).unwrap_or((DOCKER_HUB, name));
        let registry = if registry == "index.docker.io" { DOCKER_HUB } else { registry };
        let version = digest.unwrap_or(tag);
        let is_word = |word: &str| {
            word.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
                && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        };
        let is_lowercase = !path.contains(|c: char| c.is_ascii_uppercase() || c == ':');
        if !(is_lowercase && path.split('/').chain([registry, version]).all(is_word)) {
            return Err(ContainerError::Image(text.to_owned()));
        }
        let library = if registry == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        Ok(Self {
            registry: registry.into(),
            repository: format!("{library}{path}"),
            version: version.into(),
        })
    }

    /// Whether the registry is on this host, where no rented machine reaches it.
    #[must_use]
    pub fn is_on_this_host(&self) -> bool {
        let host = self.registry.split(':').next().unwrap_or_default();
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    }

    /// Whether the two differ in their version at most.
    #[must_use]
    pub fn has_repository_of(&self, other: &Self) -> bool {
        (&self.registry, &self.repository) == (&other.registry, &other.repository)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_get_dockers_defaults() {
        for (text, expected) in [
            ("nginx", "docker.io library/nginx latest"),
            ("index.docker.io/nginx:1.27", "docker.io library/nginx 1.27"),
            ("team/web:V1", "docker.io team/web V1"),
            ("registry.example:5000/web", "registry.example:5000 web latest"),
            ("localhost/a/b:1@sha256:0f", "localhost a/b sha256:0f"),
        ] {
            let Reference { registry, repository, version } = Reference::parse(text).unwrap();
            assert_eq!(format!("{registry} {repository} {version}"), expected);
        }
        for wrong in
            ["", "Nginx", "-x", "a b", "a:", "a//b", "../a", "r.example/../a", "https://r.example/a", "a?x"]
        {
            assert!(Reference::parse(wrong).unwrap_err().to_string().contains("nginx:1.27"), "{wrong}");
        }
    }
}
