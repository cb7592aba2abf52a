//! The daily budget at midnight UTC.

use serde_json::json;
use sublet_sim::{set_midnight_in, sleep};

use crate::scenario;

#[test]
fn a_budget_that_is_used_up_returns_at_midnight_less_what_runs_into_the_new_day() {
    scenario(async |world| {
        set_midnight_in(1_200);
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        // It pays for 1,000 seconds a day.
        buyer.set_budget(1).await?;
        let early = buyer.rent("early", json!({})).await?;
        world.until_running(early).await?;
        let refusal = buyer.rent("second", json!({})).await.unwrap_err();
        assert!(refusal.to_string().contains("budget"), "{refusal}");

        // About 100 of its seconds fall on the first day, and 500 on the second.
        sleep(1_100 - sublet_sim::elapsed().as_secs()).await;
        let across = buyer.rent("across", json!({})).await?;
        world.until_running(across).await?;
        sleep(120).await;
        let refusal = buyer.rent("long", json!({})).await.unwrap_err();
        assert!(refusal.to_string().contains("budget"), "{refusal}");
        let short = buyer.rent("short", json!({ "duration": 400 })).await?;
        world.until_running(short).await
    });
}
