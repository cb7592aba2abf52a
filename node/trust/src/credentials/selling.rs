//! The provider's side: it shows the credentials that its offers name, and may sell only to buyers who present some.
//!
//! ```text
//!   ask ──▶ declined: credentials      present ──▶ checked, kept for a minute      ask ──▶ not revoked? ──▶ as any ask
//! ```
//!
//! Nothing that buyers present is on disk or in the log. An untrusted peer takes no room and costs no question to the chain: only
//! what an issuer that counts has signed is kept, once for each account.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};
use sublet_core::EngineError;
use sublet_identity::{Claim, Credential, Did, Presentation, Reference, Requirements};
use sublet_market::{Decline, DeclineCode, Rule, Traits};
use sublet_provider::{
    declines::{busy, decline},
    hooks::ProviderHook,
};
use sublet_store::{HeldCredential, OfferTemplate};
use tokio::time::Instant;

use super::{Credentials, check_status};

/// The ask follows at once.
const KEPT_FOR: Duration = Duration::from_secs(60);
const MAX_KEPT: usize = 1_024;
const LACKS: DeclineCode = DeclineCode::Rule(Rule::Credentials);

type Kept = HashMap<Did, (Instant, Vec<Credential>)>;

/// The credentials that each account has presented lately.
#[derive(Default)]
pub(super) struct Presented(Mutex<Kept>);

impl Presented {
    fn recent(&self) -> MutexGuard<'_, Kept> {
        let mut kept = self.0.lock();
        kept.retain(|_, (since, _)| since.elapsed() < KEPT_FOR);
        kept
    }
}

impl Credentials {
    /// Takes in a presentation that the peer `node` has made for this one.
    ///
    /// # Errors
    /// It is forged, was made by or for another node, or does not say what is required.
    pub async fn take_presentation(&self, node: B256, jwt: &str) -> Result<(), Decline> {
        let required = &self.required;
        if required.is_empty() {
            return Ok(());
        }
        let [audience, nonce] = [self.core.node, node].map(|node| Did::Node(node).to_string());
        let keys = self.issuers.keys_for(jwt, &required.issuers).await;
        let keys = keys.map_err(|why| decline(DeclineCode::Busy, &why.to_string()))?;
        let shown = Presentation::read_with(jwt, &audience, &nonce, self.core.now(), &keys)
            .map_err(|refusal| decline(LACKS, &format!("{refusal} ({})", refusal.code())))?;
        let all = shown.credentials.into_iter().map(|(_, credential)| credential);
        let counting: Vec<_> = all.filter(|one| required.issuers.contains(&one.issuer)).collect();
        meets(required, &counting)?;
        let mut kept = self.presented.recent();
        if kept.len() >= MAX_KEPT {
            return Err(decline(
                DeclineCode::Busy,
                "too many buyers present credentials: ask again in a minute",
            ));
        }
        kept.insert(shown.holder, (Instant::now(), counting));
        Ok(())
    }
}

#[async_trait]
impl ProviderHook for Credentials {
    /// Lets peers fetch what the offers name, and a host's certificate. Other credentials may be private, and are shown to nobody.
    fn announcing(&self) -> Result<(), EngineError> {
        let store = &self.core.store;
        let mut named = vec![*self.certificate.lock()];
        for template in store.all::<OfferTemplate>()?.iter().filter(|template| !template.cancelled) {
            named.extend(Reference::among(template.terms.traits.iter()).map(|named| named.hash));
        }
        let mut shown = HashMap::new();
        for hash in named {
            if let Some(held) = store.get::<HeldCredential>(hash.as_slice())? {
                shown.insert(held.id, sublet_identity::open_part(&held.jwt).into());
            }
        }
        self.core.p2p.show_credentials(shown);
        Ok(())
    }

    /// Whether a buyer has presented what is required, and it is not revoked.
    async fn admit(&self, buyer: Address) -> Result<(), Decline> {
        let shown = self.presented.recent().get(&self.did_of(buyer)).map(|(_, all)| all.clone());
        let mut valid = Vec::new();
        for credential in shown.unwrap_or_default() {
            if check_status(&self.core.chain, &credential).await.map_err(|e| busy(&e))?.is_ok() {
                valid.push(credential);
            }
        }
        meets(&self.required, &valid)
    }

    /// Refuses credentials that this node does not hold, as buyers could not fetch them.
    async fn offer_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        Reference::among(traits.iter()).try_for_each(|named| self.credential(named.hash).map(drop))?;
        Ok(traits)
    }
}

fn meets(required: &Requirements, credentials: &[Credential]) -> Result<(), Decline> {
    let Some(claim @ Claim { name, .. }) = required.unmet(credentials) else { return Ok(()) };
    let issuers = required.issuers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
    let text = format!(
        "this provider wants a valid credential that says {claim} of its buyer: add \"{name}\" to buyer.disclose in node.toml, and \
         run `sublet credential add` with one of {issuers}"
    );
    Err(decline(LACKS, &text))
}
