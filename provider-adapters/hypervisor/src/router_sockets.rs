//! The router's sockets in a machine's namespace. A socket stays in the namespace in which it was made, so a short-lived
//! process makes them there, and the router uses them from the host's.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    os::fd::OwnedFd,
};

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, bind, ipproto, listen, netlink, recv, send,
    socket_with, sockopt,
};

use crate::tap::{LOG_GROUP, RELAY_PORT, Tap};

/// `NFNL_SUBSYS_ULOG`'s messages `NFULNL_MSG_PACKET` and `NFULNL_MSG_CONFIG`.
const PACKET: u16 = 0x400;
const CONFIG: u16 = 0x401;
/// `NLM_F_REQUEST | NLM_F_ACK`
const REQUEST_WITH_ACK: u16 = 5;
/// `NFULA_CFG_CMD`, `NFULA_CFG_MODE`, `NFULA_CFG_QTHRESH` and `NFULA_PAYLOAD`.
const COMMAND: u16 = 1;
const MODE: u16 = 2;
const THRESHOLD: u16 = 5;
const PAYLOAD: u16 = 9;
/// A netlink header, and netfilter's after it.
const NETLINK_HEADER: usize = 16;
const HEADERS: usize = NETLINK_HEADER + 4;
/// The guest's MTU.
const COPIED_BYTES: u32 = 1_500;
/// For a burst of new connections. The kernel grants up to `net.core.rmem_max`.
const LOG_BUFFER_BYTES: usize = 4 << 20;
const BACKLOG: i32 = 4_096;

/// Opens them, inside the namespace: the log, then a raw socket and a listener for each address family. None blocks.
pub(crate) fn open(tap: Tap) -> io::Result<Vec<OwnedFd>> {
    let log = log().map_err(|error| {
        io::Error::new(error.kind(), format!("the kernel's module nfnetlink_log cannot be used: {error}"))
    })?;
    let mut sockets = vec![log];
    sockets.extend(family(AddressFamily::INET, (Ipv4Addr::UNSPECIFIED, RELAY_PORT).into())?);
    if tap.ipv6 {
        sockets.extend(family(AddressFamily::INET6, (Ipv6Addr::UNSPECIFIED, RELAY_PORT).into())?);
    }
    Ok(sockets)
}

fn family(family: AddressFamily, address: SocketAddr) -> io::Result<[OwnedFd; 2]> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let raw = socket_with(family, SocketType::RAW, flags, Some(ipproto::RAW))?;
    let listener = socket_with(family, SocketType::STREAM, flags, None)?;
    // Connections of an earlier router may linger.
    sockopt::set_socket_reuseaddr(&listener, true)?;
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&listener, true)?;
    }
    bind(&listener, &address)?;
    listen(&listener, BACKLOG)?;
    Ok([raw, listener])
}

/// Subscribes to the packets that the rules log, each whole and at once.
fn log() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let log = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::NETFILTER))?;
    sockopt::set_socket_recv_buffer_size(&log, LOG_BUFFER_BYTES)?;
    let body = [
        [[0, 0], LOG_GROUP.to_be_bytes()].concat(),
        // `NFULNL_CFG_CMD_BIND`, and `NFULNL_COPY_PACKET`.
        attribute(COMMAND, &[1]),
        attribute(MODE, &[&COPIED_BYTES.to_be_bytes()[..], &[2, 0]].concat()),
        attribute(THRESHOLD, &1_u32.to_be_bytes()),
    ];
    send(&log, &message(CONFIG, &body.concat()), SendFlags::empty())?;
    // The kernel has answered by now. A packet may have overtaken the answer, which shows success as well.
    let mut answer = [0_u8; HEADERS];
    recv(&log, &mut answer[..], RecvFlags::empty())?;
    match field(&answer, NETLINK_HEADER).map(i32::from_ne_bytes) {
        Some(code) if code < 0 && field(&answer, 4).map(u16::from_ne_bytes) != Some(PACKET) => {
            Err(io::Error::from_raw_os_error(code.saturating_neg()))
        }
        _ => Ok(log),
    }
}

fn message(kind: u16, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(NETLINK_HEADER + body.len()).unwrap_or(u32::MAX);
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &REQUEST_WITH_ACK.to_ne_bytes(), &[0; 8], body].concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap_or(u16::MAX);
    let mut attribute = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    attribute.resize(attribute.len().next_multiple_of(4), 0);
    attribute
}

/// So many bytes at an offset, if they are there.
pub(crate) fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// The packet in a message of the log.
pub(crate) fn logged_packet(message: &[u8]) -> Option<&[u8]> {
    if u16::from_ne_bytes(field(message, 4)?) != PACKET {
        return None;
    }
    let mut rest = message.get(HEADERS..)?;
    loop {
        let length = usize::from(u16::from_ne_bytes(field(rest, 0)?));
        let value = rest.get(4..length)?;
        if u16::from_ne_bytes(field(rest, 2)?) == PAYLOAD {
            return Some(value);
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_packet_is_found_among_the_attributes_of_a_whole_message() {
        let body = [vec![0; 4], attribute(10, b"odd"), attribute(PAYLOAD, b"packet!!")].concat();
        let logged = message(PACKET, &body);
        assert_eq!(logged_packet(&logged), Some(&b"packet!!"[..]));
        assert_eq!(logged_packet(&message(CONFIG, &body)), None);
        assert!((0..logged.len()).all(|cut| logged_packet(&logged[..cut]).is_none()));
    }
}
