//! The state that all warm starts of a host share.

use std::collections::HashMap;

use alloy_primitives::B256;
use tokio::{
    sync::{Mutex, Semaphore},
    time::Instant,
};

use crate::state::StateDir;

const FOLDER: &str = ".warm";

/// The templates of one host.
#[derive(Debug)]
pub(crate) struct Templates {
    /// How many are kept; 0 turns warm starts off.
    pub(super) keep: usize,
    pub(super) state: StateDir,
    /// When each was last tried. Held while one is made.
    pub(super) attempts: Mutex<HashMap<B256, Instant>>,
    /// As many as may boot at once, but apart: a restore does not wait for a boot.
    pub(super) restores: Semaphore,
}

impl Templates {
    pub(crate) fn new(machines: &StateDir, keep: usize, at_once: usize) -> Self {
        Self {
            keep,
            state: StateDir::new(machines.root().join(FOLDER)),
            attempts: Mutex::default(),
            restores: Semaphore::new(at_once),
        }
    }
}
