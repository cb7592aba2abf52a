//! The store, for a backup of the home while the node runs.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::{Json, extract::State};
use sublet_api::types::StoreCopy;
use sublet_base::home::Home;
use sublet_store::Store;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

pub(super) async fn copy(State(state): State<ApiState>) -> Reply<StoreCopy> {
    copy_of(state.core.store.clone(), &state.home).await
}

/// Copies the store to a new file in the home, which belongs to whoever asked.
pub(super) async fn copy_of(store: Store, home: &Home) -> Reply<StoreCopy> {
    static COPIES: AtomicU64 = AtomicU64::new(0);
    let name = format!("copy-{}-{}.redb", std::process::id(), COPIES.fetch_add(1, Ordering::Relaxed));
    let path = home.path().join(name);
    let to = path.clone();
    let copied = tokio::task::spawn_blocking(move || {
        let copied = store.copy_to(&to);
        if copied.is_err() {
            // The first error is the one to report.
            let _ = std::fs::remove_file(&to);
        }
        copied
    });
    copied.await.map_err(ApiError::internal)??;
    Ok(Json(StoreCopy { path }))
}
