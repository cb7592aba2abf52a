//! The `sublet` command line: parses arguments, calls the node through the typed client, and prints the result.
//!
//! ```
//! let cli = sublet::parse(&["sublet", "lease", "list", "-o", "json"].map(Into::into))?;
//! assert_eq!(cli.output, sublet::Output::Json);
//! # Ok::<(), clap::Error>(())
//! ```
//!
//! Only [`offline`] and [`devnet`], which runs a whole network on one machine, use the node's crates directly. `remote` uses
//! the client's end of the peer network, to reach the node of a context.
//!
//! Data goes to stdout, logs and progress to stderr. Exit codes: 0 done, 1 failed, 2 wrong usage, 3 no node is running or
//! reachable, 4 refused (funds, gas, no fitting offer, a contract's refusal), 130 interrupted while something goes on in the
//! background.

mod ask;
mod commands;
mod completion;
mod content;
mod context;
#[cfg(target_os = "linux")]
pub mod devnet;
mod errors;
mod examples;
mod explicit;
mod findings;
mod formats;
mod help;
mod ids;
mod legacy;
pub mod offline;
mod output;
mod pasted;
mod placement;
mod program;
#[cfg(test)]
mod reference;
mod remote;
mod signals;
mod synonyms;
mod table;
mod target;
mod terminal;
mod values;

pub use self::{
    output::{Output, exit_code, one_line, wrong_usage},
    program::{Cli, parse},
};
