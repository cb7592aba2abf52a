//! A provider's statement. `checked_earnings` compares each with the chain's balances, so these check what the lines are called.

use alloy::primitives::B256;
use serde_json::{Value, json};
use sublet_api::{
    earnings::{Earnings, EarningsItem as Item},
    extras::FullLease,
};
use sublet_daemon::bill::LeaseEarnings;
use sublet_sim::{Node, Power, RATE, World, now, sleep, uptime};

use crate::{payments::relayer, rented, scenario};

const TOKEN: u128 = 10_u128.pow(18);
/// The rent of a second.
const SECOND: i128 = RATE as i128;

fn line(earnings: &Earnings, item: Item) -> i128 {
    earnings.lines.iter().find(|line| line.item == item).map_or(0, |line| line.total().0)
}

/// The statement of all time, once the last transactions are confirmed. `status` and its days must come to the same net.
async fn statement(world: &World, node: &Node) -> anyhow::Result<Earnings> {
    sleep(20).await;
    let earnings = world.checked_earnings(node, "from=0").await?;
    let leases: Vec<FullLease> = node.get("leases").await?;
    let others = line(&earnings, Item::RelayFees);
    assert_eq!(LeaseEarnings::of(&leases, None).net.0 + others, earnings.net.0, "{earnings:?}");
    assert_eq!(earnings.days.iter().map(|day| day.net.0).sum::<i128>(), earnings.net.0);
    Ok(earnings)
}

async fn until_ended(world: &World, lease: B256) -> anyhow::Result<()> {
    world.until("the lease's end", 120, || world.lease(lease).end.is_some()).await
}

#[test]
fn rent_counts_once_it_is_claimed_and_a_locked_bond_is_no_loss() {
    scenario(async |world| {
        let node = world.provider("ada", "claim_every = '100s'").await?.node;
        let (buyer, lease) = rented(world, json!({ "duration": 1_800 })).await?;
        let young = statement(world, &node).await?;
        assert_eq!((young.net.0, line(&young, Item::Bonds)), (0, -1_800 * SECOND));
        let seconds = i128::from(young.until - world.lease(lease).started_at.unwrap());
        assert_eq!(young.unclaimed.0, seconds * SECOND / 100 * 99);
        assert!(young.gas.by_call.keys().eq(["activate", "depositWithPermit", "settle"]), "{young:?}");

        world.until("the claim", 800, || world.lease(lease).income > -1_800 * SECOND).await?;
        let claimed = statement(world, &node).await?;
        assert_eq!(claimed.net.0, world.lease(lease).income + 1_800 * SECOND);
        assert_eq!(line(&claimed, Item::Rent), -100 * line(&claimed, Item::Fees));

        buyer.order(lease, "close", Value::Null).await?;
        until_ended(world, lease).await?;
        node.post("wallet/withdraw", json!({ "amount": TOKEN.to_string() })).await?;
        let all = statement(world, &node).await?;
        assert_eq!((line(&all, Item::Rent), all.net.0), (world.lease(lease).cost, world.lease(lease).income));
        assert_eq!((all.unclaimed.0, line(&all, Item::Bonds), all.profit), (0, 0, None));
        assert_eq!(all.notes, [""; 0]);

        // Periods add up, and a past one stays as it was.
        let first = world.checked_earnings(&node, &format!("until={}", claimed.until)).await?;
        let second = world.checked_earnings(&node, &format!("from={}", claimed.until)).await?;
        assert_eq!(
            (&first.lines, first.unclaimed, &first.gas),
            (&claimed.lines, claimed.unclaimed, &claimed.gas)
        );
        assert_eq!((first.net.and(second.net), first.closing), (all.net, second.opening));
        assert_eq!(world.checked_earnings(&node, "").await?.lines, all.lines);
        for month in ["2020-01", "2030-01"] {
            assert!(world.checked_earnings(&node, &format!("month={month}")).await?.lines.is_empty());
        }
        for wrong in ["month=2027", "month=2027-03&from=1", "from=9&until=9", "since=1"] {
            let refusal = node.get::<Value>(&format!("provider/earnings?{wrong}")).await.unwrap_err();
            assert!(refusal.to_string().starts_with("400"), "{wrong}: {refusal}");
        }
        Ok(())
    });
}

#[test]
fn a_reject_forfeits_rent_and_bond_and_burned_pay_earns_nothing() {
    scenario(async |world| {
        let provider = world.provider("ada", "").await?;
        let (buyer, rejected) = rented(world, json!({})).await?;
        sleep(60).await;
        buyer.order(rejected, "reject", Value::Null).await?;
        until_ended(world, rejected).await?;
        let first = statement(world, &provider.node).await?;
        let rent = line(&first, Item::Rent);
        assert!(rent >= 120 * SECOND, "{first:?}");
        assert_eq!([line(&first, Item::RentForfeited), line(&first, Item::BondsForfeited)], [-rent; 2]);
        assert_eq!(first.net.0, world.lease(rejected).income);

        provider.node.delete(&format!("offers/{}", provider.series)).await?;
        provider.offer(json!({ "burn": true })).await?;
        sleep(10).await;
        let other = world.buyer("lou", "").await?;
        let burned = other.rent("db", json!({})).await?;
        world.until_running(burned).await?;
        assert_eq!(statement(world, &provider.node).await?.unclaimed.0, 0);
        other.order(burned, "close", Value::Null).await?;
        until_ended(world, burned).await?;
        let second = statement(world, &provider.node).await?;
        assert_eq!(line(&second, Item::RentBurned), -world.lease(burned).cost / 100 * 99);
        assert_eq!(second.net, first.net);
        Ok(())
    });
}

#[test]
fn a_provider_that_ends_a_lease_loses_its_rent_and_a_minute_of_its_bond() {
    scenario(async |world| {
        let node = world.provider("ada", "").await?.node;
        let (_buyer, lease) = rented(world, json!({})).await?;
        world.sabotage(lease);
        node.post(&format!("leases/{lease}/close"), Value::Null).await?;
        until_ended(world, lease).await?;
        let earnings = statement(world, &node).await?;
        assert_eq!([line(&earnings, Item::BondsForfeited), earnings.net.0], [-60 * SECOND; 2]);
        assert_eq!(line(&earnings, Item::RentForfeited), -world.lease(lease).cost);
        Ok(())
    });
}

#[test]
fn a_reseller_earns_its_margin_and_what_it_prepays_is_no_expense() {
    scenario(async |world| {
        world.provider("ada", "settle_for_unknown = false").await?;
        let node = world.reseller("ben").await?.node;
        let options = json!({ "provider": node.address, "max_activate_within": 600, "max_rate": (RATE * 2).to_string() });
        // The first machine fills the reseller's own host.
        let (buyer, _) = rented(world, options.clone()).await?;
        let sold = buyer.rent("db", options).await?;
        world.until("the resale", 180, || world.lease(sold).started_at.is_some()).await?;
        let running = statement(world, &node).await?;
        let bought = node.get::<Vec<FullLease>>("leases?role=buyer").await?.remove(0);
        assert_eq!(bought.extras.resold_as, Some(sold));
        assert_eq!((running.net.0, line(&running, Item::Prepaid)), (0, -world.lease(bought.id).cost));

        buyer.order(sold, "close", Value::Null).await?;
        until_ended(world, bought.id).await?;
        let ended = statement(world, &node).await?;
        assert_eq!(
            (line(&ended, Item::Resale), line(&ended, Item::Prepaid)),
            (-world.lease(bought.id).cost, 0)
        );
        assert_eq!(ended.net.0, world.lease(sold).income - world.lease(bought.id).cost);
        Ok(())
    });
}

#[test]
fn gas_is_exact_after_a_crash_and_a_reorganisation_and_a_lost_record_is_counted() {
    scenario(async |world| {
        let node = world.provider("ada", "").await?.node;
        let buyer = world.buyer("kim", "").await?;
        node.host.state().crash_at = Some(("sender.activate.sent".to_owned(), 1));
        let lease = buyer.rent("web", json!({})).await?;
        world.until("the crash", 60, || node.host.state().power == Power::Off).await?;
        node.host.state().crash_at = None;
        sleep(4).await;
        node.start()?;
        world.until_running(lease).await?;
        assert!(statement(world, &node).await?.gas.by_call.contains_key("activate"));

        let withdraw = async || node.post("wallet/withdraw", json!({ "amount": TOKEN.to_string() })).await;
        let first_fee: u128 = withdraw().await?[0]["fee"].as_str().unwrap().parse()?;
        buyer.order(lease, "close", Value::Null).await?;
        world.reorganise();
        world.raise_base_fee(1);
        until_ended(world, lease).await?;
        let earnings = statement(world, &node).await?;
        assert!(earnings.gas.by_call["withdraw"].0 > first_fee, "it was mined again at a higher price");
        assert_eq!((earnings.net.0, earnings.gas.unrecorded), (world.lease(lease).income, 0));

        let (backup, backed_up_at) = (node.backup(), now());
        withdraw().await?;
        world.expect_lost_records(&node, backed_up_at);
        node.restore(backup)?;
        let restored = statement(world, &node).await?;
        assert_eq!((restored.net, restored.gas.unrecorded), (earnings.net, 1));
        assert!(restored.notes.concat().contains("the gas of 1 transaction(s)"), "{restored:?}");
        Ok(())
    });
}

#[test]
fn a_relayer_earns_fees_in_its_wallet_and_pays_for_reverted_orders() {
    scenario(async |world| {
        let node = relayer(world, "rex", 10).await?;
        let owner = world.buyer_without_gas("kim", "", 20).await?;
        let mut cheat = world.freeloader("mia")?;
        cheat.fund(100).await?;
        sleep(10).await;
        let sent = owner.node.post("wallet/deposit", json!({ "amount": TOKEN.to_string() })).await?;
        let fee: i128 = sent[0]["relayed"]["fee"].as_str().unwrap().parse()?;
        _ = cheat.deposit(&node, sublet_sim::Cheat::FrontRun).await;
        let earnings = statement(world, &node).await?;
        assert_eq!((line(&earnings, Item::RelayFees), earnings.gas.failed), (fee, 1), "{earnings:?}");
        assert_eq!(earnings.profit.unwrap().0, fee - 10 * i128::try_from(earnings.gas.wei.0)?);
        Ok(())
    });
}

#[test]
fn power_in_dollars_gives_a_profit_once_the_feed_has_a_rate() {
    scenario(async |world| {
        let settings = format!(
            "[provider.power]\nprice_per_kwh = '0.30 USD'\nidle_watts = 3600\n[price_feed]\naddress = '{}'",
            sublet_sim::PRICE_FEED
        );
        let node = world.provider("ada", &settings).await?.node;
        let (_buyer, lease) = rented(world, json!({})).await?;
        let unpriced = statement(world, &node).await?;
        assert!(
            unpriced.profit.is_none() && unpriced.notes.concat().contains("no price feed"),
            "{unpriced:?}"
        );

        world.publish_price(5);
        let priced = statement(world, &node).await?;
        // A watt-hour a second, at six tokens for a thousand.
        let seconds = priced.until - world.lease(lease).started_at.unwrap();
        assert_eq!(priced.power.unwrap().watt_hours, seconds);
        assert_eq!(priced.profit.unwrap().0, -6 * SECOND * i128::from(seconds));
        assert_eq!(priced.notes, ["the profit leaves out gas: set chain.native_price to count it"]);
        Ok(())
    });
}

mod long_suite {
    use super::*;

    #[test]
    fn an_uptime_credit_is_an_expense_when_the_bond_pays_it() {
        scenario(async |world| {
            world.validators().await?;
            let providers = [world.provider("ada", "").await?];
            let options = uptime(&providers, "100/1h/1m/3of5/5000ms/1%/10").await?;
            let (buyer, lease) = rented(world, options).await?;
            sleep(1_210).await;
            world.sabotage(lease);
            world.until("the credit", 300, || world.lease(lease).credits > 0).await?;
            buyer.order(lease, "close", Value::Null).await?;
            until_ended(world, lease).await?;
            let earnings = statement(world, &providers[0].node).await?;
            assert_eq!(line(&earnings, Item::Credits), -world.lease(lease).credits);
            assert_eq!((earnings.net.0, line(&earnings, Item::Bonds)), (world.lease(lease).income, 0));
            let bought = statement(world, &buyer.node).await?;
            assert_eq!((bought.net.0, line(&bought, Item::Purchases)), (0, -world.lease(lease).cost));
            assert!(line(&bought, Item::Validators) < 0, "{bought:?}");
            Ok(())
        });
    }

    #[test]
    fn the_bond_of_a_reservation_that_was_not_served_is_forfeited_in_the_wallet() {
        scenario(async |world| {
            let node = world.provider("ada", "").await?.node;
            let holder = world.buyer("kim", "").await?;
            let unit = node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
            let series = json!({ "unit": unit, "units": 1, "hours": 10, "price": (2 * TOKEN).to_string() });
            node.post("provider/reservations", series).await?;
            let order = json!({ "id": "1:0-10", "units": 1, "max_cost": (20 * TOKEN).to_string() });
            holder.node.post("reservations", order).await?;
            let issued = statement(world, &node).await?;
            assert_eq!((issued.net.0, line(&issued, Item::Bonds)), (0, -5_000 * SECOND));
            assert_eq!(line(&statement(world, &holder.node).await?, Item::Purchases), -20_000 * SECOND);

            world.cut_power(&node);
            holder.rent("web", json!({ "reservation": "1:0-10" })).await?;
            sleep(3_750).await;
            node.start()?;
            sleep(60).await;
            let lost = world.checked_earnings(&node, "from=0").await?;
            assert_eq!([lost.net.0, line(&lost, Item::BondsForfeited)], [-5_000 * SECOND; 2], "{lost:?}");
            assert_eq!(line(&lost, Item::Bonds), 0);
            Ok(())
        });
    }
}
