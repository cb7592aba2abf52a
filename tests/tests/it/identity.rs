//! Credentials in trades: an auditor says something of providers, a buyer requires it, and whoever cannot show it gets nothing.

use std::{fs, path::PathBuf};

use alloy::{hex, providers::Provider as _};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use libp2p::identity::Keypair;
use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_identity::{Reference, credential_id};
use sublet_market::{OrderMessage, Traits, codec::encode_order};
use sublet_p2p::{self as p2p, Inbound, P2pConfig};
use sublet_store::{HeldCredential, Store};
use sublet_tests::command::until;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::support::{SOON, ask, devnet, host, post_offer, reconfigured, told, unit, until_offers};

/// Base units a second.
const PRICE: u64 = 1_000_000_000_000_000;

/// A provider whose cheaper offers are found first.
async fn add_provider(net: &mut Devnet, name: &str) -> NodeProcess {
    let node = net.add_node(name, SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
    deposit(&node, SELLER_FUNDS).await.unwrap();
    node
}

async fn offer(node: &NodeProcess, price: u64, named: Option<&str>) {
    let mut offer = offer_of(unit(256), price * PRICE, false);
    offer.terms.traits = Traits::new(named).unwrap();
    post_offer(node, &offer).await;
}

/// What an auditor says of a provider, as a file that it sends.
async fn certify(auditor: &NodeProcess, provider: &NodeProcess) -> (Value, PathBuf) {
    let address = provider.address().unwrap().to_string();
    let claim = "certification=iso27001";
    let issued = told(auditor, &["credential", "issue", "--to", &address, "--claim", claim]).await;
    let file = provider.home().path().join("certificate.jwt");
    fs::write(&file, issued["jwt"].as_str().unwrap()).unwrap();
    (issued, file)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// A certificate of the auditor's in which a thief has put its own name; it gets into the store behind the node's back.
async fn forge(net: &mut Devnet, thief: &NodeProcess, certificate: &Value) -> String {
    let jwt = text(&certificate["jwt"]);
    let parts: Vec<_> = jwt.split('.').collect();
    let payload = String::from_utf8(BASE64.decode(parts[1]).unwrap()).unwrap();
    let (honest, own) = (text(&certificate["subject"]), thief.address().unwrap());
    let (names, _) = honest.rsplit_once(':').unwrap();
    let payload = payload.replace(honest, &format!("{names}:{own}"));
    let jwt = format!("{}.{}.{}", parts[0], BASE64.encode(payload), parts[2]);
    let id = credential_id(&jwt);
    thief.stop(SOON).await;
    let store = Store::open(&thief.home().store()).unwrap();
    store.put(&HeldCredential { id, jwt, revoked: false }).unwrap();
    drop(store);
    net.restart(thief.name(), None).unwrap().wait_until_up().await.unwrap();
    Reference::new("ProviderCredential", id).to_string()
}

#[tokio::test]
async fn only_a_provider_whose_certificate_holds_gets_the_bid() {
    let (_dir, mut net) = devnet().await;
    let auditor = net.add_node("auditor", 0, None).await.unwrap();
    let plain = add_provider(&mut net, "plain").await;
    let lapsed = add_provider(&mut net, "lapsed").await;
    let thief = add_provider(&mut net, "thief").await;
    let good = add_provider(&mut net, "good").await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();

    let (certificate, file) = certify(&auditor, &good).await;
    let added = told(&good, &["credential", "add", file.to_str().unwrap()]).await;
    assert_eq!(added["id"], certificate["id"]);
    let stolen = ask(&plain, &["credential", "add", file.to_str().unwrap()]).await;
    assert!(stolen.code == Some(1) && stolen.stderr.contains("(foreign_subject)"), "{}", stolen.stderr);
    let (revoked, revoked_file) = certify(&auditor, &lapsed).await;
    told(&lapsed, &["credential", "add", revoked_file.to_str().unwrap()]).await;
    let forged = forge(&mut net, &thief, &certificate).await;

    offer(&plain, 1, None).await;
    offer(&lapsed, 2, Some(text(&revoked["named"]))).await;
    offer(&thief, 3, Some(&forged)).await;
    offer(&good, 4, Some(text(&certificate["named"]))).await;
    until_offers(&buyer, 4).await;

    // Anybody can check it, until it is revoked.
    let issuer = text(&certificate["issuer"]).to_owned();
    let check = ["credential", "verify", revoked_file.to_str().unwrap(), "--issuer", issuer.as_str()];
    assert_eq!(told(&buyer, &check).await[0]["claims"]["certification"], "iso27001");
    told(&auditor, &["credential", "revoke", text(&revoked["id"])]).await;
    let refused = ask(&buyer, &check).await;
    assert!(refused.code == Some(4) && refused.stderr.contains("(revoked)"), "{}", refused.stderr);

    // What nobody can show, nobody is paid for; and the buyer learns why.
    let bid = |claim: &'static str| {
        let wanted = ["bid", "post", "--memory", "256MiB", "--max-rate", "0.005 CTK/s", "--for", "10m"];
        [&wanted[..], &["--require", claim, "--issuer", issuer.as_str()]].concat()
    };
    let hopeless = told(&buyer, &bid("certification=soc2")).await;
    let id = text(&hopeless["id"]);
    let explained = until("every certificate is judged", SOON, async || {
        let bid = told(&buyer, &["bid", "explain", id]).await;
        Ok((bid["explanation"]["fit"] == 0).then_some(bid))
    });
    let explained = explained.await.unwrap();
    let failed = &explained["explanation"]["failed"];
    assert!(failed.as_array().unwrap().contains(&serde_json::json!({ "rule": "credentials", "offers": 4 })));
    let said = explained["declines"].to_string();
    for (provider, why) in [(&lapsed, "(revoked)"), (&thief, "(forged)"), (&good, "says certification=soc2")]
    {
        let address = provider.address().unwrap().to_string().to_lowercase();
        assert!(said.contains(why) && said.to_lowercase().contains(&address), "{}: {said}", provider.name());
    }
    told(&buyer, &["bid", "cancel", id]).await;

    let green = [&bid("certification=iso27001")[..], &["--energy", "renewable"]].concat();
    until_declined(&buyer, &green, "says energy=renewable").await;

    let wanted = told(&buyer, &bid("certification=iso27001")).await;
    let taken = until("somebody accepts", SOON, async || {
        let bid = told(&buyer, &["bid", "show", text(&wanted["id"])]).await;
        Ok(bid["provider"].is_string().then_some(bid))
    });
    let provider = taken.await.unwrap()["provider"].to_string().to_lowercase();
    assert!(provider.contains(&good.address().unwrap().to_string().to_lowercase()), "{provider}");
    net.down().await.unwrap();
}

/// Posts a bid, which is declined for a reason, and takes it back.
async fn until_declined(buyer: &NodeProcess, bid: &[&str], why: &str) {
    let posted = told(buyer, bid).await;
    let declined = until(why, SOON, async || {
        let bid = told(buyer, &["bid", "show", text(&posted["id"])]).await;
        assert!(bid["provider"].is_null(), "{bid}");
        Ok(bid["declines"].to_string().contains(why).then_some(()))
    });
    declined.await.unwrap();
    told(buyer, &["bid", "cancel", text(&posted["id"])]).await;
}

/// Has an issuer say where a buyer lives and who it is. Gives the credential's id.
async fn identify(issuer: &NodeProcess, buyer: &NodeProcess, more: &[&str]) -> String {
    let address = buyer.address().unwrap().to_string();
    let issue =
        ["credential", "issue", "--to", &address, "--claim", "resident=EU", "--claim", "legal_name=Ada"];
    let issued = told(issuer, &[&issue[..], more].concat()).await;
    let file = buyer.home().path().join("person.jwt");
    fs::write(&file, text(&issued["jwt"])).unwrap();
    told(buyer, &["credential", "add", file.to_str().unwrap()]).await;
    text(&issued["id"]).to_owned()
}

#[tokio::test]
async fn an_account_and_its_node_vouch_for_each_other() {
    let (dir, mut net) = devnet().await;
    let node = net.add_node("node", 0, None).await.unwrap();
    let other = net.add_node("other", 0, None).await.unwrap();
    let identity = told(&node, &["id", "show"]).await;
    let (account, key) = (text(&identity["account"]["did"]), text(&identity["node"]["did"]));
    assert_eq!(identity["account"]["document"]["alsoKnownAs"][0], key);
    assert_eq!(identity["node"]["document"]["alsoKnownAs"][0], account);
    let file = dir.path().join("voucher.jwt");
    for (voucher, (issuer, subject)) in [(0, (account, key)), (1, (key, account))] {
        fs::write(&file, text(&identity["vouchers"][voucher])).unwrap();
        let check =
            ["credential", "verify", file.to_str().unwrap(), "--issuer", issuer, "--subject", subject];
        assert_eq!(told(&other, &check).await[0]["kind"], "NodeCredential");
    }

    // A credential is shown to one audience, once.
    let address = node.address().unwrap().to_string();
    let issued = told(&other, &["credential", "issue", "--to", &address, "--claim", "over_18=yes"]).await;
    fs::write(&file, text(&issued["jwt"])).unwrap();
    told(&node, &["credential", "add", file.to_str().unwrap()]).await;
    let present = ["credential", "present", text(&issued["id"]), "--audience", "shop", "--nonce", "n1"];
    fs::write(&file, text(&told(&node, &present).await["jwt"])).unwrap();
    let check =
        |nonce| ["credential", "verify", file.to_str().unwrap(), "--audience", "shop", "--nonce", nonce];
    assert_eq!(told(&other, &check("n1")).await[0]["claims"]["over_18"], "yes");
    let again = ask(&other, &check("n2")).await;
    assert!(again.code == Some(4) && again.stderr.contains("(replayed)"), "{}", again.stderr);
    net.down().await.unwrap();
}

/// All that ever went into the chain: every transaction's input.
async fn chain_inputs(net: &Devnet) -> Vec<u8> {
    let provider = net.chain.provider();
    let mut inputs = Vec::new();
    for number in 0..=provider.get_block_number().await.unwrap() {
        let block = provider.get_block(number.into()).full().await.unwrap().unwrap();
        for tx in block.transactions.txns() {
            inputs.extend_from_slice(alloy::consensus::Transaction::input(tx));
        }
    }
    inputs
}

fn has(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|window| window == text)
}

/// The next bid that a peer hears, as it was sent.
async fn first_bid(inbound: &mut mpsc::Receiver<Inbound>) -> Vec<u8> {
    loop {
        if let Some(Inbound::Order(order)) = inbound.recv().await
            && let OrderMessage::Bid { .. } = &order.message
        {
            return encode_order(&order.message);
        }
    }
}

#[tokio::test]
async fn nothing_personal_is_in_gossip_or_on_the_chain() {
    let (_dir, mut net) = devnet().await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS).await.unwrap();
    let bank = net.add_node("bank", 0, None).await.unwrap();
    // A peer that hears all orders.
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let mut config = P2pConfig::new(Keypair::generate_ed25519(), net.deployment.domain());
    config.bootstrap = buyer.status().await.unwrap().listen.iter().map(|at| at.parse().unwrap()).collect();
    let (ear, mut inbound) = p2p::spawn(config, stop).await.unwrap();
    until("it meets nobody", SOON, async || Ok((ear.status().await?.subscribers > 0).then_some(())))
        .await
        .unwrap();

    let address = buyer.address().unwrap().to_string();
    let person = ["credential", "issue", "--private", "--kind", "PersonCredential", "--to", address.as_str()];
    let person = [&person[..], &["--claim", "resident=EU", "--claim", "legal_name=Ada Example"]].concat();
    let issued = told(&bank, &person).await;
    let file = buyer.home().path().join("person.jwt");
    fs::write(&file, text(&issued["jwt"])).unwrap();
    told(&buyer, &["credential", "add", file.to_str().unwrap()]).await;
    let id = text(&issued["id"]);
    let present =
        ["credential", "present", id, "--disclose", "resident", "--audience", "shop", "--nonce", "n1"];
    fs::write(&file, text(&told(&buyer, &present).await["jwt"])).unwrap();
    let check = ["credential", "verify", file.to_str().unwrap(), "--audience", "shop", "--nonce", "n1"];
    let shown = told(&bank, &check).await;
    assert_eq!(shown[0]["claims"], serde_json::json!({ "resident": "EU" }), "and not the name");
    let issuer = text(&issued["issuer"]);
    let bid =
        "bid post --memory 256MiB --for 10m --trait region=eu --name adas-machine --require energy=renewable";
    let bid: Vec<_> =
        bid.split(' ').chain(["--max-rate", "0.005 CTK/s", "--label", "owner=Ada Example"]).collect();
    told(&buyer, &[&bid[..], &["--issuer", issuer]].concat()).await;
    told(&bank, &["credential", "revoke", id]).await;

    let heard = tokio::time::timeout(SOON, first_bid(&mut inbound));
    let (heard, written) = (heard.await.unwrap(), chain_inputs(&net).await);
    assert!(has(&heard, b"region=eu"), "the search finds what is there");
    let list = net.bank.status_list(bank.address().unwrap()).await.unwrap();
    assert!(!list.is_empty() && has(&written, &list), "the search finds what is there");
    let hash = hex::decode(id).unwrap();
    let personal: [&[u8]; 7] =
        [b"Ada Example", b"adas-machine", b"resident", b"renewable", b"PersonCredential", b"eyJhbGci", &hash];
    for word in personal {
        let shown = String::from_utf8_lossy(word);
        assert!(!has(&heard, word), "{shown} is in gossip");
        assert!(!has(&written, word), "{shown} is on the chain");
    }
    net.down().await.unwrap();
}

mod long_suite {
    mod deployments;
    mod web;

    use super::*;

    #[tokio::test]
    async fn a_provider_that_asks_is_shown_what_its_buyer_allows_and_sells_by_that() {
        const BID: [&str; 8] =
            ["bid", "post", "--memory", "256MiB", "--max-rate", "0.005 CTK/s", "--for", "10m"];
        const WANTS: &str = "wants a valid credential that says resident=EU";
        let (_dir, mut net) = devnet().await;
        let bank = net.add_node("bank", 0, None).await.unwrap();
        let did = told(&bank, &["id", "show"]).await["account"]["did"].clone();
        add_provider(&mut net, "provider").await;
        let requires =
            |text| format!("{text}\n[provider.require]\nclaims = [\"resident=EU\"]\nissuers = [{did}]\n");
        offer(&reconfigured(&mut net, "provider", requires).await, 1, None).await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        // Nothing is told that its owner has not allowed.
        let first = identify(&bank, &buyer, &["--private"]).await;
        until_declined(&buyer, &BID, WANTS).await;

        // One that is revoked, one by itself, and one that cannot be shown without the name.
        let buyer =
            reconfigured(&mut net, "buyer", |text| text + "\n[buyer]\ndisclose = [\"resident\"]\n").await;
        told(&bank, &["credential", "revoke", &first]).await;
        identify(&buyer, &buyer, &["--private"]).await;
        identify(&bank, &buyer, &[]).await;
        until_declined(&buyer, &BID, WANTS).await;

        identify(&bank, &buyer, &["--private"]).await;
        assert!(told(&buyer, &[&BID[..], &["--wait"]].concat()).await["provider"].is_string());
        net.down().await.unwrap();
    }
}
