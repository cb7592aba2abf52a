//! Reads the issuers of a credential or presentation before its signature is checked.

use serde_json::Value;

use crate::{Did, did::WebDid, disclosure, jwt::Jwt, presentation};

/// The web names among the issuers of a credential, or of the credentials in a presentation. Nothing is verified here.
#[must_use]
pub fn web_issuers(text: &str) -> Vec<WebDid> {
    let first = |text: &str| Jwt::read(disclosure::open_part(text)).ok().map(|jwt| jwt.payload);
    let Some(outer) = first(text) else { return Vec::new() };
    let inner = presentation::shown(outer.get("vp").and_then(Value::as_object).unwrap_or(&outer));
    let inner: Vec<_> = inner.unwrap_or_default().into_iter().filter_map(first).collect();
    let mut names: Vec<WebDid> = (inner.iter().chain([&outer]))
        .filter_map(|payload| {
            let issuer = payload.get("vc").and_then(Value::as_object).unwrap_or(payload).get("issuer");
            let issuer = issuer.map(|issuer| issuer.get("id").unwrap_or(issuer));
            payload.get("iss").or(issuer)?.as_str()?.parse().ok()
        })
        .collect();
    names.sort();
    names.dedup();
    names
}

/// What an issuer of this credential or presentation is called: its web name if it has one.
#[must_use]
pub fn issuer_name(text: &str, issuer: Did) -> String {
    let name = web_issuers(text).into_iter().find(|name| name.did() == issuer);
    name.map_or_else(|| issuer.to_string(), |name| name.to_string())
}
