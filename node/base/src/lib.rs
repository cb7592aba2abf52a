//! What all of the node's crates stand on: plain things that know nothing of trades.
//!
//! - [`home`]: the directory of a node, its files and secrets;
//! - [`wall`]: the wall clock of this host, and whether it fits the chain's;
//! - [`time_text`]: times as people and other programs write them;
//! - [`ssh`]: how rented machines are logged in to;
//! - [`certificate`]: how others log in to them, for some minutes;
//! - [`ssh_config`]: how other programs reach them by ssh;
//! - [`login_keys`]: whose keys may log in;
//! - [`child`]: programs that a node starts, without its secrets;
//! - [`os`]: what differs between Linux, macOS and Windows;
//! - [`process`]: what a process does for its own safety;
//! - [`cpu`]: how busy this host's processors are;
//! - [`reach`]: from how far an IP address can be reached;
//! - [`copy`], [`multiplex`]: bytes between two streams, and many streams inside one;
//! - [`tar_index`]: single entries of tar archives;
//! - [`unpack`]: the archives of tasks' results, from senders that are not trusted;
//! - [`sha256`]: the digests of streams;
//! - [`port`]: free TCP ports for children and tests;
//! - [`phase`]: where a trade stands on either side, as store, engines and API name it;
//! - [`history`]: what was seen of partners, in the same words;
//! - [`failpoint`]: places where tests end the process.
//!
//! ```
//! use sublet_base::home::Home;
//!
//! assert!(Home::new("/var/lib/sublet").config().ends_with("node.toml"));
//! ```

pub mod certificate;
pub mod child;
pub mod copy;
pub mod cpu;
mod cpu_times;
pub mod failpoint;
pub mod history;
pub mod home;
pub mod login_keys;
pub mod multiplex;
pub mod os;
pub mod phase;
pub mod port;
pub mod process;
#[cfg(target_os = "linux")]
pub mod procfs;
pub mod reach;
pub mod sha256;
pub mod simulation;
pub mod ssh;
pub mod ssh_config;
pub mod tar_index;
pub mod text_file;
pub mod time_text;
pub mod unpack;
pub mod wall;
