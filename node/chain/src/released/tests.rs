//! The committed contracts against those of the last release.

use std::path::Path;

use ring::digest::{SHA256, digest};

use super::*;

/// Each contract of 0.2.0, with the fingerprints of its file in `contracts/abi/` up to the key `"bytecode"`, and of its bytecode.
const RELEASE: &[(&str, &str, &str)] = &[
    ("Access", "4b84a8f1a7700bf3", "45c1365c751acb3c"),
    ("Application", "df11e5e0413f5cba", "34709a57a0cd7aa8"),
    ("Application2", "9a8fb6ce625696f8", "148cdb1746bd0240"),
    ("CloudToken", "5a7a0f88aa7bc4e4", "f42678c632305d70"),
    ("Credentials", "2358f1f5547bdb96", "89c2a1d28562617e"),
    ("Deposits", "7b17093a39fa4cd0", "e64d1214dda311ad"),
    ("Governance", "c9e04e5bef90eb89", "f3fc59d3e57f464c"),
    ("Infra", "36a48ab22ac8c23b", "39c33488881cc5e8"),
    ("Infra2", "36a48ab22ac8c23b", "3f9f9aaf780486ce"),
    ("KeyReleases", "aabbad7dd998dd59", "e685cfaf670ac95c"),
    ("Ledger", "9f3dc17e0a51df17", "6a2fc2e3c7c3bf87"),
    ("Market", "dac5c1d02037f032", "e87f11bec4c228f3"),
    ("Migrations", "8a2d0133d2bcfbe9", "8e3a1dad774a8c2f"),
    ("Reclaims", "c5ca73fd3e12e025", "3ebc2bdadd40ae9d"),
    ("Reservations", "94ccf490e2220c57", "fba85cf55998b617"),
    ("Sla", "9f83dfdba1e86b8f", "a1898dcd2ad94c02"),
    ("Sla2", "1ffa238b4d54909e", "90d0e6088ca4ef7c"),
    ("Treasury", "c95217a6bec5b4f1", "2936c308d8e2fb50"),
    ("Treasury2", "da22530007603947", "a6dfa61f25025a57"),
    ("Validators", "b3f6a1e518abad4f", "446fbede45c9b609"),
    ("Validators2", "ece80faaf980a95d", "ee8cb0876ae2190c"),
    ("Vouchers", "964df81bc206b7c2", "1d91aac78caec197"),
];

/// The first eight bytes of the SHA-256.
fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(&digest(&SHA256, bytes).as_ref()[..8])
}

/// The fingerprints of a committed contract.
fn committed(contract: &str) -> (String, String) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../contracts/abi/{contract}.json"));
    let text = std::fs::read_to_string(file).unwrap();
    let (abi, rest) = text.split_once("\"bytecode\"").unwrap();
    let code = hex::decode(rest.split('"').nth(1).unwrap()).unwrap();
    (fingerprint(abi.as_bytes()), fingerprint(&code))
}

#[test]
fn every_contract_has_its_released_abi() {
    let changed: Vec<_> =
        RELEASE.iter().filter(|(name, abi, _)| committed(name).0 != *abi).map(|row| row.0).collect();
    assert!(changed.is_empty(), "the ABI of {changed:?} has changed: see `git diff 39b63dd2 contracts/abi`");
}

#[test]
fn the_market_and_its_token_have_their_released_bytecode() {
    for contract in ["Market", "CloudToken"] {
        let released = RELEASE.iter().find(|row| row.0 == contract).unwrap();
        assert_eq!(committed(contract).1, released.2, "{contract}");
    }
}

#[test]
fn the_released_bytecode_of_every_changed_contract_is_kept() {
    for (contract, _, code) in RELEASE {
        let kept = RELEASED.iter().find(|one| (one.release, one.contract) == ("0.2.0", *contract));
        let known = kept.map_or_else(|| committed(contract).1, |one| fingerprint(&one.creation()));
        assert_eq!(known, *code, "RELEASED lacks the bytecode that 0.2.0 deployed for {contract}");
    }
}

#[test]
fn a_contract_with_faults_has_a_mended_successor() {
    for one in RELEASED {
        let companion = COMPANIONS.iter().find(|it| it.contract == one.contract).unwrap();
        let is_mended = one.creation() != companion.creation.to_vec();
        assert!(is_mended || one.faults.is_empty(), "{} is not mended", one.contract);
    }
}

#[test]
fn deployed_code_is_recognised_whatever_its_immutables_are() {
    let creation = [9, 9, 1, 2, 0, 0, 3, 4];
    assert!(leaves(&creation, &[1, 2, 7, 8, 3, 4]));
    assert!(!leaves(&creation, &[1, 2, 7, 8, 3, 5]));
    assert!(!leaves(&creation, &[1, 2]));
    assert!(!leaves(&creation, &[]));
}
