//! Who may ask the local API: programs that show a bearer token, and the console in a browser.
//!
//! A browser sends a cookie to every port of its host, also to those that other users of this machine listen on. So a
//! session has two halves: a cookie that no script can read, and a key that the page keeps where only its own port can
//! read it and sends in a header. Neither is of use without the other, and another site's page can send no such header.
//! A session ends with the node's process: whoever takes the port after it learns nothing that counts again.

mod sessions;
mod tokens;

use std::{net::SocketAddr, sync::Arc};

use alloy_primitives::{B256, hex, keccak256};
use axum::{
    Router,
    extract::{MatchedPath, Request, State},
    http::{HeaderMap, Method, StatusCode, header},
    middleware::{self, Next},
    response::Response,
};
use sublet_api::{
    endpoints::{Description, Needs},
    types::Scope,
};
use sublet_base::home::{self, Home, HomeError};
use sublet_core::ledger::Allowance;

use self::{sessions::Sessions, tokens::Tokens};
use super::{allowances::ALLOWED, error::ApiError, routes::Routes};

/// Where the page of a session says its half of it.
const PAGE_HEADER: &str = "x-sublet-page";
/// The same for a web socket, which has no headers of the page's choice: a protocol of this form.
const PAGE_PROTOCOL: &str = "sublet-page-";

/// Who is let in.
pub(super) struct Access {
    /// Digest of the home's own token.
    owner: B256,
    sessions: Sessions,
    tokens: Tokens,
}

/// Who asks, for handlers that care.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Caller {
    /// What it may do.
    pub(super) scope: Scope,
    /// Tells callers apart.
    pub(super) id: B256,
}

impl Access {
    /// For the node of `home` that listens on `address`, and from elsewhere is reached at `url`.
    pub(super) fn new(home: &Home, address: SocketAddr, url: Option<String>) -> Result<Arc<Self>, HomeError> {
        Ok(Arc::new(Self {
            owner: digest(home.token()?.as_str()),
            sessions: Sessions::new(address, url),
            tokens: Tokens::read(home.path().join("api.tokens")),
        }))
    }

    /// Closes `routes`, and what belongs to access itself, to those who may not ask it.
    pub(super) fn guard(self: &Arc<Self>, routes: Routes) -> Router {
        let (routes, served) = routes.merge(sessions::guarded(self)).merge(tokens::routes(self)).into_parts();
        let routes =
            routes.layer(middleware::from_fn_with_state((Arc::clone(self), Arc::from(served)), authorize));
        routes.merge(sessions::open(self).into_parts().0)
    }

    fn caller(&self, headers: &HeaderMap) -> Option<(Caller, Option<Allowance>)> {
        if let Some(token) = bearer(headers) {
            let id = digest(token);
            let (scope, allowance) =
                if id == self.owner { (Scope::Wallet, None) } else { self.tokens.rights(id)? };
            return Some((Caller { scope, id }, allowance));
        }
        self.sessions.id(headers).map(|id| (Caller { scope: Scope::Wallet, id }, None))
    }
}

/// Secrets are compared by digest, so that the time taken says nothing about how much of one was right.
fn digest(secret: &str) -> B256 {
    keccak256(secret.as_bytes())
}

fn secret() -> Result<String, ApiError> {
    Ok(hex::encode(home::random().map_err(ApiError::internal)?.as_slice()))
}

/// The bearer token of a request.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let given = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    // The name of a scheme is the same in any case (RFC 9110, section 11.1).
    let (scheme, token) = given.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim_start())
}

/// Whether a request shows this bearer token.
pub(crate) fn shows(headers: &HeaderMap, token: &str) -> bool {
    digest(bearer(headers).unwrap_or_default()) == digest(token)
}

fn matched<'a>(endpoints: &'a [Description], request: &Request) -> Option<&'a Description> {
    let method = if request.method() == Method::HEAD { &Method::GET } else { request.method() };
    let path = request.extensions().get::<MatchedPath>()?.as_str();
    endpoints.iter().find(|endpoint| endpoint.path == path && endpoint.method == method)
}

/// What a request needs, by the declaration of the route that it has matched.
fn needs(served: &[Description], request: &Request) -> Needs {
    match matched(served, request) {
        Some(endpoint) => endpoint.needs,
        // It ends in an error. Even so, a read token may not use up the room for idempotency keys.
        None if matches!(*request.method(), Method::GET | Method::HEAD) => Needs::Read,
        None => Needs::Trade,
    }
}

async fn authorize(
    State((access, served)): State<(Arc<Access>, Arc<[Description]>)>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let Some((caller, allowance)) = access.caller(request.headers()) else {
        let text = "the bearer token is missing, wrong or expired: use the one in the file api.token of the node's home; \
                    in a browser, run `sublet console` and open its link";
        return Err(ApiError::new(StatusCode::UNAUTHORIZED, "unauthorized", text));
    };
    if let Some(allowance) = allowance {
        if matched(&*ALLOWED, &request).is_none() {
            let text = "a token with a budget may only rent and use machines of its own: see docs/workloads/agents.md";
            return Err(ApiError::forbidden(text));
        }
        request.extensions_mut().insert(allowance);
    }
    let needs = needs(&served, &request);
    if let Some(needed) = needs.scope().filter(|needed| caller.scope < *needed) {
        let text = format!(
            "this token may only {}, and this needs the scope {}: make one with `sublet token create --scope {1}`",
            caller.scope.as_str(),
            needed.as_str()
        );
        return Err(ApiError::forbidden(text));
    }
    if caller.id != access.owner && needs == Needs::HomeToken {
        let text = "only the home's own token makes tokens and links of the console: run `sublet token create` or `sublet console` \
                    on the node's host";
        return Err(ApiError::forbidden(text));
    }
    request.extensions_mut().insert(caller);
    Ok(next.run(request).await)
}

#[cfg(test)]
mod tests;
