//! How a released type gains fields.

use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// One JSON object with the fields of a released type and of its extras.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Extended<B, E> {
    /// The released fields.
    #[serde(flatten)]
    pub base: B,
    /// The later ones.
    #[serde(flatten)]
    pub extras: E,
}

impl<B, E: Default> Extended<B, E> {
    /// `base` with the extras that `fill` sets.
    pub fn new(base: B, fill: impl FnOnce(&mut E)) -> Self {
        let mut extras = E::default();
        fill(&mut extras);
        Self { base, extras }
    }
}

impl<B, E: Default> From<B> for Extended<B, E> {
    fn from(base: B) -> Self {
        Self { base, extras: E::default() }
    }
}

impl<B, E> Deref for Extended<B, E> {
    type Target = B;

    fn deref(&self) -> &B {
        &self.base
    }
}
