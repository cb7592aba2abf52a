//! Reading the events of a node: server-sent events, as the HTML standard has them.

use crate::types::Event;

/// A lease's event with its whole history is some tens of KiB.
const MAX_LINE_BYTES: usize = 4 * 1024 * 1024;

/// The events of a node, as they come.
pub struct Events {
    response: reqwest::Response,
    buffer: Vec<u8>,
}

impl Events {
    pub(super) fn new(response: reqwest::Response) -> Self {
        Self { response, buffer: Vec::new() }
    }

    /// The next event; `None` once the node has ended the connection. What this version does not know is left out.
    pub async fn next(&mut self) -> Option<Event> {
        self.next_as().await
    }

    pub(crate) async fn next_as<T: serde::de::DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            while let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                // Each event has its id and its kind in its data, which is one line.
                let event = line.strip_prefix(b"data: ").and_then(|data| serde_json::from_slice(data).ok());
                if event.is_some() {
                    return event;
                }
            }
            let chunk = self.response.chunk().await.ok().flatten()?;
            self.buffer.extend_from_slice(&chunk);
            if self.buffer.len() > MAX_LINE_BYTES {
                return None;
            }
        }
    }
}
