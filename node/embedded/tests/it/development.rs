//! The development chain: its gas, its clock and its faucet.

use alloy::signers::local::PrivateKeySigner;
use alloy_primitives::{Address, U256};
use serde_json::Value;
use sublet_base::wall;
use sublet_chain::{
    Call, Chain, ChainError, DeployOptions, Deployment, FAUCET_GAS_WEI, FAUCET_LIMIT, deploy, faucet,
    gas_money,
};
use sublet_embedded::Development;
use tempfile::TempDir;

async fn market(behind: u64) -> (Development, Deployment, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let chain = Development::start(&dir.path().join("chain"), behind).await.unwrap();
    let (deployment, _) = deploy(chain.url(), chain.signer(), DeployOptions::default()).await.unwrap();
    (chain, deployment, dir)
}

#[tokio::test]
async fn a_wallet_needs_gas_and_pays_a_gwei_for_each_unit() {
    let (chain, deployment, _dir) = market(0).await;
    let key = PrivateKeySigner::random();
    let (own, send) = (key.address(), Call::Transfer { to: Address::repeat_byte(1), amount: 1 });
    let client = Chain::connect(chain.url(), deployment.clone(), key).await.unwrap();
    faucet(chain.url(), &deployment, own, 5, 0).await.unwrap();
    let refusal = client.execute(send.clone()).await.unwrap_err().to_string();
    assert!(refusal.contains("gas"), "{refusal}");

    gas_money(chain.url(), own, u128::MAX).await.unwrap();
    let sent = client.execute(send).await.unwrap();
    let left = client.balances(own).await.unwrap();
    assert_eq!((left.wallet, left.eth), (4, FAUCET_GAS_WEI - u128::from(sent.gas_used) * 1_000_000_000));
}

#[tokio::test]
async fn the_faucet_keeps_its_limit_whatever_the_client_does() {
    use alloy::providers::{Provider as _, ProviderBuilder};

    let (chain, deployment, _dir) = market(0).await;
    let taker = Address::repeat_byte(7);
    let take = |amount| Box::pin(faucet(chain.url(), &deployment, taker, amount, 1));
    futures::future::try_join(take(FAUCET_LIMIT / 2), take(FAUCET_LIMIT / 2)).await.unwrap();
    assert!(matches!(take(1).await, Err(ChainError::FaucetLimit { .. })));

    let provider = ProviderBuilder::new().connect_http(chain.url().parse().unwrap());
    let params = (deployment.token, taker, U256::from(1));
    let refusal = provider.raw_request::<_, Value>("sublet_giveTokens".into(), params).await.unwrap_err();
    assert!(refusal.to_string().contains("limit"), "{refusal}");
}

#[tokio::test]
async fn a_market_that_somebody_else_has_deployed_has_no_faucet() {
    let (chain, _, _dir) = market(0).await;
    let other = PrivateKeySigner::random();
    gas_money(chain.url(), other.address(), FAUCET_GAS_WEI).await.unwrap();
    let (deployment, _) = deploy(chain.url(), other, DeployOptions::default()).await.unwrap();
    let refusal = faucet(chain.url(), &deployment, Address::repeat_byte(7), 1, 1).await.unwrap_err();
    assert!(matches!(refusal, ChainError::NoFaucet { .. }), "{refusal}");
}

#[tokio::test]
async fn a_chain_that_begins_in_the_past_catches_up() {
    let (chain, deployment, _dir) = market(86_400).await;
    let client = Chain::connect(chain.url(), deployment, chain.signer()).await.unwrap();
    let now = wall::unix_seconds();
    assert!(client.head().await.unwrap().timestamp < now - 80_000);
    chain.catch_up().await.unwrap();
    assert!(client.head().await.unwrap().timestamp >= now);
}
