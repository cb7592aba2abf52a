//! `sublet volume`

mod restore;
pub(crate) mod settings;
pub(crate) mod storage;
pub(crate) mod text;
pub(crate) mod wait;

use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use clap::Subcommand;
use sublet_api::volumes::{Secret, VolumeInfo, VolumeRequest, VolumeSettings};
use sublet_base::text_file;

use self::settings::SettingsArgs;
use crate::{ask::confirm, context::Context, output::note, values::read_text};

#[derive(Debug, Subcommand)]
pub(crate) enum Volumes {
    /// Create a volume.
    ///
    /// If the target already has backups under this name, the volume adopts them.
    Create {
        /// The volume's name, as used with `-v`.
        #[arg(value_parser = name)]
        name: String,
        #[command(flatten)]
        settings: SettingsArgs,
        /// Key file for backups made by another home.
        ///
        /// It contains the output of `sublet volume export`, or only the key.
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// List volumes and the age of their latest backups.
    List,
    /// Show a volume and its backups.
    Show(Named),
    /// Change a volume's target, schedule, retention or commands.
    Set {
        #[command(flatten)]
        volume: Named,
        #[command(flatten)]
        settings: SettingsArgs,
    },
    /// Back up a volume now, and wait for the backup to finish.
    Backup(Named),
    /// Restore a backup to the volume or to a local folder.
    Restore(restore::Restore),
    /// Check all backups for damage, and prune unused data.
    Check(Named),
    /// Print the repository and its key as shell variables for restic.
    Export(Named),
    /// Let a closed lease end without the volume's final backup.
    Detach {
        #[command(flatten)]
        volume: Named,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete a volume and all its backups.
    Delete {
        #[command(flatten)]
        volume: Named,
        /// Keep the backups in the target, where `sublet volume create` can adopt them.
        #[arg(long)]
        keep_backups: bool,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct Named {
    /// The volume's name.
    #[arg(value_parser = name)]
    name: String,
}

fn name(text: &str) -> anyhow::Result<String> {
    // The node refuses what cannot be done with it.
    if text == sublet_api::rented::HOME_VOLUME {
        return Ok(text.to_owned());
    }
    Ok(sublet_infra::volume::check_name(text).map(|()| text.to_owned())?)
}

impl Volumes {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Create { name, settings, key_file } => {
                let volume = create(context, name, settings, key_file.as_deref()).await?;
                output.print(&volume, text::shown)
            }
            Self::List => output.print(&client.volumes().await?, |all| text::listed(all)),
            Self::Show(Named { name }) => output.print(&client.volume(&name).await?, text::shown),
            Self::Set { volume, settings } => {
                let settings = settings
                    .confirmed(context, &client, &client.volume(&volume.name).await?.settings)
                    .await?;
                let volume = client.change_volume(&volume.name, &settings).await?;
                output.print(&wait::until_moved(&client, volume).await?, text::shown)
            }
            Self::Backup(Named { name }) => {
                output.print(&wait::backup(&client, &name).await?, text::backed_up)
            }
            Self::Restore(command) => command.run(context).await,
            Self::Check(Named { name }) => {
                let volume = wait::while_pending(&client, client.check_volume(&name).await?).await?;
                if let Some(problem) = &volume.check_problem {
                    bail!("the volume {name}: {problem}");
                }
                output.print(&volume, text::checked)
            }
            Self::Export(Named { name }) => output.print(&client.export_volume(&name).await?, text::exported),
            Self::Detach { volume: Named { name }, yes } => {
                note(text::loss(&client.volume(&name).await?));
                confirm(yes)?;
                output.print(&client.detach_volume(&name).await?, |_| format!("{name} is detached"))
            }
            Self::Delete { volume: Named { name }, keep_backups, yes } => {
                delete(context, name, keep_backups, yes).await
            }
        }
    }
}

async fn create(
    context: &Context,
    name: String,
    settings: SettingsArgs,
    key_file: Option<&Path>,
) -> anyhow::Result<VolumeInfo> {
    let (client, mut request) = (context.client()?, VolumeRequest::default());
    // Before anything is deposited.
    if client.volumes().await?.iter().any(|volume| volume.name == name) {
        bail!("the volume {name} exists: change it with `sublet volume set {name}`");
    }
    (request.name, request.key) = (name, key_file.map(read_key).transpose()?);
    request.settings = settings.confirmed(context, &client, &VolumeSettings::default()).await?;
    let volume = client.create_volume(&request).await?;
    if !volume.backups.is_empty() {
        note("the target has backups under this name, which the volume adopts");
    }
    wait::until_moved(&client, volume).await
}

async fn delete(context: &Context, name: String, keep_backups: bool, yes: bool) -> anyhow::Result<()> {
    let (client, output) = (context.client()?, context.output);
    let volume = client.volume(&name).await?;
    if let Some(machine) = &volume.machine {
        bail!("the volume {name} is in use by {machine}: end that first");
    }
    ensure!(
        !keep_backups || volume.repository != storage::MARKET,
        "rented storage ends with its volume: first run `sublet volume set {name} --to FOLDER`"
    );
    let verb = if keep_backups { "leaves" } else { "DELETES" };
    note!(
        "deletes the volume {name}, and {verb} its {} backup(s) in {}",
        volume.backups.len(),
        volume.repository
    );
    confirm(yes)?;
    note("waiting for the node to finish its work on the volume…");
    let deleted =
        if keep_backups { client.forget_volume(&name).await } else { client.delete_volume(&name).await };
    output.print(&deleted?, |_| format!("{name} is deleted"))
}

fn read_key(file: &Path) -> anyhow::Result<Secret> {
    let text = read_text(file, text_file::USUAL_LIMIT)?;
    let exported = text.lines().find_map(|line| Some(line.split_once("RESTIC_PASSWORD=")?.1));
    let key = exported.unwrap_or(&text).trim().trim_matches(['\'', '"']);
    ensure!(
        !key.is_empty(),
        "{} has no key: save the output of `sublet volume export` in it",
        file.display()
    );
    Ok(Secret(key.to_owned()))
}
