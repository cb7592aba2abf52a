//! Encodes arguments of contract calls, and names their functions.

use alloy::sol_types::SolCall as _;
use alloy_primitives::{B256, Bytes};
use sublet_contracts::{
    Application::ApplicationCalls, Application2::Application2Calls, CloudToken, Governance::GovernanceCalls,
    IMigrations, Infra::InfraCalls, Market, Migrations, Treasury::TreasuryCalls,
};
use sublet_market::{Migration, OrderSignature, SignedCall};

/// A signature as the contracts take it.
pub(crate) fn signature_bytes(signature: &OrderSignature) -> Bytes {
    Bytes::copy_from_slice(signature.as_bytes())
}

/// A signature as tokens take it: v, r and s.
pub(crate) fn split(signature: &OrderSignature) -> (u8, B256, B256) {
    let bytes = signature.as_bytes();
    (bytes[64], B256::from_slice(&bytes[..32]), B256::from_slice(&bytes[32..64]))
}

pub(crate) fn call_for(SignedCall { call, signature }: &SignedCall) -> Vec<u8> {
    Market::callForCall { request: call.into(), signature: signature_bytes(signature) }.abi_encode()
}

pub(crate) fn multicall(calls: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    Market::multicallCall { data: calls.map(Into::into).collect() }.abi_encode()
}

/// The contract's name of a function.
pub(crate) fn name_of(data: &[u8]) -> &'static str {
    let Some(selector) = data.first_chunk::<4>() else { return "call" };
    ApplicationCalls::name_by_selector(*selector)
        .or_else(|| Application2Calls::name_by_selector(*selector))
        .or_else(|| GovernanceCalls::name_by_selector(*selector))
        .or_else(|| TreasuryCalls::name_by_selector(*selector))
        .or_else(|| InfraCalls::name_by_selector(*selector))
        .or_else(|| (*selector == CloudToken::approveCall::SELECTOR).then_some("approve"))
        .unwrap_or("call")
}

/// The call that records a move: with the activation of its new lease, if that is signed too.
pub(crate) fn record_migration(
    migration: &Migration,
    signatures: &[OrderSignature; 2],
    activation: Option<&OrderSignature>,
) -> Vec<u8> {
    let (m, [giver, taker]) = (solidity_migration(migration), signatures.each_ref().map(signature_bytes));
    match activation {
        None => Migrations::recordCall::new((m, giver, taker)).abi_encode(),
        Some(signed) => {
            Migrations::activateAndRecordCall::new((m, giver, taker, signature_bytes(signed))).abi_encode()
        }
    }
}

pub(crate) fn solidity_migration(migration: &Migration) -> IMigrations::Migration {
    let &Migration {
        machine,
        from_lease,
        to_lease,
        constraints,
        stopped_at,
        started_at,
        performance,
        charge,
    } = migration;
    IMigrations::Migration {
        machine,
        fromLease: from_lease,
        toLease: to_lease,
        constraints,
        stoppedAt: stopped_at,
        startedAt: started_at,
        performance,
        charge,
    }
}
