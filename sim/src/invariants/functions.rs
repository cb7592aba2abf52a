//! A function without requests has no machine, and one without a problem answers.

use futures::future::{join, join_all};
use sublet_api::functions::{FunctionInfo, FunctionState};

use super::lasting;
use crate::{
    clock::{self, sleep},
    history::violate,
    host::Power,
    node::Node,
    world::World,
};

/// So many requests at once need several machines, which a budget may not pay for.
const BURST: u64 = 6;
/// A request that fails within so many seconds has not waited for a machine.
const AT_ONCE: u64 = 4;
/// Seconds in which a machine that is being rented serves.
const COLD_START: u64 = 60;

/// For a market without faults, whose functions have had no request for their idle time.
pub(crate) async fn check_functions(world: &World) -> anyhow::Result<()> {
    if let Some(name) = lasting(async || busy(world).await).await? {
        violate("functions_return_to_zero", format!("{name} has a machine without requests"));
    }
    check_bursts(world).await?;
    if let Some(name) = lasting(async || silent(world).await).await? {
        violate("functions_answer", format!("{name} has no problem, and does not answer"));
    }
    Ok(())
}

async fn busy(world: &World) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for node in world.nodes() {
        let all = node.get::<Vec<FunctionInfo>>("functions").await?.into_iter();
        names.extend(all.filter(|it| it.state != FunctionState::Idle).map(|it| it.name));
    }
    Ok(names)
}

/// An idle function holds requests while it rents a machine for them.
async fn check_bursts(world: &World) -> anyhow::Result<()> {
    for node in world.nodes() {
        let all = node.get::<Vec<FunctionInfo>>("functions").await?.into_iter();
        for FunctionInfo { name, address, .. } in all.filter(|it| it.problem.is_none()) {
            let url = address.urls.concat();
            let early = clock::now() + AT_ONCE;
            let is_turned_away = async || world.call(&url, 0).await.is_err() && clock::now() <= early;
            let burst = join_all((0..BURST).map(|_| is_turned_away()));
            let (turned_away, ()) = join(burst, delay_accepts(world, &node, &url)).await;
            if !turned_away.contains(&true) {
                continue;
            }
            for _ in 0..COLD_START {
                sleep(1).await;
                if node.get::<FunctionInfo>(&format!("functions/{name}")).await?.ready > 0 {
                    violate(
                        "functions_answer",
                        format!("{name} turns requests away while it gets a machine"),
                    );
                }
            }
        }
    }
    Ok(())
}

/// Pauses all nodes but a function's owner and its gateway, so that its bid waits for an answer.
async fn delay_accepts(world: &World, owner: &Node, url: &str) {
    let gateway = world.ingress_of(url).map(|node| node.address);
    let mut others = world.nodes();
    others.retain(|node| node.host.is_on() && node.address != owner.address && Some(node.address) != gateway);
    for node in &others {
        node.host.state().power = Power::Asleep;
    }
    sleep(AT_ONCE).await;
    for node in &others {
        node.host.state().power = Power::On;
    }
}

async fn silent(world: &World) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for node in world.nodes() {
        for FunctionInfo { name, address, .. } in node.get::<Vec<FunctionInfo>>("functions").await? {
            if world.call(&address.urls.concat(), 0).await.is_err()
                && node.get::<FunctionInfo>(&format!("functions/{name}")).await?.problem.is_none()
            {
                names.push(name);
            }
        }
    }
    Ok(names)
}
