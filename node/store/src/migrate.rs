//! Bringing an older store to this binary's version.
//!
//! The file itself is not touched: a copy gets the changes, every record of it is read as the node will read it, and then
//! the copy takes the file's place in one step. Whoever pulls the plug finds either the old store or the new one. The old
//! one stays beside it, as `sublet.v1.redb`, for who has to go back.
//!
//! A new version is needed where an older binary would not read a record, or would lose a part of it. It gets
//! a line and a [`Step`] in [`STEPS`], a greater [`SCHEMA_VERSION`], and the tests a store as the last release wrote it.

mod market_v1;

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use serde_json::Value;
use sublet_base::{failpoint, history::Partner};
use sublet_chain::Flight;

use crate::{
    ChainLease, OfferTemplate, Promise, Purchase, Row, SCHEMA_VERSION, Store, StoreError, UsageAnchor,
    UsageLog, VERSION_KEY, decode, encode,
};

/// Changes a record of the named table from one version to the next.
type Step = fn(&str, &mut Value);

/// What each version changed, from the second on.
const STEPS: [Step; 1] = [
    // 2: records have parts that decide about money and machines, and that binaries of version 1 refuse, or leave out when
    // they write the record again. Orders and events of a version 1 Market get the current fields.
    market_v1::convert,
];

/// Brings the store at `path`, which is open and has version `found`, to this binary's version.
pub(crate) fn run(store: Store, path: &Path, found: u64) -> Result<Store, StoreError> {
    run_steps(store, path, found, &STEPS)
}

fn run_steps(store: Store, path: &Path, found: u64, steps: &[Step]) -> Result<Store, StoreError> {
    tracing::info!(path = %path.display(), from = found, to = SCHEMA_VERSION, "bringing the store to this release's version");
    let done = usize::try_from(found).unwrap_or(usize::MAX).saturating_sub(1);
    let left = steps.get(done..).unwrap_or_default();
    let failed =
        |source| StoreError::Migration { path: path.display().to_string(), found, source: Box::new(source) };
    // The old file stays open, and locked, until the new one has its place.
    replace(&store, path, found, left).map_err(failed)?;
    drop(store);
    Store::open_as_it_is(path)
}

fn replace(store: &Store, path: &Path, found: u64, steps: &[Step]) -> Result<(), StoreError> {
    let partial = path.with_extension("redb.partial");
    // Of a try that was cut short.
    remove(&partial)?;
    let copied = copy(store, &partial, steps).and_then(|()| {
        failpoint::reach(&["store.migrate.copied"]);
        keep(path, found)?;
        failpoint::reach(&["store.migrate.kept"]);
        Ok(fs::rename(&partial, path)?)
    });
    if let Err(error) = copied {
        // The first error is the one to report.
        let _ = fs::remove_file(&partial);
        return Err(error);
    }
    failpoint::reach(&["store.migrate.swapped"]);
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    Ok(File::open(dir)?.sync_all()?)
}

/// Makes the store anew at `to`, and reads all of it.
fn copy(store: &Store, to: &Path, steps: &[Step]) -> Result<(), StoreError> {
    store.copy_changed(to, &|table, value| {
        let before: Value = decode("(copy)", value)?;
        let mut after = before.clone();
        steps.iter().for_each(|step| step(table, &mut after));
        if after == before { Ok(value.to_vec()) } else { encode("(copy)", &after) }
    })?;
    let copy = Store::open_as_it_is(to)?;
    read_all(&copy)?;
    copy.put_meta(VERSION_KEY, &SCHEMA_VERSION)
}

/// Fails on the first record that the node could not read.
fn read_all(store: &Store) -> Result<(), StoreError> {
    fn kind<R: Row>(store: &Store) -> Result<(), StoreError> {
        store.all_and_past::<R>().map(drop)
    }
    kind::<OfferTemplate>(store)?;
    kind::<Promise>(store)?;
    kind::<Purchase>(store)?;
    kind::<ChainLease>(store)?;
    kind::<Partner>(store)?;
    kind::<UsageLog>(store)?;
    kind::<UsageAnchor>(store)?;
    kind::<Flight>(store)
}

/// Gives the old file a second name, under which it stays when the new one takes its place.
fn keep(path: &Path, version: u64) -> Result<(), StoreError> {
    let kept = old_name(path, version);
    remove(&kept)?;
    Ok(fs::hard_link(path, &kept)?)
}

fn old_name(path: &Path, version: u64) -> PathBuf {
    path.with_extension(format!("v{version}.redb"))
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
