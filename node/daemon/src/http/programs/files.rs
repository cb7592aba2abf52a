//! Reads and writes one file.

use std::{io, time::Duration};

use alloy_primitives::B256;
use axum::{
    Json,
    body::{Body, HttpBody as _},
    extract::{Path, Query, State},
    http::header,
    response::Response,
};
use futures::{StreamExt as _, stream};
use sublet_api::programs::{FileWanted, FileWritten};
use sublet_core::guest::SSH_FAILED;
use sublet_market::text::clean;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio_util::io::ReaderStream;

use super::login::Login;
use crate::{
    http::{
        error::{ApiError, Reply},
        listener::streaming,
    },
    state::ApiState,
};

const READ: &str = r#"[ -f "$1" ] || exit 44; cat "$1""#;
const NO_FILE: u8 = 44;
/// Takes the path, the size and the mode. It counts the bytes, because a transfer that is cut off looks like their end.
const WRITE: &str = r#"[ ! -e "$1" ] || [ -f "$1" ] || { echo "it is no regular file" >&2; exit 1; }
part="${1%/*}/.sublet-$$"; trap 'rm -f "$part"' EXIT; trap exit HUP PIPE; set -e
mkdir -p "${1%/*}/"; umask 077; cat >"$part"; [ "$(stat -c %s "$part")" = "$2" ]
if [ -e "$1" ]; then chown "$(stat -Lc %u:%g "$1")" "$part"; mode=$(stat -Lc %a "$1"); else mode=644; fi
chmod "${3:-$mode}" "$part"; mv -f "$part" "$1""#;
/// The longest time without progress.
const STALL_LIMIT: Duration = Duration::from_secs(120);
const CHUNK_BYTES: usize = 64 << 10;

fn check(FileWanted { path, mode, .. }: &FileWanted) -> Result<(), ApiError> {
    if !path.starts_with('/') || path.ends_with('/') {
        return Err(ApiError::invalid("the path must be absolute and name a file, for example /data/result"));
    }
    if mode.as_ref().is_some_and(|mode| mode.len() != 3 || !mode.bytes().all(|it| matches!(it, b'0'..=b'7')))
    {
        return Err(ApiError::invalid("a mode is three octal digits, for example 755"));
    }
    Ok(())
}

fn unavailable(why: &str) -> ApiError {
    ApiError::bad_gateway(format!("the transfer has failed: {why}; try again"))
}

async fn in_time<T>(work: impl Future<Output = T>) -> Result<T, ApiError> {
    tokio::time::timeout(STALL_LIMIT, work).await.map_err(|_| unavailable("it has stalled"))
}

async fn outcome(login: Login, errors: DuplexStream, path: &str) -> Result<(), ApiError> {
    let mut said = Vec::new();
    // The exit code tells of a failure too.
    let _ = in_time(errors.take(1_024).read_to_end(&mut said)).await?;
    let said = clean(String::from_utf8_lossy(&said).trim());
    match in_time(login.exit_code()).await? {
        0 => Ok(()),
        NO_FILE => Err(ApiError::not_found(format!("the machine has no regular file {path:?}"))),
        SSH_FAILED => Err(unavailable(&said)),
        _ => Err(ApiError::invalid(format!("the machine cannot use {path:?}: {said}"))),
    }
}

pub(crate) async fn read(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Query(file): Query<FileWanted>,
) -> Result<Response, ApiError> {
    check(&file)?;
    let (login, (_, output, errors)) =
        Login::start(&state, id, READ, std::slice::from_ref(&file.path)).await?;
    let mut output = BufReader::new(output);
    let body = if in_time(output.fill_buf()).await?.is_ok_and(|first| !first.is_empty()) {
        let pieces =
            ReaderStream::with_capacity(output, CHUNK_BYTES).take_until(state.stop.clone().cancelled_owned());
        // An error cuts the response, so that no client takes a part for the whole.
        let end = stream::once(async move {
            let is_whole = !state.stop.is_cancelled() && outcome(login, errors, &file.path).await.is_ok();
            is_whole.then(Default::default).ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))
        });
        Body::from_stream(pieces.chain(end))
    } else {
        outcome(login, errors, &file.path).await.map(|()| Body::empty())?
    };
    Ok(streaming(([(header::CONTENT_TYPE, "application/octet-stream")], body)))
}

pub(crate) async fn write(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Query(file): Query<FileWanted>,
    body: Body,
) -> Reply<FileWritten> {
    check(&file)?;
    let mut written = FileWritten::default();
    written.bytes = body
        .size_hint()
        .exact()
        .ok_or_else(|| ApiError::invalid("the file's size is unknown: send a Content-Length"))?;
    let arguments = [file.path.clone(), written.bytes.to_string(), file.mode.unwrap_or_default()];
    let (login, (mut input, _output, errors)) = Login::start(&state, id, WRITE, &arguments).await?;
    let mut pieces = Box::pin(body.into_data_stream().take_until(state.stop.cancelled()));
    while let Some(Ok(piece)) = in_time(pieces.next()).await? {
        // After a failure the rest is still read, or the client would not get the reason.
        let _ = in_time(input.write_all(&piece)).await?;
    }
    drop(input);
    outcome(login, errors, &file.path).await.map(|()| Json(written))
}
