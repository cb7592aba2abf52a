//! How a provider's price is found: in dollars through a price feed, or automatically between two bounds.
//!
//! Orders and leases know only tokens. A [`PriceRule`] stays on the provider's node, which signs what it comes to.
//!
//! ```
//! use sublet_market::pricing::{DollarRate, Price};
//!
//! let rate = DollarRate::new("0.05".parse()?).ok_or("a rate is above zero")?;
//! let price: Price = "0.18 USD/h".parse()?;
//! assert_eq!(price.per_second(Some(rate)), Some(10_u64.pow(15)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod auto;
pub mod feed;
mod rule;
mod usd;

pub use self::{
    rule::{Price, PriceError, PriceRule},
    usd::{DollarRate, Usd},
};
