//! No holder can silence a provider that works, which would refund the holder and burn the bond.

use std::collections::BTreeMap;

use alloy::{
    primitives::{Address, B256},
    sol_types::SolEvent as _,
};
use sublet_contracts::Reservations;
use sublet_market::reserved::ANSWER_WITHIN;

use crate::{
    clock,
    fake::chain::FINALITY,
    history::{short, violate},
    world::World,
};

/// Seconds after which a redemption must have its answer: ten minutes for a machine that starts, and a margin. The contract allows
/// an hour, which few histories have.
const ANSWER: u64 = 780;
/// Seconds for which the provider must have worked by then.
const WELL_FOR: u64 = 300;

struct Redeemed {
    contract: Address,
    provider: Address,
    at: u64,
}

#[derive(Default)]
pub(super) struct Redemptions {
    next_block: u64,
    /// Those that have not been judged, by bid.
    open: BTreeMap<B256, Redeemed>,
}

impl Redemptions {
    pub(super) fn check(&mut self, world: &World) {
        let (chain, now) = (world.outside.chain.lock(), clock::now());
        while self.next_block + FINALITY <= chain.head() {
            let block = &chain.blocks[&self.next_block];
            for log in &block.logs {
                if let Ok(event) = Reservations::Redeemed::decode_log(&log.inner) {
                    let (contract, at) = (event.address, block.header.timestamp);
                    self.open
                        .insert(event.data.bid, Redeemed { contract, provider: event.data.provider, at });
                }
            }
            self.next_block += 1;
        }
        let model = world.model();
        self.open.retain(|&bid, made| {
            let works = model
                .accounts
                .get(&made.provider)
                .is_some_and(|it| !it.has_lost(&(made.at..=made.at)) && it.well_for() > WELL_FOR);
            if now < made.at + ANSWER || !works {
                return now < made.at + ANSWER_WITHIN;
            }
            let head = &chain.blocks[&chain.head()];
            let is_waiting = chain
                .ask(head, made.contract, &Reservations::redemptionOfCall { bid })
                .is_some_and(|it| it.madeAt == made.at && !it.answered);
            if is_waiting && world.lease(bid).started_at.is_none() {
                let provider = world.name_of(made.provider);
                violate(
                    "redemptions_are_answered",
                    format!("{provider} works, and has not answered {}", short(bid)),
                );
            }
            false
        });
    }
}
