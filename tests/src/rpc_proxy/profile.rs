//! The limits and habits of real endpoints, which are no faults: a node has to work behind each of them.

use std::{
    collections::VecDeque,
    sync::{PoisonError, atomic::Ordering},
    time::{Duration, Instant},
};

use alloy::{
    consensus::{Transaction as _, TxEnvelope},
    eips::Decodable2718 as _,
};
use alloy_primitives::hex;
use anyhow::Context as _;
use axum::{
    http::{HeaderValue, StatusCode, header::RETRY_AFTER},
    response::Response,
};
use serde_json::{Value, json};

use super::{Shared, quantity, refuse, refuse_as, reply};

/// Blocks whose state a pruning client keeps.
const KEPT_STATES: u64 = 128;
/// Methods whose second parameter names a block.
const ON_STATE: [&str; 5] =
    ["eth_call", "eth_estimateGas", "eth_getBalance", "eth_getCode", "eth_getTransactionCount"];

/// One habit of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quirk {
    /// Old state is an internal error, as in reth.
    PrunedAsError,
    /// Old state is `null`, as in Besu.
    PrunedAsNull,
    /// Logs of at most so many blocks at a time.
    LogRange(u64),
    /// Logs of only so many recent blocks.
    LogsKept(u64),
    /// Half of the requests reach a node that is so many blocks behind.
    Lag(u64),
    /// At most so many requests a second. Others get status 429 with a JSON body.
    PerSecond(usize),
    /// Every request gets status 429 with a `Retry-After` of so many seconds.
    RetryAfter(u64),
    /// JSON-RPC batches are refused.
    NoBatches,
    /// There is no `eth_feeHistory`.
    NoFeeHistory,
    /// A lower tip than so many wei is refused.
    MinTip(u128),
    /// Receipts have an L1 fee of so many wei.
    L1Fee(u128),
}

/// The L1 fee of the profiles that have one, wei: more than the gas of any lease.
pub const L1_FEE: u128 = 10_000_000_000_000_000;
const MIN_TIP: Quirk = Quirk::MinTip(25_000_000_000);

/// The quirks of a named profile.
pub fn profile(name: &str) -> anyhow::Result<&'static [Quirk]> {
    use Quirk::{L1Fee, Lag, LogRange, LogsKept, NoFeeHistory, PerSecond, PrunedAsError, PrunedAsNull};
    Ok(match name {
        "archive" => &[],
        "reth" => &[PrunedAsError],
        "besu" => &[PrunedAsNull, NoFeeHistory],
        "narrow_logs" => &[LogRange(10)],
        "expired_logs" => &[LogsKept(300)],
        "load_balanced" => &[Lag(1)],
        "rate_limited" => &[PerSecond(5)],
        "minimum_tip" => &[MIN_TIP],
        "rollup" => &[L1Fee(L1_FEE)],
        "combined" => &[
            PerSecond(25),
            PrunedAsError,
            LogRange(10),
            LogsKept(300),
            NoFeeHistory,
            MIN_TIP,
            Lag(1),
            L1Fee(L1_FEE),
        ],
        other => anyhow::bail!("there is no profile {other}"),
    })
}

/// The times of the last second's requests.
pub(super) type Recent = VecDeque<Instant>;

pub(super) async fn answer(
    shared: &Shared,
    quirks: &[Quirk],
    mut request: Value,
) -> anyhow::Result<Response> {
    let is_lagging = shared.dice(1_000) < 500;
    let head = shared.ask(&shared.upstream, &super::request("eth_blockNumber", json!([]))).await?;
    let head = quantity(&head["result"]).context("no head")?;
    if let Some(own) = quirks.iter().find_map(|quirk| intercept(shared, *quirk, &request, head)) {
        return Ok(own);
    }
    let known = quirks.iter().find_map(|quirk| match quirk {
        Quirk::Lag(blocks) if is_lagging => Some(head.saturating_sub(*blocks)),
        _ => None,
    });
    if let Some(own) = known.and_then(|known| rewind(&mut request, known)) {
        return Ok(own);
    }
    let mut said = shared.ask(&shared.upstream, &request).await?;
    if let Some(result) = said.get_mut("result") {
        let is_known = |item: &Value| quantity(&item["blockNumber"]) <= known.or(Some(u64::MAX));
        match &mut *result {
            Value::Array(logs) => logs.retain(is_known),
            item if !is_known(item) => *item = Value::Null,
            _ => {}
        }
        for quirk in quirks {
            if let (Quirk::L1Fee(wei), Some(_)) = (quirk, result.get("cumulativeGasUsed")) {
                result["l1Fee"] = number(wei);
            }
        }
    }
    Ok(reply(&said))
}

/// The answer that a quirk gives in the chain's place.
fn intercept(shared: &Shared, quirk: Quirk, request: &Value, head: u64) -> Option<Response> {
    let (method, params) = (request["method"].as_str()?, &request["params"]);
    let height = |tag: &Value| quantity(tag).unwrap_or(head);
    let is_pruned = ON_STATE.contains(&method) && height(&params[1]) + KEPT_STATES < head;
    let (from, to) = (height(&params[0]["fromBlock"]), height(&params[0]["toBlock"]));
    let with_status = |status, code, message: &str| {
        shared.refusals.fetch_add(1, Ordering::Relaxed);
        let mut response = refuse_as(request, code, message);
        *response.status_mut() = status;
        response
    };
    Some(match (quirk, method) {
        (Quirk::PrunedAsError, _) if is_pruned => {
            refuse_as(request, -32_603, "state at this block is pruned")
        }
        (Quirk::PrunedAsNull, _) if is_pruned => result(request, &Value::Null),
        (Quirk::LogRange(blocks), "eth_getLogs") if to >= from + blocks => {
            with_status(StatusCode::BAD_REQUEST, -32_600, &format!("this plan allows a {blocks} block range"))
        }
        (Quirk::LogsKept(blocks), "eth_getLogs") if from + blocks < head => {
            refuse_as(request, 4_444, "pruned history unavailable")
        }
        (Quirk::PerSecond(limit), _) if !admit(shared, limit) => {
            with_status(StatusCode::TOO_MANY_REQUESTS, -32_011, "no")
        }
        (Quirk::RetryAfter(seconds), _) => {
            let mut response = with_status(StatusCode::TOO_MANY_REQUESTS, -32_011, "no");
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
            response
        }
        (Quirk::NoFeeHistory, "eth_feeHistory") => refuse_as(request, -32_601, "method not found"),
        (Quirk::MinTip(wei), "eth_maxPriorityFeePerGas" | "eth_gasPrice") => result(request, &number(wei)),
        (Quirk::MinTip(wei), "eth_sendRawTransaction") if tip(&params[0]) < Some(wei) => {
            refuse(request, "transaction gas price below minimum")
        }
        _ => return None,
    })
}

fn admit(shared: &Shared, limit: usize) -> bool {
    let mut recent = shared.recent.lock().unwrap_or_else(PoisonError::into_inner);
    recent.retain(|at| at.elapsed() < Duration::from_secs(1));
    let has_room = recent.len() < limit;
    recent.extend(has_room.then(Instant::now));
    has_room
}

/// Makes a request one about the block `known`, or answers it as a node does that has no newer one.
fn rewind(request: &mut Value, known: u64) -> Option<Response> {
    let place = match request["method"].as_str()? {
        "eth_blockNumber" => return Some(result(request, &number(known))),
        "eth_getBlockByNumber" => 0,
        method if ON_STATE.contains(&method) => 1,
        _ => return None,
    };
    let wanted = quantity(&request["params"][place]).unwrap_or(known);
    if wanted > known {
        return Some(if place == 0 {
            result(request, &Value::Null)
        } else {
            refuse(request, "header not found")
        });
    }
    *request["params"].get_mut(place)? = number(wanted);
    None
}

fn tip(raw: &Value) -> Option<u128> {
    TxEnvelope::decode_2718_exact(&hex::decode(raw.as_str()?).ok()?).ok()?.max_priority_fee_per_gas()
}

fn number(value: impl std::fmt::LowerHex) -> Value {
    json!(format!("{value:#x}"))
}

fn result(request: &Value, result: &Value) -> Response {
    reply(&json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }))
}
