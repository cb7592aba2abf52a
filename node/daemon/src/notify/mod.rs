//! Tells the node's owner, once each, when something needs a person: by a command or a signed webhook.
//!
//! A task looks at the node's state every few seconds (`conditions`). What holds now and was not told is told
//! ([`Channels`]); what was told is in the store, so neither a restart nor a condition that comes and goes tells it again.

mod channels;
mod conditions;
mod memory;

use serde::Serialize;
use sublet_base::wall;
use sublet_runtime::{Reconciler, Runner};
use sublet_store::StoreError;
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

/// Sends alerts until `stop`. The next pass retries what could not be delivered.
pub(crate) async fn run(state: ApiState, channels: Channels, stop: CancellationToken) {
    let every = state.config.notify.clone().unwrap_or_default().every;
    let notifier = Notifier { state, channels, watcher: Watcher::default() };
    Runner::every(every, &stop).delayed().interruptible().run("the alerts", notifier).await;
}

struct Notifier {
    state: ApiState,
    channels: Channels,
    watcher: Watcher,
}

impl Reconciler for Notifier {
    type Error = StoreError;

    async fn pass(&mut self) -> Result<(), StoreError> {
        let now = wall::unix_seconds();
        let alerts = self.watcher.look(&self.state).await;
        let mut memory = Memory::read(&self.state.core.store)?;
        for (alert, channel) in memory.news(&alerts, self.channels.names(), now) {
            match self.channels.tell(channel, &alert).await {
                Ok(()) => memory.told(channel, &alert, now),
                Err(error) => {
                    tracing::warn!(event = alert.event, %error, "an alert was not delivered: trying again");
                    memory.failed(channel, &alert, now);
                }
            }
        }
        memory.write(&self.state.core.store)
    }
}
