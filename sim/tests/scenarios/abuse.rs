//! Complaints, blocks and newcomers, together with restarts, migration, vouchers and gateways.

use alloy::primitives::{Address, B256};
use serde_json::{Value, json};
use sublet_adapter::backend::{Flow, FlowGap};
use sublet_api::abuse::{BlockInfo, WhoAnswer};
use sublet_sim::{Buyer, Provider, World, ingress, now, sleep};

use crate::{answering, id_of, rented, scenario};

const VICTIM: &str = "203.0.113.10:22";
const BLOCKED: &str = "has blocked your account";

async fn who(provider: &Provider<'_>, endpoint: &str, at: u64) -> WhoAnswer {
    provider.node.get(&format!("provider/who?endpoint={endpoint}&at={at}&within=20")).await.unwrap()
}

/// The lease and the buyer of each match.
fn tenants(answer: &WhoAnswer) -> Vec<(Option<B256>, Option<Address>)> {
    answer.matches.iter().map(|it| (it.lease, it.buyer)).collect()
}

/// Has a machine of the first host contact the victim now.
fn contact(world: &World, lease: B256) {
    world.machines().flows.entry(1).or_default().push(Flow::new(lease, VICTIM.parse().unwrap(), now()));
}

async fn block(provider: &Provider<'_>, request: Value) -> BlockInfo {
    serde_json::from_value(provider.node.post("provider/blocks", request).await.unwrap()).unwrap()
}

/// Checks that a bid has been declined with these words, and withdraws it. Returns the decline.
async fn declined(buyer: &Buyer<'_>, bid: B256, words: &str) -> Value {
    sleep(30).await;
    let mut shown: Value = buyer.node.get(&format!("bids/{bid}")).await.unwrap();
    assert!(shown["declines"].to_string().contains(words), "{shown}");
    buyer.node.delete(&format!("bids/{bid}")).await.unwrap();
    shown["declines"][0].take()
}

#[test]
fn a_complaint_finds_its_lease_after_the_end_and_a_restart_until_the_history_expires() {
    scenario(async |world| {
        let ada = world.provider("ada", &format!("history.keep_for = '20m'{}", ingress("ada", 0))).await?;
        let (kim, lease) = rented(world, json!({ "ports": [80] })).await?;
        let address = kim.order(lease, "addresses", json!({ "port": 80 })).await?;
        let url = address["urls"][0].as_str().unwrap();
        sleep(5).await;
        let at = now();
        contact(world, lease);
        kim.order(lease, "close", Value::Null).await?;
        sleep(200).await;
        ada.node.start()?;
        sleep(20).await;
        for (endpoint, kind) in [(VICTIM, "outgoing"), ("203.0.113.10", "outgoing"), (url, "name")] {
            let answer = who(&ada, endpoint, at).await;
            assert_eq!(tenants(&answer), [(Some(lease), Some(kim.node.address))], "{endpoint}");
            let found = &answer.matches[0];
            assert_eq!((&*answer.verdict, &*found.kind, found.running), ("one", kind, false));
            assert_eq!(who(&ada, endpoint, now()).await.verdict, "none", "{endpoint}");
        }
        let source_port = who(&ada, "198.51.100.1:51000", at).await;
        assert_eq!((&*source_port.verdict, source_port.machines[0].lease), ("none", Some(lease)));
        assert!(source_port.notes[0].contains("source ports are not recorded"), "{source_port:?}");

        // Whole hours are deleted.
        ada.node.kill();
        sleep(4_800).await;
        ada.node.start()?;
        sleep(20).await;
        for endpoint in [VICTIM, url] {
            let answer = who(&ada, endpoint, at).await;
            assert!(answer.matches.is_empty() && answer.notes[0].contains("nothing is kept"), "{answer:?}");
        }
        Ok(())
    });
}

#[test]
fn several_tenants_and_gaps_in_the_record_are_not_passed_off_as_one_culprit() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        let (kim, first) = rented(world, json!({})).await?;
        let second = kim.rent("db", json!({})).await?;
        world.until_running(second).await?;
        contact(world, first);
        contact(world, second);
        assert_eq!(who(&ada, VICTIM, now()).await.verdict, "several");
        sleep(200).await;
        world.machines().flow_gaps.insert(1, vec![FlowGap::new(second, now() - 5, now())]);
        let answer = who(&ada, VICTIM, now()).await;
        assert_eq!(
            (&*answer.verdict, tenants(&answer)),
            ("possible", vec![(Some(second), Some(kim.node.address))])
        );
        Ok(())
    });
}

#[test]
fn a_blocked_account_keeps_its_lease_and_gets_no_machine_revival_or_storage_until_it_is_unblocked() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        ada.offer_storage().await?;
        let (kim, lease) = rented(world, json!({})).await?;
        let blocked = block(&ada, json!({ "lease": lease, "reason": "ticket 7" })).await;
        assert_eq!((blocked.account, blocked.running), (kim.node.address, vec![lease]));
        ada.node.start()?;
        sleep(30).await;
        let decline = declined(&kim, kim.rent("db", json!({})).await?, BLOCKED).await;
        assert!(decline["times"] == 1 && !decline.to_string().contains("ticket"), "{decline}");
        assert_eq!(answering(world).len(), 1);

        kim.create_on_market("data", 1).await?;
        sleep(30).await;
        assert_eq!(ada.node.get::<Vec<BlockInfo>>("provider/blocks").await?[0].running, [lease]);
        let bids: Vec<Value> = kim.node.get("bids").await?;
        let refused = bids.iter().filter(|bid| bid["declines"].to_string().contains(BLOCKED));
        assert!(refused.count() > 1, "the bid for storage is declined too: {bids:?}");

        kim.order(lease, "close", Value::Null).await?;
        sleep(40).await;
        let revive = async || id_of(&kim.order(lease, "revive", json!({ "duration": 600 })).await.unwrap());
        declined(&kim, revive().await, BLOCKED).await;
        let other = world.buyer("lou", "").await?;
        world.until_running(other.rent("web", json!({})).await?).await?;

        let path = format!("provider/blocks/{}", kim.node.address);
        assert_eq!(ada.node.delete(&path).await?["reason"], "ticket 7");
        assert!(ada.node.delete(&path).await.unwrap_err().to_string().contains("is not blocked"));
        world.until_running(revive().await).await
    });
}

#[test]
fn a_machine_of_a_blocked_account_does_not_migrate_here_and_stays_where_it_is() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (kim, lease) = rented(world, json!({ "duration": 3_600 })).await?;
        let ben = world.provider("ben", "").await?;
        block(&ben, json!({ "account": kim.node.address })).await;
        declined(&kim, id_of(&kim.order(lease, "migrate", json!({})).await?), BLOCKED).await;
        assert_eq!(&*answering(world)[0].host.name, "ada");
        Ok(())
    });
}

#[test]
fn a_reseller_buys_nothing_for_an_account_that_it_has_blocked() {
    scenario(async |world| {
        world.provider("ada", "settle_for_unknown = false").await?;
        let rex = world.reseller("rex").await?;
        let bid = json!({ "provider": rex.node.address, "max_activate_within": 600, "max_rate": "1500000000000000" });
        let (kim, _) = rented(world, bid.clone()).await?;
        sleep(30).await;
        block(&rex, json!({ "account": kim.node.address })).await;
        declined(&kim, kim.rent("db", bid.clone()).await?, BLOCKED).await;
        assert_eq!(answering(world).len(), 1);
        rex.node.delete(&format!("provider/blocks/{}", kim.node.address)).await?;
        let resold = kim.rent("app", bid).await?;
        world.until("the resold lease", 120, || world.lease(resold).is_active(now())).await?;
        assert_eq!(world.lease(resold).provider, rex.node.address);
        assert!(answering(world).iter().any(|machine| &*machine.host.name == "ada"));
        Ok(())
    });
}

#[test]
fn a_block_of_a_voucher_names_its_sponsor_whose_block_covers_all_its_vouchers() {
    scenario(async |world| {
        let ada = world.provider("ada", "").await?;
        let sue = world.buyer("sue", "").await?;
        let lou = sue.sponsor("lou", json!({})).await?;
        let max = sue.sponsor("max", json!({})).await?;
        let lease = lou.rent("web", json!({})).await?;
        world.until_running(lease).await?;
        assert_eq!(block(&ada, json!({ "lease": lease })).await.sponsor, Some(sue.node.address));
        block(&ada, json!({ "account": sue.node.address })).await;
        declined(&max, max.rent("web", json!({})).await?, BLOCKED).await;
        Ok(())
    });
}

#[test]
fn a_gateway_finds_and_drops_the_routes_and_functions_of_an_account_that_rents_elsewhere() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (kim, lease) = rented(world, json!({ "duration": 3_600, "ports": [80] })).await?;
        let ben = world.provider("ben", &ingress("ben", 4)).await?;
        let via = ben.node.get::<Value>("status").await?["node"].take();
        let address = kim.order(lease, "addresses", json!({ "port": 80, "via": via })).await?;
        let url = address["urls"][0].as_str().unwrap();
        sleep(10).await;
        let scaling = json!({ "min": 0, "max": 1, "concurrency": 1, "idle": 40 });
        let function = kim.deploy_function("api", 5_000, json!({ "scaling": scaling })).await?;
        sleep(5).await;
        assert!(world.visit(url).await);
        let account = Some(kim.node.address);
        assert_eq!(tenants(&who(&ben, url, now()).await), [(Some(lease), account)]);
        assert_eq!(tenants(&who(&ben, &function, now()).await), [(None, account)]);

        block(&ben, json!({ "lease": lease })).await;
        for _ in 0..2 {
            assert!(!world.visit(url).await && world.call(&function, 0).await.is_err());
            sleep(120).await;
        }
        let shown = kim.node.get::<Value>("addresses").await?.to_string();
        assert!(shown.contains(BLOCKED), "{shown}");
        Ok(())
    });
}

#[test]
fn a_reservation_is_served_although_its_holder_is_blocked_and_a_newcomer() {
    scenario(async |world| {
        let ada = world.provider("ada", "newcomers.machines = 0").await?;
        let kim = world.buyer("kim", "").await?;
        let unit = ada.node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
        let price = 10_u128.pow(18);
        let series = json!({ "unit": unit, "units": 1, "hours": 2, "price": price.to_string() });
        ada.node.post("provider/reservations", series).await?;
        kim.node
            .post("reservations", json!({ "id": "1:0-2", "units": 1, "max_cost": (2 * price).to_string() }))
            .await?;
        block(&ada, json!({ "account": kim.node.address })).await;
        world.until_running(kim.rent("web", json!({ "reservation": "1:0-2" })).await?).await
    });
}

#[test]
fn new_accounts_share_one_limit_which_paid_time_frees_them_from_also_after_a_restart() {
    scenario(async |world| {
        let limits = "newcomers = { machines = 2, machines_each = 1, established_after = '10m' }";
        let ada = world.provider("ada", limits).await?;
        let (kim, _) = rented(world, json!({ "duration": 3_600 })).await?;
        declined(&kim, kim.rent("db", json!({})).await?, "limits new buyers to 1 machine(s) each").await;
        let lou = world.buyer("lou", "").await?;
        let short = lou.rent("web", json!({})).await?;
        world.until_running(short).await?;
        let max = world.buyer("max", "").await?;
        declined(&max, max.rent("web", json!({})).await?, "2 machine(s) in all").await;

        // A short lease establishes nobody.
        lou.order(short, "close", Value::Null).await?;
        sleep(600).await;
        ada.node.start()?;
        sleep(30).await;
        for (buyer, name) in [(&lou, "app"), (&max, "app"), (&kim, "app")] {
            world.until_running(buyer.rent(name, json!({})).await?).await?;
        }
        declined(&lou, lou.rent("db", json!({})).await?, "1 machine(s) each").await;
        Ok(())
    });
}
