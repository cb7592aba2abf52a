//! Containers for buyers that never have gas.

use std::time::Duration;

use sublet::devnet::market::BUYER_FUNDS;

use crate::{
    containers::market::{INGRESS_CERTIFICATE, Market},
    machines::is_host,
    payments::{amount, assert_never_paid_gas, machines::Started, make_relayer, passed, usdc_devnet},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wallet_without_gas_deposits_usdc_runs_a_container_and_withdraws() {
    if !is_host() {
        return;
    }
    let mut market = Market::start_on(usdc_devnet(Duration::from_secs(1)), &["ada"]).await;
    make_relayer(&mut market.net, "ada").await;
    let (buyer, client) = (market.buyer.address().unwrap(), market.buyer.client().unwrap());
    market.net.chain.set_balance(buyer, 0).await.unwrap();
    let relays = async || Ok(client.relay_fee().await.ok());
    sublet_tests::command::until("the buyer meets no relayer", crate::support::SOON, relays).await.unwrap();
    assert_eq!(market.shell("sublet run -y --rm --name job $R/busybox:1 echo hello"), "hello");
    market.until("sublet -o json wallet balance | jq -e '.reserved == \"0\"' && sublet -o json ps | jq -e 'length == 0'");
    market.shell("sublet wallet withdraw --all");
    let wallet = market.json("wallet balance");
    let cost = BUYER_FUNDS - amount(&wallet["wallet"]);
    assert!(amount(&wallet["free"]) < 10_u128.pow(12) && cost > 0 && cost < 10_u128.pow(18), "{wallet}");
    assert_never_paid_gas(&market.net, buyer).await;
    passed("a wallet that never has gas deposits USDC, runs a container, closes and withdraws");
    market.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_with_a_voucher_has_a_container_on_the_web_in_two_commands() {
    if !is_host() {
        return;
    }
    let devnet = async {
        let (dir, mut net) = usdc_devnet(Duration::from_secs(1)).await;
        // The network file names the first node, whose port must not change with a restart.
        net.add_node("hub", 0, None).await.unwrap();
        (dir, net)
    };
    let market = Market::start_on(devnet, &["ada"]).await;
    let code =
        market.shell(&format!("sublet voucher create 20 -y --network {:?}", market.net.network_file()));
    let home = market.net.dir().join("newcomer");
    let node = Started(market.buyer.binary(), &home);
    let typed = |line: &str| market.shell(&format!("export SUBLET_HOME={home:?}; {line}"));
    market.write("site/index.html", "hello\n");
    typed(&format!("SUBLET_ALLOW_ROOT=1 sublet up --voucher {code}"));
    let url = typed("sublet run -dy --name shop -p 80 -v ./site:/srv:ro $R/nginx:1");
    market.until(&format!(
        "curl -fsS -m 20 --cacert {INGRESS_CERTIFICATE} --connect-to ::127.0.0.1: {url} | grep -Fx hello"
    ));
    passed("a newcomer with only a voucher has a container on the web in two commands");
    typed("sublet container rm -y shop; until sublet -o json ps | jq -e 'length == 0'; do sleep 1; done");
    typed("until sublet -o json deploy show | jq -e 'length == 0'; do sleep 1; done");
    assert_eq!(typed(r#"ls -A "$SUBLET_HOME/workloads""#), "");
    drop(node);
    market.net.down().await.unwrap();
}
