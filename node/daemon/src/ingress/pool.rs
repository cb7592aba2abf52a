//! Idle connections to machines, kept for their next request. A new one costs a process at a QEMU host, and a round trip at a
//! gateway.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use hyper::{body::Incoming, client::conn::http1::SendRequest};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// Shorter than web servers keep a connection, so that no request crosses its close. An idle one also takes a visitor's place.
const IDLE_LIMIT: Duration = Duration::from_secs(1);

/// A lease and a port. Not a host name, which may lead elsewhere by the next request.
pub(super) type Destination = (B256, u16);

/// Since when it is idle, and the connection.
type Idle = (Instant, SendRequest<Incoming>);

/// The newest connection to a destination is the last of its list. While there is any list, a task sweeps them.
#[derive(Default)]
pub(super) struct Pool(Mutex<HashMap<Destination, Vec<Idle>>>);

fn is_usable((since, sender): &Idle) -> bool {
    since.elapsed() < IDLE_LIMIT && sender.is_ready()
}

impl Pool {
    pub(super) fn take(&self, destination: Destination) -> Option<SendRequest<Incoming>> {
        let mut all = self.0.lock();
        let idle = all.get_mut(&destination)?;
        std::iter::from_fn(|| idle.pop()).find(is_usable).map(|(_, sender)| sender)
    }

    pub(super) fn put(self: &Arc<Self>, destination: Destination, sender: SendRequest<Incoming>) {
        let mut all = self.0.lock();
        if all.is_empty() {
            tokio::spawn(Arc::clone(self).sweep());
        }
        all.entry(destination).or_default().push((Instant::now(), sender));
    }

    async fn sweep(self: Arc<Self>) {
        loop {
            sleep(IDLE_LIMIT).await;
            let mut all = self.0.lock();
            all.retain(|_, idle| {
                idle.retain(is_usable);
                !idle.is_empty()
            });
            if all.is_empty() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};

    use super::*;

    /// Puts a new connection into the pool, and returns the machine's end.
    async fn idle(pool: &Arc<Pool>, destination: Destination) -> DuplexStream {
        let (ours, machine) = duplex(64);
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(ours)).await.unwrap();
        tokio::spawn(connection);
        sender.ready().await.unwrap();
        pool.put(destination, sender);
        machine
    }

    #[tokio::test]
    async fn a_connection_serves_only_its_destination_and_is_closed_when_nobody_needs_it() {
        let (pool, web) = (Arc::<Pool>::default(), (B256::ZERO, 80));
        let _used = idle(&pool, web).await;
        assert!(pool.take((B256::ZERO, 81)).is_none() && pool.take((B256::repeat_byte(1), 80)).is_none());
        assert!(pool.take(web).is_some() && pool.take(web).is_none());
        assert_eq!(idle(&pool, web).await.read(&mut [0]).await.unwrap(), 0);
        assert!(pool.take(web).is_none());
    }
}
