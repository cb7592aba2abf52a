//! Tells the node's owner, once each, when something needs a person: by a command or a signed webhook.
//!
//! A task looks at the node's state every few seconds (`conditions`). What holds now and was not told is told
//! ([`Channels`]); what was told is in the store, so neither a restart nor a condition that comes and goes tells it again.

mod channels;
mod conditions;
mod memory;

use serde::Serialize;
use sublet_base::wall;
use sublet_runtime::Runner;
use tokio_util::sync::CancellationToken;

use self::{conditions::Watcher, memory::Memory};
use crate::state::ApiState;

pub use self::channels::{Channels, NotifyError};

/// What is told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Alert {
    /// What kind: one of the names in docs/operating/alerts.md.
    pub event: String,
    /// What it is about: the id of a lease, the series of an offer, or nothing.
    pub subject: String,
    /// What has happened and what to do, in words.
    pub text: String,
    /// Since when it is known, Unix seconds.
    pub at: u64,
}

impl Alert {
    /// The alert that tries the channels.
    pub fn test() -> Self {
        Self::new("test", "", "this is a test of `sublet notify`: nothing has happened")
    }

    pub(crate) fn new(event: &str, subject: impl ToString, text: impl Into<String>) -> Self {
        Self {
            event: event.to_owned(),
            subject: subject.to_string(),
            text: text.into(),
            at: wall::unix_seconds(),
        }
    }

    /// By which it is known that this was told.
    fn key(&self) -> String {
        format!("{}/{}", self.event, self.subject)
    }
}

/// Watches and tells until `stop`. What could not be delivered is tried again at the next look.
pub async fn run(state: ApiState, channels: Channels, stop: CancellationToken) {
    let every = state.config.notify.clone().unwrap_or_default().every;
    let mut watcher = Watcher::new(state.config.chain.rpc_url.clone());
    let mut runner = Runner::every(every, &stop).delayed();
    while runner.next().await {
        let round = async {
            let now = wall::unix_seconds();
            let alerts = watcher.look(&state).await;
            let mut memory = Memory::read(&state.core.store)?;
            let tell = memory.news(&alerts, channels.names(), now);
            for (alert, channel) in tell {
                match channels.tell(channel, &alert).await {
                    Ok(()) => memory.told(channel, &alert, now),
                    Err(error) => {
                        tracing::warn!(event = alert.event, %error, "an alert was not delivered: trying again");
                        memory.failed(channel, &alert, now);
                    }
                }
            }
            memory.write(&state.core.store)
        };
        if let Some(Err(error)) = Box::pin(stop.run_until_cancelled(round)).await {
            tracing::warn!(%error, "cannot record which notifications were sent");
        }
    }
}
