//! Calls of tools that outlive their request. Many clients give up on a request after a minute, whatever progress they get.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use anyhow::Context as _;
use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use rmcp::model::{ContentBlock, IntoContents};
use serde_json::Value;
use tokio::time::timeout;

use super::progress::Progress;
use crate::output::one_line;

/// The handles that stay valid: twice as many as the node runs commands at once.
const MAX_HANDLES: usize = 64;

/// A tool's result in JSON, or its error.
pub(super) type Answer = Result<String, CallError>;

/// Why a call has failed. Every request that waits for the call gets it.
#[derive(Debug, Clone)]
pub(super) struct CallError(Arc<anyhow::Error>);

impl From<anyhow::Error> for CallError {
    fn from(error: anyhow::Error) -> Self {
        Self(Arc::new(error))
    }
}

impl IntoContents for CallError {
    fn into_contents(self) -> Vec<ContentBlock> {
        one_line(&self.0).into_contents()
    }
}

/// Work that goes on in its own task.
#[derive(Clone)]
pub(super) struct Call {
    /// Random, so that one from before a restart names no other call.
    handle: String,
    progress: Arc<Mutex<Progress>>,
    answer: Shared<BoxFuture<'static, Answer>>,
}

impl Call {
    pub(super) fn start(
        work: BoxFuture<'static, anyhow::Result<Value>>,
        progress: Arc<Mutex<Progress>>,
    ) -> Self {
        let task = tokio::spawn(work);
        let answer = async move { Ok(task.await.map_err(anyhow::Error::from)??.to_string()) };
        let handle = format!("call-{:012x}", rand::random::<u64>() >> 16);
        Self { handle, progress, answer: answer.boxed().shared() }
    }

    pub(super) fn stage(&self) -> &'static str {
        self.progress.lock().stage()
    }

    fn has_ended(&self) -> bool {
        self.answer.clone().now_or_never().is_some()
    }
}

/// The calls whose handles were given out, oldest first.
pub(super) struct Calls {
    /// How long a request waits for its call.
    patience: Duration,
    all: Mutex<VecDeque<Call>>,
}

impl Calls {
    pub(super) fn new(patience: Duration) -> Self {
        Self { patience, all: Mutex::default() }
    }

    /// The call's own answer if it comes in time, and otherwise its handle.
    pub(super) async fn answer(&self, call: &Call) -> Answer {
        if let Ok(answer) = timeout(self.patience, call.answer.clone()).await {
            return answer;
        }
        self.keep(call);
        Ok(call.progress.lock().unfinished(&call.handle).to_string())
    }

    pub(super) fn find(&self, handle: &str) -> anyhow::Result<Call> {
        let found = self.all.lock().iter().find(|call| call.handle == handle).cloned();
        found.context("no call has this handle; the server may have restarted: see status for your machines")
    }

    fn keep(&self, call: &Call) {
        let mut all = self.all.lock();
        all.retain(|other| other.handle != call.handle);
        if all.len() >= MAX_HANDLES {
            let oldest = all.iter().position(Call::has_ended).unwrap_or(0);
            all.remove(oldest);
        }
        all.push_back(call.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use serde_json::json;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_call_that_ends_in_time_answers_for_itself() {
        let calls = Calls::new(Duration::from_secs(60));
        let done = Call::start(ready(Ok(json!({ "exit_code": 0 }))).boxed(), Arc::default());
        assert_eq!(calls.answer(&done).await.unwrap(), r#"{"exit_code":0}"#);
        let failed = Call::start(ready(Err(anyhow::anyhow!("no offer fits"))).boxed(), Arc::default());
        assert_eq!(calls.answer(&failed).await.unwrap_err().0.to_string(), "no offer fits");
    }

    #[tokio::test]
    async fn a_long_call_returns_a_handle_that_gives_its_result_more_than_once() {
        let calls = Calls::new(Duration::ZERO);
        let (end, ended) = oneshot::channel::<Value>();
        let call = Call::start(async move { anyhow::Ok(ended.await?) }.boxed(), Arc::default());
        let first: Value = serde_json::from_str(&calls.answer(&call).await.unwrap()).unwrap();
        assert!(first["running"] == true && first.get("stdout").is_none());
        end.send(json!(42)).unwrap();
        call.answer.clone().await.unwrap();
        for _ in 0..2 {
            let found = calls.find(first["handle"].as_str().unwrap()).unwrap();
            assert_eq!(calls.answer(&found).await.unwrap(), "42");
        }
        assert!(calls.find("call-0").is_err());
    }

    #[tokio::test]
    async fn calls_that_have_ended_lose_their_handles_first() {
        let calls = Calls::new(Duration::ZERO);
        let running = Call::start(pending().boxed(), Arc::default());
        calls.keep(&running);
        for _ in 0..MAX_HANDLES {
            let call = Call::start(ready(Ok(Value::Null)).boxed(), Arc::default());
            call.answer.clone().await.unwrap();
            calls.keep(&call);
        }
        assert!(calls.find(&running.handle).is_ok());
        assert_eq!(calls.all.lock().len(), MAX_HANDLES);
    }
}
