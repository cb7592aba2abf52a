//! Frames, comparisons of books, addresses.

use libp2p::{Multiaddr, PeerId, identity::Keypair};
use sublet_market::{
    reserved::{ReservationId, Sale, SignedSale},
    sla::{Attestation, SignedAttestation},
};
use sublet_p2p::fuzzing;

use super::{after, market};

/// A peer that is the same on every run.
pub(crate) fn met() -> (PeerId, Vec<Multiaddr>) {
    let key = Keypair::ed25519_from_bytes([14; 32]).unwrap_or_else(|error| unreachable!("{error}"));
    (key.public().to_peer_id(), vec![parse("/ip4/192.0.2.7/tcp/4001")])
}

fn parse(text: &str) -> Multiaddr {
    text.parse().unwrap_or_else(|error| unreachable!("{error}"))
}

fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes(), message].concat()
}

/// Even control bytes are requests, odd ones answers; the rest of the byte is how much comes at a time.
pub(crate) fn trade_frames() -> Vec<Vec<u8>> {
    let requests = market::requests().into_iter().map(|message| after(4, &frame(&message)));
    let responses = market::responses().into_iter().map(|message| after(1, &frame(&message)));
    // A length that is not there, and one above the limit.
    let claims = [0xffff_u32, 65_537].map(|length| after(0, &length.to_be_bytes()));
    requests.chain(responses).chain(claims).collect()
}

pub(crate) fn sync_frames() -> Vec<Vec<u8>> {
    let (book, digest) = ([15; 32], [16; 32]);
    let mut frames = Vec::new();
    for (query, reply) in fuzzing::conversation() {
        frames.push(after(2, &frame(&[&[1][..], &book, &query].concat())));
        frames.push(after(3, &frame(&[&[1][..], &reply].concat())));
    }
    for digests in [1, 3, 512] {
        frames.push(after(4, &frame(&[&[2][..], &book, &digest.repeat(digests)].concat())));
    }
    let envelopes: Vec<u8> = market::orders()
        .iter()
        .flat_map(|order| {
            [&u16::try_from(order.len()).unwrap_or_default().to_be_bytes(), &order[..]].concat()
        })
        .collect();
    for message in
        [&[2, 0, 9][..], &envelopes].concat().chunks(usize::MAX).chain([&[3, 0][..], &[3, 1], &[2, 0, 1]])
    {
        frames.push(after(5, &frame(message)));
    }
    frames
}

/// A hash, one that is too short, a credential, none, and a length above the limit.
pub(crate) fn credential_frames() -> Vec<Vec<u8>> {
    let credential = super::identity::credentials().swap_remove(0);
    let long = after(1, &16_385_u32.to_be_bytes());
    vec![
        after(4, &frame(&[17; 32])),
        after(0, &frame(&[17; 31])),
        after(3, &frame(&credential[1..])),
        after(1, &frame(&[])),
        long,
    ]
}

/// A sale of all hours of a token, one of some, and one of hours that it does not have.
pub(crate) fn sales() -> Vec<Vec<u8>> {
    let signed = |(from, until)| {
        let (seller, id) = (market::key().address(), ReservationId { series: 3, from: 0, until: 24 });
        let sale =
            Sale { seller, id, from, until, units: 2, price: 1_000_000, valid_until: 1_900_000_020, salt: 7 };
        SignedSale { sale, signature: market::key().sign_digest(sale.digest(&market::domain())) }.to_bytes()
    };
    [(0, 24), (10, 12), (20, 30)].map(signed).to_vec()
}

/// A lease and a slot, one vote, two, none, one that answered in no time, and a length above the limit.
pub(crate) fn attestation_frames() -> Vec<Vec<u8>> {
    let vote = |up, latency_ms| {
        let attestation = Attestation { lease: [18; 32].into(), slot: 1_900_000_020, up, latency_ms };
        let signature = market::key().sign_digest(attestation.digest(31_337, [19; 20].into()));
        SignedAttestation { attestation, signature }.to_bytes()
    };
    let (up, down, odd) = (vote(true, 80), vote(false, 0), vote(false, 80));
    vec![
        after(4, &frame(&[&[18; 32][..], &1_900_000_020_u64.to_be_bytes()].concat())),
        after(3, &frame(&up)),
        after(3, &frame(&[&up[..], &down].concat())),
        after(1, &frame(&[])),
        after(3, &frame(&odd)),
        after(1, &112_641_u32.to_be_bytes()),
    ]
}

pub(crate) fn queries() -> Vec<Vec<u8>> {
    fuzzing::conversation().into_iter().map(|(query, _)| query).collect()
}

/// A whole comparison, each of its answers alone, and the answers in the wrong order.
pub(crate) fn replies() -> Vec<Vec<u8>> {
    let piece = |reply: &[u8]| {
        let length = u16::try_from(reply.len()).unwrap_or(u16::MAX);
        [&length.to_be_bytes(), reply].concat()
    };
    let mut pieces: Vec<Vec<u8>> = fuzzing::conversation().iter().map(|(_, reply)| piece(reply)).collect();
    let whole = pieces.concat();
    pieces.reverse();
    let reversed = pieces.concat();
    pieces.extend([whole, reversed]);
    pieces
}

pub(crate) fn addresses() -> Vec<Vec<u8>> {
    let (peer, _) = met();
    let lists: [&[&str]; 4] = [
        &["/ip4/192.0.2.7/tcp/4001", "/ip4/127.0.0.1/tcp/1", "/ip4/0.0.0.0/tcp/1", "/ip6/::/tcp/1"],
        &["/ip4/127.0.0.1/tcp/1", "/ip6/::1/udp/4001/quic-v1", "/dns4/node.example.org/tcp/443/wss"],
        &["/dnsaddr/example.org", "/unix/%2Ftmp%2Fs", "/memory/7"],
        &["/ip6/2001:db8::1/tcp/4001"],
    ];
    let mut seeds = Vec::new();
    for list in lists {
        let mut said: Vec<Multiaddr> = list.iter().map(|text| parse(text)).collect();
        said.push(parse(&format!("/ip4/198.51.100.1/tcp/4001/p2p/{peer}")));
        let pieces = said.iter().flat_map(|address| {
            let bytes = address.to_vec();
            [vec![u8::try_from(bytes.len()).unwrap_or_default()], bytes].concat()
        });
        // An agent string after a length that there is not.
        seeds.push(pieces.chain(*b"\xffsublet/0.1.0 \x1b[31m").collect());
    }
    seeds
}

pub(crate) fn peer_files() -> Vec<Vec<u8>> {
    let (peer, addresses) = met();
    let empty = fuzzing::peers("[]", 8, peer, addresses.clone());
    let one = r#"[{"peer":"12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5","addresses":["/ip4/192.0.2.9/tcp/4001","/ip6/::1/udp/1/quic-v1"],"seen":1900000000}]"#;
    let two = fuzzing::peers(one, 8, peer, addresses);
    [Some("[]".to_owned()), Some(one.to_owned()), empty, two]
        .into_iter()
        .flatten()
        .map(String::into_bytes)
        .collect()
}
