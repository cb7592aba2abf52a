//! A node's session with the fake agent for sandboxes.

use std::{io, sync::Arc, time::Duration};

use alloy::primitives::B256;
use parking_lot::Mutex;
use serde_json::json;
use sublet_base::multiplex::{self, Stream};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::machines::Machines;

/// Begins its command.
pub(super) const LOGIN: &str = "call sandboxes 'attach'";

/// Serves one session, until the machine boots again. A machine that hangs answers late.
pub(super) async fn serve(
    carrier: impl AsyncRead + AsyncWrite + Unpin,
    all: Arc<Mutex<Machines>>,
    key: (u8, B256),
) {
    let boot = || all.lock().all.get(&key).and_then(|it| Some(it.disk.as_ref()?.boots));
    let first = boot();
    let until_boot = async {
        while boot() == first {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let machines = Arc::clone(&all);
    tokio::select! {
        biased;
        () = until_boot => {}
        () = multiplex::serve(carrier, 1_000, 1 << 20, move |stream| answer(stream, machines, key)) => {}
    }
}

async fn answer(mut stream: Stream, all: Arc<Mutex<Machines>>, key: (u8, B256)) -> io::Result<()> {
    let mut head = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut head).await?;
    let order = serde_json::from_slice(&head)?;
    let obey = || {
        let mut all = all.lock();
        let disk = all.all.get_mut(&key).filter(|it| it.answers())?.disk.as_mut()?;
        Some(disk.sandboxes.obey(&order, disk.boots))
    };
    let (status, body) = loop {
        match obey() {
            Some(answer) => break answer,
            None => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    };
    for piece in [json!({ "status": status }).to_string(), body.to_string(), String::new()] {
        stream.write_u32(piece.len().try_into().map_err(io::Error::other)?).await?;
        stream.write_all(piece.as_bytes()).await?;
    }
    stream.shutdown().await
}
