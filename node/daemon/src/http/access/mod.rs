//! Who may ask the local API: programs that show a bearer token, and the console in a browser.
//!
//! A browser sends a cookie to every port of its host, also to those that other users of this machine listen on. So a
//! session has two halves: a cookie that no script can read, and a key that the page keeps where only its own port can
//! read it and sends in a header. Neither is of use without the other, and another site's page can send no such header.
//! A session ends with the node's process: whoever takes the port after it learns nothing that counts again.
//!
//! A context's client asks over streams that prove its key, and gets at most that context's rights, whatever token it shows.

mod contexts;
mod sessions;
mod tokens;

use std::{
    collections::BTreeSet,
    fmt::Display,
    net::SocketAddr,
    sync::{Arc, LazyLock},
};

use alloy_primitives::{B256, hex, keccak256};
use async_trait::async_trait;
use axum::{
    Router,
    extract::{MatchedPath, Request, State},
    http::{HeaderMap, Method, StatusCode, header},
    middleware::{self, Next},
    response::Response,
};
use sublet_api::{
    contexts::NodeLocation,
    endpoints::{self as api, Description, Needs},
    types::Scope,
};
use sublet_base::home::{self, Home, HomeError};
use sublet_core::ledger::Allowance;
use sublet_p2p::P2p;
use tokio_util::sync::CancellationToken;

use self::{
    sessions::Sessions,
    tokens::{Token, Tokens},
};
use super::{
    allowances::{ALLOWED, ALLOWED_TO_CONTEXTS},
    error::ApiError,
    listener::ClientKey,
    routes::Routes,
};

/// Where the page of a session says its half of it.
const PAGE_HEADER: &str = "x-sublet-page";
/// The same for a web socket, which has no headers of the page's choice: a protocol of this form.
const PAGE_PROTOCOL: &str = "sublet-page-";

/// What no context may ask. These write files on the node's host, or leave the node where only its host can help it.
static ONLY_ON_HOST: LazyLock<[Description; 7]> = LazyLock::new(|| {
    [
        api::copy_store().into(),
        api::stop_node().into(),
        api::set_rented_node().into(),
        api::restore_rented_home().into(),
        // A key would outlast the context that has read it.
        api::sandbox_keys().into(),
        api::set_sandbox_key().into(),
        api::remove_sandbox_key().into(),
    ]
});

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

/// The context over whose stream a request has come, among its extensions.
#[derive(Debug, Clone)]
pub(super) struct Via {
    /// Tells it from a later one of its name.
    id: B256,
    pub(super) name: String,
}

/// What a caller has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Credential {
    Home,
    Context,
    Token,
    Session,
}

/// What one request may do.
struct Rights {
    caller: Caller,
    credential: Credential,
    allowance: Option<Allowance>,
    /// The context over whose stream it has come.
    context: Option<Token>,
}

/// What access needs of the peer network.
#[async_trait]
pub(super) trait Peers: Send + Sync {
    /// From now on, takes the control streams of these keys and of no others.
    fn admit(&self, keys: BTreeSet<B256>);

    /// Where clients find this node.
    async fn location(&self) -> Result<NodeLocation, ApiError>;
}

#[async_trait]
impl Peers for P2p {
    fn admit(&self, keys: BTreeSet<B256>) {
        self.admit_clients(keys);
    }

    async fn location(&self) -> Result<NodeLocation, ApiError> {
        let destination = self.destination().await.map_err(ApiError::internal)?;
        let mut location = NodeLocation::default();
        location.node = destination.node;
        location.market = destination.market;
        location.addresses = destination.addresses.iter().map(ToString::to_string).collect();
        location.peers = destination.peers.iter().map(ToString::to_string).collect();
        Ok(location)
    }
}

impl Access {
    /// For the node of `home` that listens on `address`, and from elsewhere is reached at `url` and through `peers`.
    pub(super) fn new(
        home: &Home,
        address: SocketAddr,
        url: Option<String>,
        peers: Option<Arc<dyn Peers>>,
    ) -> Result<Arc<Self>, HomeError> {
        Ok(Arc::new(Self {
            owner: digest(home.token()?.as_str()),
            sessions: Sessions::new(address, url),
            tokens: Tokens::read(home, peers),
        }))
    }

    /// Closes `routes`, and what belongs to access itself, to those who may not ask it.
    pub(super) fn guard(self: &Arc<Self>, routes: Routes) -> Router {
        let own = sessions::guarded(self).merge(tokens::routes(self)).merge(contexts::guarded(self));
        let (routes, served) = routes.merge(own).into_parts();
        let routes =
            routes.layer(middleware::from_fn_with_state((Arc::clone(self), Arc::from(served)), authorize));
        routes.merge(sessions::open(self).merge(contexts::open(self)).into_parts().0)
    }

    /// If this is the key of a context's client: what is cancelled when that context ends.
    pub(super) fn end_of(&self, key: B256) -> Option<CancellationToken> {
        Some(contexts::of_key(&self.tokens, key).ok()?.context?.ended)
    }

    /// Closes the connections of contexts that have expired, and forgets old keys.
    pub(super) fn sweep(&self) {
        self.tokens.sweep();
    }

    fn rights(&self, request: &Request) -> Result<Rights, ApiError> {
        let headers = request.headers();
        if let Some(ClientKey(key)) = request.extensions().get::<ClientKey>() {
            return self.rights_within(contexts::of_key(&self.tokens, *key)?, headers);
        }
        let found = match bearer(headers).map(digest) {
            Some(id) if id == self.owner => Some((id, Credential::Home, (Scope::Wallet, None))),
            Some(id) => self.tokens.rights(id).map(|rights| (id, Credential::Token, rights)),
            None => {
                self.sessions.id(headers, None).map(|id| (id, Credential::Session, (Scope::Wallet, None)))
            }
        };
        let (id, credential, (scope, allowance)) = found.ok_or_else(|| {
            unauthorized(
                "the bearer token is missing, wrong or expired: use the one in the file api.token of the node's home; in a \
                 browser, run `sublet console` and open its link",
            )
        })?;
        Ok(Rights { caller: Caller { scope, id }, credential, allowance, context: None })
    }

    /// The rights of a request over a stream of `context`. Another token can only lessen them.
    fn rights_within(&self, context: Token, headers: &HeaderMap) -> Result<Rights, ApiError> {
        let all = (context.info.scope, None);
        let found = match bearer(headers).map(digest) {
            Some(id) if context.client().is_some_and(|client| client.token_digest == id) => {
                Some((context.digest, Credential::Context, all))
            }
            Some(id) => self.tokens.rights(id).map(|rights| (id, Credential::Token, rights)),
            None => self.sessions.id(headers, Some(context.digest)).map(|id| (id, Credential::Session, all)),
        };
        let (id, credential, (scope, allowance)) = found.ok_or_else(|| {
            unauthorized(
                "the bearer token is missing, wrong or expired: use the context's own, or one of `sublet token create` on its \
                 node; in a browser, run `sublet console` and open its link",
            )
        })?;
        if allowance.is_some() && context.budget.is_some() {
            return Err(ApiError::forbidden(
                "this token and its context both have a budget, and only one can pay: use the context without the token",
            ));
        }
        self.tokens.note_use(context.digest);
        Ok(Rights {
            caller: Caller { scope: scope.min(context.info.scope), id },
            credential,
            allowance: allowance.or_else(|| context.allowance()),
            context: Some(context),
        })
    }
}

impl Rights {
    /// `endpoint` is the one that the request has matched, if any.
    fn check(&self, endpoint: Option<&Description>, needs: Needs) -> Result<(), ApiError> {
        let is = |other: &Description| {
            endpoint.is_some_and(|it| it.path == other.path && it.method == other.method)
        };
        if self.context.is_some() {
            let is_link = is(&api::create_console_link().into());
            let is_removal = is(&api::remove_own_context().into());
            match self.credential {
                // None of these gives more than the caller has.
                Credential::Context if is_link || is_removal => return Ok(()),
                Credential::Session if is(&api::end_session().into()) => return Ok(()),
                _ if is_removal => {
                    return Err(ApiError::forbidden(
                        "only a context's own token removes it: run `sublet context rm`",
                    ));
                }
                _ => {}
            }
            if ONLY_ON_HOST.iter().any(is) {
                return Err(ApiError::forbidden(
                    "no context may do this: run the command on the node's host",
                ));
            }
        }
        match &self.allowance {
            None => {}
            Some(_) if ALLOWED.iter().any(is) => {}
            // A client of a later release must be able to tell that a route is missing.
            Some(it) if it.is_context && (endpoint.is_none() || ALLOWED_TO_CONTEXTS.iter().any(is)) => {}
            Some(it) if it.is_context => {
                return Err(ApiError::forbidden(
                    "a context with a budget may only run and use machines, containers, jobs, functions and volumes of its \
                     own: use a context without a budget, or run the command on the node's host",
                ));
            }
            Some(_) => {
                let text = "a token with a budget may only rent and use machines of its own: see docs/workloads/agents.md";
                return Err(ApiError::forbidden(text));
            }
        }
        self.check_scope(needs)
    }

    fn check_scope(&self, needs: Needs) -> Result<(), ApiError> {
        if let Some(needed) = needs.scope().filter(|needed| self.caller.scope < *needed) {
            let text = match self.context.as_ref().filter(|context| context.info.scope < needed) {
                Some(context) => format!(
                    "this context may only {}, and this needs the scope {}: run the command on the node's host, or get a \
                     code there with `sublet context invite --scope {1}`",
                    context.info.scope.as_str(),
                    needed.as_str()
                ),
                None => format!(
                    "this token may only {}, and this needs the scope {}: make one with `sublet token create --scope {1}`",
                    self.caller.scope.as_str(),
                    needed.as_str()
                ),
            };
            return Err(ApiError::forbidden(text));
        }
        if needs == Needs::HomeToken && !matches!(self.credential, Credential::Home | Credential::Context) {
            return Err(ApiError::forbidden(
                "only the home's own token and a context make tokens, invitations and links of the console: run `sublet token \
                 create`, `sublet context invite` or `sublet console` on the node's host",
            ));
        }
        Ok(())
    }
}

/// Has a network that has just started take the streams of the home's contexts, which then wait until the API is served.
pub(crate) fn admit_contexts(home: &Home, p2p: &P2p) {
    Tokens::read(home, Some(Arc::new(p2p.clone())));
}

fn unauthorized(text: impl Display) -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, "unauthorized", text)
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
    let rights = access.rights(&request)?;
    rights.check(matched(&served, &request), needs(&served, &request))?;
    let Rights { caller, allowance, context, .. } = rights;
    let extensions = request.extensions_mut();
    extensions.insert(caller);
    if let Some(allowance) = allowance {
        extensions.insert(allowance);
    }
    if let Some(context) = context {
        extensions.insert(Via { id: context.digest, name: context.info.name });
    }
    Ok(next.run(request).await)
}

#[cfg(test)]
mod tests;
