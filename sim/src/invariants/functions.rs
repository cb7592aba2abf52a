//! A function without requests has no machine, and one without a problem answers.

use sublet_api::functions::{FunctionInfo, FunctionState};

use super::lasting;
use crate::{history::violate, world::World};

/// For a market without faults, whose functions have had no request for their idle time.
pub(crate) async fn check_functions(world: &World) -> anyhow::Result<()> {
    if let Some(name) = lasting(async || busy(world).await).await? {
        violate("functions_return_to_zero", format!("{name} has a machine without requests"));
    }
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
