//! The provider that a machine migrates to.

pub(super) mod activation;
pub(super) mod cold;
mod live;

use super::state::State;
use crate::{Core, provider::Provider};

pub(super) struct Destination<'a> {
    pub(super) core: &'a Core,
    pub(super) provider: &'a Provider,
    state: &'a State,
}

impl<'a> Destination<'a> {
    pub(super) fn new(provider: &'a Provider, state: &'a State) -> Self {
        Self { core: provider.core(), provider, state }
    }
}
