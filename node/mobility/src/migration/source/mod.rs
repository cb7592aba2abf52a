//! The provider that a machine leaves.

pub(super) mod cold;
mod image;
mod live;

use sublet_core::Core;
use sublet_provider::machines::Machines;

use super::{going::Going, progress::Board};

pub(super) struct Source<'a> {
    pub(super) core: &'a Core,
    pub(super) machines: &'a Machines,
    pub(super) progress: &'a Board,
    pub(super) going: &'a Going,
}
