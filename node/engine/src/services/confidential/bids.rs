//! Bids for confidential machines. Requiring a `tee` trait makes one, so the trait is never taken on a provider's word.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_attestation::{Launch, Tee, peer};
use sublet_base::ssh::may_log_in;
use sublet_infra::confidential::TEE;
use sublet_market::{Access, DeclineCode, Quote, Rule, Traits, manifest::split_image};
use sublet_store::{DeclineReason, Purchase};

use super::{ConfidentialError, Tenant, launch_of, wire::ask_peer};
use crate::{
    EngineError,
    buyer::{
        Buyer, NewBid,
        ask::{ASK_LIMIT, Answer},
        hooks::{BuyerHook, Draft, Unusable},
    },
    random,
};

fn is_confidential(new: &NewBid) -> bool {
    // What is sold on repeats its offer's traits, and is its tenant's to attest.
    new.serves.is_none()
        && (new.terms.traits.value(TEE).is_some()
            || new.policy.key_holders.is_some()
            || !new.policy.withheld.is_empty()
            || new.machine.files.contains_key(Launch::PATH))
}

/// The traits with that of the only technology that can be verified.
fn with_tee(traits: &Traits) -> Result<Traits, EngineError> {
    let wanted = Tee::SevSnp.as_trait();
    let mut others = traits.iter().filter(|one| *one != wanted).filter_map(|one| one.split_once('='));
    if let Some((_, kind)) = others.find(|(key, _)| *key == TEE) {
        return Err(ConfidentialError::UnknownTee { kind: kind.to_owned() }.into());
    }
    Traits::new(traits.iter().chain([wanted])).map_err(EngineError::input)
}

impl Tenant {
    /// The document of a kept disk, whose envelopes open with no other. A new disk gets a new one.
    async fn launch_for(&self, new: &NewBid) -> Result<Launch, EngineError> {
        let login_keys = Launch::digest_of_keys(new.machine.ssh_authorized_keys.iter().map(String::as_str));
        if let Some(old) = new.disk_of {
            let launch =
                self.core.store.find::<Purchase>(old.as_slice())?.and_then(|old| launch_of(&old.manifest));
            return Ok(launch
                .filter(|it| it.login_keys == login_keys)
                .ok_or(ConfidentialError::OtherDisk)?);
        }
        let (image, trust) = (split_image(&new.machine.image).0, &self.settings.trust);
        let images = self.settings.outside.measure(image).await;
        let mut images = images.map_err(|why| ConfidentialError::Measure { image: image.to_owned(), why })?;
        images.emulated = images.emulated.filter(|_| trust.emulated);
        let quorum = self.holding.quorum(&new.policy.key_holders.clone().unwrap_or_default()).await?;
        Ok(Launch {
            salt: random::<32>()?.into(),
            images,
            min_tcb: trust.min_tcb,
            login_keys,
            quorum: Some(quorum),
        })
    }

    /// Verifies that an offer's provider has launched the image that this bid expects.
    async fn check_trial(
        &self,
        purchase: &Purchase,
        ours: &Launch,
        quote: &Quote,
    ) -> Result<(), ConfidentialError> {
        let node = quote.offer.order.node;
        if ours.quorum.iter().flat_map(|quorum| &quorum.holders).any(|holder| holder.node.0 == node.0) {
            return Err(ConfidentialError::ProviderHolds);
        }
        let request = peer::Request::Trial { image: split_image(&purchase.manifest.image).0.to_owned() };
        let answer = tokio::time::timeout(ASK_LIMIT, ask_peer(&self.core, node, &request)).await;
        let late = |_| ConfidentialError::Unreachable(format!("no answer within {} s", ASK_LIMIT.as_secs()));
        let peer::Answer::Trial { launch, attested } = answer.map_err(late)?? else {
            return Err(ConfidentialError::Unexpected);
        };
        if launch.salt.0 != node.0 {
            return Err(ConfidentialError::Another("provider"));
        }
        let mut expected =
            ours.expects(attested.claims.report_data(), &self.settings.trust, Some(self.core.now()));
        expected.host_data = launch.digest();
        attested.evidence.verify(&expected).map(drop).map_err(Into::into)
    }
}

#[async_trait]
impl BuyerHook for Tenant {
    async fn complete_bid(&self, mut new: NewBid) -> Result<NewBid, EngineError> {
        if !is_confidential(&new) {
            return Ok(new);
        }
        if new.migrate_from.is_some() {
            return Err(ConfidentialError::Migration.into());
        }
        if !new.policy.volumes.is_empty() {
            return Err(ConfidentialError::Volumes.into());
        }
        new.terms.traits = with_tee(&new.terms.traits)?;
        // The bounds hold for what is withheld as for a manifest.
        let given = new.machine.clone().into_manifest(B256::ZERO);
        given.check().map_err(EngineError::input)?;
        let launch = self.launch_for(&new).await?;
        let withheld = &mut new.policy.withheld;
        withheld.take_from(&mut new.machine, (Launch::PATH, launch.to_bytes().into()));
        if withheld.user_data.as_ref().is_some_and(|text| !text.starts_with("#!")) {
            return Err(ConfidentialError::UserData.into());
        }
        if !withheld.is_empty() && !may_log_in(&self.home, &given) {
            return Err(ConfidentialError::NoLoginKey.into());
        }
        // Neither a reseller nor a migration's destination could show this machine's report.
        (new.policy.no_sublet, new.policy.allow_evacuation) = (true, false);
        Ok(new)
    }

    async fn warnings(&self, draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        let mut all = Vec::new();
        if draft.traits.value(TEE).is_none() {
            return Ok(all);
        }
        if self.settings.trust.emulated {
            all.push("this node accepts emulated reports, which keep nothing from a provider".to_owned());
        }
        if draft.policy.key_holders.as_ref().is_none_or(|holders| holders.peers.is_empty()) {
            all.push(
                "only this node holds the disk's key, so a reboot waits for it: see `sublet lease key-holders`"
                    .to_owned(),
            );
        }
        Ok(all)
    }

    async fn before_ask(&self, purchase: &Purchase, quote: &Quote) -> Result<Option<Answer>, EngineError> {
        let Some(launch) = launch_of(&purchase.manifest).filter(|_| purchase.serves.is_none()) else {
            return Ok(None);
        };
        let unfit = DeclineReason::Said(DeclineCode::Rule(Rule::Traits));
        let (code, why) = match self.check_trial(purchase, &launch, quote).await {
            Ok(()) => return Ok(None),
            Err(ConfidentialError::Unreachable(why)) => (DeclineReason::Unreachable, why),
            Err(ConfidentialError::Refused(refusal)) => (unfit, refusal.to_string()),
            Err(ConfidentialError::ProviderHolds) => {
                return Ok(Some(Answer::Declined {
                    code: unfit,
                    detail: "it is one of the key holders".to_owned(),
                }));
            }
            Err(error) => (unfit, error.to_string()),
        };
        Ok(Some(Answer::Declined { code, detail: format!("its offer has no verified report: {why}") }))
    }

    async fn admit_machine(
        &self,
        buyer: &Buyer,
        purchase: &Purchase,
        node: B256,
        access: Access,
    ) -> Result<Access, Unusable> {
        match launch_of(&purchase.manifest).filter(|_| purchase.serves.is_none()) {
            Some(launch) => Box::pin(self.admit(buyer, purchase, &launch, node, access)).await,
            None => Ok(access),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_technology_with_a_verifier_can_be_required() {
        let with = |traits: &[&str]| with_tee(&Traits::new(traits.iter().copied()).unwrap());
        for given in [&["a=b"][..], &["a=b", "tee=sev-snp"]] {
            assert!(with(given).unwrap().iter().eq(["a=b", "tee=sev-snp"]));
        }
        for given in [&["tee=tdx"][..], &["tee=sev-snp", "tee=tdx"]] {
            assert!(with(given).unwrap_err().to_string().contains("tee=tdx"));
        }
    }
}
