//! The chain of a private market: an EVM ledger with one sequencer, of which every member keeps a copy.
//!
//! ```text
//!   host:    transaction ─▶ Sequencer ─▶ Replica::append ─▶ disk ─▶ answer, and the block to each member
//!   member:  block ─▶ Replica::import, which executes it again ─▶ disk
//!   both:    JSON-RPC ─▶ reads from the own Replica; transactions go to the host
//! ```
//!
//! The founder's key signs the blocks, and the transactions that change the [`Roster`] of members. [`Embedded`] runs all of it
//! in a node. See `docs/design/embedded-chain.md`.
//!
//! ```no_run
//! use sublet_base::home::Home;
//! use sublet_embedded::Embedded;
//!
//! # fn example() -> Result<(), sublet_embedded::Error> {
//! let chain = Embedded::open(&Home::new("/var/lib/sublet"))?;
//! println!("{} has {} blocks", chain.charter().name, chain.replica().tip().head.number);
//! # Ok(())
//! # }
//! ```

mod block;
mod charter;
mod create;
mod development;
mod error;
mod evm;
mod faucet;
mod files;
mod founder;
mod history;
mod limit;
mod link;
mod node;
mod replica;
mod roster;
mod rows;
pub mod rpc;
mod sequencer;
mod state;
mod usage;

pub use self::{
    block::{Block, Head, Transaction},
    charter::Charter,
    create::create,
    development::Development,
    error::{Error, MemberError},
    files::Files,
    founder::{Credit, Founder},
    link::{Conflict, join, ticket_key},
    node::Embedded,
    replica::{Replica, Tip},
    roster::{Invitation, Member, Roster, check_name},
    sequencer::{HEARTBEAT, Sequencer},
    usage::Usage,
};
