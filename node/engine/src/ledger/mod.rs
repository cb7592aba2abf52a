//! What may be spent.

mod cost;

pub use self::cost::{Cost, Renewal};
