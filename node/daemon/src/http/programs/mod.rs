//! Commands and files in a machine. Each request is one ssh login as root.

pub(super) mod exec;
pub(super) mod files;
mod login;
