//! What buyers run on rented machines: [`deployments`], [`containers`], [`functions`] and [`sandboxes`] on top of them, and batch
//! [`jobs`]. [`allowances`] limits what an API token may start.

pub mod allowances;
pub mod containers;
pub mod deployments;
pub mod functions;
pub mod handover;
pub mod jobs;
mod pools;
pub mod rented;
mod room;
pub mod sandboxes;
pub mod uploads;
