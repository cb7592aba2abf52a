//! UDP ports of a machine at ports of this host: each visitor has a connection of its own, by which the machine tells them
//! apart.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc};

use alloy_primitives::B256;
use sublet_adapter::{Datagrams, MAX_DATAGRAM_BYTES, write_datagram};
use sublet_api::client::ApiClient;
use tokio::{
    io::split,
    net::UdpSocket,
    sync::mpsc,
    time::{Instant, sleep},
};

use super::forward_limits::{ACCEPT_PAUSE, MOST_FORWARDED};
use crate::output::note;

/// Datagrams of one visitor that wait for the way to the machine; what comes beside them is lost.
const WAITING: usize = 64;

struct Visitor {
    to_machine: mpsc::Sender<Vec<u8>>,
    heard: Instant,
}

/// Lets whoever sends to `socket` talk to a UDP port of the machine.
pub(crate) async fn serve(client: ApiClient, lease: B256, port: u16, socket: UdpSocket) {
    let socket = Arc::new(socket);
    let mut visitors: HashMap<SocketAddr, Visitor> = HashMap::new();
    let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        let Ok((length, who)) = socket.recv_from(&mut datagram).await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        visitors.retain(|_, visitor| !visitor.to_machine.is_closed());
        if visitors.len() >= MOST_FORWARDED && !visitors.contains_key(&who) {
            let silent = visitors.iter().min_by_key(|(_, visitor)| visitor.heard).map(|(who, _)| *who);
            if let Some(silent) = silent {
                visitors.remove(&silent);
            }
        }
        let visitor = visitors.entry(who).or_insert_with(|| {
            let (to_machine, from_visitor) = mpsc::channel(WAITING);
            let (client, socket) = (client.clone(), Arc::clone(&socket));
            tokio::spawn(async move {
                if let Err(error) = visit(&client, lease, port, &socket, who, from_visitor).await {
                    note!("UDP port {port}: {error:#}");
                    // Until then, what this visitor sends is lost, and nothing is said of it.
                    sleep(ACCEPT_PAUSE).await;
                }
            });
            Visitor { to_machine, heard: Instant::now() }
        });
        visitor.heard = Instant::now();
        let _ = visitor.to_machine.try_send(datagram.get(..length).unwrap_or_default().to_vec());
    }
}

/// Until the machine's side has ended the connection, or the visitor has made room for another.
async fn visit(
    client: &ApiClient,
    lease: B256,
    port: u16,
    socket: &UdpSocket,
    who: SocketAddr,
    mut from_visitor: mpsc::Receiver<Vec<u8>>,
) -> anyhow::Result<()> {
    let (from, mut to) = split(client.connect_to(lease, format!("udp/{port}")).await?);
    let mut from = Datagrams::new(from);
    let there = async {
        while let Some(datagram) = from_visitor.recv().await {
            write_datagram(&mut to, &datagram).await?;
        }
        io::Result::Ok(())
    };
    let back = async {
        while let Some(datagram) = from.next().await? {
            // Who has left hears nothing.
            let _ = socket.send_to(datagram, who).await;
        }
        io::Result::Ok(())
    };
    // How a connection ends is no news: the next datagram opens another.
    tokio::select! {
        _ = there => {}
        _ = back => {}
    }
    Ok(())
}
