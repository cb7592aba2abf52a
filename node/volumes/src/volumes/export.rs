//! Lets stock restic read repositories on the market, through a loopback port.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use sublet_backup::{Objects, Restic, Rights, Session};
use tokio::{task::AbortHandle, time::timeout};

use super::error::VolumeError;

const LIFETIME: Duration = Duration::from_secs(86_400);
/// Of one volume. Each takes one of the streams that a provider allows.
const MAX_EXPORTS: usize = 2;

/// By volume, oldest first.
#[derive(Default)]
pub(super) struct Exports(Mutex<HashMap<String, Vec<AbortHandle>>>);

impl Exports {
    /// Returns the repository's name for restic.
    pub(super) async fn serve(
        &self,
        restic: &dyn Restic,
        name: &str,
        objects: Arc<dyn Objects>,
    ) -> Result<String, VolumeError> {
        let (session, open) = Session::new(objects, Rights::Browse, u64::MAX)?;
        let url = session.url(restic.serve(&session).await?.port());
        let task = tokio::spawn(async move {
            let _open = open;
            timeout(LIFETIME, session.ended()).await
        });
        let mut all = self.0.lock();
        let tasks = all.entry(name.to_owned()).or_default();
        tasks.push(task.abort_handle());
        if tasks.len() > MAX_EXPORTS {
            tasks.remove(0).abort();
        }
        Ok(url)
    }
}
