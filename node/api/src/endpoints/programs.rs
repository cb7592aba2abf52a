//! Endpoints for programs and agents.

use alloy_primitives::B256;

use super::declare::endpoints;
use crate::programs::{AllowanceInfo, ExecEvent, ExecRequest, FileWanted, FileWritten};

endpoints! {
    /// Run a command as root in the machine
    /// - request: `{"command":["wc","-c"],"input":"text","timeout":60}`
    /// - response: server-sent events: `{"stdout"}` and `{"stderr"}` in Base64, and then `{"exit_code"}`
    /// - command: `sublet mcp`
    exec(id: B256): POST "/v1/leases/{id}/exec", needs Trade, body ExecRequest => Events ExecEvent;

    /// Read a file of the machine
    /// - request: `?path=/data/result`
    /// - response: its bytes
    /// - command: `sublet mcp`
    read_file(id: B256): GET "/v1/leases/{id}/file", needs Trade, query FileWanted => Download ();

    /// Write a file of the machine, whole or not at all
    /// - request: `?path=/data/run.sh&mode=755`, and its bytes with a `Content-Length`
    /// - response: `{"bytes"}`
    /// - command: `sublet mcp`
    write_file(id: B256): PUT "/v1/leases/{id}/file", needs Trade, query FileWanted => Upload FileWritten;

    /// The budget of the token that asks
    /// - response: `{"budget","spent","left"}`, or 404 for a token without one
    /// - command: `sublet mcp`
    allowance(): GET "/v1/allowance", needs Read => Json AllowanceInfo;
}
