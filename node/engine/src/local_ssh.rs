//! Lets an ssh client reach a machine of this node's own backend.

use std::{convert::Infallible, io, net::SocketAddr};

use alloy_primitives::B256;
use futures::{StreamExt as _, stream::BoxStream};
use sublet_adapter::{Connection, backend::Backend};
use sublet_market::limits::SSH_PORT;
use tokio::{io::copy_bidirectional, task::JoinSet};

use crate::ssh_client::SshClient;

/// Runs `login` with a loopback address that leads to the machine's ssh server meanwhile.
pub(crate) async fn with_address<F: Future>(
    ssh: &dyn SshClient,
    adapter: &dyn Backend,
    machine: B256,
    login: impl FnOnce(SocketAddr) -> F,
) -> io::Result<F::Output> {
    let (address, clients) = ssh.listen().await?;
    tokio::select! {
        output = login(address) => Ok(output),
        Err(error) = forward(clients, adapter, machine) => Err(error),
    }
}

async fn forward(
    mut clients: BoxStream<'static, Connection>,
    adapter: &dyn Backend,
    machine: B256,
) -> io::Result<Infallible> {
    let mut connections = JoinSet::new();
    loop {
        let mut client = clients.next().await.ok_or(io::ErrorKind::ConnectionAborted)?;
        let mut server = adapter.connect(machine, SSH_PORT).await.map_err(io::Error::other)?;
        // ssh reports a connection that breaks.
        connections.spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}
