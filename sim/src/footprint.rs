//! How much memory and store each node uses.

use std::alloc::System;

use cap::Cap;

use crate::{history, lease::Lease, world::World};

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// All nodes share one heap, so a node's memory is what its end frees. It is then started again.
pub(crate) async fn note(world: &World) -> anyhow::Result<()> {
    for node in world.nodes() {
        let is_own = |lease: &&Lease| [lease.buyer, lease.provider].contains(&node.address);
        let (leases, store) =
            (world.ledger().leases.values().filter(is_own).count(), node.backup().len() / 1_024);
        let before = HEAP.allocated();
        node.kill();
        let heap = before.saturating_sub(HEAP.allocated()) / 1_024;
        history::note(
            &node.host.name,
            format!("footprint: {leases} leases, heap {heap} KiB, store {store} KiB"),
        );
        world.start(&node).await?;
    }
    Ok(())
}
