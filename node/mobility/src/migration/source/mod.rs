//! The provider that a machine leaves.

pub(super) mod cold;
mod live;

use sublet_core::Core;
use sublet_provider::machines::Machines;

use super::state::State;

pub(super) struct Source<'a> {
    pub(super) core: &'a Core,
    pub(super) machines: &'a Machines,
    state: &'a State,
}

impl<'a> Source<'a> {
    pub(super) fn new(machines: &'a Machines, state: &'a State) -> Self {
        Self { core: machines.core(), machines, state }
    }
}
