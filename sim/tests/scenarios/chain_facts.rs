//! What a node measures of its chain, and what it says when its caps do not suit that chain.

use serde_json::json;
use sublet_api::types::{Condition, Severity};
use sublet_sim::{PRICE_FEED, sleep};

use crate::{
    pricing::{paused, selling},
    scenario, status,
};

const HOUR: u64 = 3_600;

#[test]
fn a_feeds_heartbeat_decides_when_it_is_stale_unless_an_age_is_configured() {
    scenario(async |world| {
        let in_dollars = || json!({ "price_per_second": "0", "policy": { "price": { "fixed": { "usd_per_hour": "3.6" } } } });
        let feed = format!("[price_feed]\naddress = '{PRICE_FEED}'");
        world.publish_rounds(100, 24 * HOUR, 0);
        let measuring = selling(world, "ada", &feed, in_dollars()).await?;
        let configured = selling(world, "bob", &format!("{feed}\nmax_age = '2h'"), in_dollars()).await?;
        world.publish_rounds(100, 24 * HOUR, 23 * HOUR);
        sleep(45).await;
        assert_eq!(paused(&measuring).await, None);
        assert_eq!(paused(&configured).await.as_deref(), Some("feed_stale"));
        world.publish_rounds(100, 24 * HOUR, 26 * HOUR);
        sleep(45).await;
        assert_eq!(paused(&measuring).await.as_deref(), Some("feed_stale"));
        Ok(())
    });
}

#[test]
fn status_says_when_the_fee_cap_holds_back_an_activation() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let lease = buyer.rent("web", json!({})).await?;
        world.until("the settlement", 60, || world.lease(lease).rate > 0).await?;
        world.raise_base_fee(1_499);
        sleep(60).await;
        let shown: Vec<Condition> = provider.node.get("conditions").await?;
        let capped =
            shown.iter().find(|it| it.kind == "fee_cap_risks_bond").unwrap_or_else(|| panic!("{shown:?}"));
        assert_eq!(capped.severity, Severity::Problem);
        assert!(capped.what.contains("1500 gwei") && capped.what.contains("activate"), "{capped:?}");
        assert!(capped.remedy.contains("raise chain.max_fee_gwei"), "{capped:?}");
        world.raise_base_fee(0);
        world.until_running(lease).await?;
        sleep(5).await;
        assert!(!status(&provider.node).await.iter().any(|kind| kind.starts_with("fee_cap")));
        Ok(())
    });
}

#[test]
fn a_provider_that_declines_because_of_its_fee_cap_says_so() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "max_fee_gwei = 5000").await?;
        world.raise_base_fee(1_499);
        sleep(30).await;
        buyer.rent("web", json!({})).await?;
        sleep(30).await;
        assert!(status(&provider.node).await.iter().any(|kind| kind == "fee_cap_reached"));
        Ok(())
    });
}
