use tempfile::TempDir;

use super::*;
use crate::{Quota, Remote, Rights, Session, folder::Folder, serve_stream};

const QUOTA: u64 = 10 << 12;

/// Copies in folders, behind the real protocol. It goes on from the first one's commit.
async fn mirror(dir: &TempDir, copies: &[(&str, u64)]) -> Mirror {
    let (key, mut replicas) = (CommitKey::new(&[7; 32]).unwrap(), Vec::new());
    for (name, quota) in copies {
        let objects = Arc::new(Quota::new(Arc::new(Folder(dir.path().join(name))), *quota));
        let ((session, open), (client, server)) =
            (Session::new(objects, Rights::Tenant, u64::MAX).unwrap(), tokio::io::duplex(1 << 16));
        open.disarm();
        tokio::spawn(serve_stream(session, server));
        let remote = Arc::new(Remote::over(client).await.unwrap());
        replicas.push(Replica::open(B256::ZERO, remote, &key, Findings::default()).await.unwrap());
    }
    let mirror = Mirror::new(replicas, key, QUOTA);
    mirror.reset(Arc::unwrap_or_clone(mirror.replicas[0].commit().unwrap_or_default()));
    mirror
}

fn pack(byte: u8) -> Object {
    Object::Hashed(Kind::Pack, sha256(&[byte]))
}

async fn add(mirror: &Mirror, bytes: Range<u8>) -> Result<(), BackupError> {
    for byte in bytes {
        mirror.put(pack(byte), vec![byte], 1).await?;
    }
    mirror.put(Object::Catalog, b"{}".into(), 0).await
}

async fn is_repaired(mirror: &Mirror) -> bool {
    mirror.repair(mirror, Instant::now() + Duration::from_secs(600)).await.unwrap();
    mirror.replicas.last().is_some_and(|last| last.is_sound() && last.files() == mirror.state().files)
}

#[tokio::test]
async fn a_copy_that_has_missed_a_prune_catches_up_within_its_quota() {
    let dir = tempfile::tempdir().unwrap();
    add(&mirror(&dir, &[("a", QUOTA), ("b", QUOTA)]).await, 0..8).await.unwrap();
    let alone = mirror(&dir, &[("a", QUOTA)]).await;
    for byte in 0..6 {
        alone.delete(pack(byte)).await.unwrap();
    }
    assert_eq!(mirror(&dir, &[("a", QUOTA)]).await.replicas[0].files().len(), 8, "not before the commit");
    add(&alone, 0..0).await.unwrap();
    add(&alone, 8..15).await.unwrap();
    assert_eq!(add(&alone, 15..16).await, Err(BackupError::StorageFull));
    assert!(is_repaired(&mirror(&dir, &[("a", QUOTA), ("b", QUOTA)]).await).await);
}

#[tokio::test]
async fn a_full_copy_still_fills_its_successor() {
    let dir = tempfile::tempdir().unwrap();
    add(&mirror(&dir, &[("a", QUOTA / 2)]).await, 0..5).await.unwrap();
    let both = mirror(&dir, &[("a", QUOTA / 2), ("b", QUOTA)]).await;
    assert_eq!(add(&both, 5..6).await, Err(BackupError::StorageFull));
    assert!(is_repaired(&both).await);
}

#[tokio::test]
async fn two_damaged_copies_make_a_whole_one() {
    let dir = tempfile::tempdir().unwrap();
    add(&mirror(&dir, &[("a", QUOTA), ("b", QUOTA)]).await, 0..2).await.unwrap();
    std::fs::write(dir.path().join("a").join(pack(0).path()), "x").unwrap();
    std::fs::remove_file(dir.path().join("b").join(pack(1).path())).unwrap();
    let all = mirror(&dir, &[("a", QUOTA), ("b", QUOTA), ("c", QUOTA)]).await;
    assert!(is_repaired(&all).await);
    assert!(all.replicas[..2].iter().all(|replica| replica.findings().has_lost));
}
