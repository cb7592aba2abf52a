//! The interface between a provider's node and the backend that runs its machines.
//!
//! ```
//! use sublet_adapter::{FakeAdapter, backend::{Backend, offer_traits}};
//!
//! let backend = FakeAdapter::new(Default::default());
//! assert!(offer_traits(&backend, None).contains(&"adapter=fake".to_owned()));
//! assert!(backend.capabilities().kept_disks.is_some());
//! assert!(backend.capabilities().snapshots().is_err());
//! ```
//!
//! The node's engine is level-triggered: each pass compares what the chain and the clock ask for with what the backend
//! reports, and calls it until both agree. So every call is idempotent by lease id, nothing depends on what a process
//! remembers, and every error says by its [`ErrorKind`] whether another pass can help.
//!
//! - [`backend`], [`LeaseOrder`], [`Instance`]: the interface, its inputs and outputs;
//! - [`Adapter`]: the same interface as one flat trait;
//! - [`Owner`]: whose machines an adapter sees, given to it when it is made;
//! - [`Mover`], [`LiveMover`]: machines that leave for other hosts, where a backend can do that;
//! - [`AdapterError`]: whose fault it is, and the remedy;
//! - [`Datagrams`]: how a [`Connection`] to a UDP port carries them;
//! - [`conformance`]: the behaviour that every backend has to show, run by the tests of each;
//! - [`support`]: what several backends need in the same way;
//! - [`fake`]: a backend in memory, for tests of everything above the trait.

mod adapter;
mod compatibility;
mod datagrams;
mod error;
mod live;
mod mover;
mod owner;
mod types;

pub mod backend;
pub mod conformance;
pub mod fake;
pub mod support;

pub use adapter::Adapter;
pub use datagrams::{Datagrams, MAX_DATAGRAM_BYTES, carry_datagrams, write_datagram};
pub use error::{AdapterError, ErrorKind};
pub use fake::FakeAdapter;
pub use live::{Doors, EMULATED, LiveMover, Sent, carry};
pub use mover::{Expected, Mover};
pub use owner::Owner;
pub use types::{
    ByteStream, Connection, Finding, Instance, InstanceState, KeptDisk, LeaseOrder, Parcel, Ware,
};
