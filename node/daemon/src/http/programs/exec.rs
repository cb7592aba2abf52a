//! Runs a command, and streams what it prints.

use std::{future::ready, time::Duration};

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
    http::HeaderMap,
    response::{
        Response, Sse,
        sse::{Event, KeepAlive},
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::{Stream, StreamExt as _, stream};
use sublet_api::programs::{ExecEvent, ExecRequest};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio_util::io::ReaderStream;

use super::login::Login;
use crate::{
    http::{error::ApiError, listener::streaming, once},
    state::ApiState,
};

/// Runs its arguments in a process group of their own, which is killed after `$1` seconds unless that is 0. A signal becomes an exit code.
const SCRIPT: &str = r#"limit=$1; shift; exec 3<&0
setsid sh -c 'exec "$@"' sublet "$@" <&3 3<&- & child=$!
if [ "$limit" != 0 ]; then setsid sh -c 'sleep $0 && kill -KILL -$1' "$limit" $child >/dev/null 2>&1 3<&- & trap 'kill -KILL $! -$!' EXIT; fi
exec 2>/dev/null; wait $child"#;
/// The stream ends so long after the timeout, whatever the machine does.
const GRACE: Duration = Duration::from_secs(60);

pub(crate) async fn run(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    headers: HeaderMap,
    Json(body): Json<ExecRequest>,
) -> Result<Response, ApiError> {
    if body.command.is_empty() {
        return Err(ApiError::invalid("the command is empty: name a program, as in [\"uname\", \"-a\"]"));
    }
    if headers.contains_key(once::HEADER) {
        return Err(ApiError::invalid("a stream cannot be answered twice: leave out the idempotency-key"));
    }
    let timeout = body.timeout.unwrap_or(0);
    let (login, (mut input, output, errors)) =
        Login::start(&state, id, SCRIPT, &[vec![timeout.to_string()], body.command].concat()).await?;
    // The program need not read it.
    tokio::spawn(async move { input.write_all(body.input.as_bytes()).await });
    let exit = stream::once(async {
        let mut event = ExecEvent::default();
        event.exit_code = Some(login.exit_code().await);
        event
    });
    let limit = if timeout == 0 { Duration::MAX } else { Duration::from_secs(timeout.into()) + GRACE };
    let events =
        stream::select(pieces(output, |it| &mut it.stdout), pieces(errors, |it| &mut it.stderr)).chain(exit);
    let events = events.take_until(tokio::time::timeout(limit, state.stop.cancelled_owned()));
    Ok(streaming(
        Sse::new(events.map(|event| Event::default().json_data(event))).keep_alive(KeepAlive::default()),
    ))
}

fn pieces(
    pipe: impl AsyncRead,
    field: fn(&mut ExecEvent) -> &mut Option<String>,
) -> impl Stream<Item = ExecEvent> {
    ReaderStream::new(pipe).filter_map(move |piece| {
        ready(piece.ok().map(|bytes| {
            let mut event = ExecEvent::default();
            *field(&mut event) = Some(STANDARD.encode(bytes));
            event
        }))
    })
}
