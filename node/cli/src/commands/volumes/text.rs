//! Volumes as people read them.

use indicatif::HumanBytes;
use sublet_api::volumes::{VolumeExport, VolumeInfo};
use sublet_base::ssh::quoted;
use sublet_market::amount::format_duration;

use crate::{
    output::{facts, table},
    values,
};

/// As restic shortens a snapshot's id.
const ID_DIGITS: usize = 8;

fn state(volume: &VolumeInfo) -> String {
    format!("{:?}", volume.state).to_lowercase()
}

pub(crate) fn summary(volume: &VolumeInfo) -> String {
    format!("{}, {}; last backup: {}", volume.name, state(volume), age(volume))
}

fn age(volume: &VolumeInfo) -> String {
    let rounded = |seconds: u64| if seconds > 600 { seconds / 60 * 60 } else { seconds };
    volume
        .backup_age
        .map_or_else(|| "none".to_owned(), |seconds| format!("{} ago", format_duration(rounded(seconds))))
}

fn problems(volume: &VolumeInfo) -> impl Iterator<Item = &String> {
    volume
        .problem
        .iter()
        .chain(volume.check_problem.iter().filter(|_| volume.check_problem != volume.problem))
}

pub(super) fn listed(all: &[VolumeInfo]) -> String {
    if all.is_empty() {
        return "no volumes: pass -v NAME:/PATH to `sublet run` or `sublet rent`".into();
    }
    let rows = all.iter().map(|one| {
        let size = one.backups.last().map(|backup| HumanBytes(backup.bytes).to_string());
        vec![
            one.name.clone(),
            state(one),
            one.machine.clone().unwrap_or_default(),
            size.unwrap_or_default(),
            age(one),
        ]
    });
    let problems =
        all.iter().flat_map(|one| problems(one).map(|problem| format!("\n{}: {problem}", one.name)));
    table(&["name", "state", "machine", "size", "last backup"], rows) + &problems.collect::<String>()
}

pub(super) fn shown(volume: &VolumeInfo) -> String {
    let settings = &volume.settings;
    let [last, hourly, daily] =
        [settings.keep_last, settings.keep_hourly, settings.keep_daily].map(Option::unwrap_or_default);
    let rows = [
        ("name", Some(volume.name.clone())),
        ("state", Some(state(volume))),
        ("machine", volume.machine.clone()),
        ("mounted at", volume.path.clone()),
        ("repository", Some(volume.repository.clone())),
        ("every", settings.every.map(|seconds| format_duration(seconds.into()))),
        ("keeps", Some(format!("the last {last}, {hourly} hourly, {daily} daily"))),
        ("before", settings.before.clone()),
        ("after", settings.after.clone()),
        ("last backup", Some(age(volume))),
    ];
    let rows = rows.into_iter().filter_map(|(name, value)| Some((name, value?)));
    let head =
        facts(&rows.chain(problems(volume).map(|problem| ("problem", problem.clone()))).collect::<Vec<_>>());
    if volume.backups.is_empty() {
        return head;
    }
    let backups = volume.backups.iter().map(|one| {
        let id = one.id.chars().take(ID_DIGITS).collect();
        vec![id, values::time(one.at), HumanBytes(one.bytes).to_string(), HumanBytes(one.sent).to_string()]
    });
    format!("{head}\n\n{}", table(&["backup", "time", "size", "sent"], backups))
}

pub(super) fn backed_up(volume: &VolumeInfo) -> String {
    let backup = volume.backups.last().cloned().unwrap_or_default();
    let (size, sent) = (HumanBytes(backup.bytes), HumanBytes(backup.sent));
    format!("backed up {} as {:.ID_DIGITS$}: {size}, sent {sent}", volume.name, backup.id)
}

pub(super) fn exported(export: &VolumeExport) -> String {
    let lines = export.environment.iter().map(|(name, value)| format!("export {name}={}", quoted(&value.0)));
    lines.collect::<Vec<_>>().join("\n")
}

/// For a volume that gets no further backup.
pub(crate) fn loss(volume: &VolumeInfo) -> String {
    format!("the volume {} loses what was written since its last backup ({})", volume.name, age(volume))
}
