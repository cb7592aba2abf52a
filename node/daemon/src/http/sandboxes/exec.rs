//! Runs a command in a sandbox by E2B's protocol, and streams what it prints as a machine's command is streamed.

use std::{io, time::Duration};

use axum::{
    Json,
    extract::{Path, State},
    response::{
        Response, Sse,
        sse::{Event, KeepAlive},
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use sublet_api::programs::{ExecEvent, ExecRequest};
use sublet_core::guest::SSH_FAILED;
use sublet_store::Sandbox;
use sublet_workloads::sandboxes::{Call, Reply, SandboxError, Sandboxes};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    e2b::AGENT_PORT,
    http::{error::ApiError, listener::streaming},
    state::ApiState,
};

/// Before each message of a stream: a byte of flags, and its length.
const ENVELOPE_BYTES: usize = 5;

/// The service for a sandbox's processes.
#[derive(Clone)]
struct Processes {
    sandboxes: Sandboxes,
    sandbox: Sandbox,
}

impl Processes {
    async fn call(&self, method: &str, request: &Value) -> Result<Reply, SandboxError> {
        let mut call = Call::default();
        (call.port, call.method, call.route) =
            (AGENT_PORT, "POST".to_owned(), format!("/process.Process/{method}"));
        let body = stream::iter([Ok(request.to_string().into_bytes())]);
        Box::pin(self.sandboxes.each().call(&self.sandbox, &call, body)).await
    }

    /// Gives a process its input, and kills it after its time. It may end before either.
    async fn attend(self, pid: Value, ExecRequest { input, timeout, .. }: ExecRequest) {
        let process = json!({ "pid": pid });
        let feed = async {
            if !input.is_empty() {
                let input = json!({ "process": process, "input": { "stdin": STANDARD.encode(input) } });
                let _ = self.call("SendInput", &input).await;
                let _ = self.call("CloseStdin", &json!({ "process": process })).await;
            }
        };
        let kill = async {
            if let Some(seconds) = timeout.filter(|it| *it > 0) {
                tokio::time::sleep(Duration::from_secs(seconds.into())).await;
                let _ =
                    self.call("SendSignal", &json!({ "process": process, "signal": "SIGNAL_SIGKILL" })).await;
            }
        };
        tokio::join!(feed, kill);
    }
}

pub(super) async fn run(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    Json(body): Json<ExecRequest>,
) -> Result<Response, ApiError> {
    let Some((program, arguments)) = body.command.split_first() else {
        return Err(ApiError::invalid("the command is empty: name a program, as in [\"uname\", \"-a\"]"));
    };
    let sandbox = state.sandboxes.each().one(&id, |_| true)?;
    let processes = Processes { sandboxes: state.sandboxes.clone(), sandbox };
    let request =
        json!({ "process": { "cmd": program, "args": arguments }, "stdin": !body.input.is_empty() });
    let reply = processes.call("Start", &request).await?;
    let status = reply.status;
    let mut pieces = Box::pin(reply.body());
    let first = pieces.try_next().await.map_err(ApiError::bad_gateway)?.unwrap_or_default();
    if status != 200 {
        let refusal: Value = serde_json::from_slice(&first).unwrap_or_default();
        let why = sublet_market::clean_text(refusal["message"].as_str().unwrap_or("it refuses"));
        return Err(SandboxError::Refused { status, why }.into());
    }
    let pid = message(&first)["event"]["start"]["pid"].clone();
    let attendant = AbortOnDropHandle::new(tokio::spawn(processes.attend(pid, body)));
    let events = pieces.flat_map(move |piece| {
        let _ = &attendant;
        stream::iter(events_of(piece))
    });
    let events = events.take_until(state.stop.cancelled_owned()).map(|it| Event::default().json_data(it));
    Ok(streaming(Sse::new(events).keep_alive(KeepAlive::default())))
}

/// The agent sends each message of a process as one piece.
fn message(piece: &[u8]) -> Value {
    serde_json::from_slice(piece.get(ENVELOPE_BYTES..).unwrap_or_default()).unwrap_or_default()
}

fn events_of(piece: io::Result<Vec<u8>>) -> Vec<ExecEvent> {
    let mut events = [ExecEvent::default(), ExecEvent::default()];
    let [output, end] = &mut events;
    match piece.map(|piece| message(&piece)["event"].take()) {
        Ok(event) => {
            let text = |name| event["data"][name].as_str().map(str::to_owned);
            (output.stdout, output.stderr) = (text("stdout"), text("stderr"));
            end.exit_code =
                event["end"]["exitCode"].as_u64().map(|it| u8::try_from(it).unwrap_or(SSH_FAILED));
        }
        Err(_) => {
            output.stderr = Some(STANDARD.encode("the connection to the sandbox's machine was lost\n"));
            end.exit_code = Some(SSH_FAILED);
        }
    }
    events
        .into_iter()
        .filter(|it| it.stdout.is_some() || it.stderr.is_some() || it.exit_code.is_some())
        .collect()
}
