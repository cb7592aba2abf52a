//! Today's nodes on the contracts that release 0.2.0 deployed.

use serde_json::{Value, json};
use sublet_api::types::Wallet;
use sublet_market::EndReason;
use sublet_sim::{Bytecode, World, simulate_on, sleep};

const TOKEN: u128 = 10_u128.pow(18);

fn scenario(script: impl AsyncFnOnce(&World) -> anyhow::Result<()> + Send) {
    let history = simulate_on(Bytecode::Released, 1, script);
    assert!(history.violation.is_none(), "{}\n{:?}", history.lines.join("\n"), history.violation);
}

#[test]
fn a_voucher_and_a_reservation_pay_for_machines() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let buyer = world.buyer("kim", "").await?;
        let holder = buyer.sponsor("lou", json!({})).await?;
        let unit = provider.node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
        let series = json!({ "unit": unit, "units": 1, "hours": 10, "price": (2 * TOKEN).to_string() });
        provider.node.post("provider/reservations", series).await?;
        buyer
            .node
            .post("reservations", json!({ "id": "1:0-2", "max_cost": (4 * TOKEN).to_string() }))
            .await?;
        sleep(10).await;

        let sponsored = holder.rent("lab", json!({})).await?;
        let reserved = buyer.rent("db", json!({ "reservation": "1:0-2" })).await?;
        for (user, lease) in [(&holder, sponsored), (&buyer, reserved)] {
            world.until_running(lease).await?;
            user.order(lease, "close", Value::Null).await?;
            world.until("its end", 120, || world.lease(lease).end.is_some()).await?;
            assert_eq!(world.lease(lease).end.unwrap().1, EndReason::Closed);
        }
        assert!(world.lease(reserved).cost < 1_000, "a reserved lease costs a base unit a second");

        let before = buyer.node.get::<Wallet>("wallet").await?.wallet.0;
        buyer.node.delete(&format!("vouchers/{}", holder.node.address)).await?;
        sleep(10).await;
        let returned = buyer.node.get::<Wallet>("wallet").await?.wallet.0 - before;
        assert_eq!(returned, 10 * TOKEN - u128::try_from(world.lease(sponsored).cost)?);
        Ok(())
    });
}

mod long_suite {
    use sublet_sim::{RATE, sleep, uptime};

    use super::scenario;
    use crate::rented;

    #[test]
    fn an_outage_is_credited() {
        scenario(async |world| {
            world.validators().await?;
            let providers = [world.provider("ada", "").await?];
            let (_buyer, lease) =
                rented(world, uptime(&providers, "99.5/1h/1m/3of5/5000ms/1%/10").await?).await?;
            sleep(1_300).await;
            world.sabotage(lease);
            world.until("the credit", 300, || world.lease(lease).credits > 0).await?;
            assert_eq!(world.lease(lease).credits, i128::from(RATE) * 60);
            Ok(())
        });
    }
}
