//! `sublet devnet`

#[cfg(target_os = "linux")]
mod run;

use std::path::PathBuf;

use clap::Args;
use sublet_daemon::backend::default_images;

#[cfg(target_os = "linux")]
pub use self::run::how_to_play;

/// Run a whole network on this machine: chain, contracts, five providers, a buyer with funds. Ctrl-C ends
/// it.
///
/// Needs QEMU. Two of the providers are equal hosts with ingress and an uptime promise; the three small ones
/// are also validators.
#[derive(Debug, Args)]
pub(crate) struct Devnet {
    /// Directory for homes and logs while the devnet runs; must not exist yet.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Folder of guest images to offer; `tiny` is built there if it is missing.
    #[arg(long, default_value_os_t = default_images(), value_name = "DIR")]
    images: PathBuf,
    /// Run the chain on Foundry's anvil, whose methods move the clock and act for any account. SUBLET_ANVIL implies it.
    #[arg(long)]
    anvil: bool,
}
