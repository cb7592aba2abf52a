//! Bids for confidential machines. Requiring a `tee` trait makes one, so the trait is never taken on a provider's word.

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_attestation::{Launch, Quorum, Tee, peer};
use sublet_base::ssh::may_log_in;
use sublet_buyer::{
    Buyer, NewBid,
    ask::{ASK_LIMIT, Answer},
    hooks::{BuyerHook, Draft, Unusable},
};
use sublet_core::{EngineError, random};
use sublet_infra::confidential::{KeyHolders, TEE};
use sublet_market::{
    Access, DeclineCode, Quote, Rule, Traits,
    manifest::{check_image, split_image},
    sla::SlaTerms,
};
use sublet_store::{ChainLease, DeclineReason, Purchase};

use super::{
    ConfidentialError, Tenant, launch_of,
    recovery::{marked, recover},
    wire::ask_peer,
};

/// How long after a failure a successor waits for key holders. Weeks later, nobody would expect it.
const REBID_SECONDS: u64 = 3_600;

fn is_confidential(new: &NewBid) -> bool {
    // What is sold on repeats its offer's traits, and is its tenant's to attest.
    new.serves.is_none()
        && (new.terms.traits.value(TEE).is_some()
            || new.policy.key_holders.is_some()
            || !new.policy.withheld.is_empty()
            || new.machine.files.contains_key(Launch::PATH))
}

fn is_holder(launch: &Launch, node: B256) -> bool {
    launch.quorum.iter().flat_map(|quorum| &quorum.holders).any(|holder| holder.node.0 == node.0)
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
        let draft = self.draft_launch(&new.machine.image, self.quorum_for(new).await?).await?;
        Ok(marked(&self.holding.node_secret()?, Launch { login_keys, ..draft }))
    }

    /// A successor is rented although some of its predecessor's holders are down.
    async fn quorum_for(&self, new: &NewBid) -> Result<Quorum, EngineError> {
        let store = &self.core.store;
        let old = new.continues.unwrap_or_default();
        let former = store.find::<Purchase>(old.as_slice())?.and_then(|old| launch_of(&old.manifest)?.quorum);
        let end = store.find::<ChainLease>(old.as_slice())?.and_then(|lease| lease.end);
        let is_late = end.is_some_and(|end| self.core.now() > end.at.saturating_add(REBID_SECONDS));
        let known = former.map(|quorum| quorum.holders).unwrap_or_default();
        let quorum = self.holding.quorum(&new.policy.key_holders.clone().unwrap_or_default(), &known).await;
        Ok(quorum.map_err(|error| if is_late { ConfidentialError::HoldersGone } else { error })?)
    }

    /// Whether a bid revives the disk of a lease whose `tee` trait an earlier release took on trust. It stays an ordinary machine.
    fn revives_unverified(&self, new: &NewBid) -> Result<bool, EngineError> {
        let Some(old) = new.disk_of.filter(|_| new.policy.key_holders.is_none()) else { return Ok(false) };
        let old = self.core.store.find::<Purchase>(old.as_slice())?;
        Ok(old.is_some_and(|old| old.spec.traits.value(TEE).is_some() && launch_of(&old.manifest).is_none()))
    }

    /// The draft for an application's workers. Other nodes ask for their shares, so this one holds one only if it serves them.
    pub async fn draft_for_workers(&self, image: &str, holders: &KeyHolders) -> Result<Launch, EngineError> {
        let launch = self.draft_launch(image, self.holding.quorum(holders, &[]).await?).await?;
        if is_holder(&launch, self.core.node) && !self.settings.hold_keys {
            return Err(ConfidentialError::HoldsNone.into());
        }
        Ok(launch)
    }

    /// A launch document without logins: this host's measurement of an image, its minimum TCB, and the holders' keys.
    async fn draft_launch(&self, image: &str, quorum: Quorum) -> Result<Launch, EngineError> {
        check_image(image).map_err(EngineError::input)?;
        let image = split_image(image).0;
        let trust = &self.settings.trust;
        let images = self.settings.outside.measure(image).await;
        let mut images = images.map_err(|why| ConfidentialError::Measure { image: image.to_owned(), why })?;
        images.emulated = images.emulated.filter(|_| trust.emulated);
        Ok(Launch {
            salt: random::<32>()?.into(),
            images,
            min_tcb: trust.min_tcb,
            login_keys: Launch::digest_of_keys([]),
            quorum: Some(quorum),
            workload: None,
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
        if is_holder(ours, node) {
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
        if !is_confidential(&new) || self.revives_unverified(&new)? {
            return Ok(new);
        }
        if new.migrate_from.is_some() {
            return Err(ConfidentialError::Migration.into());
        }
        if !new.policy.volumes.is_empty() {
            return Err(ConfidentialError::Volumes.into());
        }
        if SlaTerms::of(&new.terms.traits).is_ok_and(|terms| terms.is_some()) {
            return Err(ConfidentialError::Uptime.into());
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
        new.policy.no_sublet = true;
        new.policy.allow_evacuation = false;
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

    async fn before_shutdown(
        &self,
        buyer: &Buyer,
        purchase: &Purchase,
        snapshot: Option<&str>,
    ) -> Result<(), EngineError> {
        if launch_of(&purchase.manifest).is_none() {
            return Ok(());
        }
        self.check_reopens(buyer, purchase.id, snapshot).await
    }

    async fn admit_machine(
        &self,
        buyer: &Buyer,
        purchase: &Purchase,
        node: B256,
        access: Access,
    ) -> Result<Access, Unusable> {
        let launch = match launch_of(&purchase.manifest) {
            None => Box::pin(recover(&self.core, &self.holding, buyer, purchase, node)).await,
            known => Ok(known),
        };
        match launch
            .map_err(|error| Unusable::NotYet(error.to_string()))?
            .filter(|_| purchase.serves.is_none())
        {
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
