//! Key binding (RFC 9901, section 4.3): behind its disclosures, a holder signs for whom and for which nonce it shows them, with the
//! key that the issuer has named in `cnf`.

use serde_json::Value;

use crate::{
    Refusal,
    claims::{self, texts},
    disclosure,
    jwt::Jwt,
    key::Key,
};

/// How far a holder's clock may be ahead, seconds. How old its signature may be is the nonce's matter.
const CLOCKS: u64 = 300;

/// A credential with its disclosures, and the holder's JWT behind them, if there is one.
pub(crate) fn split(text: &str) -> Option<(&str, &str)> {
    let (shown, last) = text.split_at(text.rfind('~')?.saturating_add(1));
    last.contains('.').then_some((shown, last))
}

/// Checks that the holder of the credential `shown` has signed it for this occasion. The credential itself is not checked here.
pub(crate) fn check(
    (shown, proof): (&str, &str),
    audience: &str,
    nonce: &str,
    now: u64,
) -> Result<(), Refusal> {
    let wrong = |what: &str| Refusal::Malformed(format!("its key binding {what}"));
    let (credential, proof) = (Jwt::read(disclosure::open_part(shown))?, Jwt::read(proof)?);
    let key = credential.payload.get("cnf").and_then(|cnf| cnf.get("jwk"));
    let key = Key::of_jwk(key.ok_or_else(|| wrong("has no key: its issuer has named none in cnf.jwk"))?);
    if !key.ok_or_else(|| wrong("has a key that is none of Ed25519, P-256 and secp256k1"))?.has_signed(&proof)
    {
        return Err(wrong("is not signed by the key that its issuer has named"));
    }
    let said = |name: &str| proof.payload.get(name).and_then(Value::as_str);
    if proof.kind != "kb+jwt" || said("sd_hash") != Some(&disclosure::hash(shown)) {
        return Err(wrong("is no kb+jwt for these disclosures"));
    }
    if texts(proof.payload.get("aud")) != [audience] || said("nonce") != Some(nonce) {
        return Err(Refusal::Replayed);
    }
    match claims::time(proof.payload.get("iat"))? {
        None => Err(wrong("has no iat")),
        Some(at) if at > now.saturating_add(CLOCKS) => Err(Refusal::NotYetValid(at)),
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::Did;
    use alloy_primitives::B256;
    use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use serde_json::json;

    use crate::{Credential, Presentation, is_presentation};

    use super::*;

    fn key(n: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[n; 32]).unwrap()
    }

    fn did(n: u8) -> Did {
        Did::Node(B256::from_slice(key(n).public_key().as_ref()))
    }

    fn signed(by: u8, kind: &str, payload: &Value) -> String {
        let part = |value: &Value| BASE64.encode(value.to_string());
        let text = format!("{}.{}", part(&json!({ "alg": "EdDSA", "typ": kind })), part(payload));
        format!("{text}.{}", BASE64.encode(key(by).sign(text.as_bytes())))
    }

    /// A credential of 1 about 2, and its disclosures: a site, its city, and one of its certificates.
    fn issued() -> (String, [String; 3]) {
        let hidden = |parts: Value| BASE64.encode(parts.to_string());
        let (city, soc2) = (hidden(json!(["s", "city", "Oslo"])), hidden(json!(["t", "soc2"])));
        let site = hidden(json!(["u", "site", { "_sd": [disclosure::hash(&city)], "country": "NO" }]));
        let payload = json!({
            "@context": ["https://www.w3.org/ns/credentials/v2"], "type": ["VerifiableCredential"], "issuer": did(1),
            "validFrom": "1970-01-01T01:00:10.25+01:00",
            "credentialSubject": {
                "id": did(2), "_sd": [disclosure::hash(&site), "a decoy"], "certificates": ["iso", { "...": disclosure::hash(&soc2) }],
            },
            "cnf": { "jwk": { "kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key(2).public_key()) } },
        });
        (signed(1, "vc+sd-jwt", &payload), [site, city, soc2])
    }

    #[test]
    fn nested_claims_and_array_elements_are_disclosed_one_by_one() {
        let (jwt, [site, city, soc2]) = issued();
        let claims = |text: &str| Credential::read(text).map(|read| Value::Object(read.claims));
        let whole = format!("{jwt}~{city}~{site}~{soc2}~");
        let all = json!({ "site": { "country": "NO", "city": "Oslo" }, "certificates": ["iso", "soc2"] });
        assert_eq!((claims(&whole), Credential::read(&whole).unwrap().valid_from), (Ok(all), 10));
        assert_eq!(claims(&format!("{jwt}~")), Ok(json!({ "certificates": ["iso"] })));
        for name in ["site", "city"] {
            assert_eq!(
                claims(&crate::disclose(&whole, &[name.to_owned()]).unwrap()).unwrap()["site"]["city"],
                "Oslo"
            );
        }
        assert!(claims(&format!("{jwt}~{city}~")).is_err(), "without its parent");
        assert!(claims(&format!("{jwt}~{site}~{site}~")).is_err(), "twice");
    }

    #[test]
    fn a_key_binding_counts_for_its_holder_its_disclosures_and_its_occasion() {
        let (jwt, [site, ..]) = issued();
        let shown = format!("{jwt}~{site}~");
        let payload = json!({ "aud": "me", "nonce": "1", "iat": 50, "sd_hash": disclosure::hash(&shown) });
        let (own, stolen) = (signed(2, "kb+jwt", &payload), signed(3, "kb+jwt", &payload));
        let read = |text: String, nonce| Presentation::read(&text, "me", nonce, 60).map(|shown| shown.holder);
        assert_eq!(read(format!("{shown}{own}"), "1"), Ok(did(2)));
        assert_eq!(read(format!("{shown}{own}"), "2"), Err(Refusal::Replayed));
        assert!(read(format!("{shown}{stolen}"), "1").is_err() && read(format!("{jwt}~{own}"), "1").is_err());
        assert!(
            is_presentation(&format!("{shown}{own}")) && Credential::read(&format!("{shown}{own}")).is_err()
        );
    }
}
