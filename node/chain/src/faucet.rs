//! The faucet of a development chain: native currency is set, tokens come from the holder of the supply.
//!
//! Only anvil and Hardhat's node let a client act for any account; on every other chain the faucet refuses
//! before it does anything. Both know the calls by Hardhat's names.
//!
//! Faucets on any number of hosts send from that one holder, and share nothing but the chain. So each names its nonce: the chain
//! gives a nonce to one transaction, and the others go on to the next.

use std::time::Duration;

use alloy::{
    eips::BlockId, primitives::TxHash, providers::Provider as _, rpc::types::TransactionRequest,
    sol_types::SolCall as _,
};
use alloy_primitives::{Address, B256, U256};
use serde_json::{Value, json};
use sublet_contracts::CloudToken;
use tokio::time::Instant;

use super::{deployment::Deployment, error::ChainError, event, rpc::Rpc};

/// Gas that lasts for thousands of transactions: 10 of the chain's native currency.
pub const FAUCET_GAS_WEI: u128 = 10_000_000_000_000_000_000;

const REQUEST_LIMIT: Duration = Duration::from_secs(10);
/// What the names of development chains begin with, in lower case.
const DEVNETS: [&str; 2] = ["anvil", "hardhatnetwork"];
/// A devnet mines every few seconds at most.
const MINED_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// Sees to it that `to` has at least `wei` of gas money, and gives it `ctk` base units of the token.
///
/// # Errors
/// [`ChainError::NotADevnet`] on anything but anvil and Hardhat's node.
pub async fn faucet(
    rpc_url: &str,
    deployment: &Deployment,
    to: Address,
    ctk: u128,
    wei: u128,
) -> Result<B256, ChainError> {
    let rpc = devnet(rpc_url).await?;
    rpc.require_chain(deployment.chain_id).await?;
    top_up(&rpc, to, wei).await?;
    let holder = supply_holder(&rpc, deployment.token).await?;
    let coins = deployment.unit().coins(ctk);
    // It is never undone, because another faucet may rely on it.
    decree(&rpc, "hardhat_impersonateAccount", json!([holder])).await?;
    let call = CloudToken::transferCall { to, value: U256::from(coins) };
    let request =
        TransactionRequest::default().from(holder).to(deployment.token).input(call.abi_encode().into());
    let deadline = Instant::now() + MINED_WITHIN;
    loop {
        let nonce = rpc.nonce(holder, BlockId::pending()).await?;
        let sending = rpc
            .provider()
            .raw_request::<_, TxHash>("eth_sendTransaction".into(), (request.clone().nonce(nonce),));
        match rpc.ask("eth_sendTransaction", sending).await {
            Ok(hash) => {
                if is_mined(&rpc, hash, holder, nonce, deadline).await? {
                    return Ok(hash);
                }
            }
            Err(refusal @ ChainError::Rpc { .. }) => {
                if rpc.nonce(holder, BlockId::pending()).await? <= nonce {
                    return Err(refusal);
                }
            }
            Err(error) => return Err(error),
        }
        if Instant::now() > deadline {
            return Err(ChainError::Superseded { call: "faucet", address: holder, nonce });
        }
    }
}

/// Sees to it that `to` has at least `wei` of gas money, on a chain that has no market yet.
///
/// # Errors
/// [`ChainError::NotADevnet`] on anything but anvil and Hardhat's node.
pub async fn gas_money(rpc_url: &str, to: Address, wei: u128) -> Result<(), ChainError> {
    top_up(&devnet(rpc_url).await?, to, wei).await
}

async fn top_up(rpc: &Rpc, to: Address, wei: u128) -> Result<(), ChainError> {
    if rpc.balance(to).await? < wei {
        decree(rpc, "hardhat_setBalance", json!([to, U256::from(wei)])).await?;
    }
    Ok(())
}

/// The chain behind an endpoint, if it is one for development.
async fn devnet(rpc_url: &str) -> Result<Rpc, ChainError> {
    let rpc = Rpc::new(rpc_url, REQUEST_LIMIT)?;
    let version = rpc.ask("web3_clientVersion", rpc.provider().get_client_version()).await?;
    let name = version.to_ascii_lowercase();
    if DEVNETS.iter().any(|devnet| name.starts_with(devnet)) {
        return Ok(rpc);
    }
    Err(ChainError::NotADevnet { url: rpc.label().to_owned(), version })
}

/// A call that only a development chain knows; what it answers says nothing.
async fn decree(rpc: &Rpc, method: &'static str, params: Value) -> Result<(), ChainError> {
    let answer = rpc.provider().raw_request::<_, Value>(method.into(), params);
    rpc.ask(method, answer).await.map(|_| ())
}

/// Whom the token's supply was minted to.
async fn supply_holder(rpc: &Rpc, token: Address) -> Result<Address, ChainError> {
    let minted = event::filter::<CloudToken::Transfer>(token).topic1(B256::ZERO);
    let logs = rpc.logs(&minted, 0, rpc.block_number().await?).await?;
    let holder = logs.first().and_then(|log| log.topics().get(2)).map(|topic| Address::from_word(*topic));
    holder.ok_or(ChainError::Decode { what: "the token's first transfer", reason: "there is none".into() })
}

/// Waits for a transfer. `false` if another transaction has replaced it.
async fn is_mined(
    rpc: &Rpc,
    hash: TxHash,
    holder: Address,
    nonce: u64,
    deadline: Instant,
) -> Result<bool, ChainError> {
    let mut is_nonce_used = false;
    loop {
        match rpc.receipt(hash).await? {
            Some(receipt) if receipt.status() => return Ok(true),
            Some(_) => {
                let text = "the holder of the supply does not have enough left".to_owned();
                return Err(ChainError::Failed { call: "faucet", hash, name: "transfer".into(), text });
            }
            None if is_nonce_used => return Ok(false),
            None if Instant::now() > deadline => {
                let seconds = MINED_WITHIN.as_secs();
                return Err(ChainError::Unconfirmed { call: "faucet", hash, nonce, seconds });
            }
            None => is_nonce_used = rpc.nonce(holder, BlockId::latest()).await? > nonce,
        }
        tokio::time::sleep(POLL).await;
    }
}
