//! Lists a project's instances without missing one that is being renamed.
//!
//! For a detailed list the server first reads the names and then loads each instance, and it omits one that was renamed in
//! between. The plain list of names is one database query, so it shows what is missing.

use sublet_adapter::AdapterError;

use crate::{
    client::{Client, path_of},
    machine::Entry,
};

/// A further round is needed only if an omitted instance is renamed or deleted again. A move does each once.
const MAX_ROUNDS: usize = 4;

/// All instances with their state. One that is being renamed may appear under both names.
pub(crate) async fn instances(client: &Client) -> Result<Vec<Entry>, AdapterError> {
    let listed: Vec<serde_json::Value> = client.get("/1.0/instances?recursion=2").await?.unwrap_or_default();
    // One that is being deleted is listed with a null configuration. Whatever does not read is asked for by itself below.
    let mut entries: Vec<Entry> =
        listed.into_iter().filter_map(|one| serde_json::from_value(one).ok()).collect();
    for _ in 0..MAX_ROUNDS {
        let urls: Vec<String> = client.get("/1.0/instances").await?.unwrap_or_default();
        let mut is_complete = true;
        for url in &urls {
            let name = path_of(url).rsplit('/').next().unwrap_or_default();
            if entries.iter().any(|entry| entry.name == name) {
                continue;
            }
            match client.get(&format!("/1.0/instances/{name}?recursion=1")).await? {
                Some(entry) => entries.push(entry),
                None => is_complete = false,
            }
        }
        if is_complete {
            return Ok(entries);
        }
    }
    Err(AdapterError::retryable("the server lists an instance that it cannot show", "try again"))
}
