//! The JSON-RPC client: every request has a time-out, every error names its remedy.
//!
//! There may be several endpoints of the same chain. One of them is asked, until [`Rpc::elect`] finds that another
//! serves better.

mod consistency;
mod failover;
mod logs;

use std::{
    error::Error as StdError,
    future::IntoFuture,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use alloy::{
    eips::{BlockId, BlockNumberOrTag},
    network::{Ethereum, TransactionBuilder as _},
    providers::{Provider as _, RootProvider},
    rpc::{
        json_rpc::ErrorPayload,
        types::{Block, TransactionRequest},
    },
    sol_types::SolCall,
    transports::{RpcError, TransportError, TransportResult},
};
use alloy_primitives::{Address, B256, Bytes, U256};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use self::{consistency::LastReceipt, failover::Agreement, logs::SpanLimit};
pub(crate) use self::{
    failover::PROBE_LIMIT,
    logs::{Page, Start, position},
};
use crate::{
    error::{ChainError, EMBEDDED_LABEL, clip},
    receipt::Receipt,
    throttle::Throttle,
    transport::{self, RpcTransport},
};

/// In place of a URL, this and a path name the Unix socket on which a node serves its copy of a private market's chain.
pub const EMBEDDED_SCHEME: &str = "embedded:";

/// A block, as far as the node needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Its height.
    pub number: u64,
    /// Its hash.
    pub hash: B256,
    /// Its time in Unix seconds.
    pub timestamp: u64,
}

impl From<&alloy::rpc::types::Header> for Head {
    fn from(header: &alloy::rpc::types::Header) -> Self {
        Self { number: header.number, hash: header.hash, timestamp: header.timestamp }
    }
}

/// The endpoints; clones share the connections, and which one is asked.
#[derive(Debug, Clone)]
pub(crate) struct Rpc {
    endpoints: Arc<[Endpoint]>,
    current: Arc<AtomicUsize>,
    timeout: Duration,
    agreement: Arc<Agreement>,
    last_receipt: Arc<LastReceipt>,
    /// Whether the chain charges an L1 fee beside the gas.
    pub(crate) is_rollup: Arc<OnceCell<bool>>,
}

/// One of them.
#[derive(Debug)]
struct Endpoint {
    provider: RootProvider<Ethereum>,
    /// Without anything that may be a secret (path, query, user).
    label: String,
    throttle: Arc<Throttle>,
    span_limit: Mutex<SpanLimit>,
}

impl Endpoint {
    fn new(url: &str, transport: Option<&Arc<dyn RpcTransport>>) -> Result<Self, ChainError> {
        let bad = |reason: String| ChainError::Url { url: url.to_owned(), reason };
        let socket = url.strip_prefix(EMBEDDED_SCHEME);
        let url = if socket.is_some() { "http://localhost" } else { url };
        let parsed: reqwest::Url = url.parse().map_err(|e| bad(format!("{e}")))?;
        if !matches!(parsed.scheme(), "http" | "https") || parsed.host_str().is_none() {
            return Err(bad("it must start with http:// or https://".into()));
        }
        let carrier = match transport {
            Some(transport) => Arc::clone(transport),
            // Without a time-out of its own: `ask` has one for every question.
            None => Arc::new(over(socket, http_client(&parsed)).build().map_err(|e| bad(root_cause(&e)))?),
        };
        let label = if socket.is_some() { EMBEDDED_LABEL.to_owned() } else { label(&parsed) };
        let throttle = Arc::default();
        let provider = RootProvider::new(transport::client(carrier, parsed, Arc::clone(&throttle)));
        Ok(Self { provider, label, throttle, span_limit: Mutex::default() })
    }
}

/// What an endpoint says when it does not answer a question.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Refusal {
    pub reason: String,
    /// The code that it ran reverted.
    pub reverted: bool,
}

impl From<&ErrorPayload> for Refusal {
    fn from(payload: &ErrorPayload) -> Self {
        let reverted = payload.code == REVERTED || payload.message.contains("revert");
        Self { reason: clip(&payload.message), reverted }
    }
}

/// JSON-RPC's code of a call that reverted.
const REVERTED: i64 = 3;
/// Codes by which endpoints ask for patience: a fault inside, a limit of requests.
const OVERLOADED: [i64; 3] = [-32_603, -32_005, 429];
/// Items of a contract's list that one request reads.
const PAGE: usize = 100;
/// Items of one list that are read at all, so that an endpoint cannot keep it going.
const MAX_LISTED: usize = 100_000;

impl Rpc {
    /// Prepares one endpoint; nothing is sent yet.
    pub(crate) fn new(url: &str, timeout: Duration) -> Result<Self, ChainError> {
        Self::several(&[url], timeout, None)
    }

    /// Prepares endpoints of the same chain, the preferred one first; nothing is sent yet.
    pub(crate) fn several<S: AsRef<str>>(
        urls: &[S],
        timeout: Duration,
        transport: Option<&Arc<dyn RpcTransport>>,
    ) -> Result<Self, ChainError> {
        let endpoints: Arc<[_]> =
            urls.iter().map(|url| Endpoint::new(url.as_ref(), transport)).collect::<Result<_, _>>()?;
        if endpoints.is_empty() {
            return Err(ChainError::Url { url: String::new(), reason: "there is none".into() });
        }
        Ok(Self {
            endpoints,
            current: Arc::default(),
            timeout,
            agreement: Arc::default(),
            last_receipt: Arc::default(),
            is_rollup: Arc::default(),
        })
    }

    /// The endpoints that are not in use now, each to be asked by itself, for so long.
    pub(crate) fn others(&self, timeout: Duration) -> impl Iterator<Item = Self> {
        let current = self.current();
        (0..self.endpoints.len()).filter(move |index| *index != current).map(move |index| Self {
            current: Arc::new(AtomicUsize::new(index)),
            timeout,
            ..self.clone()
        })
    }

    /// The index of the endpoint that is asked.
    fn current(&self) -> usize {
        self.current.load(Ordering::Relaxed).min(self.endpoints.len() - 1)
    }

    /// The endpoint that is asked, without anything that may be a secret (path, query, user).
    pub(crate) fn label(&self) -> &str {
        &self.endpoints[self.current()].label
    }

    /// Whether an endpoint has ever refused a request for its rate.
    pub(crate) fn was_rate_limited(&self) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint.throttle.was_limited())
    }

    /// The provider in use, for questions that have no method here; wrap them in [`Rpc::ask`].
    pub(crate) fn provider(&self) -> &RootProvider<Ethereum> {
        &self.endpoints[self.current()].provider
    }

    /// Runs one question with the time-out and turns its error into ours.
    pub(crate) async fn ask<T>(
        &self,
        method: &'static str,
        question: impl IntoFuture<Output = TransportResult<T>>,
    ) -> Result<T, ChainError> {
        self.ask_raw(question).await?.map_err(|e| self.error(method, &e))
    }

    /// The same, where the endpoint may have a reason not to answer this one question: only what it says of
    /// the question itself is a refusal. That it is slow, overloaded or broken is an error.
    pub(crate) async fn ask_plainly<T>(
        &self,
        method: &'static str,
        question: impl IntoFuture<Output = TransportResult<T>>,
    ) -> Result<Result<T, Refusal>, ChainError> {
        match self.ask_raw(question).await? {
            Ok(answer) => Ok(Ok(answer)),
            Err(error) => match error.as_error_resp() {
                Some(payload) if !OVERLOADED.contains(&payload.code) => Ok(Err(payload.into())),
                _ => Err(self.error(method, &error)),
            },
        }
    }

    /// The same for a question that the caller can do without. Any answer but a result is a refusal, with its reason: clients
    /// report pruned state and missing methods with all kinds of codes, or with `null`.
    pub(crate) async fn ask_optional<T>(
        &self,
        method: &'static str,
        question: impl IntoFuture<Output = TransportResult<T>>,
    ) -> Result<Result<T, Refusal>, ChainError> {
        match self.ask_raw(question).await? {
            Ok(answer) => Ok(Ok(answer)),
            Err(error @ RpcError::Transport(_)) => Err(self.error(method, &error)),
            Err(RpcError::ErrorResp(payload)) => Ok(Err(Refusal::from(&payload))),
            Err(_) => Ok(Err(Refusal { reason: "its answer is empty".into(), reverted: false })),
        }
    }

    /// The same, with the RPC's own error still whole (it may carry revert data); time-outs are ours already.
    pub(crate) async fn ask_raw<T>(
        &self,
        question: impl IntoFuture<Output = TransportResult<T>>,
    ) -> Result<TransportResult<T>, ChainError> {
        tokio::time::timeout(self.timeout, question.into_future()).await.map_err(|_| {
            ChainError::Unreachable {
                url: self.label().to_owned(),
                reason: format!("no answer within {} s", self.timeout.as_secs()),
            }
        })
    }

    /// Our error for one of the RPC client's.
    pub(crate) fn error(&self, method: &'static str, error: &TransportError) -> ChainError {
        let url = self.label().to_owned();
        match error {
            RpcError::ErrorResp(payload) => ChainError::Rpc { url, method, reason: clip(&payload.message) },
            RpcError::Transport(kind) => match kind.as_http_error() {
                Some(http) if url == EMBEDDED_LABEL => ChainError::Embedded(http.body.clone()),
                None if url == EMBEDDED_LABEL => ChainError::Embedded(format!(
                    "this home's node serves it, and does not answer ({}): run `sublet node start`",
                    root_cause(kind)
                )),
                Some(http) => ChainError::Rpc {
                    url,
                    method,
                    reason: format!("HTTP {} {}", http.status, clip(&http.body)),
                },
                None => ChainError::Unreachable { url, reason: root_cause(kind) },
            },
            RpcError::DeserError { err, .. } => {
                ChainError::Rpc { url, method, reason: format!("not JSON-RPC: {err}") }
            }
            other => ChainError::Rpc { url, method, reason: clip(&other.to_string()) },
        }
    }

    /// The chain that the endpoint serves.
    pub(crate) async fn chain_id(&self) -> Result<u64, ChainError> {
        self.ask("eth_chainId", self.provider().get_chain_id()).await
    }

    /// Fails unless the endpoint serves this chain.
    pub(crate) async fn require_chain(&self, expected: u64) -> Result<(), ChainError> {
        match self.chain_id().await? {
            actual if actual == expected => Ok(()),
            actual => Err(ChainError::WrongChain { expected, actual, url: self.label().to_owned() }),
        }
    }

    /// The newest block.
    pub(crate) async fn head(&self) -> Result<Head, ChainError> {
        self.block(BlockNumberOrTag::Latest)
            .await?
            .ok_or_else(|| ChainError::Decode { what: "the newest block", reason: "the RPC has none".into() })
    }

    /// One block, if the chain has it.
    pub(crate) async fn block(&self, which: impl Into<BlockNumberOrTag>) -> Result<Option<Head>, ChainError> {
        Ok(self.full_block(which).await?.map(|block| Head::from(&block.header)))
    }

    /// The same with its whole header.
    pub(crate) async fn full_block(
        &self,
        which: impl Into<BlockNumberOrTag>,
    ) -> Result<Option<Block>, ChainError> {
        self.ask("eth_getBlockByNumber", self.provider().get_block_by_number(which.into())).await
    }

    /// Whether there is a contract at `address`.
    pub(crate) async fn has_code(&self, address: Address) -> Result<bool, ChainError> {
        Ok(!self.code(address).await?.is_empty())
    }

    /// The code at `address`; empty where there is no contract.
    pub(crate) async fn code(&self, address: Address) -> Result<Bytes, ChainError> {
        let block = self.read_block().await?;
        self.ask("eth_getCode", self.provider().get_code_at(address).block_id(block.into())).await
    }

    /// Native balance in wei.
    pub(crate) async fn balance(&self, address: Address) -> Result<u128, ChainError> {
        let wei = self.ask("eth_getBalance", self.provider().get_balance(address)).await?;
        Ok(wei.saturating_to())
    }

    /// How many transactions an account has sent up to a block.
    pub(crate) async fn nonce(&self, account: Address, block: BlockId) -> Result<u64, ChainError> {
        self.ask("eth_getTransactionCount", self.provider().get_transaction_count(account).block_id(block))
            .await
    }

    /// The receipt of a transaction, if the endpoint has one.
    pub(crate) async fn receipt(&self, hash: B256) -> Result<Option<Receipt>, ChainError> {
        const METHOD: &str = "eth_getTransactionReceipt";
        self.ask(METHOD, self.provider().raw_request(METHOD.into(), (hash,))).await
    }

    /// The gas that the newest block may use.
    pub(crate) async fn block_gas_limit(&self) -> Result<u64, ChainError> {
        let newest = self.full_block(BlockNumberOrTag::Latest).await?;
        Ok(newest.map_or(u64::MAX, |block| block.header.gas_limit))
    }

    /// What a unit of gas costs now, in wei: 0 on a chain with free gas.
    pub(crate) async fn gas_price(&self) -> Result<u128, ChainError> {
        self.ask("eth_gasPrice", self.provider().get_gas_price()).await
    }

    /// The height of the newest block.
    pub(crate) async fn block_number(&self) -> Result<u64, ChainError> {
        self.ask("eth_blockNumber", self.provider().get_block_number()).await
    }

    /// Calls a view function of the contract `to` on the newest block.
    pub(crate) async fn view<C: SolCall>(
        &self,
        what: &'static str,
        to: Address,
        call: C,
    ) -> Result<C::Return, ChainError> {
        self.view_at(what, to, call, self.read_block().await?).await
    }

    /// Calls a view function of the contract `to` on a block; an endpoint that does not have it says so.
    pub(crate) async fn view_at<C: SolCall>(
        &self,
        what: &'static str,
        to: Address,
        call: C,
        block: impl Into<BlockNumberOrTag>,
    ) -> Result<C::Return, ChainError> {
        let request = TransactionRequest::default().with_to(to).with_input(call.abi_encode());
        let answer: Bytes =
            self.ask("eth_call", self.provider().call(request).block(BlockId::from(block.into()))).await?;
        C::abi_decode_returns(&answer).map_err(|e| ChainError::Decode { what, reason: e.to_string() })
    }

    /// A view in the pending state; `None` if the contract has no such function.
    pub(crate) async fn optional_view<C: SolCall>(
        &self,
        what: &'static str,
        contract: Address,
        call: C,
    ) -> Result<Option<C::Return>, ChainError> {
        let request = TransactionRequest::default().to(contract).input(call.abi_encode().into());
        let asked = self.provider().call(request).block(BlockId::pending());
        match self.ask_plainly("eth_call", asked).await? {
            Ok(answer) => Ok(C::abi_decode_returns(&answer).ok()),
            Err(Refusal { reverted: true, .. }) => Ok(None),
            Err(Refusal { reason, .. }) => Err(ChainError::Decode { what, reason }),
        }
    }

    /// Reads a contract's list page by page. `call` takes the number of items to skip and the number to return.
    pub(crate) async fn view_list<T: Send, C: SolCall<Return = Vec<T>> + Send>(
        &self,
        what: &'static str,
        to: Address,
        call: impl Fn(U256, U256) -> C + Send,
    ) -> Result<Vec<T>, ChainError> {
        let mut all = Vec::new();
        loop {
            let page = self.view(what, to, call(U256::from(all.len()), U256::from(PAGE))).await?;
            let is_last = page.len() < PAGE;
            all.extend(page);
            if is_last || all.len() >= MAX_LISTED {
                return Ok(all);
            }
        }
    }
}

/// Scheme, host and port: paths and queries of RPC URLs often are API keys.
fn label(url: &reqwest::Url) -> String {
    let port = url.port().map(|p| format!(":{p}")).unwrap_or_default();
    format!("{}://{}{port}", url.scheme(), url.host_str().unwrap_or_default())
}

/// A proxy from the environment cannot know what listens on our loopback.
pub(crate) fn http_client(url: &reqwest::Url) -> reqwest::ClientBuilder {
    let http = reqwest::Client::builder();
    if is_loopback(url) { http.no_proxy() } else { http }
}

/// Connects to a Unix socket, if there is one.
#[cfg(unix)]
fn over(socket: Option<&str>, http: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
    match socket {
        Some(path) => http.unix_socket(path).tls_certs_only([]),
        None => http,
    }
}

/// No node runs on such a system.
#[cfg(not(unix))]
fn over(_: Option<&str>, http: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
    http
}

fn is_loopback(url: &reqwest::Url) -> bool {
    matches!(url.host_str(), Some(host) if host == "localhost" || host.starts_with("127.") || host == "[::1]")
}

/// The deepest cause: the outer texts of HTTP clients repeat the URL, which may hold a key.
pub(crate) fn root_cause(error: &dyn StdError) -> String {
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    clip(&cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::MAX_REASON;

    #[test]
    fn labels_keep_no_secret() {
        let url = "https://user:pass@rpc.example.org:8443/v3/0123456789abcdef?key=1".parse().unwrap();
        assert_eq!(label(&url), "https://rpc.example.org:8443");
    }

    #[test]
    fn foreign_texts_cannot_write_to_the_terminal() {
        assert_eq!(clip("reverted: \u{1b}[31mred\nand more"), "reverted:  [31mred");
        assert_eq!(clip(&"x".repeat(1_000)).len(), MAX_REASON);
    }

    #[test]
    fn a_wrong_url_is_named_with_an_example() {
        for url in ["", "127.0.0.1:8545", "ws://127.0.0.1:8545"] {
            let said = Rpc::new(url, Duration::from_secs(1)).unwrap_err().to_string();
            assert!(said.contains("chain.rpc_url") && said.contains("http://127.0.0.1:8545"), "{said}");
        }
    }
}
