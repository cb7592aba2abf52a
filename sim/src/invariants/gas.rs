//! What a node loses on transactions for others is bounded.

use std::collections::BTreeMap;

use alloy::{consensus::Transaction as _, primitives::Address, sol_types::SolCall as _};
use sublet_chain::{MAX_LOSSES_TO_KNOWN, MAX_LOSSES_TO_STRANGERS};
use sublet_contracts::{Deposits, Market, Vouchers};

use crate::{clock, history::violate, node::Node, world::World};

/// Failures within an hour for one account: three before its pause outlasts the hour, and as many that a halt of the chain or a
/// reorganisation may cause.
const MAX_OF_ONE: usize = 6;
/// More than the dearest settlement is allowed.
const MAX_GAS: u64 = 600_000;
/// Seconds from sending a transaction to its block.
const MINING: u64 = 4;

/// The account or key that a transaction is for, if it carries the signature of one.
fn requester(input: &[u8]) -> Option<Address> {
    let settled = || Market::settleCall::abi_decode(input).map(|call| call.bid.buyer);
    settled()
        .or_else(|_| Market::callForCall::abi_decode(input).map(|call| call.request.from))
        .or_else(|_| Vouchers::callForCall::abi_decode(input).map(|call| call.account))
        .or_else(|_| Deposits::depositWithPermitCall::abi_decode(input).map(|call| call.order.owner))
        .or_else(|_| Deposits::depositWithAuthorizationCall::abi_decode(input).map(|call| call.order.owner))
        .ok()
}

impl World {
    /// A node's transactions for others that have failed within the last hour: for whom, and the gas limit.
    pub fn failed_for_others(&self, node: &Node) -> Vec<(Address, u64)> {
        self.failed_when(node, |_| true)
    }

    /// The same for those whose block's time `counts`.
    fn failed_when(&self, node: &Node, counts: impl Fn(u64) -> bool) -> Vec<(Address, u64)> {
        let chain = self.outside.chain.lock();
        let failed = chain.mined.values().filter(|mined| {
            mined.from == node.address
                && mined.receipt["status"] == "0x0"
                && clock::now() < chain.blocks[&mined.block].header.timestamp + 3_600
                && counts(chain.blocks[&mined.block].header.timestamp)
        });
        let failed = failed.filter_map(|mined| Some((requester(mined.tx.input())?, mined.tx.gas_limit())));
        failed.filter(|(requester, _)| *requester != node.address).collect()
    }
}

/// Called every second.
pub(super) fn check_losses(world: &World) {
    if !clock::now().is_multiple_of(30) {
        return;
    }
    for node in &world.nodes() {
        // A backup brings back older counts.
        let is_counted = |at| !world.model().account(node.address).has_lost(&(at - MINING..=at));
        let failed = world.failed_when(node, is_counted);
        let mut counts: BTreeMap<Address, usize> = BTreeMap::new();
        for (requester, _) in &failed {
            *counts.entry(*requester).or_default() += 1;
        }
        if failed.len() > MAX_LOSSES_TO_KNOWN + MAX_LOSSES_TO_STRANGERS
            || counts.values().any(|count| *count > MAX_OF_ONE)
            || failed.iter().any(|(_, gas)| *gas > MAX_GAS)
        {
            violate(
                "gas_lost_is_bounded",
                format!("{} has paid for these failures: {failed:?}", node.host.name),
            );
        }
    }
}
