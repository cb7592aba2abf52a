//! The relays at which a node behind a router is found: two, of different networks if there are, replaced when one
//! goes. Pure bookkeeping over an injected clock.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId, core::transport::ListenerId};

use crate::address;

/// Reservations that are kept: one relay may go at any time.
const RESERVATIONS: usize = 2;

/// A relay that has not given a reservation by then is given up.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// Pause after a relay refused or went; it doubles with each time in a row.
const FIRST_PAUSE: Duration = Duration::from_secs(5);

/// Longest pause.
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// Relays known and used.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    /// Connected peers that serve, and where we reached them. Bounded by the limit of connections.
    known: HashMap<PeerId, Multiaddr>,
    /// Those that refused or went away, as long as that counts.
    failures: HashMap<PeerId, Failure>,
    reservations: Vec<Reservation>,
}

#[derive(Debug, Clone, Copy)]
struct Failure {
    count: u32,
    until: Instant,
}

#[derive(Debug)]
struct Reservation {
    relay: PeerId,
    network: u64,
    listener: ListenerId,
    asked: Instant,
    is_held: bool,
}

impl Relays {
    /// A peer that we reached at `address` offers reservations, or does not any more.
    pub(crate) fn offers(&mut self, peer: PeerId, address: Option<Multiaddr>) {
        match address {
            Some(address) => self.known.insert(peer, address),
            None => self.known.remove(&peer),
        };
    }

    /// The next relay to ask for a reservation, if there are too few.
    pub(crate) fn next(&mut self, now: Instant) -> Option<(PeerId, Multiaddr)> {
        if self.reservations.len() >= RESERVATIONS {
            return None;
        }
        self.failures.retain(|_, failure| failure.until + MAX_PAUSE > now);
        let pauses = |peer: &PeerId| self.failures.get(peer).is_some_and(|failure| failure.until > now);
        let is_used = |peer: &PeerId| self.reservations.iter().any(|one| one.relay == *peer);
        let cost = |(peer, address): &(&PeerId, &Multiaddr)| {
            let network = address::network(address);
            let is_near = self.reservations.iter().any(|one| one.network == network);
            (is_near, self.failures.get(peer).map_or(0, |failure| failure.count))
        };
        let free = self.known.iter().filter(|(peer, _)| !is_used(peer) && !pauses(peer));
        free.min_by_key(cost).map(|(peer, address)| (*peer, address.clone()))
    }

    /// A reservation was asked for.
    pub(crate) fn asked(&mut self, relay: PeerId, at: &Multiaddr, listener: ListenerId, now: Instant) {
        let network = address::network(at);
        self.reservations.push(Reservation { relay, network, listener, asked: now, is_held: false });
    }

    /// A relay has given a reservation.
    pub(crate) fn granted(&mut self, relay: &PeerId) {
        self.failures.remove(relay);
        self.reservations.iter_mut().filter(|one| one.relay == *relay).for_each(|one| one.is_held = true);
    }

    /// A listener has closed: the reservation there is gone. Nothing if it was none of a relay.
    pub(crate) fn closed(&mut self, listener: ListenerId, now: Instant) -> Option<PeerId> {
        let index = self.reservations.iter().position(|one| one.listener == listener)?;
        let relay = self.reservations.swap_remove(index).relay;
        self.failed(relay, now);
        Some(relay)
    }

    /// A relay could not even be asked.
    pub(crate) fn failed(&mut self, relay: PeerId, now: Instant) {
        let count = self.failures.get(&relay).map_or(0, |failure| failure.count);
        let until = now + FIRST_PAUSE.saturating_mul(1 << count.min(10)).min(MAX_PAUSE);
        self.failures.insert(relay, Failure { count: count + 1, until });
    }

    /// The listeners at relays that were asked and gave no answer; all, if no reservation `is_wanted` any more.
    pub(crate) fn spare(&self, is_wanted: bool, now: Instant) -> Vec<ListenerId> {
        let silent = |one: &Reservation| !one.is_held && one.asked + ANSWER_LIMIT <= now;
        self.reservations.iter().filter(|one| !is_wanted || silent(one)).map(|one| one.listener).collect()
    }

    /// Relays at which we are found.
    pub(crate) fn held(&self) -> Vec<PeerId> {
        self.reservations.iter().filter(|one| one.is_held).map(|one| one.relay).collect()
    }

    /// Connected peers that offer reservations.
    pub(crate) fn count(&self) -> usize {
        self.known.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relay(relays: &mut Relays, address: &str) -> PeerId {
        let peer = PeerId::random();
        relays.offers(peer, Some(address.parse().unwrap()));
        peer
    }

    fn take(relays: &mut Relays, now: Instant) -> Option<(PeerId, ListenerId)> {
        let (peer, address) = relays.next(now)?;
        let listener = ListenerId::next();
        relays.asked(peer, &address, listener, now);
        Some((peer, listener))
    }

    #[test]
    fn two_places_in_two_networks_are_kept_and_replaced() {
        let (mut relays, now) = (Relays::default(), Instant::now());
        let near = [relay(&mut relays, "/ip4/192.0.2.1/tcp/1"), relay(&mut relays, "/ip4/192.0.2.2/tcp/1")];
        let far = relay(&mut relays, "/ip4/198.51.100.1/tcp/1");
        let taken = [take(&mut relays, now).unwrap(), take(&mut relays, now).unwrap()];
        assert!(taken.iter().any(|(peer, _)| *peer == far), "not two of one network while there is another");
        assert!(take(&mut relays, now).is_none(), "two are enough");
        taken.iter().for_each(|(peer, _)| relays.granted(peer));
        assert_eq!(relays.held().len(), 2);

        relays.offers(far, None);
        let (gone, listener) = *taken.iter().find(|(peer, _)| *peer == far).unwrap();
        assert_eq!(relays.closed(listener, now), Some(gone));
        let (next, _) = take(&mut relays, now).unwrap();
        assert!(near.contains(&next));
        assert_eq!(relays.closed(ListenerId::next(), now), None, "an ordinary listener");
    }

    #[test]
    fn a_relay_that_refuses_or_keeps_silent_is_asked_again_later() {
        let (mut relays, now) = (Relays::default(), Instant::now());
        relay(&mut relays, "/ip4/192.0.2.1/tcp/1");
        let (_, listener) = take(&mut relays, now).unwrap();
        assert!(relays.spare(true, now).is_empty());
        assert_eq!(relays.spare(true, now + ANSWER_LIMIT), [listener]);
        relays.closed(listener, now);
        assert!(take(&mut relays, now).is_none());
        let (relay, listener) = take(&mut relays, now + FIRST_PAUSE).unwrap();
        relays.granted(&relay);
        assert!(relays.spare(true, now + 2 * ANSWER_LIMIT).is_empty());
        assert_eq!(relays.spare(false, now), [listener], "who is reached needs none");
    }
}
