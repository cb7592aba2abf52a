//! `sublet home`

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;
use sublet_daemon::config::Config;
use sublet_keys::passphrase::{self, Passphrase, Sources};
use sublet_store::Store;

use super::{backup, unlock::patiently};
use crate::{
    context::{Context, is_down},
    output::note,
    table::Facts,
};

/// The environment variable with a backup's passphrase.
const VARIABLE: &str = "SUBLET_BACKUP_PASSPHRASE";

/// Back up the home (keys, configuration, store), or make one of a backup.
#[derive(Debug, Subcommand)]
pub(crate) enum HomeCommand {
    /// Back up keys, configuration and store to a new encrypted file.
    ///
    /// The file is encrypted with a passphrase. The node can keep running.
    Backup(BackupArgs),
    /// Restore a home from a backup.
    ///
    /// The home must not exist yet; nothing is overwritten.
    Restore(BackupArgs),
}

/// A backup and what opens it.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The backup file; `age --decrypt FILE | tar x` also opens it.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Read the backup's passphrase from the first line of this file (mode 0600).
    ///
    /// By default it comes from SUBLET_BACKUP_PASSPHRASE, or else from the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl HomeCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Backup(args) => back_up(context, args).await,
            Self::Restore(args) => restore(context, args).await,
        }
    }
}

impl BackupArgs {
    fn passphrase(
        &self,
        ask: impl FnOnce(&str) -> Result<Option<Passphrase>, passphrase::PassphraseError>,
    ) -> anyhow::Result<Passphrase> {
        let given =
            Sources { flag: self.passphrase_file.as_deref(), variable: VARIABLE, config: None }.read()?;
        let passphrase = match given {
            None if passphrase::can_ask() => ask("Passphrase of the backup: ")?,
            given => given,
        };
        passphrase.with_context(|| {
            format!("a backup needs a passphrase: name a file with --passphrase-file, or set {VARIABLE}")
        })
    }
}

async fn back_up(context: &Context, args: BackupArgs) -> anyhow::Result<()> {
    context.home.require()?;
    let passphrase = args.passphrase(passphrase::ask_new)?;
    let store = copy_store(context).await?;
    let (home, file) = (context.home.clone(), args.file.clone());
    let written = tokio::task::spawn_blocking(move || {
        backup::write(&home, store.as_ref().map(|copy| copy.0.as_path()), &passphrase, &file)
    });
    let files = patiently(written).await??;
    let data = json!({ "file": args.file, "files": files });
    context
        .output
        .print(&data, |_| Facts::of("backup", args.file.display()).row("files", files.join(", ")))?;
    note("keep the passphrase in another place than the file: without it nobody can open the backup");
    if context.is_private() {
        note(
            "not in the backup: chain.redb, which a restored node fetches from the members that the market has now",
        );
    }
    let outside = outside(context);
    if !outside.is_empty() {
        note!("not in the backup, as it lies outside of the home: {}", outside.join(", "));
    }
    Ok(())
}

/// What the configuration names and the home does not have.
fn outside(context: &Context) -> Vec<String> {
    let Ok(config) = Config::load(&context.home) else { return Vec::new() };
    let named = [Some(config.chain.deployment), config.wallet.passphrase_file];
    let is_outside = |path: &PathBuf| path.parent() != Some(context.home.path());
    named.into_iter().flatten().filter(is_outside).map(|path| path.display().to_string()).collect()
}

/// A copy of the store that goes away with this.
struct TemporaryCopy(PathBuf);

impl Drop for TemporaryCopy {
    fn drop(&mut self) {
        // It is as well protected as the store.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// The store as it is now: by the node, if one runs, as nobody else can open the file then.
async fn copy_store(context: &Context) -> anyhow::Result<Option<TemporaryCopy>> {
    let store = context.home.store();
    match async { context.client()?.copy_store().await }.await {
        Ok(copy) => Ok(Some(TemporaryCopy(copy.path))),
        Err(error) if !is_down(&error) => Err(error.into()),
        Err(_) if !store.exists() => Ok(None),
        Err(_) => {
            let copy = TemporaryCopy(store.with_extension(format!("{}.redb", std::process::id())));
            Store::open(&store)?.copy_to(&copy.0)?;
            Ok(Some(copy))
        }
    }
}

async fn restore(context: &Context, args: BackupArgs) -> anyhow::Result<()> {
    context.home.require_vacant()?;
    anyhow::ensure!(
        !context.home.contexts().exists(),
        "{} is in the way: move it aside until the home is restored, or choose a new directory with --home",
        context.home.contexts().display()
    );
    let passphrase = args.passphrase(passphrase::ask)?;
    let (home, file) = (context.home.clone(), args.file);
    let restored = tokio::task::spawn_blocking(move || backup::restore(&home, &passphrase, &file));
    let files = patiently(restored).await??;
    let home = context.home.path().display().to_string();
    context.output.print(&json!({ "home": home, "files": files }), |_| {
        Facts::of("home", &home)
            .row("files", files.join(", "))
            .row("next", format!("sublet node start --home {home}"))
    })?;
    note(
        "this is the same node as the one that was backed up, with the same keys: if that one still runs, here or \
         elsewhere, stop it before you start this one, and do not start it again. Two running copies send conflicting \
         transactions and remove each other's machines. Machines and their disks are not in a backup; leases that were \
         opened since are read from the chain, offers that were posted since are not known",
    );
    Ok(())
}
