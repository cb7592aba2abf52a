//! Relayed transfers, a voucher and an interruption, with small machines.

use std::{path::Path, time::Duration};

use serde_json::Value;
use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit},
};
use sublet_tests::command::{json, sublet, succeed, until};

use super::{amount, assert_never_paid_gas, make_relayer, passed, usdc_devnet};
use crate::support::{SOON, ask, host, told, until_ended, until_offers};

const TOKEN: u128 = 10_u128.pow(18);
pub(crate) const OFFER: [&str; 8] =
    ["offer", "post", "--memory", "256MiB", "--disk", "1GiB", "--price", "1/h"];

/// Stops the node that `sublet up` has left running in a home.
pub(super) struct Started<'a>(pub(super) &'a Path, pub(super) &'a Path);

impl Drop for Started<'_> {
    fn drop(&mut self) {
        let _ = std::process::Command::new(self.0).arg("--home").arg(self.1).args(["node", "stop"]).output();
    }
}

async fn balances(node: &NodeProcess) -> (u128, u128) {
    let wallet = told(node, &["wallet", "balance"]).await;
    (amount(&wallet["wallet"]), amount(&wallet["free"]))
}

pub(crate) async fn assert_history_adds_up(node: &NodeProcess) {
    let history = told(node, &["wallet", "history"]).await;
    let sum = |column: &str| {
        let changes = history
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row[column].as_str().unwrap().parse::<i128>().unwrap());
        u128::try_from(changes.sum::<i128>()).unwrap()
    };
    assert_eq!((sum("wallet"), sum("market")), balances(node).await, "{history:#}");
}

#[tokio::test]
async fn a_wallet_without_gas_deposits_usdc_and_withdraws_it() {
    let (_dir, mut net) = usdc_devnet(Duration::from_millis(250)).await;
    net.add_node("hub", 0, None).await.unwrap();
    let buyer = net.add_node("buyer", 10 * TOKEN, None).await.unwrap();
    net.chain.set_balance(buyer.address().unwrap(), 0).await.unwrap();
    let alone = ask(&buyer, &["wallet", "deposit", "10"]).await;
    assert!(alone.stderr.contains("no peer relays a deposit"), "{}", alone.stderr);

    net.add_node("relayer", 0, None).await.unwrap();
    let relayer = make_relayer(&mut net, "relayer").await;
    let client = buyer.client().unwrap();
    until("the buyer meets no relayer", SOON, async || Ok(client.relay_fee().await.ok())).await.unwrap();
    let sent = told(&buyer, &["wallet", "deposit", "10"]).await;
    let fee = amount(&sent[0]["relayed"]["fee"]);
    assert_eq!((&sent[0]["call"], balances(&buyer).await), (&"relayDeposit".into(), (0, 10 * TOKEN - fee)));
    let fees = fee + amount(&told(&buyer, &["wallet", "withdraw", "--all"]).await[0]["relayed"]["fee"]);
    assert_eq!((balances(&buyer).await, balances(&relayer).await), ((10 * TOKEN - fees, 0), (fees, 0)));
    assert_history_adds_up(&buyer).await;
    assert_history_adds_up(&relayer).await;
    assert_never_paid_gas(&net, buyer.address().unwrap()).await;
    passed(
        "a wallet without gas deposits all of its USDC by ERC-3009, and withdraws it; the relayer gets the fees",
    );
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_newcomer_with_a_voucher_rents_an_interruptible_machine_and_is_told_before_it_is_taken_back() {
    let (dir, mut net) = usdc_devnet(Duration::from_millis(250)).await;
    let seller = net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    told(&seller, &[&OFFER[..], &["--trait", "interruptible=60s"]].concat()).await;
    let sponsor = net.add_node("sponsor", BUYER_FUNDS, None).await.unwrap();
    until_offers(&sponsor, 1).await;
    let (network, listed) = (net.network_file().display().to_string(), seller.address().unwrap().to_string());
    let voucher =
        told(&sponsor, &["voucher", "create", "5", "--provider", &listed, "--network", &network, "-y"]).await;

    let (binary, home) = (seller.binary(), dir.path().join("newcomer"));
    let _node = Started(binary, &home);
    let up = ["up", "--voucher", voucher["code"].as_str().unwrap(), "--listen", "/ip4/127.0.0.1/tcp/0"];
    succeed(binary, &home, &up).await.unwrap();
    let rent = ["rent", "--name", "spot", "--memory", "256MiB", "--for", "20m", "-y", "--interruptible"];
    let firm = sublet(binary, &home, &rent[..rent.len() - 1]).await.unwrap();
    assert!(firm.code == Some(4) && firm.stderr.contains("--interruptible"), "{}", firm.stderr);
    let lease: Value = json(binary, &home, &rent).await.unwrap();
    let id = lease["id"].as_str().unwrap();
    succeed(binary, &home, &["status"]).await.unwrap();
    assert_eq!(json::<Value>(binary, &home, &["lease", "show", "spot"]).await.unwrap()["notice"], 60);
    passed("a newcomer with only a voucher rents a machine in two commands");

    let hook = "mkdir -p /etc/sublet; cd /etc/sublet; printf '#!/bin/sh\\necho $1 >/tmp/told' >on-interruption; chmod +x *";
    succeed(binary, &home, &["ssh", "spot", hook]).await.unwrap();
    let end = told(&seller, &["provider", "reclaim", "spot"]).await[0]["ends_at"].to_string();
    let read = async || {
        Ok(succeed(binary, &home, &["ssh", "spot", "cat /tmp/told /run/sublet/interruption"]).await.ok())
    };
    assert_eq!(until("the guest is not told", SOON, read).await.unwrap(), format!("{end}\n{end}\n"));
    let status = sublet(binary, &home, &["status"]).await.unwrap().stdout;
    assert!(status.contains("spot: its provider has given notice"), "{status}");
    let more = sublet(binary, &home, &["top-up", "spot", "--for", "1m"]).await.unwrap();
    assert!(more.stderr.contains("a top-up does not prevent that"), "{}", more.stderr);
    assert!(more.stderr.contains("ask for more time") && !more.stderr.contains("native"), "{}", more.stderr);
    net.chain.advance(60).await.unwrap();
    let ended = until_ended(&seller, id).await;
    assert_eq!(
        (&ended["ended"]["reason"], amount(&ended["ended"]["burned"])),
        (&"closed".into(), 0),
        "{ended}"
    );
    passed("an interruptible machine gets a signal, and is taken back after its notice without a forfeit");

    let account = voucher["account"].as_str().unwrap();
    let stranded = ask(&sponsor, &["wallet", "send", account, "1", "-y"]).await;
    assert!(stranded.stderr.contains("is a voucher"), "{}", stranded.stderr);
    let left = told(&sponsor, &["voucher", "revoke", "-y", account]).await;
    let late = sublet(binary, &home, &up).await.unwrap();
    assert!(late.code == Some(4) && late.stderr.contains("the voucher has ended"), "{}", late.stderr);
    let refunded = amount(&left["refunded"]);
    assert!(
        refunded > 4 * TOKEN && balances(&sponsor).await.0 == BUYER_FUNDS - 5 * TOKEN + refunded,
        "{left}"
    );
    assert_history_adds_up(&sponsor).await;
    assert_never_paid_gas(&net, voucher["holder"].as_str().unwrap().parse().unwrap()).await;
    passed("what a voucher has left returns to its sponsor");
    net.down().await.unwrap();
}
