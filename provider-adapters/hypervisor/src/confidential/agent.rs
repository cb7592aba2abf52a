//! When a confidential machine is up: its agent answers. An ssh server follows only once the disk is unlocked.

use std::{io, time::Duration};

use alloy_primitives::B256;
use sublet_attestation::agent::{Answer, MAX_MESSAGE_BYTES, PORT, Request};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::{sleep, timeout},
};

use crate::{reach::Way, shared::Shared};

/// A connection that was made before the guest had its network may never be answered.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);
/// Each attempt starts a process that enters the machine's namespace.
const PAUSE: Duration = Duration::from_millis(500);

impl Shared {
    /// Returns once the agent of a machine answers. Waits for ever: the caller has the clock.
    pub(crate) async fn agent_answers(&self, lease: B256) {
        let ask =
            || async { status(self.connect(lease, Way::Tcp, PORT).await.map_err(io::Error::other)?).await };
        while !matches!(timeout(ANSWERS_WITHIN, ask()).await, Ok(Ok(_))) {
            sleep(PAUSE).await;
        }
    }
}

/// Asks an agent for its status.
pub(super) async fn status(mut agent: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<Answer> {
    let request = serde_json::to_vec(&Request::Status)?;
    let length = u32::try_from(request.len()).map_err(io::Error::other)?;
    agent.write_all(&[&length.to_be_bytes(), request.as_slice()].concat()).await?;
    let length = agent.read_u32().await?;
    if length > MAX_MESSAGE_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut answer = vec![0; length as usize];
    agent.read_exact(&mut answer).await?;
    Ok(serde_json::from_slice(&answer)?)
}
