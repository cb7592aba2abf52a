//! Stock restic as a client of the node's REST server.

use std::{fs, sync::Arc};

use alloy_primitives::B256;
use reqwest::{Method, StatusCode};
use sublet_backup::{
    BackupError, Kind, Location, Object, Objects, Restic as _, Rights, S3Location, Session, SystemRestic,
    Task,
};
use sublet_moto::{ACCESS_KEY, REGION, SECRET_KEY};
use sublet_tests::command;
use tempfile::TempDir;
use tokio::process::Command;

use super::passed;

const KEY: &str = "the key";

/// A repository with one snapshot of the folder `data`, and the session that has made it.
struct Repository {
    dir: TempDir,
    restic: SystemRestic,
    objects: Arc<dyn Objects>,
    session: Arc<Session>,
    url: String,
    _open: tokio_util::sync::DropGuard,
}

impl Repository {
    async fn new(location: Option<Location>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let restic = SystemRestic::new(dir.path().join("cache"));
        let objects =
            restic.open(&location.unwrap_or(Location::Folder(dir.path().join("repository")))).unwrap();
        restic.run(&objects, KEY, Task::Init).await.unwrap();
        let (session, _open) = Session::new(Arc::clone(&objects), Rights::Append, 8 << 20).unwrap();
        let url = session.url(restic.serve(&session).await.unwrap().port());
        let repository = Self { dir, restic, objects, session, url, _open };
        repository.shell("mkdir data && head -c 2M /dev/urandom >data/file && restic backup data").await;
        repository
    }

    async fn shell(&self, line: &str) {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(self.dir.path()).env("RESTIC_CACHE_DIR", "client-cache");
        shell.envs([
            ("RESTIC_REPOSITORY", &*self.url),
            ("RESTIC_PASSWORD", KEY),
            ("AWS_DEFAULT_REGION", REGION),
        ]);
        shell.envs([("AWS_ACCESS_KEY_ID", ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", SECRET_KEY)]);
        let done = command::run(shell).await.unwrap();
        assert_eq!(done.code, Some(0), "{line}: {}", done.stderr);
    }

    async fn run(&self, task: Task) -> Result<(), BackupError> {
        self.restic.run(&self.objects, KEY, task).await
    }

    async fn largest(&self, kind: Kind) -> B256 {
        self.objects.list(kind).await.unwrap().into_iter().max_by_key(|(_, size)| *size).unwrap().0
    }
}

#[tokio::test]
async fn a_machine_can_only_append_to_a_folder() {
    let repository = Repository::new(None).await;
    repository.objects.put(Object::Catalog, b"{}".into(), 0).await.unwrap();
    let (pack, snapshot) = (repository.largest(Kind::Pack).await, repository.largest(Kind::Snapshot).await);
    let (http, base) =
        (reqwest::Client::builder().no_proxy().build().unwrap(), &repository.url["rest:".len()..]);
    let hash = B256::from_slice(ring::digest::digest(&ring::digest::SHA256, b"x").as_ref());
    for (method, path, expected) in [
        (Method::DELETE, format!("snapshots/{snapshot:x}"), StatusCode::FORBIDDEN),
        (Method::DELETE, format!("data/{pack:x}"), StatusCode::FORBIDDEN),
        (Method::DELETE, "config".into(), StatusCode::FORBIDDEN),
        (Method::POST, format!("data/{pack:x}"), StatusCode::BAD_REQUEST),
        (Method::POST, format!("keys/{hash:x}"), StatusCode::FORBIDDEN),
        (Method::POST, "config".into(), StatusCode::FORBIDDEN),
        (Method::GET, "sublet.json".into(), StatusCode::FORBIDDEN),
        (Method::GET, "data/..%2fsublet.json".into(), StatusCode::NOT_FOUND),
        (Method::GET, "../another-token/config".into(), StatusCode::FORBIDDEN),
    ] {
        let answer = http.request(method.clone(), format!("{base}{path}")).body("x").send().await.unwrap();
        assert_eq!(answer.status(), expected, "{method} {path}");
    }
    repository.shell("restic restore latest --target served && cmp data/file served/data/file").await;
    passed("a machine cannot delete or overwrite its backups");

    let junk = Object::Hashed(Kind::Index, hash);
    repository.session.put(junk, b"x".repeat(8 << 20)).await.unwrap_err();
    assert_eq!(repository.session.finish().await, Err(BackupError::OverAllowance));
    repository.session.put(junk, b"x".into()).await.unwrap_err();
    repository
        .shell("restic -r repository restore latest --target alone && cmp data/file alone/data/file")
        .await;
    passed("a session ends at its allowance, and stock restic alone restores from the folder");

    let path = repository.dir.path().join(format!("repository/data/{:02x}/{pack:x}", pack[0]));
    let mut content = fs::read(&path).unwrap();
    content[1_000] ^= 1;
    fs::write(path, content).unwrap();
    assert!(matches!(repository.run(Task::ReadAll).await, Err(BackupError::Damaged { .. })));
    passed("a check finds one changed bit in a pack");

    repository.objects.put(junk, b"x".into(), 0).await.unwrap();
    assert!(repository.run(Task::Check).await.is_err());
    repository.objects.delete(junk).await.unwrap();
    repository.objects.delete(Object::Hashed(Kind::Snapshot, snapshot)).await.unwrap();
    repository.run(Task::Prune).await.unwrap();
    assert!(repository.objects.list(Kind::Pack).await.unwrap().is_empty());
    passed("the node finds a forged index, and prunes a forgotten backup");
}

#[tokio::test]
async fn stock_restic_restores_what_the_node_has_put_into_a_bucket() {
    let moto = super::storage::bucket().await;
    let at = |bucket: &str, secret: &str| {
        let url = format!("{}/{bucket}/shop/data", moto.endpoint());
        Location::S3(S3Location {
            url,
            region: REGION.into(),
            access_key: ACCESS_KEY.into(),
            secret_key: secret.into(),
        })
    };
    let repository = Repository::new(Some(at("backups", SECRET_KEY))).await;
    let direct = format!("s3:{}/backups/shop/data", moto.endpoint());
    for (url, folder) in [(&repository.url, "served"), (&direct, "alone")] {
        repository.shell(&format!("restic -r {url} restore latest --no-lock --target {folder} && cmp data/file {folder}/data/file")).await;
    }
    passed("stock restic restores from a bucket, through the node and alone");

    for (location, expected) in
        [(at("backups", "wrong"), "SignatureDoesNotMatch"), (at("typo", SECRET_KEY), "NoSuchBucket")]
    {
        let error = repository
            .restic
            .open(&location)
            .unwrap()
            .get(Object::Catalog, None)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{error}");
    }
    passed("a wrong access key and a missing bucket are named");
}
