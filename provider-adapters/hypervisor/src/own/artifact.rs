//! The encrypted artifacts of confidential workers, fetched under the rules for buyers' images.

use std::{io, sync::Arc};

use tokio::{fs::File, io::AsyncSeekExt as _};

use super::{
    fetch::{Fault, fetch_into},
    guard::Guard,
};
use crate::config::HypervisorConfig;

/// Fetches at most `max_bytes` into a file without a name, so that a crash leaves nothing behind.
///
/// # Errors
/// Why there is no file, for people.
pub async fn fetch_artifact(
    config: &HypervisorConfig,
    address: &str,
    max_bytes: u64,
) -> Result<File, String> {
    let guard = Arc::new(Guard::for_artifacts(config));
    guard.check_text(address).map_err(|refused| refused.to_string())?;
    let not_stored =
        |error: io::Error| format!("it cannot be stored in {}: {error}", config.state_dir.display());
    let file =
        tempfile::Builder::new().append(true).tempfile_in(&config.state_dir).map_err(not_stored)?.into_file();
    match fetch_into(&guard, address, file.into(), max_bytes).await {
        Ok(mut file) => file.rewind().await.map(|_| file).map_err(not_stored),
        Err(Fault::Image(why)) => Err(why),
        Err(Fault::Host(error)) => Err(not_stored(error)),
    }
}
