//! A buyer types on the console of its machine, and takes the machine's disk from one provider to another.

use std::{fs, process::Stdio, time::Duration};

use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLERS, Seller, add_seller, deposit},
};
use sublet_tests::images;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    time::timeout,
};

use crate::support::{SOON, ask, devnet, told, until_offers};

const RENT: [&str; 9] =
    ["bid", "post", "--memory", "256MiB", "--max-rate", "0.003 CTK/s", "--for", "30m", "--wait"];

async fn in_guest(node: &NodeProcess, id: &str, command: &str) -> String {
    let login = ask(node, &["lease", "ssh", id, "--", command]).await;
    assert_eq!(login.code, Some(0), "{login:?}");
    login.stdout.trim().to_owned()
}

/// Rents a machine of this provider. `more` are further arguments.
async fn rent(buyer: &NodeProcess, provider: &NodeProcess, more: &[&str]) -> String {
    let provider = provider.status().await.unwrap().address.to_string();
    let bid = told(buyer, &[&RENT[..], &["--provider", &provider], more].concat()).await;
    bid["id"].as_str().unwrap().to_owned()
}

pub(crate) async fn types_on_the_console(buyer: &NodeProcess, id: &str) {
    let reader = "(while read -r line; do echo \"heard $line\" >&0; done) <>/dev/ttyS0 >/dev/null 2>&1 &";
    in_guest(buyer, id, reader).await;
    let mut console = Command::new(buyer.binary());
    console.arg("--home").arg(buyer.home().path()).args(["lease", "console", id]).kill_on_drop(true);
    let mut console = console.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keys, mut screen) = (console.stdin.take().unwrap(), console.stdout.take().unwrap());
    let heard = async {
        let mut seen = String::new();
        while !seen.contains("heard a word") {
            keys.write_all(b"a word\n").await.unwrap();
            let mut some = [0; 256];
            if let Ok(read) = timeout(Duration::from_secs(1), screen.read(&mut some)).await {
                let read = read.unwrap();
                assert_ne!(read, 0, "the console has closed: {seen}");
                seen.push_str(&String::from_utf8_lossy(&some[..read]));
            }
        }
    };
    timeout(SOON, heard).await.unwrap();
    // One at a time; who has it is told how to leave.
    let second = ask(buyer, &["lease", "console", id]).await;
    assert!(second.code == Some(1) && second.stderr.contains("somebody has it open"), "{second:?}");
    keys.write_all(b"\x1d").await.unwrap();
    assert!(timeout(SOON, console.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn a_machine_goes_on_at_another_provider_from_a_snapshot() {
    let (dir, mut net) = devnet().await;
    let images = images().unwrap();
    let (first, _) = add_seller(&mut net, &SELLERS[2], &images).await.unwrap();
    let other = Seller { name: "dora", ..SELLERS[2].clone() };
    let (second, _) = add_seller(&mut net, &other, &images).await.unwrap();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    until_offers(&buyer, 2).await;

    let old = rent(&buyer, &first, &[]).await;
    types_on_the_console(&buyer, &old).await;
    in_guest(&buyer, &old, "echo from the first host > /data/note && sync").await;
    told(&buyer, &["lease", "snapshot", &old, "--name", "moving"]).await;
    in_guest(&buyer, &old, "echo too late > /data/note && sync").await;
    let file = dir.path().join("moving.snapshot");
    let name = file.to_str().unwrap();
    let none = ask(&buyer, &["snapshot", "download", &old, "absent", "--to", name]).await;
    assert!(none.stderr.contains("there is no snapshot absent") && !file.exists(), "{none:?}");
    told(&buyer, &["snapshot", "download", &old, "moving", "--to", name]).await;
    // Whoever finds the file, as the provider here, finds nothing in it.
    let sealed = fs::read(&file).unwrap();
    assert!(sealed.starts_with(b"age-encryption.org/v1\n-> ssh-ed25519 "));
    let theft = ask(&first, &[&RENT[..], &["--from-snapshot", name]].concat()).await;
    assert!(theft.code == Some(1) && theft.stderr.contains("ssh.key"), "{theft:?}");

    let new = rent(&buyer, &second, &["--from-snapshot", name]).await;
    assert_eq!(in_guest(&buyer, &new, "cat /data/note").await, "from the first host");
    assert_eq!(in_guest(&buyer, &old, "cat /data/note").await, "too late");

    // Junk, and a part of the file, leave the machine as it is.
    for (what, bytes) in [("junk", b"junk".to_vec()), ("cut", sealed[..sealed.len() - 9].to_vec())] {
        let broken = dir.path().join(what);
        fs::write(&broken, bytes).unwrap();
        let refused = ask(&buyer, &["snapshot", "upload", &new, broken.to_str().unwrap(), "--yes"]).await;
        assert_eq!(refused.code, Some(1), "{refused:?}");
    }
    assert_eq!(in_guest(&buyer, &new, "cat /data/note").await, "from the first host");
    net.down().await.unwrap();
}
