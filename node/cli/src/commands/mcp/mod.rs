//! `sublet mcp`: a Model Context Protocol server on standard input and output. The node enforces its token's budget.

mod machines;
mod tools;

use std::io::{self, Cursor};

use anyhow::Context as _;
use futures::{StreamExt as _, stream};
use rmcp::ServiceExt as _;
use sublet_api::client::ClientError;
use tokio_util::io::StreamReader;

use crate::context::Context;

pub(crate) async fn run(context: &Context) -> anyhow::Result<()> {
    let token = std::env::var("SUBLET_TOKEN").ok();
    let token = token.context(
        "set SUBLET_TOKEN to the output of `sublet token create --name agent --scope trade --budget AMOUNT`",
    )?;
    match context.client()?.with_token(token.trim()).allowance().await {
        Err(ClientError::Refused(why)) if why.code == "unauthorized" => {
            anyhow::bail!("SUBLET_TOKEN is wrong, revoked or expired: see `sublet token list`")
        }
        answer => answer.context("cannot use SUBLET_TOKEN")?,
    };
    let tools = tools::Tools {
        home: context.home.clone(),
        token: token.trim().to_owned(),
        runs: Default::default(),
        stop: Default::default(),
    };
    let (runs, stop, mut signals) = (tools.runs.clone(), tools.stop.clone(), super::follow::Signals::new()?);
    let mut chunks = super::machine::stdin();
    let input =
        stream::poll_fn(move |task| chunks.poll_recv(task)).map(|chunk| io::Result::Ok(Cursor::new(chunk)));
    let serve = async {
        anyhow::Ok(tools.serve((StreamReader::new(input), tokio::io::stdout())).await?.waiting().await?)
    };
    let served = tokio::select! {
        served = serve => served.map(drop),
        _ = signals.next() => Ok(()),
    };
    // Each run closes its machine.
    stop.cancel();
    runs.close();
    runs.wait().await;
    served
}
