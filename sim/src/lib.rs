//! Runs whole markets in one thread and in virtual time. One seed gives one history. See docs/design/testing.md.
//!
//! Linking this crate freezes the process's real clocks, and a process can run only one simulation.
//!
//! ```no_run
//! let history = sublet_sim::simulate(1, async |world| {
//!     world.provider("ada", "").await?;
//!     let buyer = world.buyer("kim", "").await?;
//!     let lease = buyer.rent("web", serde_json::json!({})).await?;
//!     world.until_running(lease).await
//! });
//! assert!(history.violation.is_none());
//! ```

mod assignment;
mod backups;
mod client;
mod clock;
mod dice;
mod fake;
mod faults;
mod features;
mod footprint;
mod history;
mod host;
mod invariants;
mod large_job;
mod lease;
mod ledger;
mod maintenance;
mod market;
mod model;
mod node;
mod price_feed;
mod process;
mod run;
mod token;
mod users;
mod world;

pub use self::{
    assignment::{Assignment, Miss},
    clock::{MONTH, elapsed, now, set_midnight_in, sleep},
    fake::{
        job::{Conduct, FakeJobs},
        machines::{Disk, FakeVolume, Machine, Machines},
        restic::Targets,
        sandboxes::FakeSandboxes,
        workload::ReleaseStage,
    },
    features::{CONFIDENTIAL, credentials, ingress, key_holders, uptime},
    history::{History, Violation},
    host::{Host, Power, State},
    large_job::large_job,
    lease::Lease,
    market::{Settings, random_market},
    node::Node,
    price_feed::PRICE_FEED,
    run::{Bytecode, simulate, simulate_on},
    token::Blocked,
    users::{
        applications::{EPOCH, Manager},
        buyer::Buyer,
        freeloader::{Cheat, Freeloader},
        pool_machine,
        provider::Provider,
        remote::Remote,
        selfish_holder::SelfishHolder,
        workloads::behind_gateway,
    },
    world::{RATE, World},
};
