//! Machines that run at another provider than the first: [`migration`] moves one, and [`resale`] rents one for a provider's own buyer.

pub mod migration;
pub mod resale;
