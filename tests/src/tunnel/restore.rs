//! Stock restic restoring from rented storage, beside the same restore from a local REST server.

use std::{path::Path, sync::Arc, time::Instant};

use alloy_primitives::B256;
use anyhow::{Context as _, ensure};
use sublet_backup::{
    Commit, CommitKey, Findings, Location, Mirror, Object, Objects, Remote, Replica, Restic as _, Rights,
    Session, SystemRestic, Task, serve_stream,
};
use tokio::process::Command;

use super::{Peer, rate};

const BYTES: u64 = 1 << 30;
const RUNS: usize = 3;
const KEY: &str = "key";
const LISTEN: &str = "/ip4/127.0.0.1/tcp/0";

/// The medians from the local server and from rented storage, MiB a second. restic runs on this host, in the machine's place.
///
/// # Errors
/// restic is missing, or restores other bytes.
pub async fn restore() -> anyhow::Result<[f64; 2]> {
    let dir = tempfile::tempdir()?;
    let restic = SystemRestic::new(dir.path().join("cache"));
    let folder = restic.open(&Location::Folder(dir.path().join("repository")))?;
    restic.run(&folder, KEY, Task::Init).await?;
    let run = async |objects: &Arc<dyn Objects>, line: &str| {
        let (session, _open) = Session::new(Arc::clone(objects), Rights::Append, u64::MAX)?;
        shell(dir.path(), &session.url(restic.serve(&session).await?.port()), line).await
    };
    run(&folder, &format!("head -c {BYTES} /dev/urandom >file && restic --no-cache backup file")).await?;

    let (session, _open) = Session::new(Arc::clone(&folder), Rights::Tenant, u64::MAX)?;
    let serve = move |stream| drop(tokio::spawn(serve_stream(Arc::clone(&session), stream)));
    let provider = Peer::serving(LISTEN, &[], None, serve).await?;
    let buyer = Peer::start(LISTEN, std::slice::from_ref(&provider.address), None).await?;
    let rented = mirror(Remote::over(buyer.meet(&provider).await?).await?).await?;

    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..RUNS {
        for (objects, rates) in [&folder, &rented].into_iter().zip(&mut rates) {
            let started = Instant::now();
            run(objects, "restic --no-cache restore latest --target out").await?;
            rates.push(rate(BYTES, started));
            run(objects, "cmp file out/file && rm -r out").await?;
        }
    }
    Ok(rates.map(|mut rates| *rates.select_nth_unstable_by(RUNS / 2, f64::total_cmp).1))
}

async fn mirror(remote: Remote) -> anyhow::Result<Arc<dyn Objects>> {
    let (key, config) =
        (CommitKey::new(&[0; 32])?, remote.get(Object::Config, None).await?.context("no config")?);
    let replica = Replica::open(B256::ZERO, Arc::new(remote), &key, Findings::default()).await?;
    let commit = Commit { config: config.into(), files: replica.files(), ..Commit::default() };
    let mirror = Mirror::new(vec![replica], key, u64::MAX);
    mirror.reset(commit);
    Ok(Arc::new(mirror))
}

async fn shell(folder: &Path, repository: &str, line: &str) -> anyhow::Result<()> {
    let variables = [("RESTIC_REPOSITORY", repository), ("RESTIC_PASSWORD", KEY)];
    let done = Command::new("sh").args(["-c", line]).current_dir(folder).envs(variables).output().await?;
    ensure!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(())
}
