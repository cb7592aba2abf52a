//! The addresses of the server itself, or of all members of a cluster. Tenants must not reach them: a host's firewall often
//! trusts its own bridges, and a firewall in front of the host never sees their packets.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
};

use serde::Deserialize;
use serde_json::Value;

use crate::client::{Client, Failure, path_of};

/// A member of a cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct Member {
    pub(crate) server_name: String,
    status: String,
}

#[derive(Deserialize)]
struct Interface {
    name: String,
    managed: bool,
    #[serde(rename = "type")]
    kind: String,
}

pub(crate) async fn members(client: &Client) -> Result<Vec<Member>, Failure> {
    Ok(client.get("/1.0/cluster/members?recursion=1").await?.unwrap_or_default())
}

/// The hosts' addresses. While a member is offline, the `previous` ones stay among them.
pub(crate) async fn addresses(
    client: &Client,
    is_cluster: bool,
    previous: &BTreeSet<IpAddr>,
) -> Result<BTreeSet<IpAddr>, Failure> {
    // Only this project shows the host's interfaces.
    let client = client.in_project("default");
    if !is_cluster {
        return of_host(&client, "").await;
    }
    let mut all = BTreeSet::new();
    for Member { server_name, status } in members(&client).await? {
        match of_host(&client, &server_name).await {
            Ok(addresses) => all.extend(addresses),
            Err(failure) if status != "Online" => {
                tracing::warn!(
                    member = server_name,
                    failure.reason,
                    "cannot read a member's addresses; the known ones stay blocked"
                );
                all.extend(previous);
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(all)
}

/// An empty `member` is the server that answers.
async fn of_host(client: &Client, member: &str) -> Result<BTreeSet<IpAddr>, Failure> {
    let server: Value = client.get(&format!("/1.0?target={member}")).await?.unwrap_or_default();
    let listeners = server["environment"]["addresses"].as_array().into_iter().flatten();
    let mut all: BTreeSet<_> =
        listeners.filter_map(|one| Some(one.as_str()?.parse::<SocketAddr>().ok()?.ip())).collect();
    let interfaces: Vec<Interface> =
        client.get(&format!("/1.0/networks?recursion=1&target={member}")).await?.unwrap_or_default();
    // The detailed list omits interfaces whose type the server cannot tell, such as tunnels.
    let urls: Vec<String> = client.get(&format!("/1.0/networks?target={member}")).await?.unwrap_or_default();
    for name in urls.iter().filter_map(|url| path_of(url).rsplit('/').next()) {
        // Of the managed networks, only bridges are interfaces of the host.
        if interfaces.iter().any(|one| one.name == name && one.managed && one.kind != "bridge") {
            continue;
        }
        let state: Value =
            client.get(&format!("/1.0/networks/{name}/state?target={member}")).await?.unwrap_or_default();
        let addresses = state["addresses"].as_array().into_iter().flatten();
        all.extend(addresses.filter_map(|one| one["address"].as_str()?.parse::<IpAddr>().ok()));
    }
    Ok(all)
}
