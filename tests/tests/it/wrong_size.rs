//! A machine that is not what is paid for: its buyer's node sees that, and ends the lease. One that is smaller is closed:
//! that may be an honest mistake. One that proves to be another is rejected.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use libp2p::identity::ed25519;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLERS, Seller, add_seller, deposit},
};
use sublet_api::types::{BidInfo, LeaseInfo};
use sublet_market::EndReason;
use sublet_tests::{
    command::{json, until},
    images,
};

use crate::support::{SOON, devnet, reconfigured, until_offers};

/// As cleo of the demo, and a little dearer.
const DORA: Seller = Seller { name: "dora", price_per_second: 2_600_000_000_000_000, ..SELLERS[2] };

/// As QEMU is told it.
pub(crate) const MEMORY_OF_256_MIB: &str = "262152K";

/// QEMU whose machine gets something else than was asked for: in the word that begins with FROM, TO takes its place.
const OTHER: &str = r#"#!/bin/sh
[ "$1" = --version ] && exec qemu-system-x86_64 "$@"
for word do
  shift
  [ "$word" = "FROM" ] && word="TO"
  set -- "$@" "$word"
done
exec qemu-system-x86_64 "$@"
"#;

pub(crate) fn other_qemu(path: PathBuf, from: &str, to: &str) -> String {
    fs::write(&path, OTHER.replace("FROM", from).replace("TO", to)).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    // It reads files that no machine may see.
    format!("qemu_binary = {path:?}\nsandbox = false")
}

/// A host key of its own, as dropbear keeps it.
fn host_key(path: &Path) {
    let fields = [&b"ssh-ed25519"[..], &ed25519::Keypair::generate().to_bytes()];
    let field = |field: &&[u8]| [&u32::try_from(field.len()).unwrap().to_be_bytes(), *field].concat();
    fs::write(path, fields.iter().flat_map(field).collect::<Vec<u8>>()).unwrap();
}

/// Starts a node again with more in a section of its configuration; the section is added if there is none.
async fn configure(net: &mut Devnet, node: &NodeProcess, section: &str, line: &str) -> NodeProcess {
    reconfigured(net, node.name(), |text| {
        if text.contains(section) {
            text.replace(section, &format!("{section}\n{line}"))
        } else {
            format!("{text}\n{section}\n{line}\n")
        }
    })
    .await
}

/// How the lease of a bid ended, and why its buyer's node ended it.
async fn end_of(buyer: &NodeProcess, bid: &BidInfo) -> (EndReason, String) {
    let (binary, home, id) = (buyer.binary(), buyer.home().path(), bid.id);
    let reason = until("the lease is not over", SOON, || async {
        let leases: Vec<LeaseInfo> = json(binary, home, &["lease", "list"]).await?;
        let lease = leases.into_iter().find(|lease| lease.id == id);
        Ok(lease.and_then(|lease| lease.ended).map(|end| end.reason))
    });
    let reason = reason.await.unwrap();
    let bid: BidInfo = json(binary, home, &["bid", "show", &id.to_string()]).await.unwrap();
    (reason, bid.failure.unwrap_or_default())
}

// The last poll decides how a lease ends, and on a busy host an emulated machine may greet too late for it.
mod alone {
    use super::*;

    #[tokio::test]
    async fn a_smaller_machine_is_closed_and_another_one_is_rejected() {
        let (dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        let buyer = configure(&mut net, &buyer, "[buyer]", "give_up_after = \"10s\"").await;
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let (stingy, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let qemu = other_qemu(dir.path().join("stingy"), MEMORY_OF_256_MIB, "160M");
        configure(&mut net, &stingy, "[provider.hypervisor]", &qemu).await;
        let (false_one, _) = add_seller(&mut net, &DORA, &images().unwrap()).await.unwrap();
        let key = dir.path().join("key");
        host_key(&key);
        let from = "name=opt/sublet/hostkey,file=hostkey";
        let to = format!("name=opt/sublet/hostkey,file={}", key.display());
        let qemu = other_qemu(dir.path().join("false"), from, &to);
        configure(&mut net, &false_one, "[provider.hypervisor]", &qemu).await;
        let (binary, home) = (buyer.binary(), buyer.home().path());
        until_offers(&buyer, 2).await;

        let posted = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.01 CTK/s", "--for", "10m"];
        let cheap: BidInfo = json(binary, home, &posted).await.unwrap();
        // Each sells one machine.
        until("the first is taken", SOON, || async {
            let bid: BidInfo = json(binary, home, &["bid", "show", &cheap.id.to_string()]).await?;
            Ok(bid.provider)
        })
        .await
        .unwrap();
        let dear: BidInfo = json(binary, home, &posted).await.unwrap();

        let (reason, failure) = end_of(&buyer, &cheap).await;
        assert_eq!(reason, EndReason::Closed, "{failure}");
        assert!(failure.starts_with("the machine is not what is paid for: the machine has 1"), "{failure}");
        assert!(failure.contains("MiB of memory, 256 MiB are paid for"), "{failure}");
        let (reason, failure) = end_of(&buyer, &dear).await;
        assert_eq!(reason, EndReason::Rejected, "{failure}");
        assert!(failure.contains("another host key than the provider named"), "{failure}");
        net.down().await.unwrap();
    }
}
