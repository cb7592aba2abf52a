//! Sessions of the console: a link that works once becomes a cookie and a key of the page.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use alloy_primitives::B256;
use axum::{
    Extension, Json,
    extract::{DefaultBodyLimit, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use parking_lot::Mutex;
use sublet_api::{
    endpoints as api,
    types::{ConsoleLink, LogIn, Session},
};
use sublet_base::wall;

use super::{Access, PAGE_HEADER, PAGE_PROTOCOL, digest, secret};
use crate::http::{
    api_listeners::OverTls,
    error::{ApiError, Reply},
    routes::Routes,
};

/// A link is opened as soon as it is printed, or copied by hand.
const LINK_SECONDS: u64 = 300;
/// A working day.
const SESSION_SECONDS: u64 = 12 * 3_600;
/// Links, and sessions, at a time; the oldest give way.
const MOST: usize = 32;
/// A login is a key in JSON, from anybody.
const MAX_KEY_BYTES: usize = 1_024;

/// Open sessions, and links that may become some.
pub(super) struct Sessions {
    address: SocketAddr,
    /// Where browsers elsewhere find it.
    url: Option<String>,
    /// Names the port: a browser has one set of cookies for all ports of a host.
    cookie: String,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    links: Vec<Half>,
    sessions: Vec<(Half, B256)>,
}

/// A secret, by its digest, and until when it counts.
#[derive(Clone, Copy)]
struct Half {
    digest: B256,
    until: u64,
}

impl Half {
    fn lives(&self) -> bool {
        wall::unix_seconds() < self.until
    }
}

impl Sessions {
    pub(super) fn new(address: SocketAddr, url: Option<String>) -> Self {
        Self { address, url, cookie: format!("sublet-{}", address.port()), known: Mutex::default() }
    }

    /// The session that a request belongs to: it shows both halves.
    pub(super) fn id(&self, headers: &HeaderMap) -> Option<B256> {
        let (cookie, page) = (digest(self.cookie_of(headers)?), digest(page_key(headers)?));
        let known = self.known.lock();
        let belongs = |(half, key): &&(Half, B256)| half.digest == cookie && *key == page && half.lives();
        known.sessions.iter().find(belongs).map(|(half, _)| half.digest)
    }

    fn cookie_of<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        let all = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
        all.flat_map(|value| value.split(';'))
            .filter_map(|pair| pair.trim().split_once('='))
            .find_map(|(name, value)| (name == self.cookie).then_some(value))
    }

    fn link(&self) -> Result<ConsoleLink, ApiError> {
        let (key, expires_at) = (secret()?, wall::unix_seconds().saturating_add(LINK_SECONDS));
        let mut known = self.known.lock();
        known.links.retain(Half::lives);
        let spare = known.links.len().saturating_sub(MOST - 1);
        known.links.drain(..spare);
        known.links.push(Half { digest: digest(&key), until: expires_at });
        let to = |place: &str| format!("{place}/#/login/{key}");
        let url = to(&format!("http://{}", reached(self.address)));
        Ok(ConsoleLink { url, remote: self.url.as_deref().map(to), expires_at })
    }

    /// The cookie's value and what the page is told, for the key of a link that was not used yet.
    fn open(&self, key: &str) -> Result<(String, Session), ApiError> {
        let (cookie, page_key) = (secret()?, secret()?);
        let expires_at = wall::unix_seconds().saturating_add(SESSION_SECONDS);
        let mut known = self.known.lock();
        let link = known.links.iter().position(|link| link.digest == digest(key) && link.lives());
        let link = link.ok_or_else(|| {
            let text = "this link was used already, or is too old: run `sublet console` for a new one";
            ApiError::new(StatusCode::UNAUTHORIZED, "unauthorized", text)
        })?;
        known.links.remove(link);
        known.sessions.retain(|(half, _)| half.lives());
        let spare = known.sessions.len().saturating_sub(MOST - 1);
        known.sessions.drain(..spare);
        known.sessions.push((Half { digest: digest(&cookie), until: expires_at }, digest(&page_key)));
        Ok((cookie, Session { page_key, expires_at }))
    }

    /// Over TLS the browser is told never to send it in the clear.
    fn set_cookie(&self, value: &str, seconds: u64, is_secure: bool) -> Result<HeaderValue, ApiError> {
        let secure = if is_secure { "; Secure" } else { "" };
        let text =
            format!("{}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}", self.cookie);
        HeaderValue::try_from(text).map_err(ApiError::internal)
    }
}

/// Where a browser of this host finds a node that listens on all addresses.
fn reached(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

fn page_key(headers: &HeaderMap) -> Option<&str> {
    if let Some(key) = headers.get(PAGE_HEADER) {
        return key.to_str().ok();
    }
    let protocols = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    protocols.split(',').find_map(|protocol| protocol.trim().strip_prefix(PAGE_PROTOCOL))
}

/// For those who are let in already.
pub(super) fn guarded(access: &Arc<Access>) -> Routes {
    Routes::new()
        .serve(api::create_console_link(), make_link)
        .serve(api::end_session(), log_out)
        .with_state(Arc::clone(access))
}

/// For whoever has a link.
pub(super) fn open(access: &Arc<Access>) -> Routes {
    Routes::new()
        .serve(api::open_session(), log_in)
        .layer(DefaultBodyLimit::max(MAX_KEY_BYTES))
        .with_state(Arc::clone(access))
}

async fn make_link(State(access): State<Arc<Access>>) -> Reply<ConsoleLink> {
    access.sessions.link().map(Json)
}

async fn log_in(
    State(access): State<Arc<Access>>,
    tls: Option<Extension<OverTls>>,
    Json(body): Json<LogIn>,
) -> Result<Response, ApiError> {
    let (cookie, session) = access.sessions.open(&body.key)?;
    let cookie = access.sessions.set_cookie(&cookie, SESSION_SECONDS, tls.is_some())?;
    Ok(([(header::SET_COOKIE, cookie)], Json(session)).into_response())
}

async fn log_out(
    State(access): State<Arc<Access>>,
    tls: Option<Extension<OverTls>>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    if let Some(id) = access.sessions.id(&headers) {
        access.sessions.known.lock().sessions.retain(|(half, _)| half.digest != id);
    }
    let cookie = access.sessions.set_cookie("", 0, tls.is_some())?;
    Ok(([(header::SET_COOKIE, cookie)], Json(serde_json::json!({ "ended": true }))).into_response())
}
