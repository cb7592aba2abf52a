//! What a provider knows of its migrations beside what is on disk.

use super::{going::Going, progress::Board};

#[derive(Default)]
pub(super) struct State {
    /// Held while a machine is released or taken back.
    pub(super) turn: tokio::sync::Mutex<()>,
    pub(super) progress: Board,
    pub(super) going: Going,
}
