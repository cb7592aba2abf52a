//! A public address that its owner sees as ready leads to its machine.

use sublet_api::addresses::AddressInfo;

use super::lasting;
use crate::{history::violate, world::World};

/// For a market without faults.
pub(crate) async fn check_addresses(world: &World) -> anyhow::Result<()> {
    if let Some(url) = lasting(async || unserved(world).await).await? {
        violate("addresses_are_served", format!("{url} does not lead to its machine"));
    }
    Ok(())
}

async fn unserved(world: &World) -> anyhow::Result<Vec<String>> {
    let mut urls = Vec::new();
    for node in world.nodes() {
        for address in node.get::<Vec<AddressInfo>>("addresses").await? {
            let answers = world.machine(address.lease).is_some_and(|machine| machine.answers());
            for url in
                address.urls.into_iter().filter(|_| answers && address.problem.is_none() && !address.ending)
            {
                if !world.visit(&url).await {
                    urls.push(url);
                }
            }
        }
    }
    Ok(urls)
}
