//! The one declaration of each endpoint.
//!
//! The node's routes, its access check, the OpenAPI description and the manual's table come from these. An endpoint that
//! answers in JSON also gets a method of the same name on [`ApiClient`](crate::client::ApiClient).

mod access;
mod addresses;
mod declare;
mod deployments;
mod description;
mod functions;
mod jobs;
mod leases;
mod machines;
mod market;
mod money;
mod node;
mod parameter;
mod programs;
mod volumes;
mod workloads;

pub use self::{
    access::*,
    addresses::*,
    deployments::*,
    description::{Description, Endpoint, Format, Needs, Shape},
    functions::*,
    jobs::*,
    leases::*,
    machines::*,
    market::*,
    money::*,
    node::*,
    programs::*,
    volumes::*,
    workloads::*,
};

/// Every endpoint, in the order of the manual.
pub fn all() -> impl Iterator<Item = Description> {
    [
        node::all(),
        market::all(),
        leases::all(),
        machines::all(),
        addresses::all(),
        money::all(),
        deployments::all(),
        workloads::all(),
        functions::all(),
        volumes::all(),
        jobs::all(),
        programs::all(),
        access::all(),
    ]
    .into_iter()
    .flatten()
}
