//! The provider that a machine migrates to.

pub(super) mod activation;
pub(super) mod cold;
mod live;

use sublet_core::Core;
use sublet_provider::machines::Machines;

use super::state::State;

pub(super) struct Destination<'a> {
    pub(super) core: &'a Core,
    pub(super) machines: &'a Machines,
    state: &'a State,
}

impl<'a> Destination<'a> {
    pub(super) fn new(machines: &'a Machines, state: &'a State) -> Self {
        Self { core: machines.core(), machines, state }
    }
}
