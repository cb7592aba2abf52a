//! RPC endpoints that lie: among several, one alone ends no paid machine, and none makes its node overpay.

use std::time::Duration;

use alloy_primitives::B256;
use sublet::devnet::market::{BUYER_FUNDS, SELLERS, add_seller, deposit};
use sublet_adapter::InstanceState;
use sublet_chain::{Call, Chain, ChainError, ChainOptions};
use sublet_market::LeaseState;
use sublet_tests::{
    attack::{Attack, Attacker},
    command::until,
    images,
    rpc_proxy::{Fault, RpcProxy},
};

use crate::support::{SOON, devnet, instant_market, reconfigured, told, until_offers};

const DAY: u64 = 86_400;
/// An endpoint is asked three questions in an election: so many elections.
const ELECTIONS: u64 = 3;
const GWEI: u64 = 1_000_000_000;

#[tokio::test]
async fn an_endpoint_that_asks_for_a_large_tip_gets_a_small_one() {
    let (anvil, deployment, signer) = instant_market().await;
    let liar = RpcProxy::start(anvil.url()).await.unwrap();
    liar.set(Fault::Tip(400 * GWEI)).await.unwrap();
    let chain = Chain::connect(liar.url(), deployment, signer).await.unwrap();
    let report = chain.execute(Call::Approve { amount: 1 }).await.unwrap();
    let paid = report.fee_wei / u128::from(report.gas_used) / u128::from(GWEI);
    assert!((50..60).contains(&paid), "{paid} gwei: the cap of the tip, and the base fee");
    let attack = Attack {
        name: "an endpoint that suggests a tip of 400 gwei",
        by: Attacker::Endpoint,
        cost: "the configured endpoint, and a block to build".into(),
        got: format!("{paid} gwei"),
    };
    attack.record().unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_fallback_that_is_a_day_ahead_ends_no_paid_machine() {
        let (_dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let honest = RpcProxy::start(net.chain.url()).await.unwrap();
        let liar = RpcProxy::start(net.chain.url()).await.unwrap();
        net.rpc_url = honest.url().to_owned();
        let name = SELLERS[2].name;
        add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let fallback = format!("[chain]\nfallback_rpc_urls = [\"{}\"]\n", liar.url());
        let provider = reconfigured(&mut net, name, |text| text.replacen("[chain]\n", &fallback, 1)).await;
        until_offers(&buyer, 1).await;
        let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "1h", "--yes"]).await;
        let id = rented["id"].as_str().unwrap();

        liar.set(Fault::Ahead(DAY)).await.unwrap();
        let asked = liar.requests();
        // While the honest one is away, the liar is the only one that answers.
        honest.set(Fault::Cut).await.unwrap();
        until("the provider does not look for another endpoint", SOON, async || {
            Ok((liar.requests() >= asked + 3 * ELECTIONS).then_some(()))
        })
        .await
        .unwrap();
        honest.set(Fault::None).await.unwrap();
        let seen = honest.requests();
        until("the provider does not come back", SOON, async || {
            Ok((honest.requests() > seen + 20).then_some(()))
        })
        .await
        .unwrap();
        let machines = provider.machines().await.unwrap();
        assert!(machines.len() == 1 && machines[0].state == InstanceState::Running, "{machines:?}");
        assert_eq!(told(&buyer, &["lease", "show", id]).await["state"], "active");
        net.down().await.unwrap();
        let attack = Attack {
            name: "a fallback endpoint a day ahead",
            by: Attacker::Endpoint,
            cost: "one of two configured endpoints, the other one away".into(),
            got: "nothing: the machine runs on".into(),
        };
        attack.record().unwrap();
    }

    #[tokio::test]
    async fn one_endpoint_alone_does_not_end_a_lease_where_there_are_several() {
        let (anvil, deployment, signer) = instant_market().await;
        let (liar, other) =
            (RpcProxy::start(anvil.url()).await.unwrap(), RpcProxy::start(anvil.url()).await.unwrap());
        liar.set(Fault::Ended).await.unwrap();
        let connect = async |urls: &[&str]| {
            let options = ChainOptions { request_timeout: Duration::from_secs(3), ..ChainOptions::default() };
            Chain::connect_with(urls, deployment.clone(), signer.clone(), options).await.unwrap()
        };
        let id = B256::repeat_byte(1);

        let alone = connect(&[liar.url()]).await;
        let believed = alone.confirmed_lease(id).await.unwrap();
        assert_eq!(believed.view.state, LeaseState::Ended, "there is nobody else to ask");

        let two = connect(&[liar.url(), other.url()]).await;
        for said in [two.confirmed_lease(id).await, two.undisputed_lease(id).await] {
            assert!(
                matches!(&said, Err(e @ ChainError::LeaseDisputed { .. }) if e.is_retryable()),
                "{said:?}"
            );
        }
        other.set(Fault::Cut).await.unwrap();
        let said = two.confirmed_lease(id).await;
        assert!(matches!(said, Err(ChainError::Unconfirmable { .. })), "{said:?}");
        assert!(two.undisputed_lease(id).await.is_ok(), "who cannot wait goes on");

        other.set(Fault::None).await.unwrap();
        let three = connect(&[liar.url(), other.url(), anvil.url()]).await;
        let believed = three.confirmed_lease(id).await.unwrap();
        assert_eq!(believed.view.state, LeaseState::None, "most of them say so");
        let attack = Attack {
            name: "an endpoint that says that leases have ended",
            by: Attacker::Endpoint,
            cost: "the first of several configured endpoints".into(),
            got: "nothing is destroyed until a second endpoint agrees".into(),
        };
        attack.record().unwrap();
    }
}
