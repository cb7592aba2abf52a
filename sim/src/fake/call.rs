//! The calls of agents. A fake guest gets them without the agent's text: `call AGENT 'WORD'... VARIABLES`.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The short form of a script, if that calls an agent.
pub(super) fn shorten(script: &str) -> Option<String> {
    let (agent, rest) = script.split_once("/sublet-agents/")?.1.split_once('-')?;
    let (variables, rest) = rest.split_once("$AGENT; } || exit\n")?.1.rsplit_once("set -- ")?;
    Some(format!("call {agent} {} {variables}", rest.lines().next()?))
}

/// The short form of the call with which a command's input begins, if the command reads one.
pub(super) async fn read(command: &str, input: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<String>> {
    let bytes = command.split_once("$(dd bs=").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    let Some(bytes) = bytes else { return Ok(None) };
    let mut call = vec![0_u8; bytes];
    input.read_exact(&mut call).await?;
    Ok(shorten(&String::from_utf8_lossy(&call)))
}
