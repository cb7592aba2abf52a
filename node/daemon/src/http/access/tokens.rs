//! Named tokens with a scope and an end, beside the home's own. The home keeps their digests.

use std::{path::PathBuf, sync::Arc};

use alloy_primitives::{B256, hex, keccak256};
use axum::{
    Json,
    extract::{Path, State},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sublet_api::{
    endpoints as api,
    extras::FullToken,
    programs::TokenRequest,
    types::{Amount, Scope, TokenInfo, TokenMade},
};
use sublet_base::{home::write_atomic, wall};
use sublet_core::ledger::Allowance;

use super::{Access, digest, secret};
use crate::http::{
    error::{ApiError, Reply},
    routes::Routes,
};

/// Tokens at a time: one for each program, with room.
const MOST: usize = 100;
/// A minute to a year, as leases have it.
const LIFE_SECONDS: std::ops::RangeInclusive<u64> = 60..=366 * 86_400;
const MAX_NAME: usize = 32;

#[derive(Clone, Serialize, Deserialize)]
struct Token {
    #[serde(flatten)]
    info: TokenInfo,
    digest: B256,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    budget: Option<Amount>,
}

/// Hashed again for a token with a budget, so that a release which ignores budgets refuses it.
fn stored(digest: B256, budget: Option<Amount>) -> B256 {
    if budget.is_some() { keccak256(digest) } else { digest }
}

pub(super) struct Tokens {
    file: PathBuf,
    all: Mutex<Vec<Token>>,
}

impl Tokens {
    /// Those of a file, which need not be there.
    pub(super) fn read(file: PathBuf) -> Self {
        let all = match std::fs::read_to_string(&file) {
            Ok(text) => serde_json::from_str(&text).unwrap_or_else(|error| {
                tracing::warn!(file = %file.display(), %error, "cannot read the API's tokens: none of them counts");
                Vec::new()
            }),
            Err(_) => Vec::new(),
        };
        Self { file, all: Mutex::new(all) }
    }

    /// What the token with this digest allows now.
    pub(super) fn rights(&self, digest: B256) -> Option<(Scope, Option<Allowance>)> {
        let now = wall::unix_seconds();
        let all = self.all.lock();
        let token = all
            .iter()
            .find(|token| token.digest == stored(digest, token.budget) && now < token.info.expires_at);
        let Token { info, digest, budget } = token?;
        // A later token may have its name.
        let label = format!("{}-{}", info.name, hex::encode(&digest[..6])).trim_start_matches('-').to_owned();
        Some((
            info.scope,
            budget.map(|budget| Allowance { label, budget: budget.0, created_at: info.created_at }),
        ))
    }

    /// On disk first.
    fn keep(&self, all: &mut Vec<Token>, changed: Vec<Token>) -> Result<(), ApiError> {
        let text = serde_json::to_string_pretty(&changed).map_err(ApiError::internal)?;
        write_atomic(&self.file, &text, 0o600).map_err(ApiError::internal)?;
        *all = changed;
        Ok(())
    }

    fn make(&self, new: &TokenRequest) -> Result<TokenMade, ApiError> {
        check(new)?;
        let token = secret()?;
        let created_at = wall::unix_seconds();
        let info = TokenInfo {
            name: new.name.clone(),
            scope: new.scope,
            created_at,
            expires_at: created_at.saturating_add(new.expires_in),
        };
        let mut all = self.all.lock();
        let live = all.iter().filter(|token| created_at < token.info.expires_at).cloned();
        let mut changed: Vec<Token> = live.collect();
        if changed.iter().any(|token| token.info.name == new.name) {
            let text = format!(
                "there is a token {0} already: choose another name, or run `sublet token revoke {0}`",
                new.name
            );
            return Err(ApiError::invalid(text));
        }
        if changed.len() >= MOST {
            return Err(ApiError::invalid(
                "there are 100 tokens already: revoke one with `sublet token revoke`",
            ));
        }
        changed.push(Token {
            info: info.clone(),
            digest: stored(digest(&token), new.budget),
            budget: new.budget,
        });
        self.keep(&mut all, changed)?;
        Ok(TokenMade { token, info })
    }

    fn revoke(&self, name: &str) -> Result<TokenInfo, ApiError> {
        let mut all = self.all.lock();
        let (revoked, kept): (Vec<Token>, Vec<Token>) =
            all.iter().cloned().partition(|token| token.info.name == name);
        let gone = revoked.into_iter().next().ok_or_else(|| {
            ApiError::not_found(format!("no token is called {name}: see `sublet token list`"))
        })?;
        self.keep(&mut all, kept)?;
        Ok(gone.info)
    }
}

fn check(new: &TokenRequest) -> Result<(), ApiError> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if new.name.is_empty() || new.name.len() > MAX_NAME || !new.name.chars().all(is_plain) {
        return Err(ApiError::invalid("a token's name is 1 to 32 of a-z, 0-9 and -, for example grafana"));
    }
    if new.budget.is_some() && new.scope != Scope::Trade {
        return Err(ApiError::invalid("a token with a budget needs the scope trade"));
    }
    if !LIFE_SECONDS.contains(&new.expires_in) {
        let text = format!(
            "a token cannot live {} s: give it a minute to 366 days, for example 30d",
            new.expires_in
        );
        return Err(ApiError::invalid(text));
    }
    Ok(())
}

pub(super) fn routes(access: &Arc<Access>) -> Routes {
    Routes::new()
        .serve(api::tokens(), list)
        .serve(api::create_token(), create)
        .serve(api::revoke_token(), revoke)
        .with_state(Arc::clone(access))
}

async fn list(State(access): State<Arc<Access>>) -> Json<Vec<FullToken>> {
    let full = |token: &Token| FullToken::new(token.info.clone(), |extras| extras.budget = token.budget);
    Json(access.tokens.all.lock().iter().map(full).collect())
}

async fn create(State(access): State<Arc<Access>>, Json(body): Json<TokenRequest>) -> Reply<TokenMade> {
    access.tokens.make(&body).map(Json)
}

async fn revoke(State(access): State<Arc<Access>>, Path(name): Path<String>) -> Reply<TokenInfo> {
    access.tokens.revoke(&name).map(Json)
}
