//! The demo's network where it may have one: two providers at public addresses, the third and the buyer behind home
//! routers of their own.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use anyhow::Context as _;
use sublet::devnet::{DevChain, Devnet, market::SELLERS};
use sublet_base::port::free_port;

use super::{
    Router,
    internet::{CHAIN, Internet, RELAYS, is_inside},
};
use crate::sublet_binary;

/// What most homes have.
const HOMES: [Router; 2] = [Router::PortRestricted; 2];

/// Makes a provider a gateway. Its port is free, because the network is the demo's own.
const GATEWAY: &str = "SUBLET__PROVIDER__INGRESS__HOST=localhost SUBLET__PROVIDER__INGRESS__PORTS=30000-30999 \
                       SUBLET__PROVIDER__INGRESS__HTTP__DOMAIN=ada.localhost SUBLET__PROVIDER__INGRESS__HTTP__LISTEN=127.0.0.1:8080 \
                       SUBLET__PROVIDER__INGRESS__HTTP__GATEWAY_ROUTES=4";

/// The demo's networks. They end with the process.
pub struct Homes(Internet);

impl Homes {
    /// Makes the networks, if this process has namespaces of its own ([`enter_if_allowed`](super::enter_if_allowed)).
    ///
    /// # Errors
    /// This kernel lacks something: bridges, or address translation.
    pub fn new() -> anyhow::Result<Option<Self>> {
        if !is_inside() {
            return Ok(None);
        }
        Ok(Some(Self(Internet::new(&HOMES)?)))
    }

    /// Gives the nodes of the demo their places in it. They are asked by their local API as if they were on this host.
    ///
    /// # Errors
    /// A program of the system fails, or a file cannot be written.
    pub fn settle(&self, net: &mut Devnet<impl DevChain>) -> anyhow::Result<()> {
        self.0.publish_chain(net.chain.url())?;
        let [first, second, third] = &SELLERS;
        place_in_public(net, [first.name, second.name])?;
        place(net, first.name, &format!("SUBLET__P2P__LISTEN='{}' {GATEWAY}", listen(RELAYS[0])))?;
        place_on_hosts(net, &self.0, &[third.name, "buyer"])
    }
}

/// Lets two nodes listen at the public addresses of this process's own network.
pub(super) fn place_in_public(net: &mut Devnet<impl DevChain>, names: [&str; 2]) -> anyhow::Result<()> {
    for (name, address) in names.into_iter().zip(RELAYS) {
        place(net, name, &format!("SUBLET__P2P__LISTEN='{}'", listen(address)))?;
    }
    Ok(())
}

/// Lets nodes run on the hosts, in their order.
pub(super) fn place_on_hosts(
    net: &mut Devnet<impl DevChain>,
    internet: &Internet,
    names: &[&str],
) -> anyhow::Result<()> {
    names.iter().enumerate().try_for_each(|(host, name)| place_on_host(net, internet, name, host))
}

/// Lets a node run on a host, with its API on this process's loopback too.
pub(super) fn place_on_host(
    net: &mut Devnet<impl DevChain>,
    internet: &Internet,
    name: &str,
    host: usize,
) -> anyhow::Result<()> {
    let everywhere = listen("0.0.0.0");
    let port = free_port()?;
    internet.open_door(host, port)?;
    let settings = format!(
        "SUBLET__CHAIN__RPC_URL={CHAIN} SUBLET__API__LISTEN=127.0.0.1:{port} SUBLET__P2P__LISTEN='{everywhere}' ip netns \
         exec host{host}"
    );
    place(net, name, &settings)
}

pub(super) fn listen(address: &str) -> String {
    format!("[\"/ip4/{address}/tcp/4001\", \"/ip4/{address}/udp/4001/quic-v1\"]")
}

/// Lets a node be started by a script that puts `before` before its program.
pub(super) fn place(net: &mut Devnet<impl DevChain>, name: &str, before: &str) -> anyhow::Result<()> {
    let script = net.dir().join(format!("{name}.sh"));
    let text = format!("#!/bin/sh\nexec env {before} '{}' \"$@\"\n", sublet_binary()?.display());
    write_program(&script, &text).with_context(|| script.display().to_string())?;
    net.programs.insert(name.to_owned(), script);
    Ok(())
}

fn write_program(path: &Path, text: &str) -> std::io::Result<()> {
    fs::write(path, text)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}
