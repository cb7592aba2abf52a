//! Nodes that start while no RPC answers: a provider's looks after what a node before it has left running, a buyer's
//! lets its owner log in.

use std::time::Duration;

use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLERS, add_seller, deposit},
};
use sublet_adapter::InstanceState;
use sublet_tests::{
    command::until,
    images,
    rpc_proxy::{Fault, RpcProxy},
};

use crate::support::{SOON, api_address, ask, devnet, told, until_active, until_offers};

/// Above the interval at which the node notes that it has seen the chain, by as much as blocks may be late.
const NOTED: Duration = Duration::from_secs(20);
/// The lease, in seconds.
const RENTED: u64 = 600;
/// How much of it is left when the chain goes away.
const LEFT: u64 = 25;

async fn runs(provider: &NodeProcess) -> bool {
    let machines = provider.machines().await.unwrap();
    assert_eq!(machines.len(), 1);
    machines[0].state == InstanceState::Running
}

async fn until_runs(provider: &NodeProcess, wanted: bool, limit: Duration) {
    until("the machine is not as it should be", limit, || async {
        Ok((runs(provider).await == wanted).then_some(()))
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn a_buyer_reaches_its_machine_without_an_rpc_and_without_a_node() {
    let (_dir, mut net) = devnet().await;
    add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let proxy = RpcProxy::start(net.chain.url()).await.unwrap();
    net.rpc_url = proxy.url().to_owned();
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    until_offers(&buyer, 1).await;
    let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
    let id = rented["id"].as_str().unwrap();
    until_active(&buyer, id).await;

    proxy.set(Fault::Cut).await.unwrap();
    let buyer = net.restart("buyer", None).unwrap();
    until("the node does not say that it waits", SOON, || async {
        Ok(buyer.log_tail().contains("waiting for it").then_some(()))
    })
    .await
    .unwrap();
    let leases = until("it shows no leases", SOON, async || {
        Ok(Some(ask(&buyer, &["lease", "list"]).await).filter(|said| said.code == Some(0)))
    })
    .await
    .unwrap();
    assert!(leases.stdout.contains(&id[2..10]) && leases.stdout.contains("active"), "{leases:?}");
    let said = ask(&buyer, &["lease", "ssh", id, "--", "echo here"]).await;
    assert_eq!(said.stdout, "here\n", "{said:?}");
    let said = ask(&buyer, &["wallet", "balance"]).await;
    assert!(said.code == Some(1) && said.stderr.contains("the node waits for the chain"), "{said:?}");
    let ready = format!("http://{}/readyz", api_address(buyer.home().path()));
    let ready = reqwest::Client::builder().no_proxy().build().unwrap().get(ready).send().await.unwrap();
    assert_eq!(ready.status(), 503);
    assert!(ready.text().await.unwrap().contains("cannot reach the RPC"));

    proxy.set(Fault::None).await.unwrap();
    buyer.wait_until_up().await.unwrap();
    let funded_until = async || told(&buyer, &["lease", "show", id]).await["funded_until"].as_u64().unwrap();
    let before = funded_until().await;

    // Nobody minds the home: its owner pays by the chain, and asks the provider.
    buyer.stop(SOON).await;
    let said = ask(&buyer, &["lease", "top-up", id, "--for", "5m"]).await;
    assert!(said.code == Some(0) && said.stdout.contains("the lease is funded until"), "{said:?}");
    let said = ask(&buyer, &["lease", "logs", id]).await;
    assert!(said.code == Some(0) && !said.stdout.trim().is_empty(), "{said:?}");
    let buyer = net.restart("buyer", None).unwrap();
    buyer.wait_until_up().await.unwrap();
    until("the node does not see the top-up", SOON, async || {
        let lease = told(&buyer, &["lease", "show", id]).await;
        Ok((lease["funded_until"].as_u64() == Some(before + 300)).then_some(()))
    })
    .await
    .unwrap();
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_machine_that_was_left_running_is_stopped_at_the_end_of_its_funds() {
        let (_dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let proxy = RpcProxy::start(net.chain.url()).await.unwrap();
        net.rpc_url = proxy.url().to_owned();
        let (provider, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        until_offers(&buyer, 1).await;
        let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
        let id = rented["id"].as_str().unwrap();
        until_runs(&provider, true, SOON).await;
        let metered = until_active(&buyer, id).await.metered_seconds;
        net.chain.advance(RENTED - metered - LEFT - NOTED.as_secs()).await.unwrap();
        tokio::time::sleep(NOTED).await;

        proxy.set(Fault::Cut).await.unwrap();
        let provider = net.restart(SELLERS[2].name, None).unwrap();
        until("the node does not say that it waits", SOON, || async {
            Ok(provider.log_tail().contains("waiting for it").then_some(()))
        })
        .await
        .unwrap();
        assert!(runs(&provider).await, "what is paid for runs");
        // Without the chain, its time is counted from when it was noted last.
        until_runs(&provider, false, Duration::from_secs(LEFT) + NOTED + SOON).await;
        // The line follows the stop that it tells of.
        until("the node does not say why", SOON, || async {
            Ok(provider.log_tail().contains("the lease's funds are used up").then_some(()))
        })
        .await
        .unwrap();
        assert_eq!(
            told(&buyer, &["lease", "show", id]).await["state"],
            "active",
            "nobody has told the chain yet"
        );
        assert!(provider.exited().is_none(), "it waits on");

        proxy.set(Fault::None).await.unwrap();
        provider.wait_until_up().await.unwrap();
        // HOLD of the development network after the end of the funds.
        net.chain.advance(RENTED).await.unwrap();
        until("the lease is not over", SOON, || async {
            let lease = told(&buyer, &["lease", "show", id]).await;
            Ok((lease["state"] == "ended" && provider.machines().await.unwrap().is_empty()).then_some(()))
        })
        .await
        .unwrap();
        net.down().await.unwrap();
    }
}
