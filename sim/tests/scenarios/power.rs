//! Commands that overtake each other.

use futures::future::join;
use serde_json::{Value, json};
use sublet_sim::{now, sleep};

use crate::{rented, scenario};

#[test]
fn a_reboot_returns_when_another_command_overtakes_it() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({})).await?;
        for (route, body, expected) in
            [("power", json!({ "power": "stop" }), "overridden"), ("close", Value::Null, "ended")]
        {
            world.machines().broken.insert(1);
            let (began, reboot) = (now(), buyer.order(lease, "power", json!({ "power": "reboot" })));
            let (rebooted, other) = join(reboot, async {
                sleep(5).await;
                buyer.order(lease, route, body).await
            })
            .await;
            other?;
            let refusal = rebooted.unwrap_err().to_string();
            assert!(refusal.contains(expected) && now() < began + 20, "{refusal}");
        }
        Ok(())
    });
}
