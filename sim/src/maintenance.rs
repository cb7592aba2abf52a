//! What scripts of maintenance windows need: they span days.

use crate::{clock, history, node::Node, world::World};

impl World {
    /// Moves the time forward to `moment`, as if every host and the chain had been suspended until then.
    pub fn skip_to(&self, moment: u64) {
        history::note("world", format!("skips {} s", moment.saturating_sub(clock::now())));
        clock::skip(moment.saturating_sub(clock::now()));
    }

    /// Turns a host off for a window that ends at `until`. Until then, any forfeit of its provider breaks an invariant.
    pub fn begin_maintenance(&self, node: &Node, until: u64) {
        self.model().account(node.address).maintenance_until = until;
        self.cut_power(node);
    }
}
