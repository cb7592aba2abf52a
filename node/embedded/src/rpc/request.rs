//! What all methods share: parameters, errors, and the copy as one request sees it.

use alloy::eips::{BlockId, BlockNumberOrTag};
use alloy_primitives::Bytes;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Error, Head, Replica, block::Place, history::History, state::State};

/// Of a request's text that an error repeats.
const MAX_QUOTED_CHARS: usize = 200;

/// Why a request has no result.
#[derive(Debug)]
pub(super) enum Failure {
    /// A JSON-RPC error, with the codes of JSON-RPC 2.0 and EIP-1474.
    Answer { code: i32, message: String, data: Option<Bytes> },
    /// The endpoint cannot say, and the client should ask again.
    Unavailable(String),
}

impl Failure {
    fn with(code: i32, message: impl AsRef<str>) -> Self {
        Self::Answer { code, message: message.as_ref().chars().take(MAX_QUOTED_CHARS).collect(), data: None }
    }

    pub(super) fn unreadable(error: &serde_json::Error) -> Self {
        Self::with(-32_700, format!("the request is not JSON: {error}"))
    }

    pub(super) fn invalid(message: impl AsRef<str>) -> Self {
        Self::with(-32_600, message)
    }

    pub(super) fn no_method(method: &str) -> Self {
        Self::with(-32_601, format!("this chain has no method {method}"))
    }

    pub(super) fn refused(message: impl AsRef<str>) -> Self {
        Self::with(-32_000, message)
    }

    pub(super) fn reverted(data: Bytes) -> Self {
        Self::Answer { code: 3, message: "execution reverted".to_owned(), data: Some(data) }
    }

    pub(super) fn response(self, id: Value) -> Result<Value, String> {
        let (code, message, data) = match self {
            Self::Answer { code, message, data } => (code, message, data),
            Self::Unavailable(why) => return Err(why),
        };
        let mut error = json!({ "code": code, "message": message });
        if let Some(data) = data {
            error["data"] = json!(data);
        }
        Ok(json!({ "jsonrpc": "2.0", "id": id, "error": error }))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(_) | Error::Unreachable(_) => Self::refused(error.to_string()),
            error => Self::Unavailable(error.to_string()),
        }
    }
}

/// The parameters of a request.
pub(super) struct Params(pub(super) Vec<Value>);

impl Params {
    /// One that is left out counts as `null`.
    pub(super) fn at<T: DeserializeOwned>(&self, index: usize) -> Result<T, Failure> {
        T::deserialize(self.0.get(index).unwrap_or(&Value::Null))
            .map_err(|error| Failure::with(-32_602, format!("invalid argument {index}: {error}")))
    }
}

pub(super) fn quantity(number: u64) -> Value {
    format!("{number:#x}").into()
}

/// The copy at the moment of a request.
pub(super) struct Reader<'a> {
    replica: &'a Replica,
    pub(super) history: History<'a>,
    pub(super) head: Head,
}

impl<'a> Reader<'a> {
    pub(super) fn new(replica: &'a Replica, history: History<'a>) -> Result<Self, Error> {
        Ok(Self { replica, history, head: history.head()? })
    }

    pub(super) fn gas_price(&self) -> u128 {
        self.history.charter.gas_price().into()
    }

    /// The height of a block, if the copy has it. Every block is final, and none is pending.
    pub(super) fn number(&self, block: BlockId) -> Result<Option<u64>, Error> {
        Ok(match block {
            BlockId::Hash(hash) => self.history.number_of(hash.block_hash)?,
            BlockId::Number(BlockNumberOrTag::Number(number)) => {
                Some(number).filter(|it| *it <= self.head.number)
            }
            BlockId::Number(BlockNumberOrTag::Earliest) => Some(0),
            BlockId::Number(_) => Some(self.head.number),
        })
    }

    pub(super) fn known_number(&self, block: BlockId) -> Result<u64, Failure> {
        self.number(block)?.ok_or_else(|| Failure::refused("header not found"))
    }

    /// The state after a block, by default the newest, and the place of a call on it. `pending` has the present time.
    pub(super) fn state(&self, block: Option<BlockId>) -> Result<(State<'a>, Place), Failure> {
        let block = block.unwrap_or_default();
        let number = self.known_number(block)?;
        let place = if block.is_pending() {
            Place::after(&self.head, self.replica.tip().now().max(self.head.timestamp))
        } else {
            self.history.place(number)?
        };
        Ok((self.replica.state(self.history, number), place))
    }
}
