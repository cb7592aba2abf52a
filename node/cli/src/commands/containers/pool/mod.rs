//! What jobs, functions and sandboxes share: each runs on a pool of equal machines.

pub(super) mod budgets;
pub(super) mod files;
pub(super) mod funds;
pub(super) mod machine;
pub(super) mod shared;
