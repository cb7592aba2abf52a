//! Deploys a Market, with a new token or for one that exists, and verifies by reading back that they are as requested.

use std::{collections::BTreeMap, path::PathBuf};

use alloy::sol_types::SolConstructor as _;
use alloy_primitives::{Address, B256};
use ring::rand::{SecureRandom as _, SystemRandom};
use sublet_contracts::{CloudToken, Market};
use sublet_keys::WalletSigner;
use sublet_market::{Token, lease::Params, token::is_symbol};

use super::{
    call::TxReport,
    client::ChainOptions,
    creator::{Created, Creator},
    deployment::Deployment,
    error::ChainError,
    rpc::Rpc,
    sender::Sender,
    verify::{code_hashes, verify},
};
use crate::{
    error::clip,
    extend::{deploy_missing, missing_sizes},
};

/// What to deploy.
#[derive(Debug, Clone, Default)]
pub struct DeployOptions {
    /// The Market's constants, within the contract's bounds.
    pub params: Params,
    /// The salt of the EIP-712 domain; random when not given.
    pub salt: Option<B256>,
    /// An ERC-20 of at most 18 decimals that is there already; a new CloudToken when not given.
    pub token: Option<Address>,
    /// Time-outs and fees.
    pub chain: ChainOptions,
    /// A file that records each contract, so that another call with it pays for none of them again. The caller removes it.
    pub progress: Option<PathBuf>,
}

/// Deploys a Market for a token that exists, or for a new CloudToken, whose whole supply goes to the signer.
///
/// # Errors
/// The token is none that a Market can trade in; the Market's constructor refuses constants that are out of bounds
/// ([`ChainError::Reverted`]); a contract exceeds the chain's gas limits ([`ChainError::ContractTooLarge`]).
pub async fn deploy(
    rpc_url: &str,
    signer: impl Into<WalletSigner>,
    options: DeployOptions,
) -> Result<(Deployment, Vec<TxReport>), ChainError> {
    let rpc = Rpc::several(&[rpc_url], options.chain.request_timeout, options.chain.transport.as_ref())?;
    let chain_id = rpc.chain_id().await?;
    let send = options.chain.send.on_chain(chain_id);
    let sender = Sender::new(rpc.clone(), signer.into(), chain_id, send, options.chain.journal);
    let own_token = options.token.is_none().then(|| CloudToken::BYTECODE.len());
    let planned =
        own_token.into_iter().chain([Market::BYTECODE.len()]).chain(missing_sizes(&BTreeMap::new()));
    let mut creator = Creator::new(rpc.clone(), sender, chain_id, planned.collect());
    if let Some(file) = options.progress {
        creator.resume(file)?;
    }
    let salt = match options.salt {
        Some(salt) => salt,
        None => creator.salt(random_salt()?),
    };

    let (token, unit) = match options.token {
        Some(token) => (token, unit_of(&rpc, token).await?),
        None => {
            let code = CloudToken::BYTECODE.clone();
            (creator.create("deploy CloudToken", code).await?.address, Token::default())
        }
    };

    let params = options.params;
    let arguments = Market::constructorCall { token_: token, params_: (&params).into(), salt };
    let code = [Market::BYTECODE.as_ref(), &arguments.abi_encode()].concat();
    let Created { address: market, block } = creator.create("deploy Market", code.into()).await?;

    let code_hashes = code_hashes(&rpc, token, market).await?;
    let Token { symbol, decimals } = unit;
    let companions = BTreeMap::new();
    let mut deployment = Deployment {
        chain_id,
        token,
        symbol,
        decimals,
        market,
        salt,
        block,
        params,
        code_hashes,
        companions,
    };
    deploy_missing(&mut creator, &mut deployment).await?;
    verify(&rpc, &deployment).await?;
    Ok((deployment, creator.into_reports()))
}

/// What a token says of itself.
async fn unit_of(rpc: &Rpc, token: Address) -> Result<Token, ChainError> {
    let decimals = rpc.view("the token's decimals", token, CloudToken::decimalsCall {}).await?;
    let symbol: String = rpc.view("the token's symbol", token, CloudToken::symbolCall {}).await?;
    if is_symbol(&symbol) {
        return Ok(Token { symbol, decimals });
    }
    Err(ChainError::Decode {
        what: "the token's symbol",
        reason: clip(&format!("no amounts can be written in {symbol:?}")),
    })
}

fn random_salt() -> Result<B256, ChainError> {
    let mut salt = B256::ZERO;
    SystemRandom::new()
        .fill(salt.as_mut_slice())
        .map_err(|_| ChainError::Signing("the system's random number generator failed".into()))?;
    Ok(salt)
}
