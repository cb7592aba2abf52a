//! `sublet sandbox exec`

use std::io;

use anyhow::{Context as _, bail};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use sublet_api::{client::ApiClient, programs::ExecRequest};

use crate::{errors::Exited, values};

/// As after SIGPIPE.
const READER_HAS_LEFT: u8 = 141;

#[derive(Debug, Args)]
pub(crate) struct Exec {
    /// Read standard input to its end, as text, and give it to the command.
    #[arg(long, short)]
    input: bool,
    /// The time after which the command is killed.
    #[arg(long, value_parser = values::duration, value_name = "DURATION")]
    timeout: Option<u32>,
    /// The sandbox's id.
    #[arg(value_name = "ID")]
    sandbox: String,
    /// The program and its arguments. No shell interprets them.
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

impl Exec {
    pub(super) async fn run(self, client: &ApiClient) -> anyhow::Result<()> {
        let mut request = ExecRequest::default();
        (request.command, request.timeout) = (self.command, self.timeout);
        if self.input {
            request.input = io::read_to_string(io::stdin()).context("cannot read standard input as text")?;
        }
        let mut events = client.exec_in_sandbox(&self.sandbox, &request).await?;
        while let Some(event) = events.next().await {
            show(event.stdout, io::stdout())?;
            show(event.stderr, io::stderr())?;
            match event.exit_code {
                Some(0) => return Ok(()),
                Some(code) => return Err(Exited(code).into()),
                None => {}
            }
        }
        bail!("the connection to the node was lost; the command may still run")
    }
}

fn show(piece: Option<String>, mut out: impl io::Write) -> anyhow::Result<()> {
    let bytes =
        STANDARD.decode(piece.unwrap_or_default()).context("the sandbox's machine has sent no Base64")?;
    match out.write_all(&bytes).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(Exited(READER_HAS_LEFT).into()),
        written => written.context("cannot write the command's output"),
    }
}
