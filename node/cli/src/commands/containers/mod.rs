//! Containers: `sublet run`, `compose`, `container`, `job`, `function`, `model`, `sandbox` and `docker-context`.
//! See docs/design/hosting.md.

mod addresses;
mod attach;
mod builds;
mod bundle;
mod compose;
mod compose_files;
mod configs;
mod docker;
mod docker_config;
mod docker_context;
mod dockerfile;
mod dockerignore;
pub(super) mod function;
mod gateways;
mod images;
mod job;
mod kept_machine;
mod kept_services;
mod launch;
mod manage;
mod model;
mod model_text;
mod one_off;
mod overview;
mod pool;
mod private_network;
mod progress;
mod project;
mod quoting;
mod registry;
mod releases;
mod remote;
mod run;
mod sandbox;
mod saved_images;
mod selection;
mod terms;
pub(super) mod transfer;
mod update;
mod variables;
mod volumes;

use alloy_primitives::{hex, keccak256};
use clap::Subcommand;
use sublet_infra::{container::check_name, model::MAX_NAME_BYTES};

pub(crate) use self::{
    job::fetch_results,
    pool::funds::missing as missing_funds,
    transfer::{is_cut, persist, progress_bar},
};
use crate::context::Context;

/// Hexadecimal digits that tell shortened names apart.
const HASH_DIGITS: usize = 5;

#[derive(Debug, Subcommand)]
pub(crate) enum Containers {
    /// Run a container image on a rented machine, as `docker run` does. The lease ends with the container.
    Run(Box<run::Run>),
    /// Run a Compose project on a rented machine.
    Compose(Box<compose::Compose>),
    /// List, inspect and end what `run` and `compose` have started.
    #[command(subcommand)]
    Container(manage::Manage),
    /// List the releases of a container or Compose project.
    Releases(releases::Releases),
    /// Return a container or Compose project to an earlier release, without building anything.
    Rollback(releases::Rollback),
    /// Batch jobs: many tasks on a pool of machines, within a budget.
    #[command(subcommand)]
    Job(job::Job),
    /// Functions: web servers that scale from zero by their requests.
    #[command(subcommand)]
    Function(function::Function),
    /// Models: a language model behind OpenAI's API.
    #[command(subcommand)]
    Model(model::Model),
    /// Sandboxes: containers for agents that start in a fraction of a second, behind E2B's API.
    #[command(subcommand)]
    Sandbox(sandbox::Sandbox),
    /// Let your own `docker` work on a rented machine.
    DockerContext(docker_context::DockerContext),
}

impl Containers {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Run(command) => command.run(context).await,
            Self::Compose(command) => command.run(context).await,
            Self::Container(command) => command.run(context).await,
            Self::Releases(command) => command.run(context).await,
            Self::Rollback(command) => command.run(context).await,
            Self::Job(command) => Box::pin(command.run(context)).await,
            Self::Function(command) => Box::pin(command.run(context)).await,
            Self::Model(command) => Box::pin(command.run(context)).await,
            Self::Sandbox(command) => Box::pin(command.run(context)).await,
            Self::DockerContext(command) => command.run(context).await,
        }
    }
}

/// The name of a container or project as a deployment can have it. One that does not fit is shortened and gets a hash.
pub(super) fn workload_name(given: &str) -> String {
    if check_name(given).is_ok() {
        return given.to_owned();
    }
    let lower = given.to_ascii_lowercase();
    let letters = lower.chars().skip_while(|c| !c.is_ascii_lowercase()).filter(char::is_ascii_alphanumeric);
    let stem: String = letters.take(MAX_NAME_BYTES - HASH_DIGITS - 1).collect();
    let stem = if stem.is_empty() { "app" } else { &stem };
    format!("{stem}-{}", &hex::encode(keccak256(given))[..HASH_DIGITS])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_name_becomes_a_deployment_name_of_its_own() {
        let given = [
            "shop",
            "my-app",
            "my_app",
            "My-App",
            "a-very-long-project",
            "a-very-long-other",
            "2048",
            "ä",
            "",
            "a-",
        ];
        let names: BTreeSet<String> = given.into_iter().map(workload_name).collect();
        assert_eq!(names.len(), given.len());
        assert!(names.contains("shop") && names.contains("my-app"));
        for name in names {
            assert_eq!(workload_name(&name), name, "the printed name must name it too");
        }
    }
}
