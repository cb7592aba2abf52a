//! What the binary says of itself: its versions and its manual pages.

use std::{fs, path::PathBuf};

use anyhow::Context as _;
use clap::Args;
use serde::Serialize;
use sublet_market::codec;

use crate::{context::Context, formats::SCHEMA_VERSION, table::Facts};

/// The commit that a package was made of, set by who makes it.
const COMMIT: Option<&str> = option_env!("SUBLET_COMMIT");

/// What has to agree between two nodes, and between a binary and a home.
#[derive(Debug, Serialize)]
struct Versions {
    sublet: &'static str,
    commit: Option<&'static str>,
    /// Of the messages between peers.
    messages: u8,
    /// Of the home's store.
    store: u64,
}

/// Prints the versions.
pub(crate) fn versions(context: &Context) -> anyhow::Result<()> {
    let versions = Versions {
        sublet: env!("CARGO_PKG_VERSION"),
        commit: COMMIT,
        messages: codec::VERSION,
        store: SCHEMA_VERSION,
    };
    context.output.print(&versions, |versions| {
        Facts::of("sublet", versions.sublet)
            .row("commit", versions.commit.unwrap_or("unknown: not from a package"))
            .row("messages", versions.messages)
            .row("store", versions.store)
    })
}

#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// The folder that gets the pages, one for each command.
    dir: PathBuf,
}

impl Manual {
    /// Writes the pages.
    pub(crate) fn run(&self, definition: clap::Command) -> anyhow::Result<()> {
        let dir = self.dir.display();
        fs::create_dir_all(&self.dir).with_context(|| format!("cannot make the folder {dir}"))?;
        clap_mangen::generate_to(definition, &self.dir).with_context(|| format!("cannot write to {dir}"))
    }
}
