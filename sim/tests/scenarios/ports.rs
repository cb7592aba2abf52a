//! Ports that are opened and closed during a lease, together with migration, resale and backups.

use serde_json::{Value, json};
use sublet_market::ports::PortSet;
use sublet_sim::{ingress, sleep};

use crate::{answering, rented, scenario};

#[test]
fn a_machine_takes_its_changed_ports_along_and_refuses_changes_on_its_way() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600, "ports": [80, 81] })).await?;
        let change = json!({ "open": { "tcp": [82], "udp": [53] }, "close": { "tcp": [80] } });
        assert_eq!(buyer.order(lease, "open-ports", change).await?, json!({ "tcp": [81, 82], "udp": [53] }));
        world.provider("ben", "").await?;
        buyer.order(lease, "migrate", json!({})).await?;
        let refused = buyer.order(lease, "open-ports", json!({ "open": { "tcp": [83] } })).await.unwrap_err();
        assert!(refused.to_string().contains("is migrating"), "{refused}");
        sleep(120).await;
        let machine = answering(world).remove(0);
        assert_eq!((&*machine.host.name, machine.ports), ("ben", PortSet::new(&[81, 82], &[53])));
        Ok(())
    });
}

#[test]
fn an_address_waits_while_its_port_is_closed_and_a_restored_buyer_closes_nothing_by_accident() {
    scenario(async |world| {
        world.provider("ada", &ingress("ada", 0)).await?;
        let (buyer, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let backup = buyer.node.backup();
        let change = async |verb: &str, port: u16| {
            buyer.order(lease, "open-ports", json!({ verb: { "tcp": [port] } })).await
        };
        change("open", 80).await?;
        let address = buyer.order(lease, "addresses", json!({ "port": 80 })).await?;
        let url = address["urls"][0].as_str().unwrap();
        assert!(world.visit(url).await);
        change("close", 80).await?;
        assert!(!world.visit(url).await);
        sleep(5).await;
        let problem = buyer.node.get::<Value>("addresses").await?[0]["problem"].to_string();
        assert!(problem.contains("is not open"), "{problem}");
        change("open", 80).await?;
        assert!(world.visit(url).await);

        buyer.node.restore(backup)?;
        sleep(30).await;
        change("open", 81).await?;
        assert!(world.visit(url).await);
        Ok(())
    });
}

#[test]
fn a_reseller_passes_a_change_on_to_the_machines_host() {
    scenario(async |world| {
        world.provider("ada", "settle_for_unknown = false").await?;
        let rex = world.reseller("rex").await?;
        let bid = json!({ "provider": rex.node.address, "max_activate_within": 600, "max_rate": "1500000000000000" });
        let (buyer, lease) = rented(world, bid).await?;
        sleep(30).await;
        buyer.order(lease, "open-ports", json!({ "open": { "tcp": [80] } })).await?;
        assert_eq!(answering(world)[0].ports, PortSet::new(&[80], &[]));
        Ok(())
    });
}
