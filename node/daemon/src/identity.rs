//! Who a node is: the key and the market by which peers, leases and machines know it, and that there is one of it.

use std::io::ErrorKind;

use sublet_adapter::Owner;
use sublet_base::{home::Home, os};
use sublet_chain::Deployment;
use sublet_p2p::node_key;

use crate::{config::Config, error::NodeError};

/// Hexadecimal digits of the market in the name below: with all of them the kernel would find it too long.
const MARKET_DIGITS: usize = 16;

/// Whose machines the node of `home` minds.
///
/// # Errors
/// What keeps the node's key or the deployment file from being read.
pub fn owner(home: &Home, config: &Config) -> Result<Owner, NodeError> {
    let market = Deployment::read(&config.chain.deployment)?.domain().separator();
    Ok(Owner { market, node: node(home)? })
}

/// The key of the home's node.
pub fn node(home: &Home) -> Result<alloy_primitives::B256, NodeError> {
    // Homes have ed25519 keys only, which their peer ids contain.
    Ok(node_key(&home.node_identity()?.public().to_peer_id()).unwrap_or_default())
}

/// Refuses a second process with one identity on this host, which a copied home would be: both would serve the same
/// leases.
pub(crate) fn claim(owner: Owner) -> Result<os::Claim, NodeError> {
    let market = format!("{:x}", owner.market);
    let name = format!("sublet/{:x}/{}", owner.node, &market[..MARKET_DIGITS]);
    os::claim(&name).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => NodeError::Twin { node: owner.node },
        _ => NodeError::Claim(error),
    })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    #[test]
    fn an_identity_is_had_once_on_each_market() {
        let node = B256::new(std::array::from_fn(|i| std::process::id().to_le_bytes()[i % 4]));
        let owner = Owner { market: B256::repeat_byte(1), node };
        let first = claim(owner).unwrap();
        assert!(claim(owner).unwrap_err().to_string().contains("sublet init"));
        claim(Owner { market: B256::repeat_byte(2), node }).unwrap();
        drop(first);
        claim(owner).unwrap();
    }
}
