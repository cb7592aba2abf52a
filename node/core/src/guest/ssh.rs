//! The interface to an ssh client, which the simulator replaces.

use std::{io, net::SocketAddr, path::PathBuf, time::Duration};

use async_trait::async_trait;
use sublet_adapter::Connection;
use sublet_market::{Access, text::clean};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{EngineError, error::AccessError};

/// The first lines of a failed command's errors name the cause.
const ERROR_LINES: usize = 2;

/// Why a command in a machine did not succeed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant is described by its message")]
pub enum SshError {
    #[error(transparent)]
    Unreachable(#[from] EngineError),
    #[error("cannot read {}: {error}; check the file and its permissions", file.display())]
    Unreadable { file: PathBuf, error: io::Error },
    #[error("ssh: the machine has another host key than the recorded one; check it with `sublet lease show`")]
    HostKey { shown: String },
    #[error("ssh: the machine refuses this node's key; put the home's public key into its authorized_keys")]
    Denied,
    #[error("ssh: the machine refuses to run commands; check its ssh server's settings")]
    Refused,
    #[error("ssh: the connection failed: {0}; try again")]
    Io(#[from] io::Error),
    #[error("ssh: the connection was lost; check whether the command has run before you repeat it")]
    Lost,
    #[error("ssh: {errors}")]
    Failed { errors: String },
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
}

impl From<SshError> for EngineError {
    fn from(error: SshError) -> Self {
        if let SshError::Unreachable(error) = error {
            return error;
        }
        let lines: Vec<String> = error.to_string().lines().take(ERROR_LINES).map(clean).collect();
        AccessError::Command { output: lines.join("; ") }.into()
    }
}

/// A loopback port of a machine that leads to an address of this host, as with `ssh -R`.
#[derive(Debug, Clone, Copy)]
pub struct ReverseForward {
    /// The port in the machine.
    pub port: u16,
    /// Where its connections go.
    pub to: SocketAddr,
}

/// A command's standard streams. What a writer does not take is discarded.
#[non_exhaustive]
pub struct Stdio<'a> {
    /// Standard input.
    pub input: &'a mut (dyn AsyncRead + Send + Unpin),
    /// Standard output.
    pub output: &'a mut (dyn AsyncWrite + Send + Unpin),
    /// Standard error.
    pub errors: &'a mut (dyn AsyncWrite + Send + Unpin),
}

/// An ssh client with the home's key.
#[async_trait]
pub trait SshClient: Send + Sync {
    /// Opens a TCP connection to a machine that has an address.
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection>;

    /// Logs in over `stream` as the user of `access`, if the server has its host key.
    async fn log_in(&self, stream: Connection, access: &Access) -> Result<Box<dyn Session>, SshError>;
}

/// An authenticated connection. It closes once it and its channels are dropped.
#[async_trait]
pub trait Session: Send + Sync {
    /// Opens a channel for one command. Nothing runs yet, so this is safe to repeat.
    async fn open(&self) -> Result<Box<dyn Channel>, SshError>;
}

/// A session channel of RFC 4254.
#[async_trait]
pub trait Channel: Send {
    /// Runs a command to its end, and returns its exit code. The forward works meanwhile.
    async fn exec(
        self: Box<Self>,
        command: &str,
        forward: Option<ReverseForward>,
        stdio: Stdio<'_>,
    ) -> Result<u32, SshError>;
}
