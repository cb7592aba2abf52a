//! Reservations in USDC, from the command line, with real peers and a real machine.

use std::time::Duration;

use serde_json::Value;
use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit},
};
use sublet_tests::command::until;

use super::{amount, make_relayer, passed, usdc_devnet};
use crate::support::{SOON, ask, host, told, until_ended};

const TOKEN: u128 = 10_u128.pow(18);
const ISSUE: [&str; 11] =
    ["reserve", "issue", "--memory", "256MiB", "--for", "10h", "--price", "0.2/h", "--units", "1", "-y"];
const RENT: [&str; 8] = ["rent", "--name", "web", "--memory", "256MiB", "--for", "20m", "-y"];

async fn wallet(node: &NodeProcess) -> u128 {
    amount(&told(node, &["wallet", "balance"]).await["wallet"])
}

fn ids(all: &Value) -> Vec<&str> {
    all.as_array().unwrap().iter().map(|one| one["id"].as_str().unwrap()).collect()
}

/// The sum of a kind of reservation lines, in the bills of both months that a test may touch.
async fn billed(node: &NodeProcess, charge: &str, times: [u64; 2]) -> i128 {
    let months =
        std::collections::BTreeSet::from(times.map(|at| sublet_daemon::bill::Month::of(at).to_string()));
    let mut sum = 0;
    for month in months {
        let bill = told(node, &["bill", "--month", &month]).await;
        let lines =
            bill["reservations"].as_array().into_iter().flatten().filter(|line| line["charge"] == charge);
        sum += lines.map(|line| line["amount"].as_str().unwrap().parse::<i128>().unwrap()).sum::<i128>();
    }
    sum
}

#[tokio::test]
async fn a_reservation_that_is_not_honoured_is_refunded_and_its_bond_is_burned() {
    let (_dir, mut net) = usdc_devnet(Duration::from_millis(250)).await;
    let holder = net.add_node("holder", BUYER_FUNDS, None).await.unwrap();
    let seller = net.add_node("seller", SELLER_FUNDS + TOKEN, Some(host(1, 512, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    deposit(&holder, TOKEN).await.unwrap();
    told(&seller, &ISSUE).await;
    told(&holder, &["reserve", "--memory", "256MiB", "--for", "9h30m", "-y"]).await;
    seller.stop(SOON).await;

    let is_waiting =
        async || Ok(told(&holder, &["reserve", "list"]).await[0]["uses"][0]["refund_at"].as_u64());
    let (failed, ()) = tokio::join!(ask(&holder, &RENT), async {
        until("nothing is redeemed", SOON, is_waiting).await.unwrap();
        net.chain.advance(3_610).await.unwrap();
    });
    assert!(failed.code != Some(0) && failed.stderr.contains("refunded"), "{}", failed.stderr);
    let is_refunded = async || Ok((wallet(&holder).await == BUYER_FUNDS - TOKEN).then_some(()));
    until("the price does not come back", 2 * SOON, is_refunded).await.unwrap();
    let burned =
        net.bank.balances("0x000000000000000000000000000000000000dEaD".parse().unwrap()).await.unwrap();
    assert_eq!((burned.wallet, ids(&told(&holder, &["reserve", "list"]).await).len()), (TOKEN / 2, 0));
    passed("a reservation that is not honoured is refunded in full, and its bond is burned");
    net.down().await.unwrap();
}

mod payments_suite {
    use super::*;

    #[tokio::test]
    async fn a_reservation_is_bought_split_resold_redeemed_and_paid_out() {
        let (_dir, mut net) = usdc_devnet(Duration::from_millis(250)).await;
        net.add_node("seller", SELLER_FUNDS + TOKEN, Some(host(1, 512, 4))).await.unwrap();
        // It then knows what gas is worth, and spends no more on a lease than that holds.
        let seller = make_relayer(&mut net, "seller").await;
        deposit(&seller, SELLER_FUNDS).await.unwrap();
        let first = net.add_node("first", BUYER_FUNDS, None).await.unwrap();
        let second = net.add_node("second", BUYER_FUNDS, None).await.unwrap();
        deposit(&first, TOKEN).await.unwrap();
        let start = told(&seller, &ISSUE).await["series"]["start"].as_u64().unwrap();
        let twice = ask(&seller, &ISSUE).await;
        assert!(twice.stderr.contains("room for 0 such unit(s)"), "{}", twice.stderr);

        let bought =
            told(&first, &["reserve", "--memory", "256MiB", "--image", "tiny", "--for", "7h30m", "-y"]).await;
        assert_eq!(
            (ids(&bought), wallet(&first).await),
            (vec!["1:0-8"], BUYER_FUNDS - TOKEN - TOKEN / 10 * 16)
        );
        assert_eq!(ids(&told(&first, &["reserve", "split", "1:0-8", "3"]).await), ["1:0-3", "1:3-8"]);
        told(&first, &["reserve", "sell", "1:0-3", "--price", "0.1/h", "-y"]).await;
        let is_heard =
            async || Ok(ids(&told(&second, &["reserve", "offers"]).await).contains(&"1:0-3").then_some(()));
        until("the sale is not gossiped", SOON, is_heard).await.unwrap();
        let resold = told(&second, &["reserve", "--memory", "256MiB", "--for", "1h", "-y"]).await;
        assert_eq!((ids(&resold), wallet(&second).await), (vec!["1:0-3"], BUYER_FUNDS - TOKEN / 10 * 3));
        passed("a reservation is bought, split, and resold by an order in gossip");

        let issuer = format!("did:pkh:eip155:1:{}", first.address().unwrap());
        let audited = ["--require", "audit=passed", "--issuer", &issuer];
        let unmet = ask(&second, &[&RENT[..], &audited].concat()).await.stderr;
        assert!(
            unmet.contains("note: the reservation 1:0-3 is not used") && unmet.contains("nobody sells"),
            "{unmet}"
        );
        passed("`rent` turns to the book if a reservation's provider lacks a required credential");

        let lease = told(&second, &RENT).await;
        assert_eq!(
            (&lease["rate"], ask(&second, &["ssh", "web", "echo", "up"]).await.stdout.trim()),
            (&"1".into(), "up")
        );
        assert!(ask(&second, &["ps"]).await.stdout.contains("reserved"));
        told(&second, &["close", "web", "-y"]).await;
        until_ended(&seller, lease["id"].as_str().unwrap()).await;
        let to = first.address().unwrap().to_string();
        assert_eq!(ids(&told(&second, &["reserve", "transfer", "1:1-3", &to, "-y"]).await), ["1:0-1"]);
        let other = ask(&second, &[&RENT[..], &["--reservation", "1:1-3"]].concat()).await;
        assert!(other.stderr.contains("holds no reservation 1:1-3"), "{}", other.stderr);
        passed("`rent` redeems a reservation for a machine, and its hours are free again after the close");

        let days = 2 * 86_400;
        net.chain.advance(days).await.unwrap();
        let paid = TOKEN + TOKEN / 1_000 * 1_584;
        let is_paid = async || Ok((wallet(&seller).await == paid).then_some(()));
        until("the provider is not paid", 2 * SOON, is_paid).await.unwrap();
        let (times, milli) = ([start, start + days + 600], i128::try_from(TOKEN / 1_000).unwrap());
        assert_eq!(billed(&seller, "earned", times).await, 1_584 * milli);
        assert_eq!(
            [billed(&first, "bought", times).await, billed(&first, "sold", times).await],
            [-1_600 * milli, 300 * milli]
        );
        passed(
            "a provider is paid for used and expired hours less the fee, gets its bond back, and bills show it",
        );
        net.down().await.unwrap();
    }
}
