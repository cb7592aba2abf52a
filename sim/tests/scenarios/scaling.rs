//! Deployments that follow their load.

use serde_json::json;
use sublet_sim::sleep;

use crate::{answering, scenario, status};

#[test]
fn a_group_grows_under_load_keeps_its_size_over_a_restart_and_shrinks_to_its_first_machine() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let web = json!({
            "type": "sublet.nodes.Machine", "properties": { "max_price": "3.6 CTK/h", "lease": "5m" },
            "capabilities": {
                "host": { "properties": { "num_cpus": 1, "mem_size": "512 MiB", "disk_size": "2 GiB" } },
                "scalable": { "properties": { "min_instances": 1, "default_instances": 1, "max_instances": 3 } },
            },
        });
        let properties = json!({ "period": "30s", "cool_down": "1m" });
        let rule = json!({ "type": "sublet.policies.Scaling", "targets": ["web"], "properties": properties });
        buyer
            .apply(
                "shop",
                json!({ "node_templates": { "web": web }, "policies": [{ "scaling": rule }] }),
                None,
            )
            .await?;
        world.until("the first machine", 60, || answering(world).len() == 1).await?;
        let first = answering(world)[0].data();
        buyer.set_load("shop", 100);
        world.until("three machines", 300, || answering(world).len() == 3).await?;
        buyer.set_load("shop", 40);
        buyer.node.start()?;
        sleep(150).await;
        assert_eq!((answering(world).len(), status(&buyer.node).await.len()), (3, 0));
        buyer.set_load("shop", 0);
        world.until("one machine", 300, || answering(world).len() == 1).await?;
        assert_eq!(answering(world)[0].data(), first);
        Ok(())
    });
}
