//! Sealed packets between the machines of one private network: this node hands them on and cannot read them.
//!
//! WireGuard's messages say by a number whose session they belong to, which the receiver has chosen at random (its white
//! paper, 5.4). Who a number belongs to is seen when it is first named. Only a handshake's first message names no receiver:
//! every other machine gets it, and drops it unless it is the one that is meant.

use std::{
    collections::{HashMap, VecDeque},
    io::{self, ErrorKind},
    net::Ipv4Addr,
    time::Duration,
};

use parking_lot::Mutex;
use sublet_adapter::{Datagrams, write_datagram};
use tokio::{
    io::{AsyncRead, AsyncWrite, split},
    sync::mpsc,
    time::timeout,
};

/// Packets that wait for a machine; what comes beside them is lost, as on every network.
const WAITING: usize = 256;
/// Sessions of one machine whose numbers are remembered: three with each of 64 others, and some that came to nothing.
const MAX_SESSIONS: usize = 256;
/// How often machines tell each other that they are there, seconds.
pub(super) const KEEPALIVE: u16 = 20;
/// How long a machine that has somebody to tell may be silent before it is set up anew.
const SILENCE: Duration = Duration::from_secs(50);

/// A port for each address that has had a machine.
#[derive(Default)]
pub(super) struct Switch(Mutex<State>);

#[derive(Default)]
struct State {
    ports: HashMap<Ipv4Addr, Port>,
    /// Whose session has which number.
    sessions: HashMap<u32, Ipv4Addr>,
}

#[derive(Default)]
struct Port {
    /// Of the newest connection to its machine; closed when that has ended.
    inbox: Option<mpsc::Sender<Vec<u8>>>,
    /// The numbers of its sessions, the oldest first. They outlast a connection: a machine that has moved goes on with them.
    sessions: VecDeque<u32>,
    is_heard: bool,
}

impl Port {
    fn is_connected(&self) -> bool {
        self.inbox.as_ref().is_some_and(|inbox| !inbox.is_closed())
    }
}

impl State {
    /// Takes the place of an earlier connection to the machine at `address`.
    fn connect(&mut self, address: Ipv4Addr) -> mpsc::Receiver<Vec<u8>> {
        let (inbox, messages) = mpsc::channel(WAITING);
        let port = self.ports.entry(address).or_default();
        (port.inbox, port.is_heard) = (Some(inbox), false);
        messages
    }

    /// A machine has named a session of its own. Nobody takes a number that is another's.
    fn learn(&mut self, of: Ipv4Addr, session: Option<u32>) {
        let Some(session) = session else { return };
        let Some(port) = self.ports.get_mut(&of) else { return };
        if self.sessions.contains_key(&session) {
            return;
        }
        self.sessions.insert(session, of);
        port.sessions.push_back(session);
        if port.sessions.len() > MAX_SESSIONS
            && let Some(oldest) = port.sessions.pop_front()
        {
            self.sessions.remove(&oldest);
        }
    }

    fn hand_on(&mut self, from: Ipv4Addr, message: &[u8]) {
        let number = |at: usize| message.get(at..)?.first_chunk().map(|bytes| u32::from_le_bytes(*bytes));
        let receiver = match message.first() {
            Some(1) => {
                self.learn(from, number(4));
                None
            }
            Some(2) => {
                self.learn(from, number(4));
                Some(number(8))
            }
            Some(3 | 4) => Some(number(4)),
            _ => return,
        };
        if let Some(port) = self.ports.get_mut(&from) {
            port.is_heard = true;
        }
        let to = receiver.map(|session| session.and_then(|session| self.sessions.get(&session)));
        for (address, port) in &self.ports {
            if *address != from
                && to.is_none_or(|to| to == Some(address))
                && let Some(inbox) = &port.inbox
            {
                let _ = inbox.try_send(message.to_vec());
            }
        }
    }
}

impl Switch {
    /// Whether a machine is connected, and has spoken if there is anybody to speak to.
    pub(super) fn hears(&self, address: Ipv4Addr, is_alone: bool) -> bool {
        self.0
            .lock()
            .ports
            .get(&address)
            .is_some_and(|port| port.is_connected() && (port.is_heard || is_alone))
    }

    /// Carries messages between the machine at `address` and the others, over `stream`, which leads to its WireGuard.
    ///
    /// # Errors
    /// Always at the end: the stream is broken, or the machine is silent although it knows others.
    pub(super) async fn carry(
        &self,
        address: Ipv4Addr,
        stream: impl AsyncRead + AsyncWrite,
        knows_others: impl Fn() -> bool,
    ) -> io::Result<()> {
        let (from, mut to) = split(stream);
        let mut from = Datagrams::new(from);
        let mut messages = self.0.lock().connect(address);
        let heard = async {
            loop {
                match timeout(SILENCE, from.next()).await {
                    Ok(message) => {
                        let message = message?.ok_or(ErrorKind::UnexpectedEof)?;
                        self.0.lock().hand_on(address, message);
                    }
                    Err(silent) if knows_others() => return Err(silent.into()),
                    Err(_) => {}
                }
            }
        };
        let sent = async {
            while let Some(message) = messages.recv().await {
                write_datagram(&mut to, &message).await?;
            }
            io::Result::Ok(())
        };
        tokio::select! {
            ended = heard => ended,
            ended = sent => ended,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::DuplexStream;

    use super::*;

    /// A machine that is connected to the switch, with the last number of its address.
    async fn machine(switch: &Arc<Switch>, host: u8) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        let (carrier, address) = (Arc::clone(switch), Ipv4Addr::new(10, 77, 1, host));
        tokio::spawn(async move { carrier.carry(address, theirs, || true).await });
        while !switch.hears(address, true) {
            tokio::task::yield_now().await;
        }
        ours
    }

    async fn hear(machine: &mut DuplexStream) -> Option<Vec<u8>> {
        let mut from = Datagrams::new(machine);
        let next = timeout(Duration::from_millis(200), from.next()).await.ok()?;
        next.unwrap().map(<[u8]>::to_vec)
    }

    /// A message of WireGuard, as far as the switch looks.
    fn message(kind: u8, numbers: &[u32]) -> Vec<u8> {
        let numbers = numbers.iter().flat_map(|number| number.to_le_bytes());
        [kind, 0, 0, 0].into_iter().chain(numbers).chain([7; 16]).collect()
    }

    #[tokio::test]
    async fn a_message_reaches_the_one_whose_session_it_names_and_nobody_else() {
        let switch = Arc::new(Switch::default());
        let mut one = machine(&switch, 2).await;
        let mut two = machine(&switch, 3).await;
        let mut three = machine(&switch, 4).await;
        let hello = message(1, &[100]);
        write_datagram(&mut one, &hello).await.unwrap();
        assert_eq!((hear(&mut two).await, hear(&mut three).await), (Some(hello.clone()), Some(hello)));
        let answer = message(2, &[200, 100]);
        write_datagram(&mut two, &answer).await.unwrap();
        assert_eq!((hear(&mut one).await, hear(&mut three).await), (Some(answer), None));
        // The third claims a number that is the second's.
        write_datagram(&mut three, &message(1, &[200])).await.unwrap();
        assert!(hear(&mut one).await.is_some() && hear(&mut two).await.is_some());
        for (kind, session, arrives) in [(4, 200, true), (3, 200, true), (4, 300, false), (9, 200, false)] {
            write_datagram(&mut one, &message(kind, &[session])).await.unwrap();
            assert_eq!((hear(&mut two).await.is_some(), hear(&mut three).await), (arrives, None), "{kind}");
        }
        drop(two);
        while switch.hears(Ipv4Addr::new(10, 77, 1, 3), false) {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_machine_that_has_moved_keeps_its_sessions_when_its_old_connection_ends() {
        let switch = Arc::new(Switch::default());
        let (mut one, mut old) = (machine(&switch, 2).await, machine(&switch, 3).await);
        write_datagram(&mut old, &message(1, &[200])).await.unwrap();
        assert!(hear(&mut one).await.is_some());
        let mut new = machine(&switch, 3).await;
        assert!(Datagrams::new(&mut old).next().await.unwrap().is_none(), "the old connection is closed");
        write_datagram(&mut one, &message(4, &[200])).await.unwrap();
        assert_eq!(hear(&mut new).await, Some(message(4, &[200])));
    }
}
