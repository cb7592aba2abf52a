//! The flags of `volume create` and `volume set`.

use anyhow::{Context as _, ensure};
use sublet_api::volumes::{BucketLogin, Secret, VolumeSettings};

use crate::values;

#[derive(Debug, clap::Args)]
pub(crate) struct SettingsArgs {
    /// Where backups go: a folder, or `s3:https://HOST/BUCKET` with the key in `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. A new
    /// volume's default is the folder volumes in the home.
    #[arg(long, value_name = "TARGET")]
    to: Option<String>,
    /// The bucket's region; by default `AWS_REGION`, `AWS_DEFAULT_REGION`, or us-east-1.
    #[arg(long, requires = "to", value_name = "REGION")]
    region: Option<String>,
    /// The age that the newest backup should not exceed, from 30s to 7d; 5m for a new volume.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    every: Option<u32>,
    /// How many of the newest backups are kept; 12 for a new volume.
    #[arg(long, value_name = "N")]
    keep_last: Option<u16>,
    /// For how many hours the last backup of each is kept; 24 for a new volume.
    #[arg(long, value_name = "N")]
    keep_hourly: Option<u16>,
    /// For how many days the last backup of each is kept; 14 for a new volume.
    #[arg(long, value_name = "N")]
    keep_daily: Option<u16>,
    /// Shell command that runs as root in the machine before each snapshot; '' removes it.
    #[arg(long, value_name = "COMMAND")]
    before: Option<String>,
    /// Shell command that runs after each snapshot, even a failed one; '' removes it.
    #[arg(long, value_name = "COMMAND")]
    after: Option<String>,
}

impl SettingsArgs {
    pub(super) fn resolve(self) -> anyhow::Result<VolumeSettings> {
        let mut settings = VolumeSettings::default();
        (settings.every, settings.before, settings.after) = (self.every, self.before, self.after);
        (settings.keep_last, settings.keep_hourly, settings.keep_daily) =
            (self.keep_last, self.keep_hourly, self.keep_daily);
        let Some(target) = self.to else { return Ok(settings) };
        if target.starts_with("s3:http://") || target.starts_with("s3:https://") {
            (settings.target, settings.login) = (Some(target), Some(login(self.region)?));
        } else {
            let first = target.split('/').next().unwrap_or_default();
            ensure!(
                !target.is_empty() && !first.contains([':', '~']),
                "--to takes a folder's path, or a bucket as s3:https://HOST/BUCKET[/PREFIX]"
            );
            settings.target = Some(std::path::absolute(target)?.display().to_string());
        }
        Ok(settings)
    }
}

fn login(region: Option<String>) -> anyhow::Result<BucketLogin> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    ensure!(
        variable("AWS_SESSION_TOKEN").is_none(),
        "backups would stop when AWS_SESSION_TOKEN expires: unset it, and use an access key that does not expire"
    );
    let key = variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY").map(Secret));
    let mut login = BucketLogin::default();
    (login.access_key, login.secret_key) =
        key.context("a bucket needs a key: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;
    let region = region.or_else(|| variable("AWS_REGION")).or_else(|| variable("AWS_DEFAULT_REGION"));
    login.region = region.unwrap_or_else(|| "us-east-1".to_owned());
    Ok(login)
}
