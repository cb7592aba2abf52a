//! `sublet publish`, and `ipfs://` as a disk, a job's shared files and an application's image.

use std::{fs, os::unix::fs::symlink, path::Path};

use rand::{Rng as _, SeedableRng as _, rngs::StdRng};
use serde_json::Value;
use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_tests::{
    command::{Outcome, run},
    sublet_binary,
};
use tokio::process::Command;

use super::{kubo::Kubo, passed};
use crate::{
    infra::{QUICK, document, write},
    own_image::{BID, WORD, disk, until_printed},
    support::{devnet, host, post_offer, reconfigured, told, unit, until_offers},
};

const ALTERED: &str = "has sent other bytes";

/// A user whose IPFS node is `kubo`, in the folder `dir`. Each `cache` starts empty.
struct User<'a> {
    dir: &'a Path,
    home: &'a Path,
    kubo: &'a Kubo,
}

impl User<'_> {
    async fn ask(&self, cache: &str, args: &[&str]) -> Outcome {
        let mut command = Command::new(sublet_binary().unwrap());
        command.current_dir(self.dir).env("IPFS_PATH", self.kubo.repository()).env_remove("IPFS_GATEWAY");
        command.env("XDG_CACHE_HOME", self.dir.join(cache)).arg("--home").arg(self.home).args(args);
        run(command).await.unwrap()
    }

    async fn told(&self, args: &[&str]) -> Value {
        let done = self.ask("cache", &[&["--output=json"], args].concat()).await;
        assert_eq!(done.code, Some(0), "{done:?}");
        serde_json::from_str(&done.stdout).unwrap()
    }

    /// Counts the bytes of each text file together with the shared `data/numbers`, and writes `NAME.json`.
    async fn job(&self, name: &str, share: &str, more: &[&str]) -> Outcome {
        let start = ["job", "run", "-y", "--machine-image=tiny", "--budget=2", "--each=*.txt"];
        let named = ["--name", name, "--manifest", &format!("{name}.json"), "--share", share];
        let command = ["--", "sh", "-c", "cat \"$1\" \"$2/data/numbers\" | wc -c", "_", "{in}", "{shared}"];
        self.ask("cache", &[&start[..], &named, more, &command].concat()).await
    }

    async fn publish(&self, path: &str) -> String {
        self.told(&["publish", path]).await["address"].as_str().unwrap().to_owned()
    }
}

fn noise(bytes: usize) -> Vec<u8> {
    let mut all = vec![0; bytes];
    StdRng::seed_from_u64(1).fill_bytes(&mut all);
    all
}

async fn assert_no_bid(buyer: &NodeProcess) {
    assert_eq!(told(buyer, &["bid", "list"]).await, serde_json::json!([]));
}

#[tokio::test]
async fn publishing_gives_kubos_cid_for_every_shape_of_content() {
    let dir = tempfile::tempdir().unwrap();
    let kubo = Kubo::start(dir.path()).await;
    let tree = dir.path().join("tree");
    let user = User { dir: dir.path(), home: &tree.join("home"), kubo: &kubo };
    for folder in ["empty", "many", "a b/ü"] {
        fs::create_dir_all(tree.join(folder)).unwrap();
    }
    // Two levels of links, a folder that is sharded, and files around the size of a block.
    for (name, bytes) in
        [("large", 175 << 18), ("none", 0), ("block", 1 << 18), ("a b/ü/more", (1 << 18) + 1), (".env", 9)]
    {
        fs::write(tree.join(name), noise(bytes)).unwrap();
    }
    (0..2_500).for_each(|n| fs::write(tree.join(format!("many/{n:080}")), n.to_string()).unwrap());
    symlink("../block", tree.join("a b/link")).unwrap();
    for path in ["tree", "tree/large", "tree/none", "tree/empty"] {
        let whole = dir.path().join(path).display().to_string();
        let cid = kubo.ipfs(&["add", "-Qr", "--only-hash", "--cid-version=1", &whole]).await;
        assert_eq!(user.told(&["publish", path, "--car", "out.car"]).await["cid"], cid, "{path}");
        assert!(
            kubo.ipfs(&["dag", "import", &dir.path().join("out.car").display().to_string()])
                .await
                .contains(&cid)
        );
    }
    passed("a CAR file has the CID that kubo gives its content, and kubo imports it");

    fs::create_dir(user.home).and_then(|()| fs::write(user.home.join("wallet.key"), "secret")).unwrap();
    let cid = user.told(&["publish", "tree", "--hidden", "--ipfs-api", &kubo.api]).await["cid"].take();
    let cid = cid.as_str().unwrap();
    assert!(kubo.ipfs(&["pin", "ls", "--type=recursive"]).await.contains(cid));
    let listed = kubo.ipfs(&["ls", cid]).await;
    assert!(listed.contains(".env") && !listed.contains("home"), "{listed}");
    for (args, said) in [
        (&["publish", "tree/home/wallet.key"][..], "never published"),
        (&["publish", "tree/block", "--car", "tree/block"], "write it outside"),
        (&["publish", "missing"], "cannot read"),
        (&["publish", "tree/none", "--ipfs-api", &kubo.gateway], "has not imported it"),
    ] {
        let refused = user.ask("cache", args).await;
        assert!(refused.code != Some(0) && refused.stderr.contains(said), "{refused:?}");
    }
    passed("publish pins a folder on the user's node, without Sublet's home");
}

#[tokio::test]
async fn a_disk_and_an_applications_image_are_what_their_cid_names() {
    let (dir, mut net) = devnet().await;
    let kubo = Kubo::start(dir.path()).await;
    net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    let loads =
        "allowed_networks = [\"127.0.0.1\"]\nboot_timeout = \"8s\"\n[provider.hypervisor.buyers_images]\n";
    let seller = reconfigured(&mut net, "seller", |text| text + loads).await;
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    post_offer(&seller, &offer_of(unit(256), 2_000_000_000_000_000, false)).await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS / 2).await.unwrap();
    until_offers(&buyer, 1).await;
    let user = User { dir: dir.path(), home: buyer.home().path(), kubo: &kubo };
    fs::create_dir(dir.path().join("disks"))
        .and_then(|()| fs::write(dir.path().join("disks/my disk.raw"), disk()))
        .unwrap();
    let address = format!("{}/my disk.raw", user.publish("disks").await);
    let liar = kubo.lying_gateway().await;

    let lied = user.ask("cache", &[&BID[..], &[&address, "--ipfs-gateway", &liar]].concat()).await;
    assert!(lied.code != Some(0) && lied.stderr.contains(ALTERED), "{lied:?}");
    assert_no_bid(&buyer).await;
    let bid = user.told(&[&BID[..], &[&address]].concat()).await;
    until_printed(&buyer, bid["id"].as_str().unwrap(), WORD).await;
    passed("a buyer's disk boots from its content address");
    told(&buyer, &["close", bid["id"].as_str().unwrap()]).await;

    let published = user.told(&["publish", "disks/my disk.raw"]).await;
    let create = async |cache: &str, checksum: &Value, more: &[&str]| {
        let image = format!(
            "{{ type: sublet.artifacts.Image, file: {}, checksum: {checksum} }}",
            published["address"]
        );
        let text = document(1, "1h")
            .replace("properties: { image: tiny }", &format!("artifacts: {{ image: {image} }}"));
        user.ask(cache, &[&["infra", "create", &write(dir.path(), &text)][..], &QUICK, more].concat()).await
    };
    let wrong = create("cache", &"0f".repeat(32).into(), &["--yes"]).await;
    assert!(
        wrong.code == Some(4) && wrong.stderr.contains(published["sha256"].as_str().unwrap()),
        "{wrong:?}"
    );
    let lied = create("other", &published["sha256"], &["--ipfs-gateway", &liar]).await;
    assert!(lied.stderr.contains(ALTERED), "{lied:?}");
    let made = create("third", &published["sha256"], &["--yes"]).await;
    assert!(made.code == Some(0) && !made.stderr.contains("not verified"), "{made:?}");
    passed("an application's checksum must be that of the bytes which its CID names");
    passed("a gateway that changes one byte of a disk or an artifact is detected");
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_job_shares_a_content_address_and_another_run_is_compared_by_its_manifest() {
    let (dir, mut net) = devnet().await;
    let kubo = Kubo::start(dir.path()).await;
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host(2, 1024, 8))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    told(
        &seller,
        &["offer", "post", "--memory", "512MiB", "--disk", "4GiB", "--units", "2", "--price", "1/h"],
    )
    .await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    until_offers(&buyer, 1).await;
    let user = User { dir: dir.path(), home: buyer.home().path(), kubo: &kubo };
    let data = dir.path().join("set/data");
    fs::create_dir_all(&data).and_then(|()| fs::write(data.join("numbers"), noise(300_000))).unwrap();
    fs::write(dir.path().join("a.txt"), "first")
        .and_then(|()| fs::write(dir.path().join("b.txt"), "second"))
        .unwrap();
    // As kubo adds by default: CIDs of version 0, and leaves that are not raw.
    let cid = kubo.ipfs(&["add", "-Qr", &dir.path().join("set").display().to_string()]).await;
    let address = format!("ipfs://{cid}/data");
    let lied = user.job("lied", &address, &["--ipfs-gateway", &kubo.lying_gateway().await]).await;
    assert!(lied.code != Some(0) && lied.stderr.contains(ALTERED), "{lied:?}");
    assert_no_bid(&buyer).await;
    passed("a gateway that changes one byte of a job's shared files is detected before any bid");

    for (name, share) in [("first", address.as_str()), ("again", "set/data")] {
        let done = user.job(name, share, &[]).await;
        assert_eq!(done.code, Some(0), "{done:?}");
    }
    assert_eq!(fs::read_to_string(dir.path().join("first/a.out")).unwrap().trim(), "300005");
    passed("a job's tasks get shared files from a content address");
    let manifest: Value = serde_json::from_slice(&fs::read(dir.path().join("first.json")).unwrap()).unwrap();
    assert_eq!(
        manifest["tasks"]["a"]["results"]["a.out"],
        user.told(&["publish", "first/a.out"]).await["cid"]
    );
    assert_eq!(user.told(&["job", "compare", "first.json", "again.json"]).await, serde_json::json!([]));
    fs::write(dir.path().join("b.txt"), "changed").unwrap();
    // By the manifest's own CID and name, and past a copy that somebody has edited.
    let named = format!("data=ipfs://{}", user.publish("set/data").await.trim_start_matches("ipfs://"));
    assert_eq!(named, format!("data=ipfs://{}", manifest["shared"]["data"].as_str().unwrap()));
    assert!(user.job("refused", &named, &["--machines=0"]).await.code != Some(0));
    let copies = fs::read_dir(dir.path().join("cache/sublet/ipfs"))
        .unwrap()
        .map(|it| it.unwrap().path().join("data/numbers"));
    assert_eq!(copies.filter(|copy| fs::write(copy, "edited").is_ok()).count(), 2);
    assert_eq!(user.job("other", &named, &[]).await.code, Some(0));
    let compared = user.ask("cache", &["job", "compare", "first.json", "other.json"]).await;
    let named: Vec<_> = compared.stdout.lines().filter(|line| line.starts_with("different")).collect();
    assert_eq!(
        (compared.code, named),
        (Some(1), vec!["different: the input b.txt", "different: the result b.out"])
    );
    passed("the manifests of a repeated job are equal, and name a changed input and its result");
    net.down().await.unwrap();
}
