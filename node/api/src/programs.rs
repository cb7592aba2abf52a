//! For programs and agents: commands and files in a machine, and tokens with a budget.

use alloy_primitives::B256;
use reqwest::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    client::{ApiClient, ClientError},
    endpoints::parameter::Parameter,
    events::Events,
    types::{Amount, NewToken, Scope},
};

/// `POST /v1/leases/{id}/exec`
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ExecRequest {
    /// The program and its arguments. No shell interprets them.
    pub command: Vec<String>,
    /// Its standard input.
    #[serde(default)]
    pub input: String,
    /// Seconds after which it is killed.
    #[serde(default)]
    pub timeout: Option<u32>,
}

/// One event of a command. It has one field, and the last event has the exit code.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExecEvent {
    /// A piece of its standard output, in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stdout: Option<String>,
    /// A piece of its standard error, in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stderr: Option<String>,
    /// 137 after a timeout, and 255 if the login has failed or was cut off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<u8>,
}

/// The query that names a file in a machine.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct FileWanted {
    /// Absolute; required.
    pub path: String,
    /// The octal permissions of a file that is written; by default its old ones, or 644.
    pub mode: Option<String>,
}

/// A file that was written.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct FileWritten {
    /// Its size.
    pub bytes: u64,
}

/// The body of `POST /v1/tokens`: a [`NewToken`] that may have a budget.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TokenRequest {
    /// What it is called.
    pub name: String,
    /// What it allows.
    pub scope: Scope,
    /// Seconds until it is refused.
    pub expires_in: u64,
    /// The most that its leases may cost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Amount>,
}

impl From<NewToken> for TokenRequest {
    fn from(NewToken { name, scope, expires_in }: NewToken) -> Self {
        Self { name, scope, expires_in, budget: None }
    }
}

/// The budget of the token that asks.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AllowanceInfo {
    /// The most that its leases may cost.
    pub budget: Amount,
    /// What they have cost so far.
    pub spent: Amount,
    /// What is neither spent nor paid in advance.
    pub left: Amount,
}

/// The events of a command.
pub struct ExecEvents(Events);

impl ExecEvents {
    /// `None` after the exit code, or if the connection was cut.
    pub async fn next(&mut self) -> Option<ExecEvent> {
        self.0.next_as().await
    }
}

impl ApiClient {
    /// Calls [`POST /v1/leases/{id}/exec`](crate::endpoints::exec()).
    pub async fn exec(&self, id: B256, body: &ExecRequest) -> Result<ExecEvents, ClientError> {
        let response =
            self.open(Method::POST, &format!("/v1/leases/{id}/exec"), |request| request.json(body)).await?;
        Ok(ExecEvents(Events::new(response)))
    }

    /// Calls [`POST /v1/sandboxes/{id}/exec`](crate::endpoints::exec_in_sandbox()).
    pub async fn exec_in_sandbox(&self, id: &str, body: &ExecRequest) -> Result<ExecEvents, ClientError> {
        let path = format!("/v1/sandboxes/{}/exec", Parameter::segment(&id));
        Ok(ExecEvents(Events::new(self.open(Method::POST, &path, |request| request.json(body)).await?)))
    }

    /// Calls [`GET /v1/leases/{id}/file`](crate::endpoints::read_file()). The body is still to be read.
    pub async fn read_file(&self, id: B256, file: &FileWanted) -> Result<reqwest::Response, ClientError> {
        self.open(Method::GET, &self.with_query(&format!("/v1/leases/{id}/file"), file)?, |request| request)
            .await
    }

    /// Calls [`PUT /v1/leases/{id}/file`](crate::endpoints::write_file()).
    pub async fn write_file(
        &self,
        id: B256,
        file: &FileWanted,
        content: Vec<u8>,
    ) -> Result<FileWritten, ClientError> {
        let path = self.with_query(&format!("/v1/leases/{id}/file"), file)?;
        self.call(Method::PUT, &path, |request| request.body(content)).await
    }
}
