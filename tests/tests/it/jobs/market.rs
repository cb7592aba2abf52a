//! Providers of small machines, and a buyer with a shell.

use std::{
    process::{Command, Stdio},
    time::Instant,
};

use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use tempfile::TempDir;

use crate::support::{devnet, host, post_offer, unit, until_offers};

/// `fails CODE TEXT COMMAND…` and `until_job NAME FILTER`, which takes a filter of jq.
const FUNCTIONS: &str = r#"
    fails() { local code=0 said; said=$("${@:3}" 2>&1) || code=$?; echo "$said" >&2; [[ $code == "$1" && $said == *"$2"* ]]; }
    until_job() { until sublet -o json job show "$1" | jq -e "$2" >/dev/null; do sleep 0.5; done; }
    run() { sublet job run --machine-image tiny --budget 10 "$@"; }
    trap 'echo "failed: $BASH_COMMAND" >&2' ERR"#;

pub(super) struct Market {
    pub(super) net: Devnet,
    pub(super) buyer: NodeProcess,
    pub(super) folder: TempDir,
    _root: TempDir,
}

impl Market {
    /// Each provider has so many machines.
    pub(super) async fn start(providers: &[&str], machines: u32) -> Self {
        let (root, mut net) = devnet().await;
        for name in providers {
            let node =
                net.add_node(name, SELLER_FUNDS, Some(host(machines, 256 * machines, 8))).await.unwrap();
            deposit(&node, SELLER_FUNDS).await.unwrap();
            let mut offer = offer_of(unit(256), 1_000_000_000_000_000, false);
            offer.terms.units = machines;
            post_offer(&node, &offer).await;
        }
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        until_offers(&buyer, providers.len()).await;
        Self { net, buyer, folder: tempfile::tempdir().unwrap(), _root: root }
    }

    /// What a script prints, each of whose commands must succeed.
    pub(super) fn shell(&self, script: &str) -> String {
        let (mut shell, began) = (Command::new("timeout"), Instant::now());
        let path =
            format!("{}:{}", self.buyer.binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
        shell
            .args(["900", "bash", "-eo", "pipefail", "-c", &format!("{FUNCTIONS}\n{script}")])
            .current_dir(&self.folder);
        shell
            .env("PATH", path)
            .env("SUBLET_HOME", self.buyer.home().path())
            .env("LC_ALL", "C")
            .env("no_proxy", "*");
        let done = shell.stdin(Stdio::null()).stderr(Stdio::inherit()).output().unwrap();
        let printed = String::from_utf8_lossy(&done.stdout).trim().to_owned();
        println!("$ {script}\n{printed}\n[{:.1?}]", began.elapsed());
        assert!(done.status.success(), "{}", self.buyer.log_tail());
        printed
    }

    /// No lease is left.
    pub(super) async fn finish(self) {
        assert_eq!(self.shell("sublet -o json ps"), "[]");
        self.net.down().await.unwrap();
    }
}
