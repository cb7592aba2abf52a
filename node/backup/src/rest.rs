//! Version 2 of restic's REST protocol, on a loopback port.

use std::{
    convert::Infallible,
    io,
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::Arc,
};

use alloy_primitives::keccak256;
use axum::{
    body::{Body, to_bytes},
    http::{
        Method, Request, StatusCode,
        header::{CONTENT_LENGTH, CONTENT_TYPE, RANGE},
    },
    response::{IntoResponse as _, Response},
};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinSet};

use crate::{Kind, Object, Refusal, Session};

const VERSION_2: &str = "application/vnd.x.restic.rest.v2";
/// restic's packs have about 16 MiB. A larger one holds the listing of a folder with a million files.
const MAX_FILE_BYTES: usize = 96 << 20;
/// Each may hold one file in memory. restic uses five, and one for locks.
const MAX_CONNECTIONS: usize = 12;

/// Serves a session until it ends.
pub(crate) async fn serve(session: Arc<Session>) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        tokio::select! {
            () = session.ended() => {}
            () = accept(listener, &session) => {}
        }
    });
    Ok(address)
}

async fn accept(listener: TcpListener, session: &Arc<Session>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        // A client repeats a request whose connection is closed, but would wait for ever behind idle ones.
        if connections.len() < MAX_CONNECTIONS && stream.set_nodelay(true).is_ok() {
            let session = Arc::clone(session);
            let service = service_fn(move |request| respond(Arc::clone(&session), request));
            connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }
}

async fn respond(session: Arc<Session>, request: Request<Incoming>) -> Result<Response, Infallible> {
    Ok(route(&session, request).await.unwrap_or_else(|refusal| {
        match refusal {
            Refusal::Forbidden => StatusCode::FORBIDDEN,
            Refusal::NotFound => StatusCode::NOT_FOUND,
            Refusal::Malformed => StatusCode::BAD_REQUEST,
        }
        .into_response()
    }))
}

async fn route(session: &Session, request: Request<Incoming>) -> Result<Response, Refusal> {
    let path = request.uri().path().to_owned();
    let (token, path) = path.trim_start_matches('/').split_once('/').ok_or(Refusal::Forbidden)?;
    // Comparing hashes leaks no prefix through timing.
    if keccak256(token) != keccak256(format!("{:x}", session.token)) {
        return Err(Refusal::Forbidden);
    }
    let kind = |name: &str| Kind::ALL.into_iter().find(|kind| kind.folder() == name).ok_or(Refusal::NotFound);
    match (request.method().clone(), path.split_once('/').unwrap_or((path, ""))) {
        // The node runs one session at a time, so locks are discarded. A stored one could block pruning for ever.
        (Method::GET, ("locks", "")) => Ok(listing([])),
        (Method::POST | Method::DELETE, ("locks", _)) | (Method::POST, ("", "")) => {
            body(request).await.map(|_| ().into_response())
        }
        (_, ("config", "")) => file(session, Object::Config, request).await,
        (Method::GET, (folder, "")) => {
            let files = session.list(kind(folder)?).await?.into_iter();
            Ok(listing(files.map(|(id, size)| json!({ "name": format!("{id:x}"), "size": size }))))
        }
        (_, (folder, name)) => {
            let object = Object::Hashed(kind(folder)?, name.parse().map_err(|_| Refusal::NotFound)?);
            file(session, object, request).await
        }
    }
}

async fn file(session: &Session, object: Object, request: Request<Incoming>) -> Result<Response, Refusal> {
    match request.method().clone() {
        Method::HEAD => return Ok([(CONTENT_LENGTH, session.size(object).await?)].into_response()),
        Method::GET => {
            let header = request.headers().get(RANGE);
            let range = header
                .map(|text| text.to_str().ok().and_then(range).ok_or(Refusal::Malformed))
                .transpose()?;
            let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
            return Ok((status, session.get(object, range).await?).into_response());
        }
        Method::POST => session.put(object, body(request).await?).await?,
        Method::DELETE => session.delete(object).await?,
        _ => return Err(Refusal::Malformed),
    }
    Ok(().into_response())
}

async fn body(request: Request<Incoming>) -> Result<Vec<u8>, Refusal> {
    to_bytes(Body::new(request.into_body()), MAX_FILE_BYTES)
        .await
        .map(Vec::from)
        .map_err(|_| Refusal::Malformed)
}

fn listing(files: impl IntoIterator<Item = Value>) -> Response {
    ([(CONTENT_TYPE, VERSION_2)], Value::from_iter(files).to_string()).into_response()
}

/// `bytes=FIRST-` or `bytes=FIRST-LAST`
fn range(header: &str) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes=")?.split_once('-')?;
    let end = if last.is_empty() { u64::MAX } else { last.parse::<u64>().ok()?.checked_add(1)? };
    Some(first.parse().ok()?..end).filter(|range| !range.is_empty())
}
