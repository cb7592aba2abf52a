//! Providers on hosts of their own, whose links the kernel shapes, and which can be cut off.

use anyhow::ensure;
use sublet::devnet::Devnet;

use super::{
    homes::{place_in_public, place_on_hosts},
    internet::{Internet, is_inside, set_cut_off},
};

/// The hosts' networks. They end with the process.
pub struct Links(Internet);

impl Links {
    /// Makes so many hosts, each with a link of `mbit` Mbit/s. The process must have namespaces of its own
    /// ([`enter_if_allowed`](super::enter_if_allowed)).
    ///
    /// # Errors
    /// It has none, or this kernel lacks bridges or the queue `tbf`.
    pub fn new(hosts: usize, mbit: u32) -> anyhow::Result<Self> {
        ensure!(
            is_inside(),
            "hosts with shaped links need root, iproute2 and nftables: run this with `sudo -E`"
        );
        let internet = Internet::new(&[])?;
        (0..hosts).try_for_each(|host| internet.add_public_host(host, mbit))?;
        Ok(Self(internet))
    }

    /// Gives the nodes `hosted` a host each, and those `beside` public addresses of this one.
    ///
    /// # Errors
    /// A program of the system fails, or a file cannot be written.
    pub fn settle(&self, net: &mut Devnet, hosted: &[&str], beside: [&str; 2]) -> anyhow::Result<()> {
        self.0.publish_chain(net.chain.url())?;
        place_in_public(net, beside)?;
        place_on_hosts(net, &self.0, hosted)
    }

    /// Lets a host lose everything, to peers and chain alike, or be connected again.
    ///
    /// # Errors
    /// There is no such host.
    pub fn set_cut_off(&self, host: usize, is_cut_off: bool) -> anyhow::Result<()> {
        set_cut_off(host, is_cut_off)
    }
}
