//! What lets parties rely on each other: attested [`uptime`], [`credentials`], roles on leases ([`access`]), signed [`usage`] records,
//! [`applications`] on chain and [`confidential`] machines.

pub mod access;
pub mod applications;
pub mod confidential;
pub mod credentials;
pub mod uptime;
pub mod usage;
