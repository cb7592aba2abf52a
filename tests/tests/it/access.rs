//! Roles on a lease: a colleague with his own node and his own key uses a machine that he has not rented, as long as its buyer
//! lets him.

use std::{
    process::Stdio,
    time::{Duration, Instant},
};

use reqwest::Upgraded;
use serde_json::Value;
use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_tests::command::until;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::support::{SOON, ask, devnet, host, post_offer, told, unit, until_active, until_offers};

/// What was taken back holds no longer than that after its block.
const AT_ONCE: Duration = Duration::from_secs(5);

/// A login that says when it is there, and stays.
async fn logged_in(node: &NodeProcess, lease: &str) -> Child {
    let mut command = Command::new(node.binary());
    command.arg("--home").arg(node.home().path()).args(["ssh", lease, "--", "echo here; sleep 600"]);
    command.env("SUBLET_ALLOW_ROOT", "1").stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut session = command.spawn().unwrap();
    let mut said = String::new();
    let mut out = BufReader::new(session.stdout.as_mut().unwrap());
    timeout(SOON, out.read_line(&mut said)).await.unwrap().unwrap();
    assert_eq!(said, "here\n");
    session
}

/// What a command is refused with.
async fn refused(node: &NodeProcess, args: &[&str]) -> String {
    let out = ask(node, args).await;
    assert_ne!(out.code, Some(0), "{args:?} was done: {}", out.stdout);
    out.stderr
}

/// A connection to the machine's ssh port, once its greeting has come.
async fn connected(node: &NodeProcess, lease: &str) -> Upgraded {
    let mut stream = node.client().unwrap().connect_to(lease.parse().unwrap(), 22).await.unwrap();
    let mut greeting = [0; 4];
    timeout(SOON, stream.read_exact(&mut greeting)).await.unwrap().unwrap();
    assert_eq!(&greeting, b"SSH-");
    stream
}

async fn ends(mut stream: Upgraded, why: &str) {
    let ended = timeout(SOON, stream.read_to_end(&mut Vec::new())).await;
    let _ = ended.unwrap_or_else(|_| panic!("a connection outlives {why}"));
}

async fn is_let_in_and_shut_out(buyer: &NodeProcess, colleague: &NodeProcess, lease: &str) {
    let account = colleague.address().unwrap().to_string();
    let stranger = refused(colleague, &["ssh", lease, "--", "id"]).await;
    assert!(stranger.contains("sublet grant add"), "{stranger}");
    let own = refused(colleague, &["grant", "add", lease, "--to", &account]).await;
    assert!(own.contains("NotBuyer"), "{own}");

    told(buyer, &["grant", "add", "web1", "--to", &account, "--role", "view,ssh"]).await;
    let out = ask(colleague, &["ssh", lease, "--", "hostname"]).await;
    assert_eq!(out.stdout, "web1\n", "{}", out.stderr);
    assert!(!ask(colleague, &["logs", lease]).await.stdout.is_empty());
    let close = refused(colleague, &["close", lease]).await;
    assert!(close.contains("ask its buyer to end it") && !close.contains("bond"), "{close}");
    let stop = refused(colleague, &["stop", lease]).await;
    assert!(stop.contains("does not have the role operate"), "{stop}");
    assert_eq!(told(colleague, &["grant", "list"]).await[0]["roles"], "view,ssh");

    let mut session = logged_in(colleague, lease).await;
    told(buyer, &["grant", "revoke", "web1", &account]).await;
    let revoked = Instant::now();
    let ended = timeout(SOON, session.wait()).await.expect("a login outlives its grant").unwrap();
    assert!(!ended.success() && revoked.elapsed() < AT_ONCE, "{ended}, {:?}", revoked.elapsed());
    let again = refused(colleague, &["ssh", lease, "--", "id"]).await;
    assert!(again.contains("none any more"), "{again}");
}

async fn ends_with_its_time_and_membership(buyer: &NodeProcess, colleague: &NodeProcess, lease: &str) {
    let account = colleague.address().unwrap().to_string();
    told(buyer, &["grant", "add", "web1", "--to", &account, "--role", "ssh", "--for", "10s"]).await;
    ends(connected(colleague, lease).await, "the time of its grant").await;

    let team = told(buyer, &["org", "create"]).await["organisation"].as_str().unwrap().to_owned();
    told(buyer, &["org", "add", &team, &account]).await;
    told(buyer, &["grant", "add", "web1", "--to", &team, "--role", "ssh"]).await;
    let stream = connected(colleague, lease).await;
    let left = told(buyer, &["org", "remove", &team, &account]).await;
    assert_eq!(left["members"], serde_json::json!([]));
    ends(stream, "its membership").await;
}

/// Two of two agree: the provider's account stands for a second manager.
async fn is_agreed_to(buyer: &NodeProcess, manager: &NodeProcess, colleague: &NodeProcess, lease: &str) {
    let account = colleague.address().unwrap().to_string();
    let signers = [buyer, manager].map(|node| node.address().unwrap().to_string());
    let create = ["org", "create", "--signer", &signers[0], "--signer", &signers[1]];
    let council = told(buyer, &create).await["organisation"].as_str().unwrap().to_owned();
    told(buyer, &["grant", "add", "web1", "--to", &council, "--role", "ssh"]).await;
    let one = told(buyer, &["org", "agree", &council, &account]).await;
    assert_eq!((&one["members"], &one["needed"]), (&serde_json::json!([]), &serde_json::json!(2)));
    told(manager, &["org", "agree", &council, &account]).await;
    let stream = connected(colleague, lease).await;
    told(manager, &["org", "agree", &council, &account, "--undo"]).await;
    ends(stream, "an agreement").await;
    let own = refused(colleague, &["org", "agree", &council, &account]).await;
    assert!(own.contains("NotSigner"), "{own}");
}

async fn operates_and_pays(buyer: &NodeProcess, colleague: &NodeProcess, lease: &str) {
    let account = colleague.address().unwrap().to_string();
    let top_up = ["lease", "top-up", lease, "--for", "10m"];
    let before = until_active(buyer, lease).await.funded_until;
    refused(colleague, &top_up).await;
    told(buyer, &["grant", "add", "web1", "--to", &account, "--role", "operate,pay"]).await;
    for command in [&top_up[..], &["stop", lease]] {
        let done = ask(colleague, command).await;
        assert_eq!(done.code, Some(0), "{done:?}");
    }
    until("the lease is as it was", SOON, async || {
        let now = until_active(buyer, lease).await;
        Ok((now.stopped && now.funded_until > before).then_some(()))
    })
    .await
    .unwrap();
}

/// All of it is in the buyer's log, and nothing can be taken out of that.
async fn is_on_record(buyer: &NodeProcess) {
    let events = until("the audit log does not tell of all", SOON, async || {
        let entries = told(buyer, &["audit", "show"]).await;
        let events: Vec<Value> = entries.as_array().unwrap().iter().map(|one| one["event"].clone()).collect();
        Ok((events.iter().filter(|event| *event == "granted").count() == 4).then_some(events))
    })
    .await
    .unwrap();
    for event in ["revoked", "used", "refused"] {
        assert!(events.iter().any(|one| one == event), "nothing was {event}: {events:?}");
    }
    let file = buyer.home().path().join("audit.log");
    let path = file.to_str().unwrap();
    told(buyer, &["audit", "export", path]).await;
    assert_eq!(told(buyer, &["audit", "verify", path]).await["entries"], events.len());
    let lines: String = std::fs::read_to_string(&file).unwrap().split_inclusive('\n').skip(1).collect();
    std::fs::write(&file, lines).unwrap();
    assert!(refused(buyer, &["audit", "verify", path]).await.contains("line 1 does not follow"));
}

#[tokio::test]
async fn a_colleague_uses_a_machine_as_long_as_its_buyer_lets_him() {
    let (_dir, mut net) = devnet().await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    let provider = net.add_node("provider", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&provider, SELLER_FUNDS).await.unwrap();
    let colleague = net.add_node("colleague", 0, None).await.unwrap();
    post_offer(&provider, &offer_of(unit(256), 1_000_000_000_000_000, false)).await;
    until_offers(&buyer, 1).await;
    let rented =
        told(&buyer, &["rent", "--memory", "256MiB", "--for", "1h", "--name", "web1", "--yes"]).await;
    let lease = rented["id"].as_str().unwrap();
    until_active(&buyer, lease).await;

    is_let_in_and_shut_out(&buyer, &colleague, lease).await;
    ends_with_its_time_and_membership(&buyer, &colleague, lease).await;
    is_agreed_to(&buyer, &provider, &colleague, lease).await;
    is_on_record(&buyer).await;
    operates_and_pays(&buyer, &colleague, lease).await;
    net.down().await.unwrap();
}
