//! An uptime promise with the default terms pays for an outage, and for nothing that its buyer has done.

use std::fs;

use serde_json::Value;
use sublet::devnet::{NodeProcess, market::BUYER_FUNDS};
use sublet_chain::Version;
use sublet_market::{amount::BASE_UNITS_PER_CTK, sla::EPOCH};
use sublet_tests::{
    command::until,
    trust::{ALL_HAVE_LOOKED, go_to_next_slot},
};

use crate::{
    failure::cut_power,
    losses::{RATE, Stage},
    moves::in_guest,
    support::{
        SOON, devnet, forget_second_versions, reconfigured, told, until_ended, until_inspected, until_offers,
    },
};

impl Stage {
    async fn go_to_next_slot(&self, second: u64) {
        go_to_next_slot(&self.net, second).await.unwrap();
    }

    /// As few as a committee of that version takes.
    async fn add_validators(&mut self, version: Version) -> Vec<NodeProcess> {
        let mut all = Vec::new();
        for name in ["vera", "vito", "vivian"].into_iter().take(if version == Version::First { 1 } else { 3 })
        {
            self.net.add_node(name, 110 * BASE_UNITS_PER_CTK, None).await.unwrap();
            let node = reconfigured(&mut self.net, name, |text| text + "\n[validator]\nstay = true\n").await;
            let joined = async || {
                Ok(self.net.bank.validators().validator(version, node.address()?).await?.0.then_some(()))
            };
            until("the validator does not join", SOON, joined).await.unwrap();
            all.push(node);
        }
        all
    }
}

#[tokio::test]
async fn a_stop_counts_against_nobody_and_a_dead_machine_is_credited_before_it_is_rejected() {
    // Three stakes back 0.3 CTK a week.
    let record = outage(Stage::new(BUYER_FUNDS).await, Version::Second, 120).await;
    assert_eq!(
        [&record["uptime_credited"], &record["uptime_unpaid"]],
        ["300000000000000000", "1200000000000000000"]
    );
}

#[tokio::test]
async fn the_same_holds_on_a_market_with_the_first_contracts_only() {
    let (dir, mut net) = devnet().await;
    forget_second_versions(&mut net);
    let record = outage(Stage::on((dir, net), BUYER_FUNDS).await, Version::First, EPOCH).await;
    assert_eq!(record["uptime_credited"], "0");
}

/// So many seconds of rent are credited. Gives the provider's record.
async fn outage(mut stage: Stage, version: Version, credited: u64) -> Value {
    let validators = stage.add_validators(version).await;
    stage.net.chain.advance(3 * EPOCH).await.unwrap();
    let impatient = |text| text + "\n[buyer]\ngive_up_after = \"10s\"\n";
    stage.buyer = reconfigured(&mut stage.net, "buyer", impatient).await;
    told(&stage.provider, &["offer", "post", "--memory", "128MiB", "--price", "9 CTK/h", "--uptime", "99.5"])
        .await;
    until_offers(&stage.buyer, 2).await;
    let rent = ["rent", "--memory", "128MiB", "--uptime", "99.5", "--for", "2h", "--yes"];
    let lease = told(&stage.buyer, &rent).await["id"].as_str().unwrap().to_owned();
    let (bank, buyer) = (stage.net.bank.clone(), stage.buyer.address().unwrap());
    let is_watched = async || Ok((bank.uptime().funds_of(version, buyer).await?.amount > 0).then_some(()));
    until("nobody asks for validators", SOON, is_watched).await.unwrap();
    // A machine that was never reached is rejected without a wait for its credit.
    until_inspected(&stage.buyer).await;

    // Its buyer is away, so the provider shows the notice.
    told(&stage.buyer, &["stop", &lease]).await;
    stage.buyer.stop(SOON).await;
    stage.go_to_next_slot(0).await;
    stage.go_to_next_slot(ALL_HAVE_LOOKED).await;
    let log = |node: &NodeProcess| fs::read_to_string(node.home().path().join("node.log")).unwrap();
    let all_say = async |words| Ok(validators.iter().all(|node| log(node).contains(words)).then_some(()));
    until("the validators do not abstain", SOON, async || all_say("abstaining").await).await.unwrap();
    assert!(!validators.iter().any(|node| log(node).contains("looked at a machine")));

    stage.restart_buyer().await;
    told(&stage.buyer, &["start", &lease]).await;
    in_guest(&stage.buyer, &lease, "true").await;
    // Beyond the time that it had for its start, and so late in a slot that the validators have seen it up.
    stage.go_to_next_slot(ALL_HAVE_LOOKED).await;
    until("the validators do not look", SOON, async || all_say("looked at a machine").await).await.unwrap();
    cut_power(&stage.provider);
    let waits = async || {
        let shown = told(&stage.buyer, &["lease", "show", &lease]).await;
        assert_eq!(shown["state"], "active", "{shown}");
        Ok(shown["warning"].as_str().is_some_and(|text| text.contains("its rent is credited")).then_some(()))
    };
    until("the buyer does not wait for its credit", SOON, waits).await.unwrap();
    let now = bank.head().await.unwrap().timestamp;
    stage.net.chain.advance(ALL_HAVE_LOOKED.saturating_sub(now % EPOCH)).await.unwrap();
    assert_eq!(until_ended(&stage.buyer, &lease).await["ended"]["reason"], "rejected");

    let month =
        humantime::format_rfc3339(std::time::UNIX_EPOCH + std::time::Duration::from_secs(now)).to_string();
    let bill = told(&stage.buyer, &["bill", "--month", &month[..7]]).await;
    let credit = (u128::from(RATE) * u128::from(credited)).to_string();
    assert!(bill["lines"].as_array().unwrap().iter().any(|line| line["amount"] == credit.as_str()), "{bill}");
    assert_eq!(bill["validators"]["held"], "15120000000000000000", "{bill}");
    let record =
        told(&stage.buyer, &["points", "show", &stage.provider.address().unwrap().to_string()]).await;
    stage.net.down().await.unwrap();
    record
}
