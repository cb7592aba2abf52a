//! Buyers' consents to interruptible offers. No such offer is accepted without one that the contract will take.

use std::collections::VecDeque;

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_core::Core;
use sublet_market::{
    Accept, Decline, DeclineCode, Rule,
    interruptible::{Consent, SignedConsent, notice_of},
};
use sublet_store::Reclaimable;

use super::Request;
use crate::declines::{busy, decline};

/// Consents that wait for their asks, which follow within a round trip; and the most of one peer.
const MAX_WAITING: usize = 4_096;
const MAX_OF_PEER: usize = 128;

/// By the node that has sent them, the oldest first.
#[derive(Default)]
pub(super) struct Consents(Mutex<VecDeque<(B256, SignedConsent)>>);

impl Consents {
    pub(super) fn insert(&self, node: B256, signed: SignedConsent) {
        let mut all = self.0.lock();
        all.retain(|(from, old)| (*from, old.consent.lease) != (node, signed.consent.lease));
        let is_over_share = all.iter().filter(|(from, _)| *from == node).count() >= MAX_OF_PEER;
        let oldest = all.iter().position(|(from, _)| !is_over_share || *from == node);
        if let Some(oldest) = oldest.filter(|_| is_over_share || all.len() >= MAX_WAITING) {
            all.remove(oldest);
        }
        all.push_back((node, signed));
    }

    fn get(&self, node: B256, lease: B256) -> Option<SignedConsent> {
        let all = self.0.lock();
        let found = all.iter().find(|(from, signed)| (*from, signed.consent.lease) == (node, lease));
        found.map(|(_, signed)| signed.clone())
    }

    /// Writes the consent for an accept of an interruptible offer down, or declines.
    pub(super) fn keep(&self, core: &Core, request: &Request, accept: &Accept) -> Result<(), Decline> {
        let Some(notice) = notice_of(&request.offer.signed.order.traits) else { return Ok(()) };
        let refuse = |text| decline(DeclineCode::Rule(Rule::Traits), text);
        let signed = self.get(request.bid.order.node, request.id).ok_or_else(|| {
            refuse(
                "the offer is interruptible, and the bid has not agreed to that: rent with --interruptible",
            )
        })?;
        if !request.is_signer_fixed {
            return Err(refuse(
                "an operator key cannot agree to an interruptible offer: its account could revoke it",
            ));
        }
        let max_rate = signed.consent.max_rate.max(accept.rate);
        let needed = Consent {
            lease: request.id,
            signer: request.signer,
            provider: accept.provider,
            max_rate,
            notice,
        };
        let digest = core.chain.payments().consent_digest(&needed).map_err(|e| busy(&e))?;
        if signed.consent != needed || signed.signature.recover(digest) != Ok(request.signer) {
            return Err(refuse("the bid's consent is for other terms than this offer's"));
        }
        core.store.put(&Reclaimable { signed, is_wanted: false }).map_err(|e| busy(&e))
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, U256};
    use sublet_market::OrderKey;

    use super::*;

    #[test]
    fn a_peer_that_floods_displaces_only_its_own_consents() {
        let signature = OrderKey::from_bytes(&[1; 32]).unwrap().sign_digest(B256::ZERO);
        let signed = |number: usize| SignedConsent {
            consent: Consent {
                lease: U256::from(number).into(),
                signer: Address::ZERO,
                provider: Address::ZERO,
                max_rate: 1,
                notice: 60,
            },
            signature,
        };
        let consents = Consents::default();
        let honest = B256::repeat_byte(1);
        let flooder = B256::repeat_byte(2);
        consents.insert(honest, signed(0));
        (0..2 * MAX_WAITING).for_each(|number| consents.insert(flooder, signed(number)));
        assert_eq!(
            (consents.get(honest, B256::ZERO), consents.get(flooder, B256::ZERO)),
            (Some(signed(0)), None)
        );
        assert_eq!(consents.0.lock().len(), MAX_OF_PEER + 1);
    }
}
