//! An uptime promise with the default terms pays for an outage, and for nothing that its buyer has done.

use std::fs;

use sublet::devnet::market::BUYER_FUNDS;
use sublet_market::{amount::BASE_UNITS_PER_CTK, sla::EPOCH};
use sublet_tests::command::until;

use super::{RATE, Stage};
use crate::{
    failure::cut_power,
    moves::in_guest,
    support::{SOON, reconfigured, told, until_ended, until_offers},
};

/// Validators have chosen their moments by this second of a slot of ten minutes.
const ALL_HAVE_LOOKED: u64 = 591;

impl Stage {
    /// Moves the chain's clock to a second of the next slot.
    async fn go_to_next_slot(&self, second: u64) {
        let now = self.net.bank.head().await.unwrap().timestamp;
        self.net.anvil.advance(EPOCH - now % EPOCH + second).await.unwrap();
    }
}

#[tokio::test]
async fn a_stop_counts_against_nobody_and_a_dead_machine_is_credited_before_it_is_rejected() {
    let mut stage = Stage::new(BUYER_FUNDS).await;
    stage.net.add_node("vera", 110 * BASE_UNITS_PER_CTK, None).await.unwrap();
    let vera = reconfigured(&mut stage.net, "vera", |text| text + "\n[validator]\nstay = true\n").await;
    let joined = async || Ok(stage.net.bank.validator(vera.address()?).await?.0.then_some(()));
    until("the validator does not join", SOON, joined).await.unwrap();
    stage.net.anvil.advance(3 * EPOCH).await.unwrap();
    let impatient = |text| text + "\n[buyer]\ngive_up_after = \"10s\"\n";
    stage.buyer = reconfigured(&mut stage.net, "buyer", impatient).await;
    told(&stage.provider, &["offer", "post", "--memory", "128MiB", "--price", "9 CTK/h", "--uptime", "99.5"])
        .await;
    until_offers(&stage.buyer, 2).await;
    let rent = ["rent", "--memory", "128MiB", "--uptime", "99.5", "--for", "2h", "--yes"];
    let lease = told(&stage.buyer, &rent).await["id"].as_str().unwrap().to_owned();
    let (bank, buyer) = (stage.net.bank.clone(), stage.buyer.address().unwrap());
    let is_watched = async || Ok((bank.funds_of(buyer).await?.amount > 0).then_some(()));
    until("nobody asks for validators", SOON, is_watched).await.unwrap();

    // Its buyer is away, so the provider shows the notice.
    told(&stage.buyer, &["stop", &lease]).await;
    stage.buyer.stop(SOON).await;
    stage.go_to_next_slot(0).await;
    stage.go_to_next_slot(ALL_HAVE_LOOKED).await;
    let log = || fs::read_to_string(vera.home().path().join("node.log")).unwrap();
    let abstains = async || Ok(log().contains("abstaining").then_some(()));
    until("the validator does not abstain", SOON, abstains)
        .await
        .unwrap_or_else(|e| panic!("{e}: {}", log()));
    assert!(!log().contains("looked at a machine"), "{}", log());

    stage.restart_buyer().await;
    told(&stage.buyer, &["start", &lease]).await;
    in_guest(&stage.buyer, &lease, "true").await;
    // Beyond the time that it had for its start, and so late in a slot that the validator has seen it up.
    stage.go_to_next_slot(ALL_HAVE_LOOKED).await;
    let has_looked = async || Ok(log().contains("looked at a machine").then_some(()));
    until("the validator does not look", SOON, has_looked).await.unwrap();
    cut_power(&stage.provider);
    let waits = async || {
        let shown = told(&stage.buyer, &["lease", "show", &lease]).await;
        assert_eq!(shown["state"], "active", "{shown}");
        Ok(shown["warning"].as_str().is_some_and(|text| text.contains("its rent is credited")).then_some(()))
    };
    until("the buyer does not wait for its credit", SOON, waits).await.unwrap();
    let now = bank.head().await.unwrap().timestamp;
    stage.net.anvil.advance(ALL_HAVE_LOOKED.saturating_sub(now % EPOCH)).await.unwrap();
    assert_eq!(until_ended(&stage.buyer, &lease).await["ended"]["reason"], "rejected");

    let month =
        humantime::format_rfc3339(std::time::UNIX_EPOCH + std::time::Duration::from_secs(now)).to_string();
    let bill = told(&stage.buyer, &["bill", "--month", &month[..7]]).await;
    let credit = (u128::from(RATE) * u128::from(EPOCH)).to_string();
    assert!(bill["lines"].as_array().unwrap().iter().any(|line| line["amount"] == credit.as_str()), "{bill}");
    assert_eq!(bill["validators"]["held"], "15120000000000000000", "{bill}");
    stage.net.down().await.unwrap();
}
