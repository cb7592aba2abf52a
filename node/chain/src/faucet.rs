//! The faucet of a development chain: gas money, and tokens from the holder of the supply.
//!
//! The embedded chain of a devnet has methods for both. anvil and Hardhat's node let a client set balances and act for any account,
//! and both know the calls by Hardhat's names. On every other chain the faucet refuses before it does anything.
//!
//! On those two, faucets on any number of hosts send from one holder, and share nothing but the chain. So each names its nonce: the
//! chain gives a nonce to one transaction, and the others go on to the next.

use std::time::Duration;

use alloy::{
    eips::BlockId, primitives::TxHash, providers::Provider as _, rpc::types::TransactionRequest,
    sol_types::SolCall as _,
};
use alloy_primitives::{Address, B256, U256};
use serde_json::{Value, json};
use sublet_contracts::CloudToken;
use sublet_market::amount::{BASE_UNITS_PER_CTK, format_amount};
use tokio::time::Instant;

use super::{deployment::Deployment, error::ChainError, event, rpc::Rpc};

/// Gas that lasts for thousands of transactions: 10 of the chain's native currency.
pub const FAUCET_GAS_WEI: u128 = 10_000_000_000_000_000_000;

/// What one address gets in all, in base units: a hundredth of a CloudToken's supply.
pub const FAUCET_LIMIT: u128 = 10_000 * BASE_UNITS_PER_CTK;

const REQUEST_LIMIT: Duration = Duration::from_secs(10);
/// What the names of development chains begin with, in lower case.
const DEVNETS: [(&str, Kind); 3] =
    [("sublet-devnet/", Kind::Embedded), ("anvil", Kind::Hardhat), ("hardhatnetwork", Kind::Hardhat)];
/// A devnet mines every few seconds at most.
const MINED_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// Whose methods a development chain has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Embedded,
    Hardhat,
}

/// Sees to it that `to` has at least `wei` of gas money, and gives it `ctk` base units of the token.
///
/// # Errors
/// [`ChainError::NotADevnet`] on a chain that is not for development, [`ChainError::NoFaucet`] for a market that has none there,
/// and [`ChainError::FaucetLimit`]. In the last two cases `to` has got the gas money.
pub async fn faucet(
    rpc_url: &str,
    deployment: &Deployment,
    to: Address,
    ctk: u128,
    wei: u128,
) -> Result<B256, ChainError> {
    let (rpc, kind) = devnet(rpc_url).await?;
    rpc.require_chain(deployment.chain_id).await?;
    top_up(&rpc, kind, to, wei).await?;
    let (token, unit) = (deployment.token, deployment.unit());
    let holder = supply_holder(&rpc, token).await?;
    let coins = U256::from(unit.coins(ctk));
    let left = U256::from(unit.coins(FAUCET_LIMIT)).saturating_sub(given(&rpc, token, holder, to).await?);
    if coins > left {
        let left = format_amount(unit.base_units(left.saturating_to()));
        return Err(ChainError::FaucetLimit { address: to, limit: format_amount(FAUCET_LIMIT), left });
    }
    if kind == Kind::Hardhat {
        return send_as(&rpc, holder, token, CloudToken::transferCall { to, value: coins }).await;
    }
    // The key that signs its blocks is the only one that it can send from.
    let genesis = rpc.ask("eth_getBlockByNumber", rpc.provider().get_block_by_number(0.into())).await?;
    if genesis.is_none_or(|block| block.header.beneficiary != holder) {
        return Err(ChainError::NoFaucet { holder });
    }
    let giving = rpc.provider().raw_request("sublet_giveTokens".into(), (token, to, coins));
    let hash = rpc.ask("sublet_giveTokens", giving).await?;
    match rpc.receipt(hash).await? {
        Some(receipt) if receipt.status() => Ok(hash),
        _ => Err(empty(hash)),
    }
}

/// The coins that `holder` has sent to an address.
async fn given(rpc: &Rpc, token: Address, holder: Address, to: Address) -> Result<U256, ChainError> {
    let gifts = event::filter::<CloudToken::Transfer>(token).topic1(holder).topic2(to);
    let logs = rpc.logs(&gifts, 0, rpc.block_number().await?).await?;
    let amounts = logs.iter().filter_map(|log| U256::try_from_be_slice(&log.data().data));
    Ok(amounts.fold(U256::ZERO, U256::saturating_add))
}

fn empty(hash: TxHash) -> ChainError {
    let text = "the holder of the supply does not have enough left".to_owned();
    ChainError::Failed { call: "faucet", hash, name: "transfer".into(), text }
}

async fn send_as(
    rpc: &Rpc,
    holder: Address,
    token: Address,
    call: CloudToken::transferCall,
) -> Result<B256, ChainError> {
    // It is never undone, because another faucet may rely on it.
    decree(rpc, "hardhat_impersonateAccount", json!([holder])).await?;
    let request = TransactionRequest::default().from(holder).to(token).input(call.abi_encode().into());
    let deadline = Instant::now() + MINED_WITHIN;
    loop {
        let nonce = rpc.nonce(holder, BlockId::pending()).await?;
        let sending = rpc
            .provider()
            .raw_request::<_, TxHash>("eth_sendTransaction".into(), (request.clone().nonce(nonce),));
        match rpc.ask("eth_sendTransaction", sending).await {
            Ok(hash) => {
                if is_mined(rpc, hash, holder, nonce, deadline).await? {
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
/// [`ChainError::NotADevnet`] on a chain that is not for development.
pub async fn gas_money(rpc_url: &str, to: Address, wei: u128) -> Result<(), ChainError> {
    let (rpc, kind) = devnet(rpc_url).await?;
    top_up(&rpc, kind, to, wei).await
}

async fn top_up(rpc: &Rpc, kind: Kind, to: Address, wei: u128) -> Result<(), ChainError> {
    if rpc.balance(to).await? < wei {
        let method = if kind == Kind::Embedded { "sublet_giveGas" } else { "hardhat_setBalance" };
        decree(rpc, method, json!([to, U256::from(wei)])).await?;
    }
    Ok(())
}

/// The chain behind an endpoint, if it is one for development.
async fn devnet(rpc_url: &str) -> Result<(Rpc, Kind), ChainError> {
    let rpc = Rpc::new(rpc_url, REQUEST_LIMIT)?;
    let version = rpc.ask("web3_clientVersion", rpc.provider().get_client_version()).await?;
    let name = version.to_ascii_lowercase();
    if let Some((_, kind)) = DEVNETS.into_iter().find(|(devnet, _)| name.starts_with(devnet)) {
        return Ok((rpc, kind));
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
            Some(_) => return Err(empty(hash)),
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
