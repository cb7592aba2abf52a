//! Presentations: a subject shows credentials to somebody, for one occasion, and proves that they are its own.

use serde_json::{Map, Value, json};

use crate::{
    Credential, Did, Expected, Refusal, Unsigned, WebKeys,
    claims::{self, texts},
    credential::party,
    hides_claims,
    jwt::Jwt,
    key_binding,
};

/// Most credentials in a presentation.
pub const MAX_PRESENTED: usize = 8;
const KIND: &str = "VerifiablePresentation";
/// What stands before a credential that is an object's whole content, with and without hidden claims.
const ENVELOPES: [&str; 2] = ["data:application/vc+sd-jwt,", "data:application/vc+jwt,"];

/// Credentials that were shown.
#[derive(Clone, Debug, PartialEq)]
pub struct Presentation {
    /// Who shows them, and whom they are about.
    pub holder: Did,
    /// Each with its JWT; whether they count is still to be checked.
    pub credentials: Vec<(String, Credential)>,
}

impl Presentation {
    /// What the holder has to sign to show `credentials` to `audience`, which has chosen the `nonce`, until `valid_until`.
    ///
    /// # Errors
    /// [`Refusal::TooLong`].
    pub fn to_sign(
        holder: &Did,
        credentials: &[String],
        audience: &str,
        nonce: &str,
        (now, valid_until): (u64, u64),
    ) -> Result<Unsigned, Refusal> {
        let shown = credentials.iter().map(|text| {
            let [hidden, open] = ENVELOPES;
            let envelope = if hides_claims(text) { hidden } else { open };
            json!({
                "@context": "https://www.w3.org/ns/credentials/v2",
                "id": format!("{envelope}{text}"),
                "type": "EnvelopedVerifiableCredential",
            })
        });
        let payload = json!({
            "@context": ["https://www.w3.org/ns/credentials/v2"],
            "type": [KIND],
            "holder": holder,
            "verifiableCredential": shown.collect::<Vec<_>>(),
            "iss": holder,
            "aud": audience,
            "nonce": nonce,
            "nbf": now,
            "exp": valid_until,
        });
        Unsigned::new(holder, "vp+jwt", &payload)
    }

    /// Reads a presentation to `audience` that answers `nonce`: it is signed by its holder, and each credential by its issuer
    /// and about the holder. An SD-JWT with key binding is a presentation of one credential.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn read(jwt: &str, audience: &str, nonce: &str, now: u64) -> Result<Self, Refusal> {
        Self::read_with(jwt, audience, nonce, now, &WebKeys::default())
    }

    /// As [`read`](Self::read), also for the `did:web` issuers whose keys are given.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn read_with(
        jwt: &str,
        audience: &str,
        nonce: &str,
        now: u64,
        keys: &WebKeys,
    ) -> Result<Self, Refusal> {
        if let Some((shown, proof)) = key_binding::split(jwt) {
            let credential = Credential::read_with(shown, keys)?;
            key_binding::check((shown, proof), audience, nonce, now)?;
            credential.check(&Expected { now, ..Expected::default() })?;
            return Ok(Self {
                holder: credential.subject,
                credentials: vec![(shown.to_owned(), credential)],
            });
        }
        let jwt = Jwt::read(jwt)?;
        let payload = &jwt.payload;
        let body = payload.get("vp").and_then(Value::as_object).unwrap_or(payload);
        if !texts(body.get("type")).contains(&KIND) {
            return Err(Refusal::Malformed("it is no presentation".into()));
        }
        let holder = party("holder", [payload.get("iss"), body.get("holder")])?;
        jwt.check_signature(&holder)?;
        let is_ours = texts(payload.get("aud")).contains(&audience)
            && payload.get("nonce").and_then(Value::as_str) == Some(nonce);
        if !is_ours {
            return Err(Refusal::Replayed);
        }
        check_time(payload, now)?;
        let expected = Expected { subject: Some(holder), now, ..Expected::default() };
        let credentials = shown(body)?.into_iter().map(|jwt| {
            let credential = Credential::read_with(jwt, keys)?;
            credential.check(&expected)?;
            Ok((jwt.to_owned(), credential))
        });
        Ok(Self { holder, credentials: credentials.collect::<Result<_, Refusal>>()? })
    }
}

/// Whether a JWT says that it is a presentation, and no credential.
#[must_use]
pub fn is_presentation(jwt: &str) -> bool {
    key_binding::split(jwt).is_some()
        || Jwt::read(jwt).is_ok_and(|jwt| {
            let body = jwt.payload.get("vp").and_then(Value::as_object).unwrap_or(&jwt.payload);
            texts(body.get("type")).contains(&KIND)
        })
}

fn check_time(payload: &Map<String, Value>, now: u64) -> Result<(), Refusal> {
    let (from, until) = (claims::time(payload.get("nbf"))?, claims::time(payload.get("exp"))?);
    match (from, until) {
        (Some(from), _) if now < from => Err(Refusal::NotYetValid(from)),
        (_, Some(until)) if now > until => Err(Refusal::Expired(until)),
        _ => Ok(()),
    }
}

/// The JWTs, in envelopes as data model 2.0 has them, or plain.
pub(crate) fn shown(body: &Map<String, Value>) -> Result<Vec<&str>, Refusal> {
    let all = match body.get("verifiableCredential") {
        Some(Value::Array(all)) => all.iter().collect(),
        one => one.into_iter().collect::<Vec<_>>(),
    };
    if all.len() > MAX_PRESENTED {
        return Err(Refusal::Malformed(format!("it shows more than {MAX_PRESENTED} credentials")));
    }
    let jwts = all.into_iter().map(|one| {
        let text = one.get("id").unwrap_or(one).as_str();
        text.map(|text| ENVELOPES.iter().find_map(|envelope| text.strip_prefix(envelope)).unwrap_or(text))
    });
    jwts.collect::<Option<_>>().ok_or_else(|| Refusal::Malformed("it shows something that is no JWT".into()))
}
