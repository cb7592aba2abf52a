//! Facts that differ between chains: gas limits, fees and block times. Also the faucet's shared account.

use std::time::Duration;

use alloy::providers::Provider as _;
use alloy_primitives::{Address, U256};
use sublet_chain::{
    Call, Chain, ChainError, ChainEvent, DeployOptions, FeeHold, HeldBack, WatchConfig,
    anvil::{Anvil, AnvilConfig},
    deploy, faucet, watch,
};
use tokio_util::sync::CancellationToken;

use crate::support::{CTK, World, instant, options};

const GWEI: u128 = 1_000_000_000;

fn with_gas_limit(gas: u64) -> AnvilConfig {
    AnvilConfig { extra: vec![format!("--gas-limit={gas}")], ..instant() }
}

#[tokio::test]
async fn no_contract_is_deployed_unless_the_largest_fits_into_a_block() {
    let anvil = Anvil::start(with_gas_limit(5_000_000)).await.unwrap();
    let deployer = anvil.funded_signer().await.unwrap();
    let error = Box::pin(deploy(anvil.url(), deployer.clone(), DeployOptions::default())).await.unwrap_err();
    assert!(matches!(error, ChainError::ContractTooLarge { block_limit: 5_000_000, .. }), "{error}");
    assert_eq!(anvil.provider().get_transaction_count(deployer.address()).await.unwrap(), 0);

    // It fits without the sender's margin.
    let world = World::new(with_gas_limit(6_000_000)).await;
    assert!(world.connect(&world.deployer).await.has_code(world.deployment.market).await.unwrap());
}

#[tokio::test]
async fn a_deployment_on_polygon_pays_its_fees() {
    let anvil = Anvil::start(AnvilConfig { chain_id: Some(137), ..instant() }).await.unwrap();
    let deployer = anvil.funded_signer().await.unwrap();
    anvil.set_balance(deployer.address(), 10_000 * CTK).await.unwrap();
    anvil.order("anvil_setNextBlockBaseFeePerGas", (U256::from(2_000 * GWEI),)).await.unwrap();
    anvil.mine(1).await.unwrap();
    let asked = DeployOptions { chain: options(), ..DeployOptions::default() };
    let (_, reports) = Box::pin(deploy(anvil.url(), deployer, asked)).await.unwrap();
    assert!(reports[0].fee_wei > u128::from(reports[0].gas_used) * 500 * GWEI);
}

async fn until_held_back(chain: &Chain) -> HeldBack {
    let found = async {
        loop {
            if let Some(held) = chain.gas().held_back() {
                return held;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), found).await.expect("nothing is held back")
}

#[tokio::test]
async fn a_transaction_that_is_stuck_at_the_cap_is_reported_until_it_is_mined() {
    let world = World::new(instant()).await;
    let mut capped = options();
    capped.send.max_fee_per_gas = 5 * GWEI;
    capped.send.resend_after = Duration::from_millis(20);
    let chain = world.connect_with(&world.deployer, capped).await;
    world.anvil.set_auto_mine(false).await.unwrap();
    let watched = async {
        let held = until_held_back(&chain).await;
        world.anvil.mine(1).await.unwrap();
        held
    };
    let (sent, held) = tokio::join!(chain.execute(Call::Approve { amount: CTK }), watched);
    sent.unwrap();
    assert_eq!((held.hold, held.calls), (FeeHold::StuckAtFee { cap: 5 * GWEI }, vec!["approve".to_owned()]));
    assert_eq!(chain.gas().held_back(), None);
}

#[tokio::test]
async fn the_watcher_waits_for_as_many_blocks_as_span_the_confirmation_time() {
    let world = World::new(instant()).await;
    // A second apart.
    world.anvil.order("anvil_mine", ("0x64", "0x1")).await.unwrap();
    let config =
        WatchConfig { confirmations: 2, confirmation_time: Duration::from_secs(5), ..WatchConfig::default() };
    let mut events = watch(world.connect(&world.deployer).await, None, config, CancellationToken::new());
    let mut unread = 0;
    let head = loop {
        match tokio::time::timeout(Duration::from_secs(20), events.recv()).await.unwrap().unwrap() {
            ChainEvent::Batch { cursor, .. } => unread = cursor.next(),
            ChainEvent::Head(head) => break head,
            _ => {}
        }
    };
    assert_eq!(head.number + 1 - unread, 5);
}

#[tokio::test]
async fn faucets_at_once_each_give_once() {
    let world = World::new(instant()).await;
    world.anvil.set_block_time(1).await.unwrap();
    // Two of the gifts are alike.
    let takers = [1, 1, 2, 3, 4, 5].map(|byte| Address::repeat_byte(0xa0 + byte));
    let gifts = takers.map(|to| Box::pin(faucet(world.anvil.url(), &world.deployment, to, CTK, 1)));
    futures::future::try_join_all(gifts).await.unwrap();
    let chain = world.connect(&world.deployer).await;
    for (taker, gifts) in takers.into_iter().zip([2, 2, 1, 1, 1, 1]) {
        assert_eq!(chain.balances(taker).await.unwrap().wallet, gifts * CTK, "{taker}");
    }
}

#[tokio::test]
async fn an_address_gets_no_more_than_the_faucets_limit_in_all() {
    let world = World::new(instant()).await;
    let take = |byte, ctk| {
        Box::pin(faucet(world.anvil.url(), &world.deployment, Address::repeat_byte(byte), ctk, 1))
    };
    take(0xa1, 9_000 * CTK).await.unwrap();
    let refusal = take(0xa1, 1_001 * CTK).await.unwrap_err().to_string();
    assert!(refusal.contains("at most 10000 CTK") && refusal.contains("still get 1000 CTK"), "{refusal}");
    take(0xa1, 1_000 * CTK).await.unwrap();
    take(0xa2, 10_000 * CTK).await.unwrap();
}
