//! A buyer's credits for missed uptime depend on no other buyer's.

use alloy::{primitives::B256, sol_types::SolEvent as _};
use sublet_contracts::Sla2;

use crate::{
    fake::chain::FINALITY,
    history::{short, violate},
    world::World,
};

/// The smallest majority that terms can name, which has the smallest allowance.
const ANY_TERMS: Sla2::backingCall = Sla2::backingCall { quorum: 128, committee: 255 };

#[derive(Default)]
pub(super) struct Credits {
    next_block: u64,
}

impl Credits {
    pub(super) fn check(&mut self, world: &World) {
        let chain = world.outside.chain.lock();
        while self.next_block + FINALITY <= chain.head() {
            let block = &chain.blocks[&self.next_block];
            self.next_block += 1;
            for log in &block.logs {
                if let Ok(unpaid) = Sla2::Unpaid::decode_log(&log.inner)
                    && let Some(allowance) = chain.ask(block, log.address(), &ANY_TERMS)
                {
                    check_unpaid(world, unpaid.lease, allowance.to::<i128>());
                }
            }
        }
    }
}

/// A credit of a running lease stays unpaid only if its own buyer has had the allowance from that provider.
fn check_unpaid(world: &World, id: B256, allowance: i128) {
    let (lease, ledger) = (world.lease(id), world.ledger());
    let same = ledger.leases.values().filter(|it| it.buyer == lease.buyer && it.provider == lease.provider);
    let credited: i128 = same.map(|it| it.credits).sum();
    if lease.end.is_none() && credited + i128::from(lease.rate) <= allowance {
        let buyer = world.name_of(lease.buyer);
        violate(
            "credits_are_paid",
            format!("{} is not credited, although {buyer} has had {credited} of {allowance}", short(id)),
        );
    }
}
