//! Whether the contracts of a deployment file are those that this binary knows: code, constants and all.
//!
//! The code on chain cannot simply be compared with the artifact: constructor arguments, the contract's own
//! address and the chain id are baked into it. So the chain itself is asked to run the artifact's creation
//! code, with the arguments that the file names, at the very address (an `eth_call` with the code
//! overridden): what comes back is the code that must be there, byte for byte.

use alloy::{
    providers::Provider as _,
    rpc::types::{
        TransactionRequest,
        state::{AccountOverride, StateOverride},
    },
    sol_types::{SolConstructor as _, SolValue as _},
};
use alloy_primitives::{Address, B256, Bytes, U256, hex, keccak256};
use serde::Serialize;
use sublet_contracts::{CloudToken, Market};
use sublet_market::lease::Params;

use super::{
    deployment::{CodeHashes, Deployment},
    error::ChainError,
    market_v1,
    rpc::{Refusal, Rpc},
};
use crate::{
    companions::COMPANIONS,
    released::{ContractFault, Released},
};

/// One comparison of what should be with what is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Check {
    /// What was compared.
    pub what: &'static str,
    /// What the file and this binary say.
    pub expected: String,
    /// What the chain says.
    pub seen: String,
    /// Whether they agree.
    pub verdict: CheckResult,
    /// The known faults of a contract that has a release's bytecode. They do not change the verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<ContractFault>,
}

/// What came of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckResult {
    /// Both are the same.
    Ok,
    /// They differ.
    Differs,
    /// The RPC refuses to say.
    Unchecked,
}

/// The one comparison that may be left out: few endpoints remember what was at an address before.
const FIRST_BLOCK: &str = "the Market's first block";
/// Creation bytecode of version 1, from `contracts/abi/` of commit e49538c6.
const MARKET_V1_CODE: &str = include_str!("market_v1/Market.hex");
const TOKEN_V1_CODE: &str = include_str!("market_v1/CloudToken.hex");

impl Check {
    fn new(what: &'static str, expected: impl ToString, seen: impl ToString) -> Self {
        let (expected, seen) = (expected.to_string(), seen.to_string());
        let verdict = if expected == seen { CheckResult::Ok } else { CheckResult::Differs };
        Self { what, expected, seen, verdict, faults: Vec::new() }
    }

    fn unchecked(what: &'static str, expected: impl ToString, reason: impl ToString) -> Self {
        let (expected, seen) = (expected.to_string(), reason.to_string());
        Self { what, expected, seen, verdict: CheckResult::Unchecked, faults: Vec::new() }
    }

    /// Whether nothing that matters differs or could not be compared.
    #[must_use]
    pub fn holds(&self) -> bool {
        match self.verdict {
            CheckResult::Ok => true,
            CheckResult::Differs => false,
            CheckResult::Unchecked => self.what == FIRST_BLOCK,
        }
    }
}

/// Compares everything that a deployment file says with the chain at `rpc_url`. The list ends early where
/// nothing more can be compared: on another chain, or where there is no contract.
///
/// # Errors
/// The RPC does not answer, or answers nonsense.
pub async fn check_deployment(
    rpc_url: &str,
    deployment: &Deployment,
    timeout: std::time::Duration,
) -> Result<Vec<Check>, ChainError> {
    let rpc = Rpc::new(rpc_url, timeout)?;
    let mut checks = vec![Check::new("chain id", deployment.chain_id, rpc.chain_id().await?)];
    if checks[0].holds() {
        checks.extend(presence(&rpc, deployment).await?);
    }
    if checks.iter().all(Check::holds) {
        checks.push(first_block(&rpc, deployment).await?);
        checks.extend(code(&rpc, deployment).await?);
        match answers(&rpc, deployment).await {
            Ok(answers) => checks.extend(answers),
            // A contract that is another one may answer nothing that makes sense.
            Err(error) if !checks.iter().all(Check::holds) => {
                checks.push(Check::new("the Market's answers", "those of a Market", error));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(checks)
}

/// Whether the RPC serves the chain of the deployment, with contracts where it says.
pub(crate) async fn serves(rpc: &Rpc, deployment: &Deployment) -> Result<(), ChainError> {
    rpc.require_chain(deployment.chain_id).await?;
    for (what, address) in [("token", deployment.token), ("market", deployment.market)] {
        if !rpc.has_code(address).await? {
            return Err(ChainError::NoContract { what, address, chain_id: deployment.chain_id });
        }
    }
    Ok(())
}

/// Fails with an error of its own kind, and its remedy, at the first thing that differs.
pub(crate) async fn verify(rpc: &Rpc, deployment: &Deployment) -> Result<(), ChainError> {
    serves(rpc, deployment).await?;
    // What the Market says of itself first: it names the field that is wrong.
    let mut checks = answers(rpc, deployment).await?;
    checks.push(first_block(rpc, deployment).await?);
    checks.extend(code(rpc, deployment).await?);
    for Check { what, expected, seen, verdict, .. } in checks {
        match verdict {
            CheckResult::Ok => {}
            CheckResult::Differs => {
                return Err(ChainError::Mismatch { what, expected, actual: seen, market: deployment.market });
            }
            CheckResult::Unchecked if what == FIRST_BLOCK => {
                tracing::debug!(reason = %seen, "cannot check {what}")
            }
            CheckResult::Unchecked => tracing::warn!(
                reason = %seen,
                "this RPC cannot check {what}; trusting the deployment file: run `sublet chain verify` with \
                 another RPC"
            ),
        }
    }
    Ok(())
}

/// The hashes of the code at both addresses.
pub(crate) async fn code_hashes(
    rpc: &Rpc,
    token: Address,
    market: Address,
) -> Result<CodeHashes, ChainError> {
    Ok(CodeHashes { token: keccak256(rpc.code(token).await?), market: keccak256(rpc.code(market).await?) })
}

async fn presence(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<Check>, ChainError> {
    let mut checks = Vec::new();
    for (what, address) in [
        ("a contract at the token's address", deployment.token),
        ("a contract at the Market's address", deployment.market),
    ] {
        let seen = if rpc.has_code(address).await? { "there is code" } else { "no code" };
        checks.push(Check::new(what, "there is code", seen));
    }
    Ok(checks)
}

/// Whether the Market came with the block that the file names: a node reads events from there on, and misses
/// all before.
async fn first_block(rpc: &Rpc, deployment: &Deployment) -> Result<Check, ChainError> {
    let head = rpc.height_from(0).await?;
    if deployment.block > head {
        return Ok(Check::new(FIRST_BLOCK, deployment.block, format!("not there: the newest is {head}")));
    }
    let before = rpc.provider().get_code_at(deployment.market).number(deployment.block.saturating_sub(1));
    Ok(match rpc.ask_optional("eth_getCode", before).await? {
        Ok(code) if code.is_empty() => Check::new(FIRST_BLOCK, deployment.block, deployment.block),
        Ok(_) => Check::new(FIRST_BLOCK, deployment.block, "an earlier one"),
        Err(reason) => Check::unchecked(
            FIRST_BLOCK,
            deployment.block,
            format!("the RPC keeps no state of then: {reason}"),
        ),
    })
}

async fn code(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<Check>, ChainError> {
    let market = deployment.market;
    let seen = code_hashes(rpc, deployment.token, market).await?;
    let mut checks = vec![
        Check::new("the token's code hash", deployment.code_hashes.token, seen.token),
        Check::new("the Market's code hash", deployment.code_hashes.market, seen.market),
    ];
    // Of another token this binary knows the hash in the file, and nothing else.
    if deployment.is_cloud_token() {
        checks.push(token_code(rpc, deployment.token, seen.token).await?);
    }
    let creation = market_creation(deployment)?;
    checks.push(compare(rpc, "the Market's code by this binary", market, creation, seen.market).await?);
    checks.extend(companion_checks(rpc, deployment).await?);
    Ok(checks)
}

fn market_creation(deployment: &Deployment) -> Result<Bytes, ChainError> {
    if deployment.is_market_v1() {
        let Params { fee_bps, hold, notice, half_life_days, .. } = deployment.params;
        let params = market_v1::abi::Params { feeBps: fee_bps, hold, notice, halfLifeDays: half_life_days };
        let arguments = (deployment.token, params, deployment.salt).abi_encode_params();
        return Ok([bytecode(MARKET_V1_CODE)?, arguments].concat().into());
    }
    let arguments = Market::constructorCall {
        token_: deployment.token,
        params_: (&deployment.params).into(),
        salt: deployment.salt,
    };
    Ok([Market::BYTECODE.as_ref(), &arguments.abi_encode()].concat().into())
}

fn bytecode(text: &str) -> Result<Vec<u8>, ChainError> {
    hex::decode(text.trim())
        .map_err(|error| ChainError::Decode { what: "embedded bytecode", reason: error.to_string() })
}

/// Either released build of CloudToken passes: a current Market may trade in version 1's token.
async fn token_code(rpc: &Rpc, token: Address, seen: B256) -> Result<Check, ChainError> {
    let what = "the token's code by this binary";
    let current = compare(rpc, what, token, CloudToken::BYTECODE.clone(), seen).await?;
    if current.verdict != CheckResult::Differs {
        return Ok(current);
    }
    let first = compare(rpc, what, token, bytecode(TOKEN_V1_CODE)?.into(), seen).await?;
    Ok(if first.holds() { first } else { current })
}

/// Whether the code at an address is what a creation code leaves there.
pub(crate) async fn same_code(
    rpc: &Rpc,
    what: &'static str,
    address: Address,
    creation: Bytes,
) -> Result<Check, ChainError> {
    let seen = keccak256(rpc.code(address).await?);
    compare(rpc, what, address, creation, seen).await
}

async fn compare(
    rpc: &Rpc,
    what: &'static str,
    address: Address,
    creation: Bytes,
    seen: B256,
) -> Result<Check, ChainError> {
    Ok(match made_here(rpc, address, creation).await? {
        Ok(expected) => Check::new(what, expected, seen),
        // Constants that the constructor does not take.
        Err(Refusal { reason, reverted: true }) => Check::new(what, format!("none ({reason})"), seen),
        Err(Refusal { reason, .. }) => Check::unchecked(
            what,
            "the code that this binary makes",
            format!("the RPC does not run it: {reason}"),
        ),
    })
}

async fn answers(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<Check>, ChainError> {
    let market = deployment.market;
    let token = rpc.view("Market.token", market, Market::tokenCall {}).await?;
    let separator = rpc.view("Market.domainSeparator", market, Market::domainSeparatorCall {}).await?;
    let params = params_of(rpc, market).await?;
    let unit = if market_v1::is_market_v1(&params) {
        // Version 1 trades in tokens of 18 decimals only.
        U256::ONE
    } else {
        rpc.view("Market.unit", market, Market::unitCall {}).await?
    };
    Ok(vec![
        Check::new("the token", deployment.token, token),
        Check::new("base units in the token's smallest part", deployment.unit().coin(), unit),
        Check::new("the domain separator", deployment.domain().separator(), separator),
        Check::new("the Market's constants", describe(&deployment.params), describe(&params)),
    ])
}

/// The Market's constants. The answer's length tells the version, so a file that states the wrong one is found out.
async fn params_of(rpc: &Rpc, market: Address) -> Result<Params, ChainError> {
    let what = "Market.params";
    match rpc.view(what, market, Market::paramsCall {}).await {
        Err(ChainError::Decode { .. }) => {
            Ok(market_v1::params(&rpc.view(what, market, market_v1::abi::paramsCall {}).await?))
        }
        current => Ok(Params::from(&current?)),
    }
}

/// The hash of the code that `creation` leaves at `address` on this chain. Some endpoints refuse to run code
/// that is not on chain.
async fn made_here(
    rpc: &Rpc,
    address: Address,
    creation: Bytes,
) -> Result<Result<B256, Refusal>, ChainError> {
    // The token's constructor mints to its caller, which must be somebody; the code does not depend on it.
    let request = TransactionRequest::default().from(Address::repeat_byte(1)).to(address);
    let overridden = AccountOverride { code: Some(creation), ..AccountOverride::default() };
    let state: StateOverride = [(address, overridden)].into_iter().collect();
    let block = rpc.read_block().await?;
    let code = rpc
        .ask_plainly("eth_call", rpc.provider().call(request).block(block.into()).overrides(state))
        .await?;
    Ok(code.map(keccak256))
}

fn describe(params: &Params) -> String {
    format!(
        "fee {} bps, hold {} s, notice {} s, half-life {} days, a reject costs {} bps",
        params.fee_bps, params.hold, params.notice, params.half_life_days, params.reject_bps
    )
}

/// Compares the code of the companions that a deployment names with what this binary or a release would deploy.
pub(crate) async fn companion_checks(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<Check>, ChainError> {
    let mut checks = Vec::new();
    for companion in COMPANIONS {
        if let Some(address) = deployment.companions.get(companion.name) {
            let code = rpc.code(*address).await?;
            let released = Released::of(companion, &code);
            let creation = companion.creation_by(released.map(Released::creation), deployment);
            let check = compare(rpc, companion.compared, *address, creation, keccak256(&code)).await?;
            checks.push(Check { faults: released.map(Released::faults).unwrap_or_default(), ..check });
        }
    }
    Ok(checks)
}
