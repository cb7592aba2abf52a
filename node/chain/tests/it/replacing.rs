//! A market with the bytecode of release 0.2.0, and the replacement of its faulty contracts.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256, U256};
use sublet_chain::{
    Call, Chain, Check, Deployment, Leftover, PaymentCall, ReplacedContracts, ReservationCall, TrustCall,
    Version, check_deployment, deploy_released, replace_faulty,
};
use sublet_market::{
    Resources, Traits,
    reserved::{CLAIM_AFTER, HOUR, ReservationId, SeriesTerms},
    sla::SlaTerms,
    sponsor::VoucherTerms,
};

use crate::support::{CTK, World, instant, options};

async fn released() -> World {
    let mut world = World::new(instant()).await;
    let (url, key) = (world.anvil.url(), world.deployer.clone());
    Box::pin(deploy_released(url, key, options(), &mut world.deployment)).await.unwrap();
    world
}

/// The new deployment, and how many transactions that took.
async fn replace(world: &World, deployment: &Deployment, dir: &tempfile::TempDir) -> (Deployment, usize) {
    let (key, progress) = (world.deployer.clone(), dir.path().join("progress"));
    let replaced = Box::pin(replace_faulty(world.anvil.url(), key, options(), deployment, progress));
    let (mended, reports) = replaced.await.unwrap();
    (mended, reports.len())
}

async fn checks(world: &World, deployment: &Deployment) -> Vec<Check> {
    check_deployment(world.anvil.url(), deployment, options().request_timeout * 5).await.unwrap()
}

fn faulty(checks: &[Check]) -> BTreeSet<&'static str> {
    checks.iter().flat_map(|check| &check.faults).map(|fault| fault.contract).collect()
}

async fn send(chain: &Chain, calls: Vec<Call>) {
    for call in calls {
        Box::pin(chain.execute(call)).await.unwrap();
    }
}

#[tokio::test]
async fn released_contracts_are_genuine_and_the_faulty_ones_are_replaced_once() {
    let (world, dir) = (released().await, tempfile::tempdir().unwrap());
    let old = &world.deployment;
    let found = checks(&world, old).await;
    assert!(found.iter().all(Check::holds), "{found:#?}");
    assert!(faulty(&found).is_superset(&["Reservations", "Sla2", "Vouchers"].into()), "{found:#?}");

    let (new, sent) = replace(&world, old, &dir).await;
    let replaced = new.replaces(&old.companions);
    assert_eq!(sent, replaced.len());
    for (name, is_replaced) in
        [("vouchers", true), ("reclaims", true), ("infra2", true), ("validators2", false)]
    {
        assert_eq!(replaced.contains_key(name), is_replaced, "{name}");
    }
    let found = checks(&world, &new).await;
    assert!(found.iter().all(Check::holds) && faulty(&found).is_empty(), "{found:#?}");
    assert_eq!(&new.before_replacement(), old);

    assert_eq!(replace(&world, old, &dir).await, (new.clone(), 0), "a run that was cut short resumes");
    assert_eq!(replace(&world, &new, &dir).await, (new.clone(), 0), "nothing is left to replace");

    // Released code that is bound to another contract than the file's is not genuine.
    let mut mixed = new.clone();
    mixed.companions.insert("reclaims".to_owned(), old.companions["reclaims"]);
    let wrong: Vec<_> = checks(&world, &mixed).await.into_iter().filter(|check| !check.holds()).collect();
    assert!(wrong.len() == 1 && wrong[0].what.contains("Reclaims"), "{wrong:#?}");
}

/// One unit for one hour.
fn series(start: u64) -> SeriesTerms {
    SeriesTerms {
        node: B256::repeat_byte(1),
        start,
        length: 1,
        units: 1,
        return_bps: 5_000,
        price: CTK,
        bond: CTK,
        unit: Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, ..Resources::default() },
        traits: Traits::default(),
    }
}

#[tokio::test]
async fn what_is_in_replaced_contracts_is_listed_until_it_has_ended() {
    let (world, dir) = (released().await, tempfile::tempdir().unwrap());
    let old = world.connect(&world.deployer).await;
    let (me, now, coins) = (old.address(), old.head().await.unwrap().timestamp, U256::from(CTK));
    let voucher = VoucherTerms {
        holder: Address::repeat_byte(7),
        end: now + HOUR,
        daily_limit: 0,
        providers: Vec::new(),
    };
    let (id, terms) = (ReservationId { series: 1, from: 0, until: 1 }, SlaTerms::default());
    let trust = |call| Version::Second.call(call);
    let making = vec![
        Call::Payment(PaymentCall::ApproveVouchers { amount: CTK }),
        Call::Payment(PaymentCall::CreateVoucher { terms: voucher, amount: CTK }),
        Call::Reservation(ReservationCall::Approve { amount: 2 * CTK }),
        Call::Reservation(ReservationCall::Issue(series(now))),
        Call::Reservation(ReservationCall::Buy { source: id, hours: id, units: 1 }),
        trust(TrustCall::Offer { terms }),
        trust(TrustCall::ApproveFunds { coins }),
        trust(TrustCall::Fund { account: me, coins }),
        trust(TrustCall::Release { worth: CTK }),
    ];
    send(&old, making).await;
    let account = old.payments().vouchers_of(me).await.unwrap()[0].account;

    let (mended, _) = replace(&world, &world.deployment, &dir).await;
    let new = Chain::connect(world.anvil.url(), mended, world.deployer.clone()).await.unwrap();
    let replaced = ReplacedContracts::new(&new, &world.deployment.companions);
    let all = [
        Leftover::SponsoredVoucher(account),
        Leftover::Series(1),
        Leftover::Reservation(id),
        Leftover::UptimeFunds { amount: CTK },
    ];
    assert_eq!(replaced.leftovers(me, me).await.unwrap(), all);
    let holder = replaced.leftovers(account, Address::repeat_byte(7)).await.unwrap();
    assert_eq!(holder, [Leftover::HeldVoucher(account)]);
    assert!(replaced.is_arbiter(old.uptime().arbiter_of(&terms).await.unwrap()).await.unwrap());
    assert!(!replaced.is_arbiter(new.uptime().arbiter_of(&terms).await.unwrap()).await.unwrap());

    world.anvil.advance(CLAIM_AFTER + 2 * HOUR).await.unwrap();
    let ending = vec![
        Call::Payment(PaymentCall::RefundVoucher { account }),
        Call::Reservation(ReservationCall::Claim { series: 1 }),
        trust(TrustCall::TakeFunds { worth: CTK }),
    ];
    send(&old, ending).await;
    assert!(replaced.leftovers(me, me).await.unwrap().is_empty());
}
