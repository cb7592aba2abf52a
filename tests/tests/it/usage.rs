//! What a machine has used, signed by both sides of its lease, and what third parties make of that.

use std::{fs, path::Path, time::Duration};

use sublet::devnet::{
    Devnet, NodeProcess,
    market::{SELLERS, add_seller},
};
use sublet_tests::{command::until, images};

use crate::support::{ask, devnet, told, until_active, until_offers};

const RENT: [&str; 8] = ["rent", "--memory", "256MiB", "--for", "20m", "--name", "web1", "--yes"];
/// Longer than it takes until a record is due.
const FIVE_MINUTES: u64 = 301;

#[tokio::test]
async fn both_sides_sign_what_a_machine_has_used_and_a_third_party_can_check_it() {
    let (dir, mut net) = devnet().await;
    let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
    let buyer = net.add_node("buyer", 0, None).await.unwrap();
    until_offers(&buyer, 1).await;
    told(&buyer, &["faucet", "--amount", "5"]).await;
    let rented = told(&buyer, &RENT).await;
    let id = rented["id"].as_str().unwrap();
    until_active(&buyer, id).await;
    assert_eq!(ask(&buyer, &["ssh", "web1", "--", "uname"]).await.stdout.trim(), "Linux");

    let events = told(&seller, &["events"]).await;
    let asks = events.as_array().unwrap().iter().find(|event| event["kind"] == "asks").unwrap();
    assert_eq!(asks["data"]["accepted"], 1, "{asks}");

    let signed = async |node, count: usize| {
        until("both sides have signed", Duration::from_secs(40), || async {
            let chain = told(node, &["usage", "show", id]).await;
            let records = chain["records"].as_array().unwrap();
            let all = records.iter().all(|record| record["receipt"]["dispute"] == "");
            Ok((records.len() == count && all).then_some(chain.clone()))
        })
        .await
        .unwrap()
    };
    net.chain.advance(FIVE_MINUTES).await.unwrap();
    let first = signed(&buyer, 1).await;
    let counted = &first["records"][0]["record"];
    assert!(counted["usage"]["cpu_ms"].as_u64().unwrap() > 100, "{first}");
    assert!(counted["usage"]["memory_bytes"].as_u64().unwrap() > 1 << 20, "{first}");
    assert!(counted["tunnel_bytes"].as_u64().unwrap() > 1_000, "the login went through the tunnel: {first}");
    assert_eq!(ask(&buyer, &["close", "web1"]).await.code, Some(0));
    // The last record follows from the first, and both sides have the same.
    let (theirs, ours) = (signed(&seller, 2).await, signed(&buyer, 2).await);
    assert_eq!(theirs, ours);
    assert_eq!(ours["records"][1]["record"]["last"], true);

    let file = dir.path().join("usage.json");
    let path = file.to_str().unwrap();
    told(&buyer, &["usage", "export", id, path]).await;
    let verified = told(&seller, &["usage", "verify", path]).await;
    assert_eq!(
        (&verified["agreed"], &verified["complete"], &verified["on_chain"]),
        (&2.into(), &true.into(), &true.into())
    );
    // One digit more, and everybody notices.
    let text = fs::read_to_string(&file).unwrap();
    let cpu = format!("\"cpu_ms\": {}", counted["usage"]["cpu_ms"]);
    fs::write(&file, text.replacen(&cpu, &format!("{cpu}0"), 1)).unwrap();
    let noticed = ask(&buyer, &["usage", "verify", path]).await;
    assert_eq!(noticed.code, Some(4), "{noticed:?}");

    let unproven = ask(&seller, &["usage", "prove", id, "--record", "0", path]).await;
    assert!(unproven.stderr.contains("sublet usage anchor"), "{unproven:?}");
    let anchored = told(&seller, &["usage", "anchor"]).await;
    assert_eq!(anchored["records"], 2);
    assert_eq!(told(&seller, &["usage", "anchor"]).await["records"], 0, "once is enough");
    let proven = prove(&seller, &buyer, id, dir.path().join("proof.json").to_str().unwrap()).await;
    assert!(proven["anchored_at"].as_u64().unwrap() > counted["until"].as_u64().unwrap(), "{proven}");

    anchors_by_itself(&mut net, buyer, id, &dir.path().join("own.json")).await;
    net.down().await.unwrap();
}

/// The provider proves the first record, and the buyer verifies it.
async fn prove(seller: &NodeProcess, buyer: &NodeProcess, id: &str, proof: &str) -> serde_json::Value {
    let missing = ask(buyer, &["usage", "verify", proof]).await;
    assert!(missing.code == Some(4) && missing.stderr.contains("there is no file"), "{missing:?}");
    told(seller, &["usage", "prove", id, "--record", "0", proof]).await;
    let offline = ask(buyer, &["usage", "verify", "--offline", proof]).await;
    assert!(offline.stdout.contains("whether its root is on the chain"), "{offline:?}");
    told(buyer, &["usage", "verify", proof]).await
}

/// A node that is told to do so.
async fn anchors_by_itself(net: &mut Devnet, buyer: NodeProcess, id: &str, proof: &Path) {
    buyer.stop(Duration::from_secs(20)).await;
    let config = buyer.home().config();
    let text = fs::read_to_string(&config).unwrap() + "\n[usage]\nanchor_every = \"1d\"\n";
    fs::write(&config, text).unwrap();
    let buyer = net.restart("buyer", None).unwrap();
    buyer.wait_until_up().await.unwrap();
    until("the buyer's node has anchored its records", Duration::from_secs(40), || async {
        let asked = ask(&buyer, &["usage", "prove", id, "--record", "1", proof.to_str().unwrap()]).await;
        Ok((asked.code == Some(0)).then_some(()))
    })
    .await
    .unwrap();
}
