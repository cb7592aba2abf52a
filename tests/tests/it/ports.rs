//! Ports of a machine for others than its buyer: by ticket for one node, at a public port, and by name over HTTPS.

use std::net::SocketAddr;

use alloy_primitives::B256;
use serde_json::{Value, json};
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_base::port::free_port;
use sublet_market::Ticket;
use sublet_tests::command::until;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::support::{SOON, ask, devnet, host, post_offer, reconfigured, told, unit, until_offers};

const CERTIFICATE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/ingress/certificate.pem");
const KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/ingress/key.pem");

/// A provider that publishes ports and names; also where its web server is.
async fn provider(net: &mut Devnet) -> (NodeProcess, SocketAddr) {
    let node = net.add_node("provider", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&node, SELLER_FUNDS).await.unwrap();
    let web = SocketAddr::from(([127, 0, 0, 1], free_port().unwrap()));
    let first = free_port().unwrap();
    let section = format!(
        "\n[provider.ingress]\nhost = \"127.0.0.1\"\nlisten = \"127.0.0.1\"\nports = \"{first}-{first}\"\n\
         [provider.ingress.http]\ndomain = \"apps.test\"\nlisten = \"{web}\"\ncertificate = \"{CERTIFICATE}\"\nkey = \
         \"{KEY}\"\n"
    );
    let node = reconfigured(net, "provider", |text| text + &section).await;
    post_offer(&node, &offer_of(unit(256), 1_000_000_000_000_000, false)).await;
    (node, web)
}

/// What the machine's web server says to whoever comes by `stream`.
async fn page(mut stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin) -> String {
    stream.write_all(b"GET /page HTTP/1.0\r\n\r\n").await.unwrap();
    let mut said = String::new();
    // A connection that is cut says nothing.
    let _ = timeout(SOON, stream.read_to_string(&mut said)).await.unwrap();
    said
}

/// Whether a ticket leads a node to the page; else why not.
async fn by_ticket(node: &NodeProcess, ticket: &Ticket) -> Result<(), String> {
    let stream = node.client().unwrap().connect_by(ticket).await.map_err(|error| error.to_string())?;
    let said = page(stream).await;
    assert!(said.ends_with("it works\n"), "{said}");
    Ok(())
}

async fn share(buyer: &NodeProcess, friend: &NodeProcess) -> (Value, Ticket) {
    let node = friend.status().await.unwrap().peer_id;
    let given = told(buyer, &["lease", "share", "web1", "--port", "80", "--to", &node, "--for", "1h"]).await;
    let ticket = given["ticket"].as_str().unwrap().parse().unwrap();
    (given, ticket)
}

async fn is_shared(buyer: &NodeProcess, friend: &NodeProcess, stranger: &NodeProcess) {
    let (given, ticket) = share(buyer, friend).await;
    by_ticket(friend, &ticket).await.unwrap();
    let refused = by_ticket(stranger, &ticket).await.unwrap_err();
    assert!(refused.contains("ticket does not hold"), "{refused}");
    let other_port = by_ticket(friend, &Ticket { port: 22, ..ticket }).await.unwrap_err();
    assert!(other_port.contains("ticket does not hold"), "{other_port}");
    let closed = ask(buyer, &["lease", "share", "web1", "--port", "81", "--to", &"1".repeat(64)]).await;
    assert!(closed.code != Some(0) && closed.stderr.contains("--port"), "{}", closed.stderr);

    let mut open = friend.client().unwrap().connect_by(&ticket).await.unwrap();
    let id = given["id"].as_str().unwrap();
    assert_eq!(told(buyer, &["lease", "shares", "web1"]).await[0]["id"], id);
    told(buyer, &["lease", "unshare", "web1", id]).await;
    let ended = timeout(SOON, open.read_to_end(&mut Vec::new())).await;
    let _ = ended.expect("a connection outlives its ticket");
    by_ticket(friend, &ticket).await.unwrap_err();
    assert_eq!(told(buyer, &["lease", "shares", "web1"]).await, serde_json::json!([]));
}

async fn is_published(buyer: &NodeProcess) -> String {
    let out = ask(buyer, &["lease", "publish", "web1", "80"]).await;
    let place = out.stdout.trim().to_owned();
    assert!(page(TcpStream::connect(&place).await.unwrap()).await.ends_with("it works\n"), "{}", out.stderr);
    let full = ask(buyer, &["lease", "publish", "web1", "22"]).await;
    assert!(full.stderr.contains("all public ports"), "{}", full.stderr);
    place
}

async fn has_a_name(buyer: &NodeProcess, web: SocketAddr) {
    let out = ask(buyer, &["lease", "publish", "web1", "80", "--http"]).await;
    let url = out.stdout.trim();
    let name = url.strip_prefix("https://").and_then(|rest| rest.split(':').next());
    let name = name.unwrap_or_else(|| panic!("{out:?}"));
    let certificate = reqwest::Certificate::from_pem(&std::fs::read(CERTIFICATE).unwrap()).unwrap();
    let client = reqwest::Client::builder().no_proxy().timeout(SOON).add_root_certificate(certificate);
    let client = client.resolve(name, web).resolve("other.apps.test", web).build().unwrap();
    let get = async |url: &str| client.get(url).send().await.unwrap();
    let found = get(&format!("{url}/page")).await;
    assert_eq!(found.text().await.unwrap(), "it works\n");
    let other = get(&format!("https://other.apps.test:{}/page", web.port())).await;
    assert_eq!(other.status(), 404);
}

/// Leaves only port 80 open, and nothing published.
async fn ports_open_and_close(buyer: &NodeProcess, lease: B256) {
    let client = buyer.client().unwrap();
    assert!(client.connect_to(lease, 81).await.is_err());
    let open = told(buyer, &["lease", "open-port", "web1", "80", "81"]).await;
    assert_eq!(open, json!({ "tcp": [80, 81], "udp": [] }));
    assert_eq!(told(buyer, &["lease", "open-port", "web1", "53/udp"]).await["udp"], json!([53]));
    told(buyer, &["lease", "close-port", "web1", "53/udp"]).await;
    assert!(page(client.connect_to(lease, 81).await.unwrap()).await.ends_with("it works\n"));

    let place = ask(buyer, &["lease", "publish", "web1", "81"]).await.stdout;
    let (mut idle, mut other) =
        (client.connect_to(lease, 81).await.unwrap(), client.connect_to(lease, 80).await.unwrap());
    told(buyer, &["lease", "close-port", "web1", "81"]).await;
    assert_eq!(timeout(SOON, idle.read(&mut [0])).await.unwrap().unwrap_or(0), 0, "its connections end");
    assert!(page(&mut other).await.ends_with("it works\n"), "those of other ports do not");
    assert!(client.connect_to(lease, 81).await.is_err());
    assert_eq!(told(buyer, &["lease", "show", "web1"]).await["ports"], json!([80]));
    assert_eq!(told(buyer, &["lease", "publish", "web1"]).await, json!([]));
    let is_shut = async || Ok(TcpStream::connect(place.trim()).await.err());
    until("a closed port is still public", SOON, is_shut).await.unwrap();
}

#[tokio::test]
async fn a_machines_port_is_reached_by_those_whom_its_buyer_lets_in() {
    let (_dir, mut net) = devnet().await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    let (provider, web) = provider(&mut net).await;
    let friend = net.add_node("friend", 0, None).await.unwrap();
    let stranger = net.add_node("stranger", 0, None).await.unwrap();
    until_offers(&buyer, 1).await;
    let rent = ["rent", "--memory", "256MiB", "--for", "1h", "--name", "web1", "--port", "80", "--yes"];
    let traits = ["--trait", "ingress=tcp", "--trait", "ingress=http"];
    let rented = told(&buyer, &[&rent[..], &traits].concat()).await;
    let serve =
        "mkdir /tmp/www; echo it works >/tmp/www/page; httpd -p 80 -h /tmp/www; httpd -p 81 -h /tmp/www";
    told_nothing(&buyer, &["lease", "ssh", "web1", "--", serve]).await;

    let lease = rented["id"].as_str().unwrap();
    ports_open_and_close(&buyer, lease.parse().unwrap()).await;
    is_shared(&buyer, &friend, &stranger).await;
    let place = is_published(&buyer).await;
    has_a_name(&buyer, web).await;
    // This network has none to take away: what is published ends all the same.
    ask(&provider, &["lease", "isolate", lease]).await;
    until("an isolated machine is still public", SOON, async || {
        Ok(TcpStream::connect(&place).await.is_err().then_some(()))
    })
    .await
    .unwrap();
    ask(&provider, &["lease", "isolate", lease, "--undo"]).await;

    // The buyer's word holds while its node is away, and what is published while the provider's starts again.
    let (_, ticket) = share(&buyer, &friend).await;
    buyer.stop(SOON).await;
    let provider = net.restart(provider.name(), None).unwrap();
    provider.wait_until_up().await.unwrap();
    until("the port does not open again", SOON, async || Ok(TcpStream::connect(&place).await.ok()))
        .await
        .unwrap();
    until("the friend is not let in", SOON, async || Ok(by_ticket(&friend, &ticket).await.ok()))
        .await
        .unwrap();

    let buyer = net.restart(buyer.name(), None).unwrap();
    buyer.wait_until_up().await.unwrap();
    told(&buyer, &["lease", "close", lease, "--yes"]).await;
    until("the port outlives its lease", SOON, async || {
        Ok(TcpStream::connect(&place).await.is_err().then_some(()))
    })
    .await
    .unwrap();
    let over = by_ticket(&friend, &ticket).await.unwrap_err();
    assert!(over.contains("the lease is over"), "{over}");
    net.down().await.unwrap();
}

async fn told_nothing(node: &NodeProcess, args: &[&str]) {
    let out = ask(node, args).await;
    assert_eq!(out.code, Some(0), "{}", out.stderr);
}
