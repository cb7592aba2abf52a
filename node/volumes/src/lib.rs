//! Data that outlives a machine. [`volumes`] backs up a buyer's folders with restic, and [`storage`] sells room for such backups.

pub mod storage;
pub mod volumes;
