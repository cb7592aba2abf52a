//! What a node tells its owner by itself, received by a real program and a real server.

use std::{fs, path::Path};

use axum::{Router, body::Bytes, extract::State, http::HeaderMap, routing::post};
use serde_json::Value;
use sublet::devnet::market::{SELLER_FUNDS, deposit, offer_of};
use sublet_api::types::{Amount, MoveTokens};
use sublet_tests::command::until;
use tokio::{net::TcpListener, sync::mpsc};

use crate::support::{SOON, ask, devnet, host, post_offer, reconfigured, unit};

type Received = (HeaderMap, Value);

async fn take(State(sender): State<mpsc::Sender<Received>>, headers: HeaderMap, body: Bytes) {
    sender.send((headers, serde_json::from_slice(&body).unwrap())).await.unwrap();
}

/// A server that takes what comes.
async fn receiver() -> (String, mpsc::Receiver<Received>) {
    let (sender, received) = mpsc::channel(64);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let app = Router::new().route("/hook", post(take)).with_state(sender);
    tokio::spawn(async move { axum::serve(listener, app).await.unwrap() });
    (url, received)
}

/// What the program has written, one alert a line.
fn written(log: &Path) -> Vec<Value> {
    let text = fs::read_to_string(log).unwrap_or_default();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn count(alerts: &[Value], event: &str, subject: &str) -> usize {
    alerts.iter().filter(|alert| alert["event"] == event && alert["subject"] == subject).count()
}

#[tokio::test]
async fn a_seller_without_funds_is_told_once_by_command_and_webhook() {
    let (dir, mut net) = devnet().await;
    net.add_node("seller", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    let ((url, mut hooks), log) = (receiver().await, dir.path().join("alerts"));
    let section = format!(
        "\n[notify]\nevery = \"1s\"\nwebhook = \"{url}\"\ncommand = [\"sh\", \"-c\", \"cat >> {0}; echo >> {0}\"]\n",
        log.display()
    );
    reconfigured(&mut net, "seller", |text| text + &section).await;
    until("nobody says that there are no funds", SOON, async || {
        Ok((count(&written(&log), "balance_low", "funds") == 1).then_some(()))
    })
    .await
    .unwrap();
    let (headers, body) = hooks.recv().await.unwrap();
    assert_eq!(body["event"], "balance_low");
    assert!(body["text"].as_str().unwrap().contains("sublet wallet deposit"), "{body}");
    assert!(headers["webhook-signature"].to_str().unwrap().starts_with("v1,"), "{headers:?}");

    // It still holds after a restart, and nobody is told again: what comes next is something new.
    let node = reconfigured(&mut net, "seller", |text| text).await;
    deposit(&node, SELLER_FUNDS).await.unwrap();
    post_offer(&node, &offer_of(unit(256), 1_000_000_000_000_000, false)).await;
    assert_eq!(count(&written(&log), "balance_low", "funds"), 1);
    let withdrawn = ask(&node, &["wallet", "withdraw", "--all", "--yes"]).await;
    assert_eq!(withdrawn.code, Some(0), "{withdrawn:?}");
    until("nobody says that buyers do not see the offer", SOON, async || {
        Ok(written(&log).iter().find(|alert| alert["event"] == "offer_silent").cloned())
    })
    .await
    .unwrap();
    let sent = ask(&node, &["notify"]).await;
    assert_eq!((sent.code, count(&written(&log), "test", "")), (Some(0), 1), "{sent:?}");
    net.down().await.unwrap();
}

#[tokio::test]
async fn health_checks_the_configuration_that_the_node_runs_with() {
    let (_dir, mut net) = devnet().await;
    let node = net.add_node("buyer", 0, None).await.unwrap();
    let client = node.client().unwrap();
    let before = client.health().await.unwrap();
    fs::write(node.home().config(), "[half edited").unwrap();
    assert_eq!(client.health().await.unwrap().len(), before.len());
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_program_funds_its_node_tests_its_alerts_and_stops_it() {
    let (_dir, mut net) = devnet().await;
    let client = net.add_node("buyer", 0, None).await.unwrap().client().unwrap();
    assert!(client.test_alert().await.unwrap_err().to_string().contains("[notify]"));
    let nothing = client.faucet(&MoveTokens { amount: Amount(0) }).await.unwrap_err();
    assert!(nothing.to_string().contains("too small"), "{nothing}");
    let gift = client.faucet(&MoveTokens { amount: Amount(SELLER_FUNDS) }).await.unwrap();
    assert_eq!(net.bank.balances(gift.address).await.unwrap().wallet, SELLER_FUNDS);

    let (url, mut hooks) = receiver().await;
    let section = format!("\n[notify]\nevery = \"10m\"\nwebhook = \"{url}\"\n");
    let node = reconfigured(&mut net, "buyer", |text| text + &section).await;
    let client = node.client().unwrap();
    assert_eq!(client.test_alert().await.unwrap().channels, ["webhook"]);
    assert_eq!(hooks.recv().await.unwrap().1["event"], "test");

    assert_eq!(client.stop_node().await.unwrap().pid, node.pid());
    assert!(until("the node runs on", SOON, async || Ok(node.exited())).await.unwrap().success());
    net.down().await.unwrap();
}
