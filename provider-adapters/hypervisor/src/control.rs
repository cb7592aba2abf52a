//! Conversations with a QEMU of several questions, in which it can be handed open sockets: in its sandbox it could open none.

use std::{
    io::ErrorKind,
    os::fd::{AsRawFd as _, OwnedFd},
    path::Path,
    time::Duration,
};

use sendfd::SendWithFd as _;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    net::UnixStream,
    time::timeout,
};

use crate::{
    qmp::{MOST_BYTES, QmpError, SOCKET},
    socket::connect,
};

/// Some answers wait for another host.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// An open conversation. QEMU has one at a time: whoever else asks waits until this is dropped.
pub(crate) struct Control(BufReader<UnixStream>);

/// What QEMU says: one of these at most.
#[derive(Default, Deserialize)]
struct Said {
    #[serde(rename = "return")]
    answer: Option<Value>,
    error: Option<Refusal>,
    event: Option<String>,
}

#[derive(Deserialize)]
struct Refusal {
    desc: String,
}

impl Control {
    /// Talks to the machine of a folder.
    pub(crate) async fn open(dir: &Path) -> Result<Self, QmpError> {
        let connected = timeout(ANSWER_WITHIN, connect(dir, SOCKET)).await;
        let mut control = Self(BufReader::new(connected.map_err(|_| QmpError::Silent)??));
        control.ask("qmp_capabilities", json!({})).await?;
        Ok(control)
    }

    /// What the machine is doing, by QEMU's name for it.
    pub(crate) async fn state(&mut self) -> Result<String, QmpError> {
        let said = self.ask("query-status", json!({})).await?;
        Ok(said.get("status").and_then(Value::as_str).unwrap_or_default().to_owned())
    }

    /// Gives a command, and returns its answer.
    pub(crate) async fn ask(&mut self, command: &str, arguments: Value) -> Result<Value, QmpError> {
        self.say(command, arguments, &[]).await
    }

    /// Hands over a socket, which QEMU knows by this name until a command takes it.
    pub(crate) async fn give(&mut self, name: &str, socket: OwnedFd) -> Result<(), QmpError> {
        self.say("getfd", json!({ "fdname": name }), &[socket.as_raw_fd()]).await.map(drop)
    }

    async fn say(&mut self, command: &str, arguments: Value, sockets: &[i32]) -> Result<Value, QmpError> {
        let text = json!({ "execute": command, "arguments": arguments }).to_string();
        let conversation = async {
            let (mut rest, mut sockets) = (text.as_bytes(), sockets);
            while !rest.is_empty() {
                self.0.get_ref().writable().await?;
                match self.0.get_ref().send_with_fd(rest, sockets) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    sent => {
                        rest = rest.get(sent?..).unwrap_or_default();
                        sockets = &[];
                    }
                }
            }
            loop {
                match self.hear().await? {
                    Said { error: Some(error), .. } => return Err(QmpError::Refused(error.desc)),
                    Said { answer: Some(answer), .. } => return Ok(answer),
                    _ => {}
                }
            }
        };
        timeout(ANSWER_WITHIN, conversation).await.map_err(|_| QmpError::Silent)?
    }

    /// Whether QEMU tells of an event within some time. If not, the conversation is over: a line may be half read.
    pub(crate) async fn tells(&mut self, event: &str, within: Duration) -> Result<bool, QmpError> {
        let told = async {
            while self.hear().await?.event.as_deref() != Some(event) {}
            Ok(true)
        };
        timeout(within, told).await.unwrap_or(Ok(false))
    }

    async fn hear(&mut self) -> Result<Said, QmpError> {
        let mut line = String::new();
        // One that a guest has taken over may say anything.
        if (&mut self.0).take(MOST_BYTES).read_line(&mut line).await? == 0 {
            return Err(QmpError::Io(ErrorKind::UnexpectedEof.into()));
        }
        Ok(serde_json::from_str(&line).unwrap_or_default())
    }
}

/// Whether a machine stands still of which everything was sent.
pub(crate) async fn has_left(dir: &Path) -> bool {
    let state = async { Control::open(dir).await?.state().await };
    matches!(state.await, Ok(state) if state == "postmigrate")
}
