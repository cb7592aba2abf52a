//! Evaluates recorded requests against an IAM policy, with `@cloud-copilot/iam-simulate` in a process of its own.

use std::{io, process::Stdio};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt as _, process::Command};

use crate::MotoError;

/// From the root of the checkout.
const PROGRAM: &str = "tests/moto/iam/evaluate.js";

/// IAM's decision on one of the permissions that a request needs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Decision {
    /// Such as `ec2:RunInstances`.
    pub action: String,
    /// An ARN, or `*`.
    pub resource: String,
    /// Whether the policy grants it.
    pub allowed: bool,
}

/// The decisions for each of [`Moto::take_requests`](crate::Moto::take_requests). AWS carries a request out if all allow it.
///
/// # Errors
/// When the evaluator is not installed, the policy is not valid, or a request cannot be translated into permissions.
pub async fn evaluate(policy: &impl Serialize, requests: &[Value]) -> Result<Vec<Vec<Decision>>, MotoError> {
    let input = json!({ "policy": policy, "requests": requests }).to_string();
    run(&input).await.map_err(|error| MotoError::Iam(error.to_string()))
}

async fn run(input: &str) -> io::Result<Vec<Vec<Decision>>> {
    let here = std::env::current_dir()?;
    let program = here.ancestors().map(|dir| dir.join(PROGRAM)).find(|path| path.is_file());
    let mut command = Command::new("node");
    command.arg(program.ok_or_else(|| io::Error::other(format!("{PROGRAM} is not found")))?);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // If it has ended early, its own message says why.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    let output = child.wait_with_output().await?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}
