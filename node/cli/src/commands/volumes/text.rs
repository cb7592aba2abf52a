//! Volumes as people read them.

use indicatif::HumanBytes;
use sublet_api::volumes::{CopyInfo, CopyState, VolumeExport, VolumeInfo};
use sublet_base::ssh::quoted;
use sublet_market::amount::{format_duration, format_monthly};

use crate::{
    ids,
    output::{lower_case, or_empty, provider_cell},
    table::{Facts, Table},
    values,
};

/// As restic shortens a snapshot's id.
const ID_DIGITS: usize = 8;

pub(crate) fn summary(volume: &VolumeInfo) -> String {
    let copies = copies(volume).map(|copies| format!("; copies: {copies}")).unwrap_or_default();
    format!("{}, {}; last backup: {}{copies}", volume.name, lower_case(volume.state), age(volume))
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

fn copy_table(copies: &[CopyInfo]) -> Table<&CopyInfo> {
    Table::of(copies)
        .column("lease", |copy| ids::called(copy.lease, None))
        .column("provider", |copy| provider_cell(copy.provider))
        .column("state", |copy| lower_case(copy.state))
        .column("price", |copy| or_empty((copy.rate.0 > 0).then(|| monthly(copy.rate.0))))
        .column("paid until", |copy| or_empty((copy.paid_until > 0).then(|| values::time(copy.paid_until))))
        .column("", |copy| {
            let leaving = copy.leaving.as_ref().map(|why| format!("to be replaced: {why}"));
            let unattended = copy.unattended.then(|| "gets backups while this node is off".to_owned());
            or_empty(leaving.or(copy.error.clone()).or(unattended))
        })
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
    let problems =
        all.iter().flat_map(|one| problems(one).map(|problem| format!("\n{}: {problem}", one.name)));
    Table::of(all)
        .column("name", |one| &one.name)
        .column("state", |one| lower_case(one.state))
        .column("machine", |one| or_empty(one.machine.as_ref()))
        .column("size", |one| or_empty(one.backups.last().map(|backup| HumanBytes(backup.bytes))))
        .column("last backup", age)
        .column("copies", |one| or_empty(copies(one)))
        .or("no volumes: pass -v NAME:/PATH to `sublet run` or `sublet rent`")
        + &problems.collect::<String>()
}

pub(super) fn shown(volume: &VolumeInfo) -> String {
    let settings = &volume.settings;
    let [last, hourly, daily] =
        [settings.keep_last, settings.keep_hourly, settings.keep_daily].map(Option::unwrap_or_default);
    let is_moving = volume.storage.as_ref().is_some_and(|it| it.moving);
    let mut head = Facts::of("name", &volume.name)
        .row("state", lower_case(volume.state))
        .rows("machine", &volume.machine)
        .rows("mounted at", &volume.path)
        .row("repository", &volume.repository)
        .rows("moving to", settings.target.as_ref().filter(|_| is_moving))
        .rows("storage", storage(volume))
        .rows("copies", copies(volume))
        .rows("every", settings.every.map(|seconds| format_duration(seconds.into())))
        .row("keeps", format!("the last {last}, {hourly} hourly, {daily} daily"))
        .rows("before", &settings.before)
        .rows("after", &settings.after)
        .row("last backup", age(volume))
        .rows("problem", problems(volume))
        .to_string();
    if let Some(storage) = volume.storage.as_ref().filter(|it| !it.copies.is_empty()) {
        head = format!("{head}\n\n{}", copy_table(&storage.copies));
    }
    if volume.backups.is_empty() {
        return head;
    }
    let backups = Table::of(&volume.backups)
        .column("backup", |one| format!("{:.ID_DIGITS$}", one.id))
        .column("time", |one| values::time(one.at))
        .column("size", |one| HumanBytes(one.bytes))
        .column("sent", |one| HumanBytes(one.sent));
    format!("{head}\n\n{backups}")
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
