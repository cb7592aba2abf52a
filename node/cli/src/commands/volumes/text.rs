//! Volumes as people read them.

use indicatif::HumanBytes;
use sublet_api::volumes::{CopyInfo, CopyState, VolumeExport, VolumeInfo};
use sublet_base::ssh::quoted;
use sublet_market::amount::{format_duration, format_monthly};

use crate::{
    output::{facts, short, table},
    values,
};

/// As restic shortens a snapshot's id.
const ID_DIGITS: usize = 8;

fn state(volume: &VolumeInfo) -> String {
    format!("{:?}", volume.state).to_lowercase()
}

pub(crate) fn summary(volume: &VolumeInfo) -> String {
    let copies = copies(volume).map(|copies| format!("; copies: {copies}")).unwrap_or_default();
    format!("{}, {}; last backup: {}{copies}", volume.name, state(volume), age(volume))
}

fn copies(volume: &VolumeInfo) -> Option<String> {
    let storage = volume.storage.as_ref()?;
    let current = storage.copies.iter().filter(|copy| copy.state == CopyState::Current).count();
    let paid =
        storage.paid_until.map(|until| format!(", paid until {}", values::time(until))).unwrap_or_default();
    Some(format!("{current} of {}{paid}", volume.settings.copies?))
}

fn monthly(rate: u128) -> String {
    format_monthly(u64::try_from(rate).unwrap_or(u64::MAX))
}

fn storage(VolumeInfo { settings, storage, .. }: &VolumeInfo) -> Option<String> {
    Some(format!(
        "{} of {} GiB used; at most {} a GiB, paid up to {} ahead",
        HumanBytes(storage.as_ref()?.used_bytes),
        settings.size_gib?,
        monthly(settings.max_price?.0),
        format_duration(settings.prepay?.into())
    ))
}

fn copy_row(copy: &CopyInfo) -> Vec<String> {
    let leaving = copy.leaving.as_ref().map(|why| format!("to be replaced: {why}"));
    let unattended = copy.unattended.then(|| "gets backups while this node is off".to_owned());
    vec![
        format!("{:.10}", copy.lease.to_string()),
        copy.provider.as_ref().map(short).unwrap_or_default(),
        format!("{:?}", copy.state).to_lowercase(),
        if copy.rate.0 > 0 { monthly(copy.rate.0) } else { String::new() },
        if copy.paid_until > 0 { values::time(copy.paid_until) } else { String::new() },
        leaving.or(copy.error.clone()).or(unattended).unwrap_or_default(),
    ]
}

pub(super) fn checked(volume: &VolumeInfo) -> String {
    let copies = copies(volume).map(|copies| format!("; copies: {copies}")).unwrap_or_default();
    format!("the backups of {} are whole{copies}", volume.name)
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
        .chain(volume.storage.iter().flat_map(|storage| &storage.problem))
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
            copies(one).unwrap_or_default(),
        ]
    });
    let problems =
        all.iter().flat_map(|one| problems(one).map(|problem| format!("\n{}: {problem}", one.name)));
    table(&["name", "state", "machine", "size", "last backup", "copies"], rows)
        + &problems.collect::<String>()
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
        (
            "moving to",
            settings.target.clone().filter(|_| volume.storage.as_ref().is_some_and(|it| it.moving)),
        ),
        ("storage", storage(volume)),
        ("copies", copies(volume)),
        ("every", settings.every.map(|seconds| format_duration(seconds.into()))),
        ("keeps", Some(format!("the last {last}, {hourly} hourly, {daily} daily"))),
        ("before", settings.before.clone()),
        ("after", settings.after.clone()),
        ("last backup", Some(age(volume))),
    ];
    let rows = rows.into_iter().filter_map(|(name, value)| Some((name, value?)));
    let mut head =
        facts(&rows.chain(problems(volume).map(|problem| ("problem", problem.clone()))).collect::<Vec<_>>());
    if let Some(storage) = volume.storage.as_ref().filter(|it| !it.copies.is_empty()) {
        head += "\n\n";
        head += &table(
            &["lease", "provider", "state", "price", "paid until", ""],
            storage.copies.iter().map(copy_row),
        );
    }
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
