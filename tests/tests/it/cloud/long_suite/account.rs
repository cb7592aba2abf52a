//! An account that sells itself: prices, a lease with open ports, a spot instance that is taken back.

use std::time::Duration;

use serde_json::json;
use sublet::{
    devnet::market::{SELLER_FUNDS, deposit},
    offline::setup::{Backend, ProviderSetup},
};
use sublet_tests::command::until;

use crate::{
    cloud::{Cloud, PRICE, SOON, TYPE, rate, settings},
    support::{told, until_ended, until_offers},
};

const BLOCKS: Duration = Duration::from_millis(250);

#[tokio::test]
async fn an_account_sells_itself_at_the_spot_price_and_tells_when_aws_takes_a_machine_back() {
    let cloud = Cloud::open(BLOCKS, |config| {
        config.spot_types = [TYPE.to_owned()].into();
        config.selling.as_mut().unwrap().price = "spot * 1.25 + 0.001".parse().unwrap();
    })
    .await;
    cloud.moto.arrange(&json!({ "spot": { TYPE: "0.004" } })).await.unwrap();
    let offer = cloud.priced(rate(14_427_084)).await;
    assert!(offer["traits"].as_array().unwrap().contains(&json!("capacity-type=spot")), "{offer}");
    assert!(offer["traits"].as_array().unwrap().contains(&json!("cpu-baseline=10%")), "{offer}");
    cloud.moto.arrange(&json!({ "spot": { TYPE: "0.008" } })).await.unwrap();
    cloud.priced(rate(19_427_084)).await;
    let plan = told(&cloud.provider, &["provider", "aws", "plan"]).await;
    assert_eq!((&plan[0]["price"], &plan[0]["left"]), (&json!("0.019427084"), &json!(4)), "{plan}");

    let bid = cloud.rent(&["--port", "8080"]).await;
    let id = bid.id.to_string();
    let machines = cloud.machines().await;
    assert_eq!((machines.len(), &machines[0]["InstanceLifecycle"]), (1, &json!("spot")));
    let left = told(&cloud.provider, &["provider", "aws", "audit"]).await;
    assert_eq!(left["left"], json!([]), "what runs for a lease is not left");

    let instance = &machines[0]["InstanceId"];
    cloud.moto.arrange(&json!({ "take_back": instance, "within": 120 })).await.unwrap();
    let ended = until_ended(&cloud.buyer, &id).await;
    assert_eq!(ended["ended"]["reason"], "provider_closed", "{ended}");
    cloud.net.down().await.unwrap();
}

#[tokio::test]
async fn a_spot_machine_whose_buyer_allows_evacuation_has_its_like_elsewhere_before_it_goes() {
    let mut cloud = Cloud::open(BLOCKS, |config| config.spot_types = [TYPE.to_owned()].into()).await;
    cloud.priced(PRICE).await;
    let old = cloud.rent(&["--name", "web1", "--port", "8080", "--allow-evacuation"]).await.id.to_string();
    let instance = cloud.machines().await[0]["InstanceId"].clone();
    let backend = Backend::Aws(Box::new(settings(&cloud.moto, cloud.credentials.clone())));
    let setup = ProviderSetup { claim_every: "1h".into(), backend };
    let other = cloud.net.add_node("other", SELLER_FUNDS, Some(setup)).await.unwrap();
    deposit(&other, SELLER_FUNDS).await.unwrap();
    until_offers(&cloud.buyer, 2).await;

    cloud.moto.arrange(&json!({ "take_back": instance, "within": 120 })).await.unwrap();
    let ended = until_ended(&cloud.buyer, &old).await;
    assert_eq!(ended["ended"]["reason"], "closed", "by its buyer, so no bond is burned: {ended}");
    let new = cloud.lease(&cloud.buyer, "web1").await;
    let there = other.address().unwrap().to_string().to_lowercase();
    assert_eq!((&new["provider"], &new["ports"]), (&json!(there), &json!([8080])), "{new}");
    assert!(new["access"].is_object(), "{new}");
    cloud.net.down().await.unwrap();
}

#[tokio::test]
async fn both_sides_sign_what_cloudwatch_has_counted() {
    let cloud = Cloud::open(BLOCKS, |_| {}).await;
    cloud.priced(PRICE).await;
    let id = cloud.rent(&[]).await.id.to_string();
    let machines = cloud.machines().await;
    let dimension = format!("InstanceId={}", machines[0]["InstanceId"].as_str().unwrap());
    let datum = ["--namespace", "AWS/EC2", "--metric-name", "CPUUtilization", "--value", "50"];
    let datum = [&["cloudwatch", "put-metric-data", "--dimensions", &dimension][..], &datum].concat();
    cloud.moto.aws_cli(&datum).await.unwrap();
    // Longer than it takes until a record is due.
    cloud.net.chain.advance(301).await.unwrap();
    let signed = until("both sides have signed", SOON, async || {
        let chain = told(&cloud.buyer, &["usage", "show", &id]).await;
        Ok((chain["records"][0]["receipt"]["dispute"] == "").then_some(chain))
    })
    .await
    .unwrap();
    // Half of two processors for five minutes.
    assert_eq!(signed["records"][0]["record"]["usage"]["cpu_ms"], 300_000, "{signed}");
    cloud.net.down().await.unwrap();
}
