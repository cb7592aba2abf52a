//! Trades while somebody attacks: peers that keep no rule beset all nodes, or the endpoint that both nodes prefer lies.

use std::{path::Path, time::Instant};

use libp2p::Multiaddr;
use sublet::devnet::Devnet;

use super::{
    Row,
    rpc::{When, perform},
    stage::Stage,
};
use crate::{
    hostile::{Hostile, Role},
    rpc_proxy::{Fault, RpcProxy},
};

const DAY: u64 = 86_400;
/// What the preferred endpoint says, while the other one is honest. A trade takes longer without events: they come with
/// the next comparison of endpoints.
const LIES: [(Fault, When); 3] =
    [(Fault::Ahead(DAY), When::Running), (Fault::Ended, When::Running), (Fault::NoEvents, When::Throughout)];

/// One trade for each attack.
pub async fn run(net: &mut Devnet, images: &Path) -> anyhow::Result<Vec<Row>> {
    let endpoint = RpcProxy::start(net.chain.url()).await?;
    let honest = format!("fallback_rpc_urls = [\"{}\"]", net.chain.url());
    net.rpc_url = endpoint.url().to_owned();
    let mut stage = Stage::set(net, images).await?;
    for who in [super::Who::Provider, super::Who::Buyer] {
        stage.configure(who, "[chain]", &honest).await?;
    }

    let started = Instant::now();
    let hostile = beset(&stage).await?;
    let seen = perform(&mut stage, &endpoint, &Fault::None, When::Throughout, 0).await;
    let attack = format!("{} peers forge, flood, replay and keep orders back", hostile.len());
    let expected = "the trade comes to its end all the same";
    let mut rows = vec![Row::tell("attacks", attack, expected, started, seen, || stage.logs().to_string())?];
    drop(hostile);

    for (lie, when) in LIES {
        let started = Instant::now();
        let seen = perform(&mut stage, &endpoint, &lie, when, 0).await;
        endpoint.set(Fault::None).await?;
        let failed = seen.is_err();
        let attack = format!("{}, one of two", lie.describe());
        let expected = "the machine runs as long as it is paid for, and the trade comes to its end";
        rows.push(Row::tell("attacks", attack, expected, started, seen, || stage.logs().to_string())?);
        if failed {
            break;
        }
    }
    Ok(rows)
}

/// One hostile peer of each kind, which dials every node.
async fn beset(stage: &Stage<'_>) -> anyhow::Result<Vec<Hostile>> {
    let mut victims: Vec<Multiaddr> = Vec::new();
    for node in stage.net.nodes() {
        for address in node.status().await?.listen {
            victims.push(address.parse()?);
        }
    }
    let market = stage.net.deployment.domain();
    Role::ALL.into_iter().map(|role| Hostile::start_in(&market, role, &victims)).collect()
}
