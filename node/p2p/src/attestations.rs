//! What validators have said lately, and `/sublet/attestations/1`, by which a peer gets what it has missed: a request names a
//! lease and a slot, the answer has what is known of its machine from there on, in whole slots.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    io,
};

use alloy_primitives::{Address, B256};
use parking_lot::RwLock;
use sublet_market::sla::{ATTESTATION_BYTES, SignedAttestation};

use super::{
    frame::invalid,
    request_codec::{Messages, RequestCodec},
};

/// Attestations that are remembered, some 150 bytes each: a day of a dozen machines that all are drawn for, or an hour of
/// three hundred.
const MOST_KEPT: usize = 131_072;
/// Attestations in one answer: those of fourteen slots of the usual terms.
const MOST_ANSWERED: usize = 1_024;

/// What one validator has signed.
pub type Vote = (Address, SignedAttestation);

/// The attestations of the last hours, by slot and lease. The engine puts in what it has judged; peers fetch it.
#[derive(Debug, Default)]
pub struct Said(RwLock<Kept>);

#[derive(Debug, Default)]
struct Kept {
    slots: BTreeMap<(u64, B256), Vec<Vote>>,
    count: usize,
}

impl Said {
    /// Keeps a validator's word. False if it is known, if the validator has contradicted itself here already, or if everything
    /// that is kept is younger.
    pub fn add(&self, validator: Address, signed: SignedAttestation) -> bool {
        let mut kept = self.0.write();
        let key = (signed.attestation.slot, signed.attestation.lease);
        if kept.count >= MOST_KEPT && kept.slots.first_key_value().is_some_and(|(oldest, _)| key < *oldest) {
            return false;
        }
        let votes = match kept.slots.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Vec::new()),
        };
        // One is a word, two are a contradiction, more are noise.
        let mut before = votes.iter().filter(|(other, _)| *other == validator);
        let first = before.next().map(|(_, known)| known.attestation);
        if before.next().is_some() || first == Some(signed.attestation) {
            return false;
        }
        votes.push((validator, signed));
        kept.count += 1;
        while kept.count > MOST_KEPT {
            let Some((_, oldest)) = kept.slots.pop_first() else { break };
            kept.count -= oldest.len();
        }
        true
    }

    /// Whether the very same is known: it need not be checked again.
    #[must_use]
    pub fn knows(&self, signed: &SignedAttestation) -> bool {
        let key = (signed.attestation.slot, signed.attestation.lease);
        self.0.read().slots.get(&key).is_some_and(|votes| votes.iter().any(|(_, known)| known == signed))
    }

    /// What was said of one slot of a lease.
    #[must_use]
    pub fn of_slot(&self, lease: B256, slot: u64) -> Vec<Vote> {
        self.0.read().slots.get(&(slot, lease)).cloned().unwrap_or_default()
    }

    /// The slots of a lease from one on, the oldest first.
    #[must_use]
    pub fn of_lease(&self, lease: B256, from: u64) -> Vec<(u64, Vec<Vote>)> {
        let kept = self.0.read();
        let slots = kept.slots.range((from, B256::ZERO)..).filter(|((_, of), _)| *of == lease);
        slots.map(|((slot, _), votes)| (*slot, votes.clone())).collect()
    }

    /// The slots of all leases that began before a second, the oldest first.
    #[must_use]
    pub fn before(&self, end: u64) -> BTreeSet<(u64, B256)> {
        self.0.read().slots.range(..(end, B256::ZERO)).map(|(key, _)| *key).collect()
    }

    /// What a peer gets that asks for a lease from a slot on.
    pub fn answer(&self, (lease, from): (B256, u64)) -> Vec<SignedAttestation> {
        let mut answer = Vec::new();
        for (_, votes) in self.of_lease(lease, from) {
            if answer.len() + votes.len() > MOST_ANSWERED {
                break;
            }
            answer.extend(votes.into_iter().map(|(_, signed)| signed));
        }
        answer
    }
}

/// The messages of the protocol.
#[derive(Debug)]
pub(super) struct AttestationMessages;

/// Encodes and decodes them.
pub(super) type AttestationCodec = RequestCodec<AttestationMessages>;

impl Messages for AttestationMessages {
    type Request = (B256, u64);
    type Response = Vec<SignedAttestation>;
    const MAX_REQUEST_BYTES: usize = 40;
    const MAX_RESPONSE_BYTES: usize = MOST_ANSWERED * ATTESTATION_BYTES;

    fn encode_request((lease, from): &(B256, u64)) -> io::Result<Vec<u8>> {
        Ok([lease.as_slice(), &from.to_be_bytes()].concat())
    }

    fn decode_request(bytes: &[u8]) -> io::Result<(B256, u64)> {
        let (lease, from) = bytes.split_first_chunk::<32>().ok_or_else(|| invalid("too short"))?;
        Ok((B256::from(*lease), u64::from_be_bytes(from.try_into().map_err(invalid)?)))
    }

    fn encode_response(all: &Vec<SignedAttestation>) -> io::Result<Vec<u8>> {
        Ok(all.iter().flat_map(SignedAttestation::to_bytes).collect())
    }

    fn decode_response(bytes: &[u8]) -> io::Result<Vec<SignedAttestation>> {
        let each = bytes.chunks(ATTESTATION_BYTES).map(SignedAttestation::from_bytes);
        each.collect::<Option<_>>().ok_or_else(|| invalid("no attestations"))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use sublet_market::{OrderSignature, samples::key, sla::Attestation};

    use super::*;

    /// One signature for all: it is not looked at here.
    static SIGNATURE: LazyLock<OrderSignature> = LazyLock::new(|| key(1).sign_digest(B256::ZERO));

    fn signed(slot: u64, up: bool) -> SignedAttestation {
        let attestation = Attestation { lease: B256::repeat_byte(1), slot, up, latency_ms: 0 };
        SignedAttestation { attestation, signature: *SIGNATURE }
    }

    #[test]
    fn a_validator_says_one_thing_or_contradicts_itself_and_no_more() {
        let (said, one) = (Said::default(), Address::repeat_byte(1));
        assert!(said.add(one, signed(600, true)) && said.knows(&signed(600, true)));
        assert!(!said.add(one, signed(600, true)), "known");
        assert!(said.add(one, signed(600, false)), "a contradiction is news");
        let slow = Attestation { latency_ms: 7, ..signed(600, true).attestation };
        assert!(!said.add(one, SignedAttestation { attestation: slow, ..signed(600, true) }), "noise");
        assert_eq!(said.of_slot(B256::repeat_byte(1), 600).len(), 2);
    }

    #[test]
    fn what_is_kept_is_bounded_and_the_newest() {
        let said = Said::default();
        for slot in 0..=u64::try_from(MOST_KEPT).unwrap() {
            assert!(said.add(Address::ZERO, signed(slot, true)));
        }
        assert!(!said.add(Address::ZERO, signed(0, true)), "it would push out what is younger");
        assert_eq!(said.before(u64::MAX).len(), MOST_KEPT);
        let answer = said.answer((B256::repeat_byte(1), 100));
        assert_eq!((answer.len(), answer[0].attestation.slot), (MOST_ANSWERED, 100));
        assert!(said.answer((B256::repeat_byte(2), 0)).is_empty(), "of another lease");
        let bytes = AttestationMessages::encode_response(&answer).unwrap();
        assert!(bytes.len() <= AttestationMessages::MAX_RESPONSE_BYTES);
        assert_eq!(AttestationMessages::decode_response(&bytes).unwrap(), answer);
        assert!(AttestationMessages::decode_response(&bytes[1..]).is_err());
    }
}
