//! What a provider does: one command, any size, speed, earnings, abuse, maintenance and the machines' network. `make selling-test`
//! runs all of these.

mod abuse;
mod earnings;
mod maintenance;
mod network;
mod provide;
mod sizes;
mod speed;
