//! The way to a machine's ports.
//!
//! The node connects to the address that it has assigned, if it has a route there. Otherwise the server proxies the
//! connection, through a program in the machine that connects to its own port.

use std::{
    net::{Ipv4Addr, SocketAddr},
    pin::pin,
    time::Duration,
};

use reqwest::Method;
use serde_json::json;
use sublet_adapter::{
    AdapterError, Connection,
    support::{connect, ssh_greeting},
};
use sublet_market::limits::SSH_PORT;
use tokio::{
    io::{AsyncReadExt as _, duplex},
    time::{sleep, timeout},
};

use crate::{
    adapter::Incus,
    client::Failure,
    machine::Entry,
    socket::{self, ON_ITS_WAY, Waiting},
};

/// What the smallest Linux has, or else what Debian has.
const CONNECT: &str = "command -v nc >/dev/null && exec nc 127.0.0.1 $0; exec bash -c \
                       'exec 3<>/dev/tcp/127.0.0.1/$0 && { cat <&3 & cat >&3; kill $!; }' $0";
/// How long the server may take to open the way.
const OPENS_WITHIN: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);
const CHECK_ADDRESS_EVERY: Duration = Duration::from_secs(3);

impl Incus {
    /// The address at which the node reaches a machine without the server's help.
    async fn direct_address(&self, entry: &Entry) -> Result<Option<Ipv4Addr>, AdapterError> {
        Ok(if self.kind_of_server().await?.is_proxied { None } else { entry.address() })
    }

    /// Connects to a port of a machine.
    pub(crate) async fn reach(&self, entry: &Entry, port: u16) -> Result<Connection, AdapterError> {
        if !entry.runs() {
            let problem = format!("the machine {} does not run", entry.name);
            return Err(AdapterError::retryable(problem, "try again when it has started"));
        }
        let Some(address) = self.direct_address(entry).await? else {
            let late = |_| AdapterError::retryable("the server opens no way to the machine", "try again");
            return Ok(timeout(OPENS_WITHIN, self.through_server(entry, port)).await.map_err(late)??);
        };
        connect(entry.lease().unwrap_or_default(), port, (address, port)).await
    }

    /// Waits until the machine's ssh server greets (`true`), or the machine is assigned another address (`false`). Waits for
    /// ever: the caller has the clock.
    pub(crate) async fn greets_at_its_address(&self, entry: &Entry) -> Result<bool, AdapterError> {
        let mut greeting = pin!(self.greeting(entry));
        loop {
            let greeted = timeout(CHECK_ADDRESS_EVERY, &mut greeting).await;
            // Also after a greeting: through the server it arrives even when the machine has no network.
            if self.assign_substitute(entry).await? {
                return Ok(false);
            }
            if let Ok(greeted) = greeted {
                return greeted.map(|()| true);
            }
        }
    }

    async fn greeting(&self, entry: &Entry) -> Result<(), AdapterError> {
        if let Some(address) = self.direct_address(entry).await? {
            ssh_greeting(SocketAddr::new(address.into(), SSH_PORT)).await;
            return Ok(());
        }
        loop {
            let mut said = [0; 4];
            if let Ok(mut stream) = self.reach(entry, SSH_PORT).await
                && matches!(timeout(OPENS_WITHIN, stream.read_exact(&mut said)).await, Ok(Ok(_)))
                && &said == b"SSH-"
            {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
    }

    async fn through_server(&self, entry: &Entry, port: u16) -> Result<Connection, Failure> {
        let path = format!("/1.0/instances/{}/exec", entry.name);
        let command = ["sh", "-c", CONNECT, &port.to_string()].map(str::to_owned);
        let wish = json!({ "command": command, "wait-for-websocket": true, "interactive": false });
        let (operation, Waiting { metadata }) = self.client.begin(Method::POST, &path, wish).await?;
        let fds = metadata.fds;
        // Nothing is sent there, and the server waits for it.
        let control = self.client.websocket(&operation, &fds.control).await?;
        let input = self.client.websocket(&operation, &fds.first).await?;
        let output = self.client.websocket(&operation, fds.second.as_deref().unwrap_or_default()).await?;
        let errors = self.client.websocket(&operation, fds.third.as_deref().unwrap_or_default()).await?;
        let (ours, theirs) = duplex(ON_ITS_WAY);
        tokio::spawn(async move {
            socket::carry(input, Some(output), theirs).await;
            drop((control, errors));
        });
        Ok(Box::new(ours))
    }
}
