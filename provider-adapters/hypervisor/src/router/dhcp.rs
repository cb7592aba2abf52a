//! Answers the guest's DHCP requests (RFC 2131) as QEMU's user-mode network would. There is one address to give.

use std::net::{IpAddr, Ipv4Addr};

use super::packet::{Packet, UDP, USUAL_TTL, Wire};
use crate::{
    router_sockets::field,
    tap::{GATEWAY, GUEST, SERVICES},
};

const UDP_HEADER: usize = 8;
/// Where the fields of a message are.
const CLIENT_ADDRESS: usize = 12;
const YOUR_ADDRESS: usize = 16;
const HARDWARE_ADDRESS: usize = 28;
const SERVER_NAME: usize = 44;
const COOKIE: usize = 236;
const MAGIC: [u8; 4] = [99, 130, 83, 99];
/// Some clients ignore shorter messages.
const MIN_BYTES: usize = 300;

/// Options.
const PAD: u8 = 0;
const NETMASK: u8 = 1;
const ROUTER: u8 = 3;
const RESOLVER: u8 = 6;
const REQUESTED: u8 = 50;
const LEASE_TIME: u8 = 51;
const KIND: u8 = 53;
const SERVER: u8 = 54;
const END: u8 = 255;

/// Kinds of messages.
const DISCOVER: u8 = 1;
const OFFER: u8 = 2;
const REQUEST: u8 = 3;
const ACK: u8 = 5;
const NAK: u8 = 6;

const LEASE_SECONDS: u32 = 86_400;

pub(super) fn answer(wire: &Wire, asked: &Packet, is_restricted: bool) {
    let Some(message) = asked.body.get(UDP_HEADER..).and_then(|request| reply(request, is_restricted)) else {
        return;
    };
    let [high, low] = u16::try_from(UDP_HEADER + message.len()).unwrap_or_default().to_be_bytes();
    let has_address = asked.source == IpAddr::V4(GUEST);
    let packet = Packet {
        source: GATEWAY.into(),
        destination: if has_address { GUEST } else { Ipv4Addr::BROADCAST }.into(),
        protocol: UDP,
        body: [vec![0, 67, 0, 68, high, low, 0, 0], message].concat(),
    };
    wire.send_to_guest(&packet, USUAL_TTL);
}

fn reply(request: &[u8], is_restricted: bool) -> Option<Vec<u8>> {
    if request.first() != Some(&1) || field(request, COOKIE) != Some(MAGIC) {
        return None;
    }
    let wanted = option(request, REQUESTED).or(request.get(CLIENT_ADDRESS..YOUR_ADDRESS))?;
    let kind = match option(request, KIND)? {
        [DISCOVER] => OFFER,
        [REQUEST] if wanted == GUEST.octets() => ACK,
        [REQUEST] => NAK,
        _ => return None,
    };
    let mut reply = request.get(..SERVER_NAME)?.to_vec();
    reply[0] = 2;
    reply[YOUR_ADDRESS..HARDWARE_ADDRESS].fill(0);
    reply.resize(COOKIE, 0);
    reply.extend(MAGIC);
    reply.extend([KIND, 1, kind]);
    let mut options = vec![(SERVER, GATEWAY.octets())];
    if kind != NAK {
        reply[YOUR_ADDRESS..YOUR_ADDRESS + 4].copy_from_slice(&GUEST.octets());
        options.extend([(NETMASK, [255, 255, 255, 0]), (LEASE_TIME, LEASE_SECONDS.to_be_bytes())]);
        if !is_restricted {
            options.extend([(ROUTER, GATEWAY.octets()), (RESOLVER, SERVICES.octets())]);
        }
    }
    for (code, value) in options {
        reply.extend([code, 4]);
        reply.extend(value);
    }
    reply.push(END);
    reply.resize(reply.len().max(MIN_BYTES), PAD);
    Some(reply)
}

fn option(message: &[u8], wanted: u8) -> Option<&[u8]> {
    let mut rest = message.get(COOKIE + MAGIC.len()..)?;
    loop {
        rest = match rest {
            [PAD, rest @ ..] => rest,
            [code, length, rest @ ..] if *code != END => {
                let (value, rest) = rest.split_at_checked(usize::from(*length))?;
                if *code == wanted {
                    return Some(value);
                }
                rest
            }
            _ => return None,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(options: &[u8]) -> Vec<u8> {
        let mut request = vec![1, 1, 6, 0, 0xa, 0xb, 0xc, 0xd];
        request.resize(COOKIE, 0);
        [&request[..], &MAGIC, options].concat()
    }

    #[test]
    fn a_guest_gets_its_one_address_and_a_gateway_unless_it_is_restricted() {
        let offer = reply(&request(&[PAD, KIND, 1, DISCOVER, END]), false).unwrap();
        assert_eq!(offer[..8], [2, 1, 6, 0, 0xa, 0xb, 0xc, 0xd]);
        assert_eq!(field(&offer, YOUR_ADDRESS), Some(GUEST.octets()));
        assert_eq!(option(&offer, KIND), Some(&[OFFER][..]));
        assert_eq!(option(&offer, ROUTER), Some(&[10, 0, 2, 2][..]));
        assert_eq!(option(&offer, RESOLVER), Some(&[10, 0, 2, 3][..]));
        let ack = reply(&request(&[KIND, 1, REQUEST, REQUESTED, 4, 10, 0, 2, 15]), true).unwrap();
        assert_eq!(option(&ack, KIND), Some(&[ACK][..]));
        assert_eq!((option(&ack, ROUTER), option(&ack, RESOLVER)), (None, None));
    }

    #[test]
    fn a_lease_is_renewed_and_one_of_another_network_is_refused() {
        let mut renewal = request(&[KIND, 1, REQUEST]);
        renewal[CLIENT_ADDRESS..YOUR_ADDRESS].copy_from_slice(&GUEST.octets());
        assert_eq!(option(&reply(&renewal, false).unwrap(), KIND), Some(&[ACK][..]));
        let foreign = reply(&request(&[KIND, 1, REQUEST, REQUESTED, 4, 192, 168, 0, 9]), false).unwrap();
        assert_eq!((option(&foreign, KIND), field(&foreign, YOUR_ADDRESS)), (Some(&[NAK][..]), Some([0; 4])));
    }

    #[test]
    fn a_message_that_is_cut_short_gets_no_answer() {
        let whole = request(&[KIND, 1, DISCOVER]);
        assert!((0..whole.len()).all(|cut| reply(&whole[..cut], false).is_none()));
    }
}
