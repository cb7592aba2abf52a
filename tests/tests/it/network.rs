//! Joining a market by its network file.

use std::time::Duration;

use libp2p::identity::Keypair;
use sublet::devnet::NodeProcess;
use sublet_base::home::Home;
use sublet_tests::{
    command::{sublet, until},
    sublet_binary,
};

use crate::support::{ask, devnet, told};

#[tokio::test]
async fn a_home_that_joins_by_the_network_file_meets_the_market() {
    let (dir, mut net) = devnet().await;
    let first = net.add_node("first", 0, None).await.unwrap();
    let (home, binary) = (dir.path().join("newcomer"), sublet_binary().unwrap());
    let file = net.network_file().display().to_string();
    let join = async |publisher: &str| {
        let listen = "/ip4/127.0.0.1/tcp/0";
        let arguments =
            ["init", "--no-passphrase", "--listen", listen, "--network", &file, "--publisher", publisher];
        sublet(&binary, &home, &arguments).await.unwrap()
    };

    let stranger = Keypair::generate_ed25519().public().to_peer_id().to_string();
    let refused = join(&stranger).await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains(&stranger) && !home.exists(), "{refused:?}");

    let publisher = first.status().await.unwrap().peer_id;
    let joined = join(&publisher).await;
    assert_eq!(joined.code, Some(0), "{joined:?}");
    let newcomer = NodeProcess::start("newcomer", &binary, Home::new(&home)).await.unwrap();
    until("the first peer is not met", Duration::from_secs(30), async || {
        Ok(newcomer.status().await?.peers.contains(&publisher).then_some(()))
    })
    .await
    .unwrap();

    // Who has joined can ask others in.
    let out = dir.path().join("again.json").display().to_string();
    let create = ["network", "create", "--name", "again", "--rpc-url", net.chain.url(), "--out", &out];
    let own = told(&newcomer, &create).await;
    assert_eq!(told(&newcomer, &["network", "show", &out]).await, own);
    let wrong = ask(&newcomer, &["network", "show", &out, "--publisher", &publisher]).await;
    assert_eq!(wrong.code, Some(1), "{wrong:?}");
    newcomer.stop(Duration::from_secs(20)).await;
    net.down().await.unwrap();
}
