//! The one declaration of each endpoint.
//!
//! The node's routes, its access check, the OpenAPI description and `docs/reference/routes.md` come from these. An
//! endpoint that answers in JSON also gets a method of the same name on
//! [`ApiClient`](crate::client::ApiClient).

mod abuse;
mod access;
mod addresses;
mod bridge;
mod calls;
mod chain;
mod confidential;
mod contexts;
mod declare;
mod deployments;
mod description;
mod functions;
mod handover;
mod jobs;
mod leases;
mod machines;
mod maintenance;
mod market;
mod money;
mod node;
pub(crate) mod parameter;
mod payments;
mod private_market;
mod programs;
mod proposal;
mod rented;
mod reservations;
mod sandboxes;
mod serial;
mod uploads;
mod volumes;
mod workloads;

pub use self::{
    abuse::*,
    access::*,
    addresses::*,
    bridge::*,
    chain::*,
    confidential::*,
    contexts::*,
    deployments::*,
    description::{Description, Endpoint, Format, Needs, Shape},
    functions::*,
    handover::*,
    jobs::*,
    leases::*,
    machines::*,
    maintenance::*,
    market::*,
    money::*,
    node::*,
    payments::*,
    private_market::*,
    programs::*,
    proposal::*,
    rented::*,
    reservations::*,
    sandboxes::*,
    serial::*,
    uploads::*,
    volumes::*,
    workloads::*,
};

/// Every endpoint, in the order of the manual.
pub fn all() -> impl Iterator<Item = Description> {
    by_area().flat_map(|(_, endpoints)| endpoints)
}

/// The same in groups, each with its heading in the manual.
pub fn by_area() -> impl Iterator<Item = (&'static str, Vec<Description>)> {
    [
        ("The node", node::all()),
        ("Offers and bids", market::all()),
        ("Starting to sell", proposal::all()),
        ("Leases", leases::all()),
        ("Machines", machines::all()),
        ("Answering abuse", abuse::all()),
        ("Confidential machines", confidential::all()),
        ("Serial console", serial::all()),
        ("Public addresses", addresses::all()),
        ("Wallet, usage and bills", money::all()),
        ("Relayers, vouchers and interruptible leases", payments::all()),
        ("Other chains", bridge::all()),
        ("Reserved capacity", reservations::all()),
        ("Maintenance", maintenance::all()),
        ("Rented nodes", rented::all()),
        ("Deployments and applications", deployments::all()),
        ("Containers", workloads::all()),
        ("Functions", functions::all()),
        ("Sandboxes", sandboxes::all()),
        ("Volumes", volumes::all()),
        ("Jobs", jobs::all()),
        ("Uploads", uploads::all()),
        ("Handing over", handover::all()),
        ("Programs and agents", programs::all()),
        ("Credentials and access", access::all()),
        ("Contexts", contexts::all()),
        ("The market and its chain", chain::all()),
        ("Private markets", private_market::all()),
    ]
    .into_iter()
}
