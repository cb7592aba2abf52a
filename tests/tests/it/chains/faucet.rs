//! A new market, and the faucet from which its newcomers get tokens.

use std::{path::Path, process::Stdio};

use alloy_primitives::Address;
use serde_json::Value;
use sublet_chain::{Chain, Deployment};
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::{
    command::{json, succeed},
    sublet_binary,
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

use crate::support::instant_chain;

/// A running faucet, and its URL.
async fn serve(home: &Path, args: &[&str]) -> (Child, String) {
    let mut command = Command::new(sublet_binary().unwrap());
    command.arg("--home").arg(home).args(["network", "faucet", "--listen", "127.0.0.1:0"]).args(args);
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let line = BufReader::new(child.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
    (child, line.rsplit(' ').next().unwrap().to_owned())
}

async fn request(url: &str, address: impl std::fmt::Display) -> u16 {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let post = client.post(url).header("host", "faucet.example.org").body(format!("address={address}"));
    post.send().await.unwrap().status().as_u16()
}

#[tokio::test]
async fn a_faucet_gives_a_newcomer_enough_to_deposit_and_keeps_its_limits_across_a_crash() {
    let (anvil, dir, binary) =
        (instant_chain().await, tempfile::tempdir().unwrap(), sublet_binary().unwrap());
    let (founder, newcomer) = (dir.path().join("founder"), dir.path().join("newcomer"));
    let file = dir.path().join("network.json").display().to_string();
    let create = ["network", "create", "--name", "test", "--rpc-url", anvil.url(), "--out", &file];
    succeed(&binary, &founder, &[&create[..], &["--bootstrap", "/ip4/127.0.0.1/tcp/1"]].concat())
        .await
        .unwrap();
    let deployment = Deployment::read(&founder.join("deployment.json")).unwrap();
    let chain = Chain::connect(anvil.url(), deployment, anvil.funded_signer().await.unwrap()).await.unwrap();

    let (mut faucet, url) = serve(&founder, &["--network", &file, "--amount", "7"]).await;
    let made: Value =
        json(&binary, &newcomer, &["init", "--network", &format!("{url}/network.json")]).await.unwrap();
    let address: Address = made["address"].as_str().unwrap().parse().unwrap();
    assert_eq!(request(&url, "<script>").await, 400);
    assert_eq!(request(&url, chain.deployment().market).await, 400);
    let mut answers = futures::future::join_all([0; 3].map(|_| request(&url, address))).await;
    answers.sort_unstable();
    assert_eq!(answers, [200, 429, 429]);
    let has = chain.balances(address).await.unwrap();
    assert_eq!((has.wallet, has.eth), (7 * BASE_UNITS_PER_CTK, 2_000_000_000_000_000));
    succeed(&binary, &newcomer, &["wallet", "deposit", "7"]).await.unwrap();

    faucet.kill().await.unwrap();
    let (_faucet, url) = serve(&founder, &["--gas", "1000"]).await;
    assert_eq!(request(&url, address).await, 429);
    for _ in 0..2 {
        assert_eq!(request(&url, Address::repeat_byte(9)).await, 503, "an empty faucet counts no gift");
    }
}
