//! `sublet volume` on real nodes, without a machine.

use std::fs;

use sublet::devnet::market::BUYER_FUNDS;

use super::passed;
use crate::support::{ask, devnet, told};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repository_opens_for_its_own_home_or_with_its_exported_key() {
    let (root, mut net) = devnet().await;
    let kim = net.add_node("kim", BUYER_FUNDS, None).await.unwrap();
    let lee = net.add_node("lee", BUYER_FUNDS, None).await.unwrap();
    let [target, key] = ["my backups", "key"].map(|name| root.path().join(name).display().to_string());
    let create = ["volume", "create", "data", "--to", &target];
    assert_eq!(told(&kim, &create).await["repository"], format!("{target}/data"));
    let exported = ask(&kim, &["volume", "export", "data"]).await.stdout;
    fs::write(&key, exported.replace('\n', "\r\n")).unwrap();
    for (node, arguments, remedy) in [
        (&kim, &create[..], "sublet volume set data"),
        (&kim, &["volume", "set", "data", "--every", "1s"], "from 30"),
        (&kim, &["volume", "set", "data", "--to", "s3://bucket"], "s3:https://HOST/BUCKET"),
        (&kim, &["volume", "backup", "data"], "no running machine"),
        (&kim, &["volume", "delete", "data"], "--yes"),
        (&kim, &["bid", "post", "--max-rate", "1/h", "-v", "data:/data"], "such as debian-12"),
        (&lee, &create[..], "--key-file"),
        (&lee, &["volume", "create", "typo", "--to", &target, "--key-file", &key], "check the name"),
    ] {
        let refused = ask(node, arguments).await;
        assert!(
            refused.code != Some(0) && refused.stderr.contains(remedy),
            "{arguments:?}: {}",
            refused.stderr
        );
    }
    passed("a wrong key and wrong settings are refused with their remedies");

    told(&kim, &["volume", "delete", "data", "--keep-backups", "-y"]).await;
    told(&kim, &create).await;
    assert_eq!(ask(&kim, &["volume", "export", "data"]).await.stdout, exported);
    told(&lee, &[&create[..], &["--key-file", &key]].concat()).await;
    told(&lee, &["volume", "delete", "data", "-y"]).await;
    assert_eq!(fs::read_dir(&target).unwrap().count(), 0);
    passed("a home without the record derives the key again, and another home needs the exported one");

    let missing = ask(&kim, &["volume", "check", "data"]).await.stderr;
    assert!(missing.contains("its backups are not at"), "{missing}");
    assert!(ask(&kim, &["status"]).await.stdout.contains("PROBLEM: the volume data"));
    passed("a target that has lost the repository is a problem in status");
    net.down().await.unwrap();
}
