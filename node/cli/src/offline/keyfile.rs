//! `sublet wallet export|import`: the wallet's key as a file.

use std::path::PathBuf;

use alloy_primitives::Address;
use clap::Args;
use serde_json::json;
use sublet_api::types::LeaseInfo;
use sublet_base::home::HomeError;
use sublet_daemon::config::Config;
use sublet_keys::{self as keys, KeyError, NewWallet, Stored, passphrase, read_wallet_key};

use super::{
    background, join,
    keystore::given_or_asked,
    unlock::{self, PassphraseArgs},
};
use crate::{context::Context, errors::refuse, output::note, table::Facts, target::Leases};

/// A key file and what protects it.
#[derive(Debug, Args)]
pub(crate) struct FileArgs {
    /// The key file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

impl FileArgs {
    /// Writes the key into a new keystore.
    pub(crate) async fn export(self, context: &Context) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        let stored = Stored::find(&context.home, &config.wallet)?;
        let passphrase = if stored.needs_passphrase() {
            None
        } else {
            let given = self.passphrase.given(None)?;
            Some(given_or_asked(given, "--passphrase-file", passphrase::VARIABLE)?)
        };
        let file = self.file.clone();
        let work = keys::in_background(move || keys::export(&stored, passphrase.as_ref(), &file));
        let address = unlock::patiently(work).await?;
        self.say(context, address, &[])?;
        note("whoever has the file and its passphrase has the wallet");
        Ok(())
    }

    /// Takes the key of a file. Nothing that the old one has to do may be left.
    pub(crate) async fn import(self, context: &Context) -> anyhow::Result<()> {
        let config = Config::load(&context.home)?;
        if background::running(&context.home).is_some() {
            refuse!("the node signs with the old key: run `sublet node stop` first");
        }
        let old = Stored::find(&context.home, &config.wallet)?.address(context.sdk).await?;
        if let Some(lease) = running_lease(context).await? {
            refuse!(
                "the lease {} needs the old key until it ends: `sublet lease close` ends it; or make another home for the \
                 new key, with `sublet init --keystore`",
                lease.id
            );
        }
        // A plain key has 64 digits in it; anything else is a keystore.
        let new = match read_wallet_key(&self.file) {
            Ok(key) => NewWallet::Key { key: Some(key), passphrase: None },
            Err(HomeError::BadKey { .. }) => {
                let given = self.passphrase.given(None)?;
                join::import(&self.file, given, passphrase::can_ask()).await?
            }
            Err(error) => return Err(KeyError::from(error).into()),
        };
        let (file, address) = new.prepare()?;
        let kept = keys::replace(&context.home, old, &file)?;
        let kept: Vec<String> = kept.iter().map(|path| path.display().to_string()).collect();
        self.say(context, address, &kept)
    }

    fn say(&self, context: &Context, address: Address, kept: &[String]) -> anyhow::Result<()> {
        let file = self.file.display().to_string();
        context.output.print(&json!({ "address": address, "file": file, "old": kept }), |_| {
            Facts::of("address", address).row("file", &file).rows("the old key", kept)
        })
    }
}

async fn running_lease(context: &Context) -> anyhow::Result<Option<LeaseInfo>> {
    if !context.home.store().exists() {
        return Ok(None);
    }
    let leases = Leases::open(context).await?.all().await?;
    Ok(leases.into_iter().find(|lease| lease.ended.is_none()))
}
