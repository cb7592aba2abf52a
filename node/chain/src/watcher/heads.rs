//! The wait between two polls. With a subscription to `newHeads` it lasts until there is a block.
//!
//! The WebSocket is only a hint: everything is read over HTTP, and polling goes on while it is down, late or wrong.

use std::time::Duration;

use alloy_primitives::U64;
use futures::{SinkExt as _, StreamExt as _};
use reqwest::header;
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        handshake::client::generate_key,
        protocol::{Role, WebSocketConfig},
    },
};
use tokio_util::task::AbortOnDropHandle;

use crate::rpc::{http_client, root_cause};

/// The longest wait on the word of the subscription: a little more than a block of the slowest chain.
const TRUSTED_FOR: Duration = Duration::from_secs(13);
/// A connection that is silent for so long is given up, and a new one is tried after as long.
const RECONNECT: Duration = Duration::from_secs(30);
/// A header has about 2 KB; some clients add the hashes of its transactions.
const MAX_MESSAGE_BYTES: usize = 1 << 20;
const SUBSCRIBE: &str = r#"{"jsonrpc":"2.0","id":1,"method":"eth_subscribe","params":["newHeads"]}"#;

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Heads {
    url: Option<String>,
    /// The height that was last announced, and the task that listens.
    open: Option<(watch::Receiver<Option<u64>>, AbortOnDropHandle<()>)>,
}

impl Heads {
    pub(super) fn new(url: Option<String>) -> Self {
        Self { url, open: None }
    }

    /// Waits for `poll`, and longer while the subscription says that `seen` is still the newest height.
    pub(super) async fn next(&mut self, poll: Duration, seen: u64) {
        sleep(poll).await;
        let Some(url) = &self.url else { return };
        let (announced, _) = self.open.get_or_insert_with(|| {
            let (announce, announced) = watch::channel(None);
            (announced, AbortOnDropHandle::new(tokio::spawn(keep_listening(url.clone(), announce))))
        });
        // However the wait ends, a poll follows.
        let _ = timeout(TRUSTED_FOR, announced.wait_for(|height| *height != Some(seen))).await;
    }

    /// Ends the subscription until the next wait: endpoints charge for each announcement.
    pub(super) fn close(&mut self) {
        self.open = None;
    }
}

async fn keep_listening(url: String, announce: watch::Sender<Option<u64>>) {
    loop {
        if let Err(error) = listen(&url, &announce).await {
            tracing::warn!(
                error = root_cause(&*error),
                "chain.ws_url announces no blocks; polling meanwhile"
            );
        }
        announce.send_replace(None);
        sleep(RECONNECT).await;
    }
}

async fn listen(url: &str, announce: &watch::Sender<Option<u64>>) -> Result<(), Failure> {
    let url: reqwest::Url = url.replacen("ws", "http", 1).parse()?;
    let request = http_client(&url)
        .http1_only()
        .build()?
        .get(url)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_VERSION, "13")
        .header(header::SEC_WEBSOCKET_KEY, generate_key());
    let upgraded = async { request.send().await?.error_for_status()?.upgrade().await };
    let stream = timeout(RECONNECT, upgraded).await?.map_err(reqwest::Error::without_url)?;
    let limits = WebSocketConfig::default().max_message_size(Some(MAX_MESSAGE_BYTES));
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Client, Some(limits)).await;
    socket.send(Message::text(SUBSCRIBE)).await?;
    while let Some(message) = timeout(RECONNECT, socket.next()).await? {
        let message: Value = serde_json::from_slice(&message?.into_data()).unwrap_or_default();
        if let Some(refusal) = message["error"]["message"].as_str() {
            return Err(refusal.into());
        }
        if let Some(Ok(height)) = message["params"]["result"]["number"].as_str().map(str::parse::<U64>) {
            announce.send_replace(Some(height.to()));
        }
    }
    Ok(())
}
