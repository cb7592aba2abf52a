//! Carries a guest's outgoing TCP connections. Both halves are the kernel's, so segments stay large all the way.
//!
//! The rules hold back a connection's first packet and hand over a copy. The relay connects to the destination, and only then
//! sends the packet again, which the rules now lead to its listener. So a guest's `connect` fails where the host's does.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use rustix::net::sockopt;
use sublet_base::copy::copy_both_ways;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

use super::packet::{Packet, USUAL_TTL, Wire};
use crate::{router_sockets::field, tap::REFUSED_TTL};

/// For each of the two handshakes. A guest that is still waiting repeats its packet, which begins another attempt.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(30);
/// After the listener has failed, which it does when the host is out of descriptors or memory.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// The two ends of a connection as the guest sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Ends {
    guest: SocketAddr,
    remote: SocketAddr,
}

/// Connections that are being made. Those whose destination has answered have a place for the guest's half.
type Pending = HashMap<Ends, Option<oneshot::Sender<TcpStream>>>;

#[derive(Debug)]
pub(super) struct Relay {
    wire: Arc<Wire>,
    /// One for each connection, pending or not.
    slots: Arc<Semaphore>,
    pending: Mutex<Pending>,
}

impl Relay {
    pub(super) fn new(wire: Arc<Wire>, connections: usize) -> Self {
        Self { wire, slots: Arc::new(Semaphore::new(connections)), pending: Mutex::default() }
    }

    /// Begins the connection whose first packet this is, unless it has begun.
    pub(super) fn connect(self: &Arc<Self>, mut first: Packet) {
        let Some(ends) = ends_of(&mut first) else { return };
        let mut pending = self.pending();
        let Entry::Vacant(entry) = pending.entry(ends) else { return };
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            return self.wire.send_to_namespace(&first, REFUSED_TTL);
        };
        entry.insert(None);
        let relay = Arc::clone(self);
        tokio::spawn(async move {
            let halves = relay.shake_hands(ends, &first).await;
            relay.pending().remove(&ends);
            if let Some(halves) = halves {
                carry(halves).await;
            }
            drop(slot);
        });
    }

    async fn shake_hands(&self, ends: Ends, first: &Packet) -> Option<[TcpStream; 2]> {
        let Ok(remote) = timeout(HANDSHAKE_WITHIN, TcpStream::connect(ends.remote)).await.ok()? else {
            self.wire.send_to_namespace(first, REFUSED_TTL);
            return None;
        };
        let (place, guest) = oneshot::channel();
        self.pending().insert(ends, Some(place));
        self.wire.send_to_namespace(first, USUAL_TTL);
        Some([timeout(HANDSHAKE_WITHIN, guest).await.ok()?.ok()?, remote])
    }

    /// Gives the guest's half of each connection to the task that has the other.
    pub(super) async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((stream, guest)) = listener.accept().await else {
                sleep(ACCEPT_AGAIN_AFTER).await;
                continue;
            };
            let remote = destination(&stream, guest).ok();
            match remote.and_then(|remote| take_place(&mut self.pending(), Ends { guest, remote })) {
                Some(place) => drop(place.send(stream)),
                None => reset(&stream),
            }
        }
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Address translation changes the guest's port if it uses one for two destinations. Nothing was sent yet, so any connection to
/// the same destination is as good.
fn take_place<T>(pending: &mut HashMap<Ends, Option<T>>, ends: Ends) -> Option<T> {
    pending.get_mut(&ends).and_then(Option::take).or_else(|| {
        pending
            .iter_mut()
            .filter(|(other, _)| other.remote == ends.remote)
            .find_map(|(_, place)| place.take())
    })
}

/// Where the guest believes that it has connected.
fn destination(stream: &TcpStream, guest: SocketAddr) -> io::Result<SocketAddr> {
    if guest.is_ipv4() {
        return Ok(sockopt::ip_original_dst(stream)?.into());
    }
    let original = sockopt::ipv6_original_dst(stream)?;
    Ok((*original.ip(), original.port()).into())
}

/// Reads the ends of a first packet, and cuts off its data, which the guest sends again.
fn ends_of(first: &mut Packet) -> Option<Ends> {
    let port = |at| field(&first.body, at).map(u16::from_be_bytes);
    let ends = Ends { guest: (first.source, port(0)?).into(), remote: (first.destination, port(2)?).into() };
    let header = usize::from(first.body.get(12)? >> 4) * 4;
    first.body.truncate(header);
    // The rules have refused these already. From here, they would lead to the host itself.
    let is_host = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    (header >= 20 && !is_host(first.destination.to_canonical())).then_some(ends)
}

async fn carry([mut guest, mut remote]: [TcpStream; 2]) {
    for half in [&guest, &remote] {
        // Each end has chosen already how to fill its packets. And one that vanishes must not keep its slot for ever.
        let _ = half.set_nodelay(true);
        let _ = sockopt::set_socket_keepalive(half, true);
    }
    if copy_both_ways(&mut guest, &mut remote).await.is_err() {
        reset(&guest);
        reset(&remote);
    }
}

/// Makes closing a failure for the other end, which must not take what it has for all.
fn reset(stream: &TcpStream) {
    let _ = sockopt::set_socket_linger(stream, Some(Duration::ZERO));
}

#[cfg(test)]
mod tests {
    use super::{super::packet::TCP, *};

    fn ends(guest_port: u16, remote: &str) -> Ends {
        Ends { guest: ([10, 0, 2, 15], guest_port).into(), remote: remote.parse().unwrap() }
    }

    #[test]
    fn a_connection_is_only_ever_joined_to_its_own_destination() {
        let mut pending = HashMap::from([
            (ends(1, "203.0.113.1:80"), Some('a')),
            (ends(2, "203.0.113.1:80"), Some('b')),
            (ends(3, "203.0.113.1:80"), None),
            (ends(4, "203.0.113.1:81"), Some('c')),
        ]);
        let mut take = |port| take_place(&mut pending, ends(port, "203.0.113.1:80"));
        assert_eq!([take(2), take(4), take(3)], [Some('b'), Some('a'), None]);
    }

    #[test]
    fn no_packet_makes_the_relay_connect_to_the_loopback() {
        let read = |destination: &str| {
            let mut body = vec![0, 1, 0, 80, 0, 0, 0, 0, 0, 0, 0, 0, 5 << 4];
            body.resize(30, 0);
            let (source, destination) = ([10, 0, 2, 15].into(), destination.parse().unwrap());
            let mut first = Packet { source, destination, protocol: TCP, body };
            ends_of(&mut first).map(|ends| (ends, first.body.len()))
        };
        assert_eq!(read("203.0.113.1"), Some((ends(1, "203.0.113.1:80"), 20)));
        for host in ["127.0.0.2", "0.0.0.0", "::1", "::", "::ffff:127.0.0.1"] {
            assert_eq!(read(host), None, "{host}");
        }
    }
}
