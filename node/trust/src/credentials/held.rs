//! Credentials of this node: it issues, revokes and shows them in the name of its wallet's key, and keeps those that others have
//! issued to its account.
//!
//! ```text
//!  issue ─▶ JWT ─▶ (given to its subject) ─▶ add ─▶ named by offers ─▶ fetched by buyers, who ask `revoked`
//!  revoke ─▶ a bit of the issuer's list in the contract Credentials ──────────────────────────▲
//! ```

use alloy_primitives::{Address, B256};
use libp2p::identity::Keypair;
use serde_json::{Map, Value, json};
use sublet_chain::{Call, Chain, ChainError};
use sublet_core::{EngineError, random};
use sublet_identity::{
    Credential, Did, Expected, MAX_PRESENTED, Presentation, Refusal, Status, StatusList, Unsigned, WebKeys,
    credential_id, disclose,
};
use sublet_store::HeldCredential;

use super::Credentials;
use crate::credentials::error::CredentialError;

/// How long the credentials of an account and its node for each other hold, seconds: they are asked for anew.
const VOUCHED_FOR: u64 = 86_400;
/// A credential is valid from so many seconds before it is issued: its holder's node may reckon the chain's time behind this one's.
const CLOCKS: u64 = 60;
/// How long a presentation holds, seconds: long enough to be sent, too short to be of use to who finds it.
const PRESENTED_FOR: u64 = 600;
/// How far behind this node's the chain's time may be for who is shown one, seconds.
const BEHIND: u64 = 60;

/// What is to be issued.
#[derive(Debug, Clone)]
pub struct NewCredential {
    /// Whom it is about.
    pub subject: Did,
    /// Its kind, for example `ProviderCredential`.
    pub kind: String,
    /// What it says.
    pub claims: Map<String, Value>,
    /// How long it is valid, seconds.
    pub valid_for: u64,
    /// Whether its subject chooses which claims it tells to whom.
    pub private: bool,
}

impl Credentials {
    /// The identifier of an account on this node's chain.
    #[must_use]
    pub fn did_of(&self, address: Address) -> Did {
        Did::Account { chain_id: self.core.chain.deployment().chain_id, address }
    }

    /// Signs a credential in the name of the wallet's key, with a place of its own in that key's status list.
    ///
    /// # Errors
    /// The claims cannot be written, the network has no contract for status lists, or the key cannot sign.
    pub async fn issue_credential(&self, new: NewCredential) -> Result<HeldCredential, EngineError> {
        let issuer = self.core.account.key();
        let now = self.core.now();
        let _turn = self.issuing.lock().await;
        let contract = self.core.chain.deployment().credentials()?;
        let taken = self.places(issuer, |_| true)?;
        let start = u32::from_be_bytes(random()?);
        let index =
            self.status_list(issuer).await?.free(start, &taken).ok_or(CredentialError::StatusListFull)?;
        let list = Status::list_on_chain(self.core.chain.deployment().chain_id, contract, issuer);
        let credential = Credential {
            issuer: self.did_of(issuer),
            subject: new.subject,
            kind: new.kind,
            claims: new.claims,
            valid_from: now.saturating_sub(CLOCKS),
            valid_until: Some(now.saturating_add(new.valid_for)),
            status: Some(Status { list, index }),
        };
        let hidden = if new.private { credential.claims.len() } else { 0 };
        let salts = (0..hidden).map(|_| random::<16>()).collect::<Result<Vec<_>, _>>()?;
        let (what, disclosures) = credential.to_sign_hidden(&salts).map_err(refused)?;
        self.keep(self.sign_jwt(what).await? + &disclosures)
    }

    /// Takes in a credential that was issued to this node's account.
    ///
    /// # Errors
    /// It is about somebody else, forged, expired or revoked.
    pub async fn add_credential(&self, jwt: String) -> Result<HeldCredential, EngineError> {
        let keys = self.issuers.keys_for(&jwt, &[]).await?;
        let credential = Credential::read_with(&jwt, &keys).map_err(refused)?;
        let subject = Some(self.did_of(self.core.account.maker()));
        credential.check(&Expected { issuers: &[], subject, now: self.core.now() }).map_err(refused)?;
        check_status(&self.core.chain, &credential).await?.map_err(refused)?;
        self.keep(jwt)
    }

    /// Revokes a credential of this node's key for good. Gives the transaction, unless it was revoked already.
    ///
    /// # Errors
    /// It is not there or another's, or the transaction fails.
    pub async fn revoke_credential(&self, id: B256) -> Result<Option<B256>, EngineError> {
        let held = self.credential(id)?;
        let credential = Credential::read_with(&held.jwt, &WebKeys::checked_before()).map_err(refused)?;
        let issuer = self.core.account.key();
        let Some(status) = credential.status.filter(|_| credential.issuer == self.did_of(issuer)) else {
            return Err(CredentialError::OtherIssuer { issuer: credential.issuer.to_string() }.into());
        };
        let _turn = self.issuing.lock().await;
        // First, so that the next list has it too, whatever becomes of this one.
        self.core.store.update::<HeldCredential>(id.as_slice(), |held| held.revoked = true)?;
        let mut list = self.status_list(issuer).await?;
        let tx = if list.is_revoked(status.index) {
            None
        } else {
            // All that this node has revoked: an endpoint that lags behind would have us take earlier ones back.
            self.places(issuer, |held| held.revoked)?.into_iter().for_each(|index| list.revoke(index));
            let report =
                self.core.account.execute(Call::PublishStatusList { list: list.to_gzip().into() }).await?;
            tracing::info!(credential = %id, tx = %report.hash, gas = report.gas_used, "revoked a credential");
            Some(report.hash)
        };
        Ok(tx)
    }

    /// Signs a presentation of a credential of this account for one audience, which has chosen the nonce. Of hidden claims it
    /// tells those of the names in `disclosed`.
    ///
    /// # Errors
    /// It is not there, or about another account than that of the wallet's key.
    pub async fn present_credential(
        &self,
        id: B256,
        audience: &str,
        nonce: &str,
        disclosed: &[String],
    ) -> Result<String, EngineError> {
        let held = self.credential(id)?;
        let subject = Credential::read_with(&held.jwt, &WebKeys::checked_before()).map_err(refused)?.subject;
        let holder = self.did_of(self.core.account.key());
        if subject != holder {
            return Err(CredentialError::OtherSubject {
                subject: subject.to_string(),
                holder: holder.to_string(),
            }
            .into());
        }
        self.present(&[disclose(&held.jwt, disclosed).map_err(refused)?], audience, nonce).await
    }

    /// A presentation for another node that tells the claims of these names and no others; `None` where this account has none.
    pub(crate) async fn present_claims(
        &self,
        to: B256,
        names: &[String],
    ) -> Result<Option<String>, EngineError> {
        let own = Expected {
            issuers: &[],
            subject: Some(self.did_of(self.core.account.key())),
            now: self.core.now(),
        };
        let held = self.core.store.all::<HeldCredential>()?;
        let disclosed = held.iter().filter_map(|held| telling_only(&held.jwt, names, &own));
        let disclosed: Vec<_> = disclosed.take(MAX_PRESENTED).collect();
        // What is said of an operator's key is not said of the buyer.
        if disclosed.is_empty() || self.core.account.key() != self.core.account.maker() {
            return Ok(None);
        }
        self.present(&disclosed, &Did::Node(to).to_string(), &Did::Node(self.core.node).to_string())
            .await
            .map(Some)
    }

    async fn present(&self, jwts: &[String], audience: &str, nonce: &str) -> Result<String, EngineError> {
        let holder = self.did_of(self.core.account.key());
        let now = self.core.now();
        let times = (now.saturating_sub(BEHIND), now.saturating_add(PRESENTED_FOR));
        self.sign_jwt(Presentation::to_sign(&holder, jwts, audience, nonce, times).map_err(refused)?).await
    }

    /// The credential of the wallet's key for the node, and that of the node for the account: whoever has both knows that one party
    /// is behind them, as an order says it.
    ///
    /// # Errors
    /// One of the keys cannot sign.
    pub async fn vouch_both_ways(&self, node_key: &Keypair) -> Result<[String; 2], EngineError> {
        let node = Did::Node(self.core.node);
        let account = self.did_of(self.core.account.maker());
        let says = |issuer, subject, claim: &str, of: Did| Credential {
            issuer,
            subject,
            kind: "NodeCredential".into(),
            claims: [(claim.to_owned(), json!(of))].into_iter().collect(),
            valid_from: self.core.now(),
            valid_until: Some(self.core.now().saturating_add(VOUCHED_FOR)),
            status: None,
        };
        let by_key = says(self.did_of(self.core.account.key()), node, "nodeOf", account);
        let by_node = says(node, account, "node", node).to_sign().map_err(refused)?;
        let signature = node_key.sign(by_node.bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        let signature = signature.ok_or(CredentialError::CannotSign)?;
        Ok([self.sign_jwt(by_key.to_sign().map_err(refused)?).await?, by_node.signed(&signature)])
    }

    /// A credential of this node.
    ///
    /// # Errors
    /// It is not there.
    pub fn credential(&self, id: B256) -> Result<HeldCredential, EngineError> {
        Ok(self.core.store.get::<HeldCredential>(id.as_slice())?.ok_or(CredentialError::Unknown { id })?)
    }

    fn keep(&self, jwt: String) -> Result<HeldCredential, EngineError> {
        let held = HeldCredential { id: credential_id(&jwt), jwt, revoked: false };
        self.core.store.put(&held)?;
        Ok(held)
    }

    async fn sign_jwt(&self, what: Unsigned) -> Result<String, EngineError> {
        let signature = self.core.account.sign_digest(what.digest()).await?;
        // JWTs go without the last byte, which says which of two keys it was.
        let [compact @ .., _] = signature.as_bytes();
        Ok(what.signed(compact))
    }

    async fn status_list(&self, issuer: Address) -> Result<StatusList, EngineError> {
        StatusList::from_gzip(&self.core.chain.status_list(issuer).await?).map_err(refused)
    }

    /// The places in an issuer's status list of some of the stored credentials.
    fn places(
        &self,
        issuer: Address,
        is_meant: impl Fn(&HeldCredential) -> bool,
    ) -> Result<Vec<u32>, EngineError> {
        let all = self.core.store.all::<HeldCredential>()?.into_iter().filter(is_meant);
        let issued = all
            .filter_map(|held| Credential::read_with(&held.jwt, &WebKeys::checked_before()).ok())
            .filter(|one| one.issuer == self.did_of(issuer));
        Ok(issued.filter_map(|credential| credential.status).map(|status| status.index).collect())
    }
}

/// A valid credential with the claims of these names. `None` if it has none of them, or others that it cannot hide.
fn telling_only(jwt: &str, names: &[String], expected: &Expected<'_>) -> Option<String> {
    let is_hidden = |name: &&String| disclose(jwt, std::slice::from_ref(*name)).is_ok();
    let disclosed = disclose(jwt, &names.iter().filter(is_hidden).cloned().collect::<Vec<_>>()).ok()?;
    let seen = Credential::read_with(&disclosed, &WebKeys::checked_before())
        .ok()
        .filter(|seen| seen.check(expected).is_ok())?;
    (!seen.claims.is_empty() && seen.claims.keys().all(|name| names.contains(name))).then_some(disclosed)
}

fn refused(refusal: Refusal) -> EngineError {
    CredentialError::Refused(refusal).into()
}

/// Whether the issuer of a credential has revoked it, by its list on the chain. What cannot be revoked was not.
pub async fn check_status(chain: &Chain, credential: &Credential) -> Result<Result<(), Refusal>, ChainError> {
    let Some(status) = &credential.status else { return Ok(Ok(())) };
    let deployment = chain.deployment();
    let own = match (credential.issuer, deployment.credentials()) {
        (Did::Account { address, .. }, Ok(contract)) => {
            Some((address, Status::list_on_chain(deployment.chain_id, contract, address)))
        }
        _ => None,
    };
    let Some((address, _)) = own.filter(|(_, list)| *list == status.list) else {
        return Ok(Err(Refusal::UnknownStatus("its issuer's list is not on this chain".into())));
    };
    let list = chain.status_list(address).await?;
    Ok(StatusList::from_gzip(&list).and_then(|list| credential.check_status(&list)))
}
