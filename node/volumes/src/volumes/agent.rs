//! The script that runs in a machine, and its answer. The provider can forge that.

use alloy_primitives::{B64, B256};
use sublet_core::guest::agent::{Agent, assignments, replies};
use sublet_store::{Volume, VolumeHolder};

const AGENT: Agent = Agent { name: "volumes", script: include_str!("agent.sh") };

/// What the machine is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// Mounts the volume. It is restored first, unless the disk has the mark.
    Attach,
    Backup,
    /// Stops the writers first.
    LastBackup,
}

pub(super) struct Order {
    pub(super) action: Action,
    pub(super) mark: B64,
    /// The mark without which a disk makes no backup.
    pub(super) ancestor: Option<B64>,
    /// The one to restore, or a backup's parent.
    pub(super) snapshot: Option<B256>,
}

impl Order {
    pub(super) fn script(&self, volume: &Volume, holder: &VolumeHolder, repository: &str) -> String {
        let Volume { name, key, policy, .. } = volume;
        let variables = [
            ("NAME", name.as_str()),
            ("MOUNT", &holder.path),
            ("MARK", &self.mark.to_string()),
            ("ANCESTOR", &self.ancestor.map(|mark| mark.to_string()).unwrap_or_default()),
            ("SNAPSHOT", &self.snapshot.map(|id| format!("{id:x}")).unwrap_or_default()),
            ("BEFORE", &policy.before),
            ("AFTER", &policy.after),
            ("IS_LAST", if self.action == Action::LastBackup { "yes" } else { "" }),
            ("RESTIC_REPOSITORY", repository),
            ("RESTIC_PASSWORD", key),
        ];
        AGENT.call(&variables, &["main", if self.action == Action::Attach { "attach" } else { "backup" }])
    }
}

/// The script that lets storage providers ask for backups. `logins` are the leases of their copies, and their ssh keys.
pub(super) fn installer(
    volume: &Volume,
    holder: &VolumeHolder,
    user: &str,
    secret: &str,
    logins: &[(B256, String)],
) -> String {
    let settings = assignments(&[
        ("NAME", &volume.name),
        ("MOUNT", &holder.path),
        ("BEFORE", &volume.policy.before),
        ("AFTER", &volume.policy.after),
        ("IS_LAST", ""),
        ("RESTIC_REPOSITORY", "rclone:"),
        ("RESTIC_PASSWORD", &volume.key),
        ("SECRET", secret),
        ("EVERY", &volume.policy.every.to_string()),
    ]);
    let copies: Vec<_> = volume.storage.copies.iter().map(|copy| format!("{:x}", copy.lease)).collect();
    let mut words = vec!["install".to_owned()];
    words.extend(logins.iter().flat_map(|(copy, key)| [format!("{copy:x}"), key.clone()]));
    AGENT.call(
        &[("NAME", &volume.name), ("LOGIN", user), ("COPIES", &copies.join(" ")), ("SETTINGS", &settings)],
        &words,
    )
}

/// An order that was carried out.
pub(super) struct Done {
    /// The size of the files that were backed up.
    pub(super) bytes: u64,
    pub(super) warning: Option<AgentError>,
}

/// What the machine reports. It quotes no output, which may have secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AgentError {
    #[error("its machine's disk lacks its current data, so it is restored again")]
    Missing,
    #[error("its machine's disk is full: delete files there, or rent a larger one with --disk")]
    DiskFull,
    #[error("its key does not open the backups: check that the target has this volume's repository")]
    WrongKey,
    #[error(
        "its machine needs systemd, restic and btrfs-progs: use a current stock image, or a Debian that reaches the internet"
    )]
    NoTools,
    #[error("its machine cannot mount a btrfs image: rent a virtual machine, not a container")]
    NoMount,
    #[error("its folder in the machine is in use: stop the programs that use it, and unmount what is there")]
    InUse,
    #[error(
        "Docker has a plain volume of this name in the machine: label it sublet.backup=false, or copy its files into a new volume"
    )]
    DockerHasIt,
    #[error(
        "its newest backup cannot be read, so the machine waits: choose an earlier one with `sublet volume restore`"
    )]
    Unreadable,
    #[error(
        "the command before its snapshot failed, so no backup was made: see the volume's log in the machine's /var/lib/sublet-volumes, and `sublet volume set`"
    )]
    BeforeFailed,
    #[error(
        "it was backed up, but the command after its snapshot failed: see the volume's log in the machine's /var/lib/sublet-volumes, and `sublet volume set`"
    )]
    AfterFailed,
    #[error("its machine is still busy with an earlier attempt: the node tries again")]
    Busy,
    #[error("its machine reports a failure: see the volume's log in /var/lib/sublet-volumes there")]
    Failed,
}

pub(super) fn parse(output: &str) -> Result<Done, AgentError> {
    let answer = replies(output, "sublet-volume").next().unwrap_or_default();
    let (outcome, bytes) = answer.split_once(' ').unwrap_or((answer, ""));
    let bytes = bytes.parse().unwrap_or(0);
    Err(match outcome {
        "ok" => return Ok(Done { bytes, warning: None }),
        "after-failed" => return Ok(Done { bytes, warning: Some(AgentError::AfterFailed) }),
        "before-failed-at-close" => return Ok(Done { bytes, warning: Some(AgentError::BeforeFailed) }),
        "missing" => AgentError::Missing,
        "disk-full" => AgentError::DiskFull,
        "wrong-key" => AgentError::WrongKey,
        "no-tools" => AgentError::NoTools,
        "no-mount" => AgentError::NoMount,
        "in-use" => AgentError::InUse,
        "docker-has-it" => AgentError::DockerHasIt,
        "unreadable" => AgentError::Unreadable,
        "before-failed" => AgentError::BeforeFailed,
        "busy" => AgentError::Busy,
        _ => AgentError::Failed,
    })
}
