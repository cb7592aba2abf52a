//! All randomness of a run comes from its seed.

use std::{cell::RefCell, ops::RangeInclusive};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

thread_local! {
    static DICE: RefCell<StdRng> = RefCell::new(StdRng::seed_from_u64(0));
}

/// Also replaces the process's `getrandom`, which keys, salts, hash maps and `select!` draw from. It works once in a process.
pub(crate) fn seed(seed: u64) {
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(!seed));
    DICE.set(StdRng::seed_from_u64(seed));
}

pub(crate) fn between(range: RangeInclusive<u64>) -> u64 {
    DICE.with_borrow_mut(|dice| dice.random_range(range))
}

pub(crate) fn chance(percent: u64) -> bool {
    between(1..=100) <= percent
}

pub(crate) fn pick<T>(choices: impl IntoIterator<Item = T>) -> Option<T> {
    let mut choices: Vec<T> = choices.into_iter().collect();
    let last = choices.len().checked_sub(1)?;
    Some(choices.swap_remove(DICE.with_borrow_mut(|dice| dice.random_range(0..=last))))
}
