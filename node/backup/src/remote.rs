//! A client of restic's REST protocol, over HTTP/2 on one stream. It does not trust the server.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use axum::{
    body::Body,
    http::{Method, Request, Response, StatusCode, header::CONTENT_LENGTH},
};
use futures::TryStreamExt as _;
use hyper::{
    body::{Body as _, Incoming},
    client::conn::http2,
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use serde::Deserialize;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use crate::{
    BackupError, Kind, Object, Objects,
    objects::part,
    rest::{FRAME, MAX_FILE_BYTES, WINDOW},
};

/// The time for an answer, beside that for its bytes.
const BASE_LIMIT: Duration = Duration::from_secs(120);
/// Bytes a second. Five packs for each of two copies may share an uplink of 2 Mbit/s.
const MIN_RATE: u64 = 16 << 10;
const PING_EVERY: Duration = Duration::from_secs(20);

/// A repository at the other end of a stream.
pub struct Remote(http2::SendRequest<Body>);

fn failed(why: impl ToString) -> BackupError {
    BackupError::Provider { why: sublet_market::text::clean(&why.to_string()) }
}

async fn within<T, E: ToString>(
    bytes: u64,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, BackupError> {
    let limit = BASE_LIMIT + Duration::from_secs(bytes.min(MAX_FILE_BYTES as u64) / MIN_RATE);
    timeout(limit, work).await.map_err(|_| failed("it is too slow"))?.map_err(failed)
}

/// Each frame is copied at once, so that the connection can use its buffer again.
async fn collect(body: Incoming) -> Result<Vec<u8>, axum::Error> {
    let mut all =
        Vec::with_capacity(usize::try_from(body.size_hint().lower()).unwrap_or(0).min(MAX_FILE_BYTES));
    let mut frames = Body::new(body).into_data_stream();
    while let Some(frame) = frames.try_next().await? {
        if all.len() + frame.len() > MAX_FILE_BYTES {
            return Err(axum::Error::new("its answer is too long"));
        }
        all.extend_from_slice(&frame);
    }
    Ok(all)
}

impl Remote {
    /// The stream is closed when this is dropped.
    pub async fn over(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<Self, BackupError> {
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.initial_stream_window_size(WINDOW).initial_connection_window_size(WINDOW).max_frame_size(FRAME);
        http.timer(TokioTimer::new()).keep_alive_interval(PING_EVERY).keep_alive_timeout(BASE_LIMIT);
        let (sender, connection) =
            within(0, http.keep_alive_while_idle(true).handshake(TokioIo::new(stream))).await?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// `None` if there is no such file.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Option<Response<Incoming>>, BackupError> {
        let bytes = body.len() as u64;
        let request = Request::builder().method(method).uri(format!("http://storage/{path}"));
        let request = request.body(Body::from(body)).map_err(BackupError::local)?;
        let response = within(bytes, self.0.clone().send_request(request)).await?;
        match response.status() {
            StatusCode::OK => Ok(Some(response)),
            StatusCode::NOT_FOUND => Ok(None),
            StatusCode::INSUFFICIENT_STORAGE => Err(BackupError::StorageFull),
            status => Err(failed(status)),
        }
    }

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let Some(response) = self.send(Method::GET, path, Vec::new()).await? else { return Ok(None) };
        let body = response.into_body();
        within(body.size_hint().lower(), collect(body)).await.map(Some)
    }
}

#[derive(Deserialize)]
struct Entry {
    name: B256,
    size: u32,
}

#[async_trait]
impl Objects for Remote {
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError> {
        let content = self.read(&object.url_path()).await?;
        Ok(if range.is_some() { content.map(|whole| part(&whole, range)) } else { content })
    }

    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError> {
        let response = self.send(Method::HEAD, &object.url_path(), Vec::new()).await?;
        Ok(response.and_then(|it| it.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()))
    }

    async fn put(&self, object: Object, content: Vec<u8>, _reserve: u64) -> Result<(), BackupError> {
        let response = self.send(Method::POST, &object.url_path(), content).await?;
        response.map(drop).ok_or_else(|| failed(StatusCode::NOT_FOUND))
    }

    async fn delete(&self, object: Object) -> Result<(), BackupError> {
        self.send(Method::DELETE, &object.url_path(), Vec::new()).await.map(drop)
    }

    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError> {
        let text = self.read(&format!("{}/", kind.folder())).await?.unwrap_or_default();
        let all: Vec<Entry> =
            serde_json::from_slice(&text).map_err(|_| failed("its list of files is malformed"))?;
        Ok(all.into_iter().map(|entry| (entry.name, entry.size.into())).collect())
    }
}
