//! Issuers that are named by a web address ([`did:web`](https://w3c-ccg.github.io/did-method-web/)). Their keys are in a
//! document on their server. This crate fetches nothing: [`crate::web_issuers`] names the documents a credential needs, and the caller
//! brings them as [`WebKeys`].

use std::{collections::BTreeMap, str::FromStr};

use serde_json::Value;

use crate::{Did, Refusal, did::WebDid, jwt::Jwt, key::Key};

/// Bytes of the largest DID document that is read.
pub const MAX_DOCUMENT_BYTES: usize = 65_536;

impl FromStr for WebDid {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Self, Refusal> {
        Self::parse(text)
            .ok_or_else(|| Refusal::Malformed("a did:web is written as did:web:example.com".into()))
    }
}

/// The keys with which web issuers sign credentials.
#[derive(Clone, Debug, Default)]
pub struct WebKeys {
    known: BTreeMap<Did, Vec<Key>>,
    is_checked_before: bool,
}

impl WebKeys {
    /// For a credential from the reader's own store, whose signature was checked when it was stored.
    #[must_use]
    pub fn checked_before() -> Self {
        Self { is_checked_before: true, ..Self::default() }
    }

    /// Takes the keys under `assertionMethod` from the document that was fetched from [`WebDid::url`].
    ///
    /// # Errors
    /// It is another's document, or has no such key of a known kind.
    pub fn add(&mut self, issuer: &WebDid, document: &[u8]) -> Result<(), Refusal> {
        let wrong = |what: &str| Refusal::Malformed(format!("the document at {} {what}", issuer.url()));
        let document = document.strip_prefix("\u{feff}".as_bytes()).unwrap_or(document);
        let document: Value = serde_json::from_slice(document).map_err(|_| wrong("is not JSON"))?;
        let id = document.get("id").and_then(Value::as_str).unwrap_or_default();
        if id.parse::<WebDid>().ok().as_ref() != Some(issuer) {
            return Err(wrong(&format!("does not have the id {issuer}")));
        }
        let list = |name: &str| document.get(name).and_then(Value::as_array).into_iter().flatten();
        let fragment =
            |name: &Value| name.as_str().map(|name| name.strip_prefix(id).unwrap_or(name).to_owned());
        let methods = list("assertionMethod").filter_map(|method| match fragment(method) {
            Some(name) => list("verificationMethod")
                .find(|one| one.get("id").and_then(fragment).as_ref() == Some(&name)),
            None => Some(method),
        });
        let keys: Vec<Key> = methods.filter_map(Key::of_method).collect();
        if keys.is_empty() {
            return Err(wrong("has no Ed25519, P-256 or secp256k1 key under assertionMethod"));
        }
        self.known.insert(issuer.did(), keys);
        Ok(())
    }

    /// Checks the signature of a credential's issuer, of whichever kind.
    pub(crate) fn check(&self, jwt: &Jwt<'_>, issuer: &Did) -> Result<(), Refusal> {
        if !issuer.is_web() {
            return jwt.check_signature(issuer);
        }
        match self.known.get(issuer) {
            Some(keys) if keys.iter().any(|key| key.has_signed(jwt)) => Ok(()),
            Some(_) => Err(Refusal::Forged(*issuer)),
            None if self.is_checked_before => Ok(()),
            None => Err(Refusal::WrongIssuer(*issuer)),
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use serde_json::json;

    use super::*;
    use crate::Credential;
    use crate::hash::sha256;
    use crate::issuers::web_issuers;

    #[test]
    fn names_lead_to_one_https_address_each() {
        let url = |name: &str| name.parse::<WebDid>().ok().map(|did| did.url());
        assert_eq!(url("did:web:Example.com").unwrap(), "https://example.com/.well-known/did.json");
        assert_eq!(url("did:web:a.test%3a8443:b:C").unwrap(), "https://a.test:8443/b/C/did.json");
        for wrong in
            ["", "a.test:..:b", "a.test:", "me@a.test", "a.test/b", "a.test%3Ax", "a.test?b", "a%2Fb"]
        {
            assert_eq!(url(&format!("did:web:{wrong}")), None, "{wrong}");
        }
        let did: Did = "did:web:example.com".parse().unwrap();
        assert_eq!((did.to_string().parse(), did.is_web()), (Ok(did), true));
        assert_ne!("did:web:example.org".parse(), Ok(did));
    }

    #[test]
    fn only_a_key_for_assertions_in_the_issuers_own_document_signs() {
        let name: WebDid = "did:web:example.com".parse().unwrap();
        let [own, login] = [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        let method = |id: &str, key: &Ed25519KeyPair| json!({ "id": id, "publicKeyJwk": { "crv": "Ed25519", "x": BASE64.encode(key.public_key()) } });
        let mut document = json!({
            "id": "did:web:example.com",
            "verificationMethod": [method("did:web:example.com#a", &own), method("#b", &login)],
            "assertionMethod": ["#a"],
            "authentication": ["#b"],
        });
        let by = |key: &Ed25519KeyPair| {
            let payload = json!({
                "@context": ["https://www.w3.org/ns/credentials/v2"], "type": ["VerifiableCredential"],
                "issuer": { "id": "did:web:example.com" }, "credentialSubject": { "id": Did::Node(sha256(b"")) },
            });
            let text =
                [json!({ "alg": "EdDSA" }), payload].map(|part| BASE64.encode(part.to_string())).join(".");
            format!("{text}.{}", BASE64.encode(key.sign(text.as_bytes())))
        };
        assert_eq!(web_issuers(&by(&own)), std::slice::from_ref(&name));
        let mut keys = WebKeys::default();
        assert_eq!(Credential::read(&by(&own)), Err(Refusal::WrongIssuer(name.did())));
        keys.add(&name, document.to_string().as_bytes()).unwrap();
        assert_eq!(Credential::read_with(&by(&own), &keys).unwrap().issuer, name.did());
        assert_eq!(Credential::read_with(&by(&login), &keys), Err(Refusal::Forged(name.did())));
        document["id"] = "did:web:example.org".into();
        assert!(keys.add(&name, document.to_string().as_bytes()).is_err());
    }
}
