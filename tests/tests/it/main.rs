//! End to end: the `sublet` binary as people type it, node processes, anvil, QEMU guests, ssh, and what these stand
//! on. Nothing is skipped: a host that lacks something fails with the remedy.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]

mod access;
mod addresses;
mod attacks;
mod authority;
mod bad_input;
mod books;
mod borders;
mod chains;
mod chaos;
mod cloud;
mod confidential;
mod containers;
mod contexts;
mod cycles;
mod dark_start;
mod demo;
mod deployments;
mod doctor;
mod early;
mod examples;
mod failure;
mod files;
mod forfeits;
mod hidden_memory;
mod home;
mod hostile;
mod identity;
mod infra;
mod interrupt;
mod jobs;
mod keystore;
mod kms;
mod losses;
mod machines;
mod metrics;
mod moves;
mod nets;
mod network;
mod notify;
mod open_suite;
mod operator;
mod overflow;
mod own_image;
mod owners;
mod parcels;
mod payments;
mod ports;
mod pricing;
mod private;
mod released_data;
mod remote;
mod restart;
mod revive;
mod rpc;
mod sales;
mod scale;
mod selling;
mod support;
mod surface;
mod tokens;
mod trial_boot;
mod trials;
mod type_sizes;
mod up;
mod usage;
mod verify;
mod volumes;
mod wrong_size;

mod long_suite {
    mod auction;
    mod bills;
    mod claims;
    mod formats;
    mod hardhat;
    mod power;
    mod rent;
    mod sync;
    mod top_up;
}
