//! Texts from outside: files of other wallets and of the deployer, bodies of the local API, consoles.

use serde::{Serialize, de::DeserializeOwned};
use sublet_adapter::support::console_tail;
use sublet_api::types::{ErrorBody, LeaseInfo, MoveTokens, PostBid, PostOffer, Status, TopUp};
use sublet_chain::Deployment;
use sublet_infra::{Inputs, ReadOptions, Reading, Specification};
use sublet_keys::keystore::Keystore;
use sublet_market::{
    Form, MoveAnswer, MoveRequest,
    inquiry::{Inquiry, Reply},
    usage::{UsageChain, UsageProof},
};

/// A deployment file.
pub(crate) fn deployment(bytes: &[u8]) -> bool {
    same_again::<Deployment>(bytes)
}

/// What should run, as TOSCA.
pub(crate) fn document(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let is_specification = Specification::read_published(text).is_ok();
    match Reading::of(text, &ReadOptions::new(Some("fuzz"), &Inputs::new())) {
        Ok(read) => {
            let text = read.template.to_yaml_with(&read.extras);
            let again = Reading::of(&text, &ReadOptions::default())
                .unwrap_or_else(|errors| panic!("{errors:?}: {text}"));
            assert_eq!((again.template, again.extras), (read.template, read.extras), "{text}");
            true
        }
        Err(errors) => {
            errors.iter().for_each(|error| super::assert_plain(&error.to_string(), 1_024));
            is_specification
        }
    }
}

/// A keystore of another wallet. Opening one is left to tests of its own: it may rightly take seconds.
pub(crate) fn keystore(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    match Keystore::parse(text) {
        Ok(keystore) => {
            let again = Keystore::parse(&keystore.to_text()).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(again, keystore);
            true
        }
        Err(error) => {
            super::assert_plain(&error.to_string(), 4_096);
            false
        }
    }
}

/// Usage records and proofs that somebody has sent, as `sublet usage verify` reads them.
pub(crate) fn usage_file(bytes: &[u8]) -> bool {
    if let Ok(proof) = serde_json::from_slice::<UsageProof>(bytes) {
        if let Err(fault) = proof.check() {
            super::assert_plain(&fault.to_string(), 512);
        }
        return same_again::<UsageProof>(bytes);
    }
    let Ok(chain) = serde_json::from_slice::<UsageChain>(bytes) else { return false };
    match chain.check() {
        Ok(summary) => assert_eq!(summary.records, chain.records.len() as u64),
        Err(fault) => super::assert_plain(&fault.to_string(), 512),
    }
    same_again::<UsageChain>(bytes)
}

/// What nodes say to each other about machines that move: a request, or an answer.
pub(crate) fn move_message(bytes: &[u8]) -> bool {
    if let Ok(MoveRequest::Live { form, .. }) = serde_json::from_slice(bytes) {
        let there = Form { memory_mib: form.memory_mib.wrapping_add(1), ..form.clone() };
        let why = form.difference(&there).unwrap_or_default();
        super::assert_plain(&why, 8_192);
    }
    if let Ok(answer) = serde_json::from_slice::<MoveAnswer>(bytes) {
        super::assert_plain(&answer.to_string(), 8_192);
        return same_again::<MoveAnswer>(bytes);
    }
    if let Ok(reply) = serde_json::from_slice::<Reply>(bytes) {
        super::assert_plain(&reply.to_string(), 8_192);
        return same_again::<Reply>(bytes);
    }
    same_again::<MoveRequest>(bytes) || same_again::<Inquiry>(bytes)
}

/// The first byte says which body; the rest is its JSON.
pub(crate) fn api_body(bytes: &[u8]) -> bool {
    let Some((&which, json)) = bytes.split_first() else { return false };
    match which % 7 {
        0 => same_again::<PostBid>(json),
        1 => same_again::<PostOffer>(json),
        2 => same_again::<TopUp>(json),
        3 => same_again::<MoveTokens>(json),
        4 => same_again::<ErrorBody>(json),
        5 => same_again::<Status>(json),
        _ => same_again::<LeaseInfo>(json),
    }
}

/// What is read is written as something that reads as the same.
fn same_again<T: Serialize + DeserializeOwned>(json: &[u8]) -> bool {
    let Ok(value) = serde_json::from_slice::<T>(json) else { return false };
    let write = |value: &T| serde_json::to_string(value).unwrap_or_else(|error| panic!("no JSON: {error}"));
    let text = write(&value);
    let read: T = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
    assert_eq!(write(&read), text);
    true
}

/// A guest's console: the first byte is how many lines are wanted.
pub(crate) fn console(bytes: &[u8]) -> bool {
    let Some((&wanted, text)) = bytes.split_first() else { return false };
    let lines = console_tail(text, usize::from(wanted));
    assert!(lines.len() <= usize::from(wanted));
    for line in &lines {
        super::assert_plain(line, 4_000);
        assert!(!line.is_empty());
    }
    true
}
