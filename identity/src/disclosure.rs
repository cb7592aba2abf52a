//! Selective disclosure (SD-JWT, RFC 9901): an issuer signs salted hashes of claims, and the subject chooses which of them it tells
//! to whom.
//!
//! Such a credential is its JWT and then the claims, each behind a `~`: `JWT~CLAIM~CLAIM~`. Whoever leaves one out has told
//! nothing of it but that there is one.

use std::collections::{HashMap, HashSet};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use serde_json::{Map, Value, json};

use crate::{Refusal, claims::texts, hash::sha256};

/// Where an object has the hashes.
const HASHES: &str = "_sd";
/// The one key of what stands for a hidden element of an array.
const ELEMENT: &str = "...";
/// How deep claims may lie in each other: as deep as JSON is read.
const MAX_DEPTH: usize = 128;
/// Where a credential says how they were made.
pub(crate) const ALGORITHM: &str = "_sd_alg";
pub(crate) const SHA256: &str = "sha-256";

/// Puts hashes in the place of claims, one for each salt. Gives what discloses them, behind the JWT.
pub(crate) fn hide(claims: &Map<String, Value>, salts: &[[u8; 16]]) -> (Map<String, Value>, String) {
    let mut open = claims.clone();
    let (mut hashes, mut disclosures) = (Vec::new(), "~".to_owned());
    for ((name, value), salt) in claims.iter().zip(salts) {
        open.remove(name);
        let disclosure = BASE64.encode(json!([BASE64.encode(salt), name, value]).to_string());
        hashes.push(hash(&disclosure));
        disclosures.push_str(&disclosure);
        disclosures.push('~');
    }
    // Their order would tell which is which.
    hashes.sort_unstable();
    open.insert(HASHES.into(), hashes.into());
    (open, disclosures)
}

/// Puts what is disclosed in the place of the hashes, at any depth, and takes out the others (RFC 9901, section 7.1).
pub(crate) fn open(payload: &mut Map<String, Value>, disclosures: &str) -> Result<(), Refusal> {
    let mut opening = Opening::default();
    for disclosure in each(disclosures) {
        if opening.unused.insert(hash(disclosure), read(disclosure)?).is_some() {
            return Err(unsigned());
        }
    }
    opening.object(payload, 0)?;
    if opening.unused.is_empty() { Ok(()) } else { Err(unsigned()) }
}

fn unsigned() -> Refusal {
    Refusal::Malformed("it discloses what its issuer has not signed".into())
}

/// A name, unless it is an element of an array, and a value.
type Disclosed = (Option<String>, Value);

#[derive(Default)]
struct Opening {
    /// By their hashes.
    unused: HashMap<String, Disclosed>,
    seen: HashSet<String>,
}

impl Opening {
    fn take(&mut self, hash: &str) -> Result<Option<Disclosed>, Refusal> {
        if !self.seen.insert(hash.to_owned()) {
            return Err(Refusal::Malformed("it has the same hash twice".into()));
        }
        Ok(self.unused.remove(hash))
    }

    fn object(&mut self, object: &mut Map<String, Value>, depth: usize) -> Result<(), Refusal> {
        for hash in texts(object.remove(HASHES).as_ref()) {
            match self.take(hash)? {
                None => {}
                Some((Some(name), value))
                    if ![HASHES, ELEMENT].contains(&name.as_str()) && !object.contains_key(&name) =>
                {
                    object.insert(name, value);
                }
                Some(_) => return Err(unsigned()),
            }
        }
        object.values_mut().try_for_each(|value| self.value(value, depth.saturating_add(1)))
    }

    fn value(&mut self, value: &mut Value, depth: usize) -> Result<(), Refusal> {
        match value {
            _ if depth > MAX_DEPTH => {
                Err(Refusal::Malformed(format!("its claims lie more than {MAX_DEPTH} deep")))
            }
            Value::Object(object) => self.object(object, depth),
            Value::Array(items) => {
                for item in std::mem::take(items) {
                    let hidden = item
                        .as_object()
                        .filter(|one| one.len() == 1)
                        .and_then(|one| one.get(ELEMENT)?.as_str());
                    match hidden.map(|hash| self.take(hash)).transpose()? {
                        None => items.push(item),
                        Some(None) => {}
                        Some(Some((None, disclosed))) => items.push(disclosed),
                        Some(Some(_)) => return Err(unsigned()),
                    }
                }
                items.iter_mut().try_for_each(|item| self.value(item, depth.saturating_add(1)))
            }
            _ => Ok(()),
        }
    }
}

/// The JWT of a credential, and what is disclosed behind it.
pub(crate) fn split(text: &str) -> (&str, &str) {
    text.find('~').map_or((text, ""), |at| text.split_at(at))
}

/// A credential without the claims that its subject shows one by one.
#[must_use]
pub fn open_part(credential: &str) -> &str {
    split(credential).0
}

/// Whether a credential is an SD-JWT, whose subject shows its claims one by one.
#[must_use]
pub fn hides_claims(credential: &str) -> bool {
    !split(credential).1.is_empty()
}

/// A credential with those of its hidden claims that have these names, with all inside and around them, and no others.
///
/// # Errors
/// [`Refusal::Malformed`]: there is no hidden claim of one of the names.
pub fn disclose(credential: &str, names: &[String]) -> Result<String, Refusal> {
    let (jwt, disclosures) = split(credential);
    if disclosures.is_empty() && names.is_empty() {
        return Ok(jwt.to_owned());
    }
    let all =
        each(disclosures).map(|one| read(one).map(|(name, value)| (one, name, value.to_string(), hash(one))));
    let all: Vec<_> = all.collect::<Result<_, Refusal>>()?;
    let mut chosen = Vec::new();
    for name in names {
        let found = all.iter().find(|(_, hidden, ..)| hidden.as_ref() == Some(name));
        chosen.push(found.ok_or_else(|| {
            Refusal::Malformed(format!("it has no hidden claim `{}`", name.escape_debug()))
        })?);
    }
    // First what is hidden inside of them, then what they are hidden in.
    for inwards in [true, false] {
        let mut next = 0;
        while let Some((_, _, value, hash)) = chosen.get(next).copied() {
            let is_next = |other: &&(_, _, String, String)| {
                if inwards { value.contains(&other.3) } else { other.2.contains(hash) }
            };
            let more: Vec<_> = all.iter().filter(is_next).filter(|one| !chosen.contains(one)).collect();
            chosen.extend(more);
            next = next.saturating_add(1);
        }
    }
    Ok(chosen.iter().fold(format!("{jwt}~"), |text, (one, ..)| text + one + "~"))
}

fn each(disclosures: &str) -> impl Iterator<Item = &str> {
    disclosures.split('~').filter(|one| !one.is_empty())
}

pub(crate) fn hash(disclosure: &str) -> String {
    BASE64.encode(sha256(disclosure.as_bytes()))
}

/// Salt, name and value; or salt and value.
fn read(disclosure: &str) -> Result<Disclosed, Refusal> {
    let parts: Option<Vec<Value>> =
        BASE64.decode(disclosure).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    match parts.as_deref() {
        Some([Value::String(_), Value::String(name), value]) => Ok((Some(name.clone()), value.clone())),
        Some([Value::String(_), value]) => Ok((None, value.clone())),
        _ => Err(Refusal::Malformed("a disclosure is no salt, name and value".into())),
    }
}
