//! The same commands for whoever manages a module: an account, a committee, the votes.

use alloy::sol_types::{SolCall as _, SolValue as _};
use alloy_primitives::{Address, Bytes, U256};
use serde_json::{Value, json};
use sublet::devnet::{Devnet, NodeProcess};
use sublet_contracts::{Application, Governance};
use sublet_market::amount::BASE_UNITS_PER_CTK;

use super::{QUICK, document, state, wait, write};
use crate::support::{ask, devnet, told};

async fn refused(node: &NodeProcess, command: &[&str], why: &str) {
    let said = ask(node, command).await;
    assert!(said.code == Some(4) && said.stderr.contains(why), "{command:?}: {said:?}");
}

async fn approval(member: &NodeProcess, command: &[&str]) -> String {
    told(member, command).await["signed"][0].as_str().unwrap().to_owned()
}

/// Two members give a command, one after the other.
async fn together([first, second]: [&NodeProcess; 2], command: &[&str]) {
    let done = told(second, &[command, &["--signed", &approval(first, command).await]].concat()).await;
    assert!(done["transactions"][0].is_object(), "{command:?}: {done}");
}

/// A host proposes to be given the document, with words that say otherwise and are no UTF-8.
async fn propose_a_lie(host: &NodeProcess, application: Address) -> Value {
    let takes = Application::entrustCall { module: 2, manager_: host.address().unwrap() }.abi_encode();
    let proposal = (
        vec![application],
        vec![U256::ZERO],
        vec![Bytes::from(takes)],
        Bytes::from_static(b"nothing much\xff"),
    );
    let data = Bytes::from([&Governance::proposeCall::SELECTOR[..], &proposal.abi_encode_params()].concat());
    let order = json!({ "application": application, "part": "governance", "data": data, "stake": "0" });
    let _: Value = host.client().unwrap().post("/v1/wallet/infra", &order).await.unwrap();
    state(host).await["proposals"][1].clone()
}

/// The one host votes for a proposal, and carries it out.
async fn pass(net: &Devnet, host: &NodeProcess, proposed: &Value) {
    let id = proposed["proposal"].as_str().unwrap();
    wait(net, 5).await;
    told(host, &["infra", "vote", "shop", id, "for"]).await;
    for _ in 0..2 {
        wait(net, 65).await;
        told(host, &["infra", "execute", "shop", id]).await;
    }
}

#[tokio::test]
async fn two_of_three_keys_decide_also_when_the_third_is_lost() {
    let (dir, mut net) = devnet().await;
    let ada = net.add_node("ada", 0, None).await.unwrap();
    let ben = net.add_node("ben", 0, None).await.unwrap();
    let cleo = net.add_node("cleo", 0, None).await.unwrap();
    let [a, b, c] = [&ada, &ben, &cleo].map(|node| node.address().unwrap().to_string());
    let made = told(&ada, &["infra", "create", &write(dir.path(), &document(2, "1h"))]).await;
    let application =
        net.bank.infra().application(made["application"].as_str().unwrap().parse().unwrap()).await.unwrap();
    refused(&ada, &["infra", "entrust", "shop", "security", "committee"], "there is no committee").await;
    let committee = ["infra", "committee", "shop", "--needed", "2", "--member", &a, "--member", &b];
    told(&ada, &[&committee[..], &["--member", &c]].concat()).await;
    for module in ["core", "artifacts", "topology", "security"] {
        told(&ada, &["infra", "entrust", "shop", module, "committee"]).await;
    }

    let file = write(dir.path(), &document(3, "2h"));
    let import = ["infra", "import", "shop", &file];
    let adas = approval(&ada, &import).await;
    told(&ada, &[&import[..], &["--signed", &adas]].concat()).await;
    assert_eq!(state(&ada).await["version"], 1, "one member counts once");
    refused(&ben, &["infra", "block", "shop", &c, "--signed", &adas], "for this exact command").await;
    together([&ada, &cleo], &import).await;
    assert_eq!(state(&ada).await["version"], 2);

    together([&ben, &ada], &committee).await;
    refused(&cleo, &["infra", "configure", "shop", &file], "not a member").await;
    together([&ada, &ben], &["infra", "configure", "shop", &file]).await;
    assert_eq!(
        told(&ada, &["infra", "configure", "shop", &file]).await["transactions"],
        Value::Array(vec![])
    );
    let file = write(dir.path(), &document(3, "2h").replace("image: tiny", "image: debian-12"));
    together([&ada, &ben], &["infra", "publish", "shop", &file]).await;
    assert_eq!(application.artifacts().await.unwrap().1[0].uri, "debian-12");
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn who_manages_security_vetoes_and_blocks_and_votes_do_the_same() {
        let (dir, mut net) = devnet().await;
        let founder = net.add_node("founder", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
        let ada = net.add_node("ada", 10 * BASE_UNITS_PER_CTK, None).await.unwrap();
        let file = write(dir.path(), &document(2, "1h"));
        let made = told(&founder, &[&["infra", "create", &file][..], &QUICK].concat()).await;
        let application = made["application"].as_str().unwrap();
        told(&ada, &["infra", "join", application]).await;
        told(&founder, &["infra", "entrust", "shop", "topology", "governance"]).await;
        wait(&net, 2).await;
        let proposed =
            told(&ada, &["infra", "propose", "shop", &write(dir.path(), &document(9, "1h"))]).await;
        let veto = ["infra", "veto", "shop", proposed["proposal"].as_str().unwrap()];
        refused(&ada, &veto, "NotManager").await;
        told(&founder, &veto).await;
        assert_eq!(state(&ada).await["proposals"][0]["state"], "canceled");
        let honest = state(&ada).await["proposals"][0]["description"].to_string();
        assert!(honest.contains("from version 1 to the document") && !honest.contains("WARNING"), "{honest}");
        let lie = propose_a_lie(&ada, application.parse().unwrap()).await;
        let takes =
            format!("entrust topology to {}\nits proposer says: \"nothing much", ada.address().unwrap());
        assert!(lie["description"].as_str().unwrap().starts_with(&takes), "{lie}");
        told(&founder, &["infra", "veto", "shop", lie["id"].as_str().unwrap()]).await;

        let join = ["infra", "join", application, "--did", "did:web:example.org"];
        told(&founder, &["infra", "block", "shop", "did:web:example.org"]).await;
        refused(&founder, &join, "IsBlocked").await;
        told(&founder, &["infra", "entrust", "shop", "security", "governance"]).await;
        pass(&net, &ada, &told(&ada, &["infra", "block", "shop", "did:web:example.org", "--undo"]).await)
            .await;
        told(&founder, &join).await;
        net.down().await.unwrap();
    }
}
