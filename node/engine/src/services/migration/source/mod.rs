//! The provider that a machine leaves.

pub(super) mod cold;
mod live;

use super::state::State;
use crate::{Core, provider::Provider};

pub(super) struct Source<'a> {
    pub(super) core: &'a Core,
    pub(super) provider: &'a Provider,
    state: &'a State,
}

impl<'a> Source<'a> {
    pub(super) fn new(provider: &'a Provider, state: &'a State) -> Self {
        Self { core: provider.core(), provider, state }
    }
}
