//! A market gets the second versions of its contracts: what is in the first ones stays readable and can be withdrawn.

use std::fs;

use alloy_primitives::Bytes;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};
use sublet_chain::{Chain, Deployment, TrustCall, Version};
use sublet_contracts::Application as Contract;
use sublet_market::{
    amount::BASE_UNITS_PER_CTK,
    sla::{EPOCH, SlaTerms, arbiter_trait},
};
use sublet_store::{Purchase, Store};
use sublet_tests::command::until;

use super::{document, wait, write};
use crate::support::{SOON, ask, devnet, forget_second_versions, reconfigured, told};

const DAY: u64 = 86_400;

/// Runs `chain extend`, and gives a reader of the market as it is then.
async fn extend(net: &Devnet, node: &NodeProcess) -> Chain {
    node.stop(SOON).await;
    let file = node.home().path().join("deployment.json");
    for command in ["extend", "verify"] {
        told(node, &["chain", command, "--rpc-url", net.chain.url(), "--deployment", file.to_str().unwrap()])
            .await;
    }
    let deployment = Deployment::read(&file).unwrap();
    Chain::connect(net.chain.url(), deployment, net.wallet().await.unwrap()).await.unwrap()
}

#[tokio::test]
async fn an_old_application_stays_as_it_is_and_a_new_one_announces_its_settings() {
    let (dir, mut net) = devnet().await;
    forget_second_versions(&mut net);
    let ada = net.add_node("ada", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let file = write(dir.path(), &document(1, "1h"));
    let old = told(&ada, &["infra", "create", &file]).await["application"].as_str().unwrap().to_owned();
    told(&ada, &["infra", "join", &old]).await;
    let chain = extend(&net, &ada).await;
    let new = told(&ada, &["infra", "create", &file]).await["application"].as_str().unwrap().to_owned();
    assert_eq!(told(&ada, &["infra", "status"]).await.as_array().unwrap().len(), 2);
    for (application, version) in [(&old, Version::First), (&new, Version::Second)] {
        assert_eq!(chain.infra().application(application.parse().unwrap()).await.unwrap().version, version);
        let funded = ask(&ada, &["infra", "fund", application, "1 CTK"]).await;
        assert_eq!(
            funded.stderr.contains("not safe for real money"),
            version == Version::First,
            "{funded:?}"
        );
        assert_eq!(
            told(&ada, &["infra", "status", application]).await["pot"],
            BASE_UNITS_PER_CTK.to_string()
        );
    }
    told(&ada, &["infra", "leave", &old]).await;
    wait(&net, 61).await;
    told(&ada, &["infra", "withdraw", &old]).await;
    assert_eq!(told(&ada, &["wallet", "balance"]).await["wallet"], (8 * BASE_UNITS_PER_CTK).to_string());

    let file = write(dir.path(), &document(1, "2h"));
    for sent in [1, 0] {
        let done = ask(&ada, &["infra", "configure", &new, &file, "-o", "json"]).await;
        assert!(done.stderr.contains("announced for") && done.stderr.contains("7200 s"), "{done:?}");
        assert_eq!(done.stdout.matches("\"tx\"").count(), sent, "{done:?}");
    }

    // The only host, whose node begins no epoch after it has left.
    told(&ada, &["infra", "join", &new]).await;
    let application = chain.infra().application(new.parse().unwrap()).await.unwrap();
    application.send(Contract::closeEpochCall {}).await.unwrap();
    application.send(Contract::openEpochCall { header: Bytes::new() }).await.unwrap();
    let expelled =
        ask(&ada, &["infra", "expel", &new, &ada.address().unwrap().to_string(), "--burn", "2 CTK"]).await;
    assert!(expelled.stderr.contains("0.2 CTK are burned unless"), "{expelled:?}");
    told(&ada, &["infra", "leave", &new]).await;
    wait(&net, 61).await;
    told(&ada, &["infra", "withdraw", &new]).await;
    assert_eq!(told(&ada, &["wallet", "balance"]).await["wallet"], (8 * BASE_UNITS_PER_CTK).to_string());
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_host_without_a_node_ends_the_epoch_that_a_dead_host_keeps_open_and_withdraws() {
    let (dir, mut net) = devnet().await;
    let ada = net.add_node("ada", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let ben = net.add_node("ben", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let file = write(dir.path(), &document(3, "1h"));
    let shop = told(&ada, &["infra", "create", &file]).await["application"].as_str().unwrap().to_owned();
    for host in [&ada, &ben] {
        told(host, &["infra", "join", &shop]).await;
    }
    wait(&net, 3_600).await;
    let chain =
        Chain::connect(net.chain.url(), net.deployment.clone(), net.wallet().await.unwrap()).await.unwrap();
    let application = chain.infra().application(shop.parse().unwrap()).await.unwrap();
    application.send(Contract::closeEpochCall {}).await.unwrap();
    application.send(Contract::openEpochCall { header: Bytes::new() }).await.unwrap();

    let left = ask(&ada, &["infra", "leave", &shop]).await;
    assert!(left.stdout.contains("in 1m at the earliest"), "{left:?}");
    assert!(ask(&ada, &["infra", "leave", &shop]).await.stderr.contains("has left already"));
    let early = ask(&ada, &["infra", "withdraw", &shop]).await;
    assert!(
        early.code == Some(4) && early.stderr.contains("Z, and until this host's last epoch"),
        "{early:?}"
    );
    told(&ada, &["infra", "expel", &shop, &ada.address().unwrap().to_string()]).await;
    let status = ask(&ada, &["infra", "status", &shop]).await;
    assert!(
        status.stdout.contains("expelled, has left") && status.stdout.contains("in this epoch"),
        "{status:?}"
    );
    assert!(status.stderr.contains("workers without a host: 1 of 3"), "{status:?}");
    wait(&net, 3_600).await;
    assert_eq!(
        ask(&ada, &["infra", "withdraw", &shop]).await.code,
        Some(4),
        "ben's node may still end the epoch"
    );
    wait(&net, 3_600).await;
    told(&ada, &["infra", "withdraw", &shop]).await;
    assert_eq!(told(&ada, &["wallet", "balance"]).await["wallet"], (10 * BASE_UNITS_PER_CTK).to_string());
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_bid_that_continues_an_old_promise_asks_for_the_new_arbiter_alone() {
        let (_dir, mut net) = devnet().await;
        forget_second_versions(&mut net);
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let terms = SlaTerms::default();
        let first = Chain::connect(net.chain.url(), net.deployment.clone(), net.wallet().await.unwrap())
            .await
            .unwrap();
        first.execute(Version::First.call(TrustCall::Offer { terms })).await.unwrap();
        let old = arbiter_trait(first.uptime().arbiter_of(&terms).await.unwrap());
        let new = arbiter_trait(extend(&net, &buyer).await.uptime().arbiter_of(&terms).await.unwrap());
        let buyer = reconfigured(&mut net, "buyer", |text| text).await;
        let bid =
            ["bid", "post", "--max-rate", "1 CTK/h", "--for", "10m", "--uptime", "99.5", "--trait", &old];
        told(&buyer, &bid).await;
        buyer.stop(SOON).await;
        let posted = Store::open(&buyer.home().store()).unwrap().all::<Purchase>().unwrap().remove(0);
        assert!(posted.spec.traits.contains(&new) && !posted.spec.traits.contains(&old), "{:?}", posted.spec);
        net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_validator_moves_its_stake_only_when_told_and_reveals_with_a_lost_store() {
        let (_dir, mut net) = devnet().await;
        forget_second_versions(&mut net);
        net.add_node("vera", 200 * BASE_UNITS_PER_CTK, None).await.unwrap();
        let vera = reconfigured(&mut net, "vera", |text| text + "\n[validator]\n").await;
        let account = vera.address().unwrap();
        let has_joined =
            async || Ok(net.bank.validators().validator(Version::First, account).await?.0.then_some(()));
        until("it does not join", SOON, has_joined).await.unwrap();
        let chain = extend(&net, &vera).await;
        let seats = async || {
            let (first, second) = (
                chain.validators().validator(Version::First, account),
                chain.validators().validator(Version::Second, account),
            );
            anyhow::Ok([first.await?.0, second.await?.0])
        };
        let vera = reconfigured(&mut net, "vera", |text| text).await;
        let is_told =
            async || Ok(ask(&vera, &["status"]).await.stdout.contains("validator.versions").then_some(()));
        until("it does not say how to move", SOON, is_told).await.unwrap();
        assert_eq!(seats().await.unwrap(), [true, false]);
        let vera = reconfigured(&mut net, "vera", |text| text + "versions = [2]\n").await;
        until("it does not move", SOON, async || Ok((seats().await? == [false, true]).then_some(())))
            .await
            .unwrap();

        vera.stop(SOON).await;
        fs::remove_file(vera.home().store()).unwrap();
        wait(&net, 7 * DAY).await;
        net.restart("vera", None).unwrap();
        let is_done = async || {
            let epoch = chain.head().await?.timestamp / EPOCH;
            let has_revealed = chain.validators().epoch_seed(Version::Second, epoch).await?.is_some();
            Ok((has_revealed && chain.balances(account).await?.wallet == 100 * BASE_UNITS_PER_CTK)
                .then_some(()))
        };
        until("it does not reveal, or leaves its first stake", SOON, is_done).await.unwrap();
        assert_eq!(chain.validators().stake_of(account).await.unwrap(), (100 * BASE_UNITS_PER_CTK, 1));
        net.down().await.unwrap();
    }
}
