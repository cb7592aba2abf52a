//! Small documents from addresses that strangers choose, fetched under the rules for buyers' images.

use std::{sync::Arc, time::Duration};

use super::{
    fetch::{client, explained},
    guard::Guard,
};
use crate::subnet::Subnet;

/// For the whole request.
const LIMIT: Duration = Duration::from_secs(5);

/// Fetches at most `most` bytes over HTTPS, from a public IPv4 address or one in `allowed`.
///
/// # Errors
/// Why there is no document, for people.
pub async fn fetch_document(address: &str, allowed: &[Subnet], most: usize) -> Result<Vec<u8>, String> {
    let guard = Arc::new(Guard::for_documents(allowed));
    guard.check_text(address).map_err(|refused| refused.to_string())?;
    let why = |error| explained(error).0;
    let client = client(&guard).https_only(true).timeout(LIMIT).build().map_err(why)?;
    let mut answer = client.get(address).send().await.map_err(why)?;
    if !answer.status().is_success() {
        return Err(format!("its address answers {}", answer.status()));
    }
    let mut bytes = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(why)? {
        bytes.extend_from_slice(&part);
        if bytes.len() > most {
            return Err(format!("it has more than {most} bytes"));
        }
    }
    Ok(bytes)
}
