use std::collections::HashSet;

use alloy_primitives::Address;

use super::*;
use crate::allot::{Member, allot};

const SHARDS: &str = include_str!("../../../examples/infrastructure/shards.yaml");
const VAULT: &str = include_str!("released-vault.yaml");
const CONFIDENTIAL: &str = include_str!("../../../examples/infrastructure/confidential.yaml");

fn applied(splice: &Splice, old: &str) -> String {
    let (from, to) = (splice.offset as usize, (splice.offset + splice.removed) as usize);
    let bytes = [&old.as_bytes()[..from], &splice.inserted, &old.as_bytes()[to..]].concat();
    String::from_utf8(bytes).unwrap()
}

#[test]
fn the_examples_are_placed_and_no_host_is_twice_in_a_group() {
    for (example, hosts, seats) in [(SHARDS, 1_000_u32, 5), (VAULT, 15, 1)] {
        let example = Specification::read(example).unwrap();
        let member = |n: u32| Member { host: Address::left_padding_from(&n.to_be_bytes()), seats };
        let groups: Vec<_> = example.groups.iter().map(|one| one.size).collect();
        let workers = allot(&(1..=hosts).map(member).collect::<Vec<_>>(), B256::repeat_byte(7), &groups);
        let apart: HashSet<_> = workers.iter().map(|one| (one.group, one.instance, one.host)).collect();
        assert_eq!([workers.len(), apart.len()], [usize::try_from(example.workers()).unwrap(); 2]);
    }
}

#[test]
fn the_examples_say_what_they_mean() {
    let shards = Specification::read(SHARDS).unwrap();
    assert_eq!((shards.name.as_str(), shards.workers(), shards.groups.len()), ("shards", 5_000, 1));
    assert_eq!((shards.terms.seat_stake, shards.terms.epoch_seconds), (100 * 10_u128.pow(18), 86_400));
    let shard = &shards.groups[0];
    assert_eq!(
        (shard.machine.ports.as_slice(), shard.tests.as_slice()),
        (&[9_000][..], &["tcp 9000".parse().unwrap()][..])
    );
    let image = shard.artifact.image(Some("https://ipfs.example.org/")).unwrap();
    assert!(
        image.starts_with("https://ipfs.example.org/ipfs/bafy") && image.contains("@sha256:9f86d0"),
        "{image}"
    );
    assert_eq!(shard.artifact.image(None), None, "content of IPFS needs a gateway");
    assert_eq!(shard.host_name(19, 249), "shard-20-250");

    let vault = Specification::read(VAULT).unwrap();
    let groups: Vec<_> = vault.groups.iter().map(|group| (group.name.as_str(), group.size.workers)).collect();
    assert_eq!(groups, [("proxies", 3), ("workers", 12)]);
    assert!(vault.groups[1].machine.traits.contains("tee=sev-snp"));
    assert!(!vault.groups[0].machine.traits.contains("tee=sev-snp"));
}

#[test]
fn equal_documents_have_one_text_whatever_notation_they_came_in() {
    for text in [SHARDS, VAULT, CONFIDENTIAL] {
        let read = Specification::read(text).unwrap();
        assert_eq!(Specification::read(&read.text).unwrap(), read, "{}", read.text);
        let json = read.to_json().to_string();
        assert_eq!(Specification::read(&json).unwrap(), read, "{json}");
    }
    let other =
        SHARDS.replace("{ count: 20, workers: 250 }", "{ workers: 250, count: 20 }") + "# a comment\n";
    assert_eq!(Specification::read(&other).unwrap().text, Specification::read(SHARDS).unwrap().text);
}

#[test]
fn a_change_is_as_small_as_what_has_changed() {
    let before = Specification::read(SHARDS).unwrap();
    let after = Specification::read(&SHARDS.replace("count: 20", "count: 25")).unwrap();
    let splice = after.splice(&before.text);
    assert_eq!((splice.removed, splice.inserted.as_slice()), (1, &b"5"[..]));
    assert_eq!(applied(&splice, &before.text), after.text);
    assert_eq!(applied(&after.splice(""), ""), after.text);
    assert_eq!(applied(&before.splice(&before.text), &before.text), before.text);
    assert_eq!(after.changes(Some(&before)), [Change::Keep { group: "shard".to_owned() }]);
    assert_eq!(before.changes(None), [Change::Add { group: "shard".to_owned(), machines: 5_000 }]);
    let image = Specification::read(&SHARDS.replace("node.qcow2", "node-2.qcow2")).unwrap();
    assert_eq!(image.changes(Some(&before)), [Change::Replace { group: "shard".to_owned() }]);
}

#[test]
fn what_is_wrong_is_told_with_its_place() {
    let changed = |from: &str, to: &str| {
        assert!(SHARDS.contains(from), "{from}");
        Specification::read(&SHARDS.replacen(from, to, 1)).unwrap_err().to_string()
    };
    for (from, to, said) in [
        ("sublet.nodes.Group", "sublet.nodes.Swarm", "sublet.nodes.Swarm"),
        ("composed_of: node", "composed_of: operators", "sublet.nodes.Worker"),
        ("composed_of: node", "composed_of: shard", "sublet.nodes.Worker"),
        ("count: 20", "count: 4000000000", "workers: give from 1 to 10000"),
        ("count: 20", "colour: red", "colour"),
        ("template_name: shards", "template_name: Shards!", "is no name here"),
        ("tcp 9000", "rm -rf /", "is no test"),
        ("node.qcow2", "no de.qcow2", "address of an image"),
        ("9f86d0", "xyz", "64 digits"),
        ("infra_types.yaml ]", "/etc/passwd ]", "only infra_types.yaml"),
        (
            "PORT: { get_input: port }",
            "PORT: { get_attribute: [ shard, host_name ] }",
            "other hosts in each epoch",
        ),
        ("A network in 20 shards.", &"x".repeat(30_000), "24575 fit on chain"),
        ("100 CTK", "much", "much"),
    ] {
        let error = changed(from, to);
        assert!(error.contains(said), "{to}: {error}");
    }
    assert!(Specification::read(&"x".repeat(10_000_000)).unwrap_err().to_string().contains("10000000 bytes"));
}

/// The same file, fulfilled by the market: each kind of groups becomes some of a deployment, whose file can be read again.
#[test]
fn a_specification_can_be_rented_instead() {
    let terms = |gateway| RentTerms {
        max_rate: 5,
        lease_seconds: 3_600,
        budget: crate::Budget::default(),
        ipfs_gateway: gateway,
    };
    let small = SHARDS.replace("{ count: 20, workers: 250 }", "{ count: 3, workers: 4 }");
    let shards = Specification::read(&small).unwrap();
    assert!(shards.deployment(&terms(None)).unwrap_err().contains("--ipfs-gateway"));
    let rented = shards.deployment(&terms(Some("https://ipfs.example.org"))).unwrap();
    let names: Vec<_> = rented.groups.keys().map(String::as_str).collect();
    assert_eq!(names, ["shard1", "shard2", "shard3"]);
    let one = &rented.groups["shard2"];
    assert_eq!(
        (one.instances.min, one.spread.as_deref(), one.machine.ports.as_slice()),
        (4, Some("provider"), &[9_000][..])
    );
    assert!(one.machine.image.contains("@sha256:9f86d0"), "{}", one.machine.image);
    assert_eq!(crate::Template::read(&rented.to_yaml(), None, &crate::Inputs::new()).unwrap(), rented);
    let large = Specification::read(SHARDS).unwrap();
    assert!(large.deployment(&terms(Some("https://ipfs.example.org"))).unwrap_err().contains("by `count`"));
    let vault = Specification::read(VAULT).unwrap().deployment(&terms(None)).unwrap();
    assert!(vault.groups["workers"].machine.traits.contains("tee=sev-snp"));
}

#[test]
fn sealing_changes_only_the_tee_and_the_artifacts_and_replaces_the_workers() {
    let source = Specification::read(CONFIDENTIAL).unwrap();
    let mut tees = source.tee_workers();
    let tee = tees.get_mut("enclave").unwrap();
    assert_eq!(tee.artifacts["secret"], EncryptedArtifact { file: "secret.txt".into(), sha256: None });
    (tee.holders.peers, tee.holders.threshold) = (vec!["12D3".into()], Some(1));
    (tee.measurement, tee.seal) = (Some("12:34".into()), Some("e30=".into()));
    tee.artifacts.insert(
        "secret".into(),
        EncryptedArtifact { file: "ipfs://bafy".into(), sha256: Some(B256::repeat_byte(0x11)) },
    );
    let sealed = source.with_tee_workers(&tees).unwrap();
    assert_eq!((sealed.tee_workers(), &sealed.groups), (tees, &source.groups));
    assert_eq!(sealed.changes(Some(&source)), [Change::Replace { group: "workers".to_owned() }]);
    let terms =
        RentTerms { max_rate: 5, lease_seconds: 3_600, budget: crate::Budget::default(), ipfs_gateway: None };
    assert!(source.deployment(&terms).unwrap_err().contains("encrypted artifacts"));
}

#[test]
fn mistakes_about_confidential_workers_are_named() {
    for (from, to, said) in [
        ("tee: { properties: { kind: sev-snp } }", "", "only a confidential worker"),
        ("artifacts.Encrypted", "artifacts.Encripted", "sublet.artifacts.Encrypted"),
        ("secret: {", "../secret: {", "is no name here"),
        (
            "file: secret.txt",
            &format!("file: secret.txt, checksum: {}", "0f".repeat(32)),
            "remove the checksum",
        ),
        ("kind: sev-snp", "kind: sev-snp, key_holder: [ a ]", "did you mean key_holders"),
        ("kind: sev-snp", "kind: sev-snp, key_threshold: most", "not a number"),
    ] {
        let error = Specification::read(&CONFIDENTIAL.replace(from, to)).unwrap_err().to_string();
        assert!(error.contains(said), "{to}: {error}");
    }
    let ignored =
        VAULT.replace("kind: sev-snp", "kind: sev-snp, key_threshold: most, key_holders: [ [] ], seal: []");
    assert_eq!(
        Specification::read_published(&ignored).unwrap().groups,
        Specification::read(VAULT).unwrap().groups
    );
}
