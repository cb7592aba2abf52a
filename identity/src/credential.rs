//! Verifiable credentials (W3C data model 2.0): what an issuer says of a subject, and until when.

use alloy_primitives::B256;
use serde_json::{Map, Value, json};

use crate::{
    Did, MAX_JWT_BYTES, Refusal, Status, StatusList, Unsigned, WebKeys,
    claims::{self, texts},
    disclosure, hash,
    jwt::Jwt,
    key_binding, time,
};

/// The context of data model 2.0: the first of each credential.
const CONTEXT: &str = "https://www.w3.org/ns/credentials/v2";
/// Gives claims that no vocabulary has a meaning of their issuer's.
const OWN_TERMS: &str = "https://www.w3.org/ns/credentials/undefined-terms/v2";
/// The context of data model 1.1.
const OLD_CONTEXT: &str = "https://www.w3.org/2018/credentials/v1";
/// What each credential is beside what it is in particular.
const ANY: &str = "VerifiableCredential";
/// Longest name of a claim, in bytes.
const MAX_CLAIM_NAME: usize = 64;

/// What an issuer says.
#[derive(Clone, Debug, PartialEq)]
pub struct Credential {
    /// Who says it.
    pub issuer: Did,
    /// Of whom.
    pub subject: Did,
    /// What kind of credential it is, for example `ProviderCredential`.
    pub kind: String,
    /// What is said: texts, numbers, or lists of them.
    pub claims: Map<String, Value>,
    /// From when on, Unix seconds.
    pub valid_from: u64,
    /// Until when, Unix seconds; for good, if nothing is said.
    pub valid_until: Option<u64>,
    /// Where its issuer says that it was revoked. Without it, it cannot be.
    pub status: Option<Status>,
}

/// What a credential must be to count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expected<'a> {
    /// Whose word counts; anybody's, if there are none.
    pub issuers: &'a [Did],
    /// Whom it must be about.
    pub subject: Option<Did>,
    /// The time now, Unix seconds.
    pub now: u64,
}

/// The name of a credential: the SHA-256 of its JWT, whatever is disclosed behind that.
#[must_use]
pub fn credential_id(text: &str) -> B256 {
    hash::sha256(disclosure::open_part(text).as_bytes())
}

impl Credential {
    /// What the issuer has to sign.
    ///
    /// # Errors
    /// [`Refusal::Malformed`] for a name of a claim that cannot be one, [`Refusal::TooLong`].
    pub fn to_sign(&self) -> Result<Unsigned, Refusal> {
        Ok(self.to_sign_hidden(&[])?.0)
    }

    /// The same with hashes in the place of claims, one for each salt, and what is to stand behind the JWT: its subject can
    /// [`disclose`](crate::disclose) each of them alone.
    ///
    /// # Errors
    /// As [`to_sign`](Self::to_sign).
    pub fn to_sign_hidden(&self, salts: &[[u8; 16]]) -> Result<(Unsigned, String), Refusal> {
        if let Some(name) = self.claims.keys().find(|name| !is_claim_name(name)) {
            return Err(Refusal::Malformed(format!(
                "`{}` cannot be the name of a claim: take letters, digits and _, for example region",
                name.escape_debug()
            )));
        }
        let (mut subject, disclosures) = match salts {
            [] => (self.claims.clone(), String::new()),
            _ => disclosure::hide(&self.claims, salts),
        };
        subject.insert("id".into(), self.subject.to_string().into());
        let mut payload = json!({
            "@context": [CONTEXT, OWN_TERMS],
            "type": [ANY, self.kind],
            "issuer": self.issuer,
            "validFrom": time::text(self.valid_from),
            "credentialSubject": subject,
            "iss": self.issuer,
            "sub": self.subject,
            "nbf": self.valid_from,
        });
        if let Some(until) = self.valid_until {
            payload["validUntil"] = time::text(until).into();
            payload["exp"] = until.into();
        }
        if let Some(status) = &self.status {
            payload["credentialStatus"] = status.to_json();
        }
        let kind = if salts.is_empty() { "vc+jwt" } else { "vc+sd-jwt" };
        if !salts.is_empty() {
            payload[disclosure::ALGORITHM] = disclosure::SHA256.into();
        }
        let what = Unsigned::new(&self.issuer, kind, &payload)?;
        match what.signed_length().saturating_add(disclosures.len()) {
            length if length > MAX_JWT_BYTES => Err(Refusal::TooLong(length)),
            _ => Ok((what, disclosures)),
        }
    }

    /// Reads a credential and makes sure that its issuer has signed it. Whether it counts, [`check`](Self::check) says.
    ///
    /// # Errors
    /// It is no credential, forged, or by a `did:web` issuer.
    pub fn read(text: &str) -> Result<Self, Refusal> {
        Self::read_with(text, &WebKeys::default())
    }

    /// As [`read`](Self::read), also for the `did:web` issuers whose keys are given.
    ///
    /// # Errors
    /// It is no credential, forged, or by another `did:web` issuer.
    pub fn read_with(text: &str, keys: &WebKeys) -> Result<Self, Refusal> {
        if text.len() > MAX_JWT_BYTES {
            return Err(Refusal::TooLong(text.len()));
        }
        if key_binding::split(text).is_some() {
            return Err(Refusal::Malformed("it has a key binding, so it is a presentation".into()));
        }
        let (jwt, disclosures) = disclosure::split(text);
        let mut jwt = Jwt::read(jwt)?;
        if jwt.payload.get(disclosure::ALGORITHM).is_some_and(|algorithm| algorithm != disclosure::SHA256) {
            return Err(Refusal::Malformed("its claims are hidden in a way that is not known here".into()));
        }
        disclosure::open(&mut jwt.payload, disclosures)?;
        let credential = Self::of(&jwt.payload)?;
        keys.check(&jwt, &credential.issuer)?;
        Ok(credential)
    }

    /// Whether it counts, but for its being revoked: its time, its issuer, its subject.
    ///
    /// # Errors
    /// The first reason why not.
    pub fn check(&self, expected: &Expected<'_>) -> Result<(), Refusal> {
        if !expected.issuers.is_empty() && !expected.issuers.contains(&self.issuer) {
            return Err(Refusal::WrongIssuer(self.issuer));
        }
        if let Some(wanted) = expected.subject.filter(|wanted| *wanted != self.subject) {
            return Err(Refusal::ForeignSubject { found: self.subject, wanted });
        }
        if expected.now < self.valid_from {
            return Err(Refusal::NotYetValid(self.valid_from));
        }
        match self.valid_until {
            Some(until) if expected.now > until => Err(Refusal::Expired(until)),
            _ => Ok(()),
        }
    }

    /// Whether its issuer has revoked it, by the list that its [`status`](Self::status) names.
    ///
    /// # Errors
    /// It was revoked.
    pub fn check_status(&self, list: &StatusList) -> Result<(), Refusal> {
        match &self.status {
            Some(status) if list.is_revoked(status.index) => Err(Refusal::Revoked(self.issuer)),
            _ => Ok(()),
        }
    }

    /// Whether it says this of its subject: as a text, a number, or one of a list.
    #[must_use]
    pub fn says(&self, claim: &str, value: &str) -> bool {
        let is_it = |said: &Value| match said {
            Value::String(text) => text == value,
            Value::Number(number) => number.to_string() == value,
            Value::Bool(flag) => value.parse() == Ok(*flag),
            _ => false,
        };
        match self.claims.get(claim) {
            Some(Value::Array(all)) => all.iter().any(is_it),
            Some(said) => is_it(said),
            None => false,
        }
    }

    /// Data model 2.0 is the payload itself, 1.1 is in its claim `vc`.
    fn of(payload: &Map<String, Value>) -> Result<Self, Refusal> {
        let wrong = |what: &str| Refusal::Malformed(what.to_owned());
        let old = payload.get("vc").and_then(Value::as_object);
        let body = old.unwrap_or(payload);
        let contexts = texts(body.get("@context"));
        let is_known = match old {
            Some(_) => contexts.contains(&OLD_CONTEXT) || contexts.contains(&CONTEXT),
            None => contexts.first() == Some(&CONTEXT),
        };
        let kinds = texts(body.get("type"));
        if !is_known || !kinds.contains(&ANY) {
            return Err(wrong("it is not of W3C's data model 2.0 or 1.1"));
        }
        let subject = match body.get("credentialSubject") {
            Some(Value::Array(all)) if all.len() == 1 => all.first(),
            other => other,
        };
        let mut claims = subject
            .and_then(Value::as_object)
            .cloned()
            .ok_or_else(|| wrong("it speaks of nobody, or of several"))?;
        let named = claims.remove("id");
        let issuer = body.get("issuer").map(|issuer| issuer.get("id").unwrap_or(issuer));
        let from = [payload.get("nbf"), body.get("validFrom"), body.get("issuanceDate")];
        let until = [payload.get("exp"), body.get("validUntil"), body.get("expirationDate")];
        let until: Vec<_> = until.into_iter().map(claims::time).collect::<Result<_, _>>()?;
        let from: Vec<_> = from.into_iter().map(claims::time).collect::<Result<_, _>>()?;
        Ok(Self {
            issuer: party("issuer", [payload.get("iss"), issuer])?,
            subject: party("subject", [payload.get("sub"), named.as_ref()])?,
            kind: (*kinds.iter().find(|kind| **kind != ANY).unwrap_or(&ANY)).to_owned(),
            claims,
            // Of two that differ, the stricter.
            valid_from: from.into_iter().flatten().max().unwrap_or_default(),
            valid_until: until.into_iter().flatten().min(),
            status: body.get("credentialStatus").map(Status::of).transpose()?,
        })
    }
}

fn is_claim_name(name: &str) -> bool {
    let is_letter = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
    !["id", "type"].contains(&name)
        && name.len() <= MAX_CLAIM_NAME
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(is_letter)
}

/// Who is named once or twice, and then the same.
pub(crate) fn party(role: &str, named: [Option<&Value>; 2]) -> Result<Did, Refusal> {
    let mut found = named.into_iter().flatten().map(|value| {
        let text = value.as_str().unwrap_or_default();
        text.parse::<Did>().map_err(|error| Refusal::Malformed(format!("its {role}: {error}")))
    });
    let first = found.next().unwrap_or_else(|| Err(Refusal::Malformed(format!("it names no {role}"))))?;
    match found.next().transpose()? {
        Some(other) if other != first => {
            Err(Refusal::Malformed(format!("it names two {role}s, {first} and {other}")))
        }
        _ => Ok(first),
    }
}
