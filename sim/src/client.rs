//! Calls a node's HTTP API, as the command line does.

use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::{
    body::{Body, to_bytes},
    http::{Request, request::Builder},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::ServiceExt as _;

use crate::{history, node::Node};

/// Longer than any route waits.
const ANSWER_LIMIT: Duration = Duration::from_secs(900);

impl Node {
    /// Reads `/v1/PATH`.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        Ok(serde_json::from_value(self.call("GET", path, Value::Null).await?)?)
    }

    /// The same as the console does in a browser, which does not wake the chain watcher.
    pub async fn poll<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let request = Request::builder().header("sec-fetch-dest", "empty");
        Ok(serde_json::from_value(self.send(request, "GET", path, Value::Null).await?)?)
    }

    /// Posts to `/v1/PATH`. After an error, the request may have taken effect all the same.
    pub async fn post(&self, path: &str, body: Value) -> anyhow::Result<Value> {
        self.call("POST", path, body).await
    }

    /// Calls `/v1/PATH` with an API token in place of the home's own.
    pub async fn call_with(
        &self,
        token: &str,
        method: &str,
        path: &str,
        body: Value,
    ) -> anyhow::Result<Value> {
        // The API reads only the first such header.
        let request = Request::builder().header("authorization", format!("Bearer {token}"));
        self.send(request, method, path, body).await
    }

    /// The same over a control stream of `key`.
    pub async fn call_as(
        &self,
        key: alloy::primitives::B256,
        token: &str,
        method: &str,
        path: &str,
        body: Value,
    ) -> anyhow::Result<Value> {
        let request = Request::builder().header("authorization", format!("Bearer {token}"));
        self.send(request.extension(sublet_daemon::http::listener::ClientKey(key)), method, path, body).await
    }

    /// Deletes `/v1/PATH`.
    pub async fn delete(&self, path: &str) -> anyhow::Result<Value> {
        self.call("DELETE", path, Value::Null).await
    }

    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> anyhow::Result<Value> {
        self.send(Request::builder(), method, path, body).await
    }

    async fn send(&self, request: Builder, method: &str, path: &str, body: Value) -> anyhow::Result<Value> {
        let (runtime, router) = self.api().context("the node is not running")?;
        let request = request
            .method(method)
            .uri(format!("/v1/{path}"))
            .header("authorization", format!("Bearer {}", self.token))
            .header("content-type", "application/json")
            .body(match body {
                Value::Null => Body::empty(),
                // A file's bytes, in the form in which a download returns them.
                Value::String(text) => text.into(),
                body => body.to_string().into(),
            })?;
        // The node produces a streamed body too, so it is read on the node's runtime.
        let answer = runtime.spawn(async {
            let Ok(response) = tokio::time::timeout(ANSWER_LIMIT, router.oneshot(request)).await.ok()?;
            Some((response.status(), to_bytes(response.into_body(), usize::MAX).await))
        });
        let Some((status, bytes)) = answer.await.ok().context("the node has crashed")? else {
            history::violate("requests_end", format!("{} does not answer {method} {path}", self.host.name));
            bail!("no answer");
        };
        let bytes = bytes?;
        let answer =
            serde_json::from_slice(&bytes).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(&bytes)));
        if !status.is_success() {
            bail!("{}: {}", status.as_u16(), answer.get("detail").unwrap_or(&answer));
        }
        Ok(answer)
    }
}
