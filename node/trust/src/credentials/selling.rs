//! Credentials that this node's offers name, for buyers to fetch. What no offer names may be private, and is shown to nobody.

use std::collections::HashMap;

use alloy_primitives::Address;
use async_trait::async_trait;
use sublet_core::EngineError;
use sublet_identity::Reference;
use sublet_market::{Decline, Traits};
use sublet_provider::hooks::ProviderHook;
use sublet_store::{HeldCredential, OfferTemplate};

use super::Credentials;

#[async_trait]
impl ProviderHook for Credentials {
    /// Lets peers fetch what the offers name.
    fn announcing(&self) -> Result<(), EngineError> {
        let store = &self.core.store;
        let mut shown = HashMap::new();
        for template in store.all::<OfferTemplate>()?.iter().filter(|template| !template.cancelled) {
            for named in Reference::among(template.terms.traits.iter()) {
                if let Some(held) = store.get::<HeldCredential>(named.hash.as_slice())? {
                    // Without the claims that its subject discloses one by one.
                    let open = held.jwt.split('~').next().unwrap_or_default();
                    shown.insert(held.id, open.into());
                }
            }
        }
        self.core.p2p.show_credentials(shown);
        Ok(())
    }

    async fn admit(&self, buyer: Address) -> Result<(), Decline> {
        self.check_presented(buyer).await
    }

    /// Refuses credentials that this node does not hold, as buyers could not fetch them.
    async fn offer_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        Reference::among(traits.iter()).try_for_each(|named| self.credential(named.hash).map(drop))?;
        Ok(traits)
    }
}
