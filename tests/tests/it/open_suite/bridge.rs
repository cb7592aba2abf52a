//! Deposits from another chain and withdrawals to it.

use sublet::devnet::{
    NodeProcess,
    market::{SELLER_FUNDS, deposit},
};
use sublet_tests::command::until;

use super::{
    passed,
    two_chains::{BRIDGE_FEE, TwoChains, USDC, transfers, until_states},
};
use crate::{
    payments::{
        amount, assert_never_paid_gas,
        machines::{OFFER, assert_history_adds_up},
    },
    support::{SOON, ask, host, reconfigured, told, until_ended, until_offers},
};

const DEPOSIT: [&str; 7] = ["wallet", "deposit", "5", "--from", "base", "--yes", "--detach"];
const WITHDRAWAL: [&str; 7] = ["wallet", "withdraw", "2", "--to", "base", "--yes", "--detach"];

async fn until_dead(node: &NodeProcess) {
    until("the node has not reached its failpoint", SOON, async || Ok(node.exited())).await.unwrap();
}

async fn assert_says(node: &NodeProcess, command: &[&str], text: &str) {
    let said = ask(node, command).await;
    assert!(said.stdout.contains(text), "{said:?}");
}

#[tokio::test]
async fn a_wallet_with_nothing_on_the_markets_chain_deposits_rents_closes_and_withdraws() {
    let mut chains = TwoChains::start().await;
    let seller = chains.net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    told(&seller, &OFFER).await;
    let buyer = chains.buyer(20 * USDC).await;

    let (paid, _) =
        tokio::join!(ask(&buyer, &["wallet", "deposit", "20", "--from", "Base", "-y"]), chains.deliver(true));
    assert!(paid.code == Some(0) && paid.stdout.starts_with("19.99 USDC arrived in the Market"), "{paid:?}");
    assert!(["0.01 USDC", "about 4s", "Across"].iter().all(|part| paid.stderr.contains(part)), "{paid:?}");
    assert_eq!(chains.holdings(&buyer).await, [0, 0, 20 * USDC - BRIDGE_FEE]);

    until_offers(&buyer, 1).await;
    let lease = told(&buyer, &["rent", "--name", "far", "--memory", "256MiB", "--for", "20m", "-y"]).await;
    assert_says(&buyer, &["ssh", "far", "echo paid from afar"], "paid from afar").await;
    told(&buyer, &["close", "far"]).await;
    until_ended(&buyer, lease["id"].as_str().unwrap()).await;

    let [.., free] = chains.holdings(&buyer).await;
    let (back, _) = tokio::join!(
        ask(&buyer, &["wallet", "withdraw", "--all", "--to", "base", "-y"]),
        chains.deliver(false)
    );
    assert_eq!(back.code, Some(0), "{back:?}");
    let [_, relay_fee, _] = chains.holdings(&chains.net.nodes()[0]).await;
    let [there, here, dust] = chains.holdings(&buyer).await;
    assert!(
        relay_fee > 0 && here == 0 && dust < USDC / 1_000_000 && free > 19 * USDC,
        "{relay_fee} {here} {dust} {free}"
    );
    assert_eq!(there + relay_fee + BRIDGE_FEE + dust, free);
    assert_never_paid_gas(&chains.net, buyer.address().unwrap()).await;
    assert_history_adds_up(&buyer).await;
    let history = ask(&buyer, &["wallet", "history"]).await.stdout;
    assert!(history.lines().any(|line| line.contains("deposit") && line.contains("from base")), "{history}");
    passed("a wallet with nothing on the market's chain deposits, rents, closes and withdraws");
    chains.net.down().await.unwrap();
}

#[tokio::test]
async fn no_amount_is_lost_or_sent_twice_wherever_the_node_is_killed() {
    let mut chains = TwoChains::start().await;
    let buyer = chains.buyer(100 * USDC).await;
    let relayer = chains.net.nodes()[0].clone();
    let steps = |call: &str| {
        let sending = ["signed", "sent", "mined"].map(|step| format!("sender.{call}.{step}"));
        let own = ["stored", "sent", "observed", "observed:2", "ended"].map(|step| format!("bridge.{step}"));
        (own, sending)
    };
    let (own, sending) = steps("bridgeDeposit");
    let mut cases: Vec<_> = own.iter().chain(&sending).map(|step| (true, false, step.clone())).collect();
    cases.extend(own.iter().map(|step| (false, false, step.clone())));
    cases.extend(steps("bridgeWithdrawal").1.map(|step| (false, true, step)));
    let mut made = [0, 0];
    for (is_deposit, has_gas, step) in cases {
        // One wei pays for no transaction.
        let gas = if has_gas { 10_u128.pow(18) } else { 1 };
        chains.net.chain.set_balance(buyer.address().unwrap(), gas).await.unwrap();
        let before = (chains.holdings(&buyer).await, chains.holdings(&relayer).await[1]);
        let dying = chains.restart(Some(&step)).await;
        ask(&dying, if is_deposit { &DEPOSIT } else { &WITHDRAWAL }).await;
        // These come only after the delivery, and the second observation only after a first.
        let is_late = ["bridge.observed:2", "bridge.ended"].contains(&step.as_str());
        let mut count = 0;
        if is_late {
            let is_sent =
                async || Ok((transfers(&dying).await.iter().any(|it| it["state"] == "sent")).then_some(()));
            until("it is not sent", SOON, is_sent).await.unwrap();
            count = chains.deliver(is_deposit).await;
        }
        until_dead(&dying).await;
        let node = chains.restart(None).await;
        if !is_late {
            count = chains.deliver(is_deposit).await;
        }
        made[usize::from(is_deposit)] += 1;
        assert_eq!(count, made[usize::from(is_deposit)], "{step}");
        until_states(&node, &vec!["arrived"; usize::try_from(made[0] + made[1]).unwrap()]).await;
        let ([there, here, free], relayed) = before;
        let relay_fee = chains.holdings(&relayer).await[1] - relayed;
        assert_eq!(relay_fee > 0, !is_deposit && !has_gas, "{step}");
        let expected = match is_deposit {
            true => [there - 5 * USDC, here, free + 5 * USDC - BRIDGE_FEE],
            false => [there + 2 * USDC - BRIDGE_FEE - relay_fee, here, free - 2 * USDC],
        };
        assert_eq!(chains.holdings(&node).await, expected, "{step}");
    }

    let before = chains.holdings(&buyer).await;
    let dying = chains.restart(Some("bridge.signed")).await;
    let cut = ask(&dying, &DEPOSIT).await;
    assert!(cut.stderr.contains("before you repeat it"), "{cut:?}");
    let node = chains.restart(None).await;
    assert_eq!(transfers(&node).await.len() as u64, made[0] + made[1]);
    assert_eq!(
        (chains.across("fill", false).await, chains.across("fill", true).await),
        ((made[0], 0), (made[1], 0))
    );
    assert_eq!(chains.holdings(&node).await, before);
    passed("killed at each of 17 steps, the node loses no amount and sends none twice");
    chains.net.down().await.unwrap();
}

#[tokio::test]
async fn a_transfer_that_is_not_filled_or_not_sent_is_reported_and_loses_nothing() {
    let mut chains = TwoChains::start().await;
    let buyer = chains.buyer(20 * USDC).await;
    told(&buyer, &DEPOSIT).await;
    chains.deliver(true).await;
    for _ in 0..2 {
        told(&buyer, &[&DEPOSIT[..], &["--fee", "0"]].concat()).await;
    }
    until_states(&buyer, &["arrived", "sent", "sent"]).await;
    buyer.kill();
    assert_says(&buyer, &["status"], "the deposit of 5 USDC from base is under way").await;
    assert_says(&buyer, &["wallet", "history"], "under way: 5 USDC").await;
    passed("a transfer shows in status and in the history until it arrives, also while no node runs");

    chains.advance(3 * 3_600).await;
    let buyer = chains.restart(None).await;
    until_states(&buyer, &["arrived", "unfilled", "unfilled"]).await;
    assert_says(&buyer, &["status"], "Across refunds it to your wallet on base").await;
    for states in [["arrived", "refunded", "unfilled"], ["arrived", "refunded", "refunded"]] {
        chains.across("refund", true).await;
        until_states(&chains.restart(None).await, &states).await;
    }
    assert_says(&buyer, &["status"], "5 USDC are back in the wallet on base").await;
    let before = chains.holdings(&buyer).await;
    assert_eq!(before, [15 * USDC, 0, 5 * USDC - BRIDGE_FEE]);
    passed("transfers that nobody fills are reported with the remedy, and each refund is seen");

    let dying = chains.restart(Some("bridge.stored")).await;
    ask(&dying, &WITHDRAWAL).await;
    until_dead(&dying).await;
    chains.net.nodes()[0].kill();
    let buyer = chains.net.restart("buyer", None).unwrap();
    buyer.wait_until_up().await.unwrap();
    let is_reported = async || Ok(transfers(&buyer).await[0]["problem"].as_str().map(drop));
    until("the relayer's silence is not reported", SOON, is_reported).await.unwrap();
    chains.advance(400).await;
    until_states(&buyer, &["arrived", "refunded", "refunded", "expired"]).await;
    assert_says(&buyer, &["status"], "the withdrawal of 2 USDC to base was not sent in time").await;
    assert_eq!(chains.holdings(&buyer).await, before);
    passed("a withdrawal whose relayer is gone expires, and costs nothing");
    chains.net.down().await.unwrap();
}

#[tokio::test]
async fn a_wrong_chain_token_or_amount_is_refused_before_signing() {
    let mut chains = TwoChains::start().await;
    let buyer = chains.buyer(20 * USDC).await;
    let refused = async |node: &NodeProcess, line: &str, said: &str| {
        let done = ask(node, &["wallet"].into_iter().chain(line.split(' ')).collect::<Vec<_>>()).await;
        assert!(done.code != Some(0) && done.stderr.contains(said), "{line}: {done:?}");
        assert!(transfers(node).await.is_empty(), "{line}");
    };
    for (line, said) in [
        ("deposit 5 --from mars -y", "choose one of base"),
        ("deposit 21 --from base -y", "has 20 USDC on base"),
        ("deposit 0.1 --from base -y", "the bridge carries from 0.5 USDC"),
        ("deposit 1.0000001 --from base -y", "decimals"),
        ("deposit 5 --from base --fee 5 -y", "would take too much of the amount"),
        ("deposit 5 --from base --fee 0.0000001 -y", "cannot offer a fee of"),
        ("deposit 5 --from base", "--yes"),
        ("deposit 5 --fee 1", "--from"),
        ("withdraw 5 --to base -y", "0 USDC are free in the Market"),
    ] {
        refused(&buyer, line, said).await;
    }
    let other = sublet_chain::deploy(
        chains.base.url(),
        chains.base.funded_signer().await.unwrap(),
        Default::default(),
    );
    let other_token = Box::pin(other).await.unwrap().0.token.to_string();
    let original = std::fs::read_to_string(buyer.home().config()).unwrap();
    let [market, base] = chains.ends.clone();
    let of = |end: &serde_json::Value, key: &str| format!("{key} = {}", end[key]);
    let nobody = "0x00000000000000000000000000000000000000aa";
    for (from, to, said) in [
        (chains.base.url().to_owned(), chains.net.chain.url().to_owned(), "not 1001"),
        (of(&base, "token"), format!("token = \"{other_token}\""), "its token is CTK with 18 decimals"),
        (of(&base, "spoke_pool"), format!("spoke_pool = \"{nobody}\""), "is no contract"),
        (of(&base, "periphery"), format!("periphery = {}", base["handler"]), "of an unknown version"),
        (of(&market, "handler"), format!("handler = \"{nobody}\""), "is no MulticallHandler"),
        (of(&market, "handler"), format!("handler = {}", market["periphery"]), "is no MulticallHandler"),
    ] {
        let text = original.clone() + &chains.section.replace(&from, &to);
        refused(&reconfigured(&mut chains.net, "buyer", |_| text).await, "deposit 5 --from base -y", said)
            .await;
    }
    let buyer = reconfigured(&mut chains.net, "buyer", |_| original).await;
    chains.base.set_balance(buyer.address().unwrap(), 0).await.unwrap();
    refused(&buyer, "deposit 5 --from base -y", "has no gas on base").await;
    assert_eq!(amount(&told(&buyer, &["wallet", "balance"]).await["free"]), 0);
    passed("a wrong chain, token, contract or amount is refused before signing");
    chains.net.down().await.unwrap();
}
