//! Lets the system's ssh client reach a machine of this node's own backend.

use std::{
    convert::Infallible,
    io,
    net::{Ipv4Addr, SocketAddr},
};

use alloy_primitives::B256;
use sublet_adapter::backend::Backend;
use sublet_market::limits::SSH_PORT;
use tokio::{io::copy_bidirectional, net::TcpListener, task::JoinSet};

/// Runs `login` with a loopback address that leads to the machine's ssh server meanwhile.
pub(crate) async fn with_address<F: Future>(
    adapter: &dyn Backend,
    machine: B256,
    login: impl FnOnce(SocketAddr) -> F,
) -> io::Result<F::Output> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    tokio::select! {
        output = login(listener.local_addr()?) => Ok(output),
        Err(error) = forward(&listener, adapter, machine) => Err(error),
    }
}

async fn forward(listener: &TcpListener, adapter: &dyn Backend, machine: B256) -> io::Result<Infallible> {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut server = adapter.connect(machine, SSH_PORT).await.map_err(io::Error::other)?;
        // ssh reports a connection that breaks.
        connections.spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}
