//! The ways to rented machines: private networks ([`nets`]), and both ends of public names, which are [`addresses`] on the buyer's
//! node and [`routes`] on the provider's.

pub mod addresses;
pub mod nets;
pub mod routes;
