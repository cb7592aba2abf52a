//! How the node reaches the ssh servers of machines: with OpenSSH, or in a simulator.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::Stdio,
    time::Duration,
};

use async_trait::async_trait;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use sublet_adapter::Connection;
use sublet_base::{child, home::Home, ssh};
use sublet_market::Access;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    net::{TcpListener, TcpStream},
    process::{Child, Command},
};

/// A login takes seconds where the CPU is emulated.
const LIMIT: Duration = Duration::from_secs(30);
/// An upload that is slower has stalled, bytes a second.
const MIN_UPLOAD_RATE: u64 = 32 * 1024;
/// The answer has a line for each disk and partition.
const MOST_ANSWERED: u64 = 16 * 1024;

/// Why a command in a machine gave no output.
#[derive(Debug, thiserror::Error)]
pub enum SshError {
    /// This host cannot run the client. It says nothing about the machine.
    #[error("{0}")]
    Local(String),
    /// The login or the command failed, with this standard error.
    #[error("ssh: {0}")]
    Failed(String),
    /// It took too long.
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
}

/// A loopback port of a machine that leads to an address of this host, as with `ssh -R`.
#[derive(Debug, Clone, Copy)]
pub struct ReverseForward {
    /// In the machine.
    pub port: u16,
    /// Here.
    pub to: SocketAddr,
}

/// An ssh client with the home's key, and the sockets that it uses.
#[async_trait]
pub trait SshClient: Send + Sync {
    /// Connects to an address.
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection>;

    /// Listens on a new loopback address, so that the caller can lead the client through a tunnel.
    async fn listen(&self) -> io::Result<(SocketAddr, BoxStream<'static, Connection>)>;

    /// Runs a command with a short input, and returns its output. `known_hosts` names the file that pins the host key.
    async fn run(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        input: &[u8],
    ) -> Result<String, SshError>;

    /// The same with a forward, and for as long as the machine answers.
    async fn run_forwarding(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        input: &[u8],
        forward: ReverseForward,
    ) -> Result<String, SshError>;

    /// Runs a command whose input and output are a stream, for as long as the machine answers. Returns its standard error.
    async fn run_piped(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        stream: Connection,
    ) -> Result<String, SshError>;

    /// Runs a command with a file as its input.
    async fn upload(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        file: &Path,
    ) -> Result<(), SshError>;

    /// The host key that the server presents, of the same kind as the expected one.
    async fn host_key(&self, access: &Access) -> Option<String>;
}

/// The system's `ssh` and `ssh-keyscan`.
pub struct OpenSsh(pub Home);

impl OpenSsh {
    /// A login that lasts as long as the machine answers.
    pub(crate) fn lasting(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
    ) -> Result<Command, SshError> {
        let options =
            [format!("-oServerAliveInterval={}", LIMIT.as_secs()), "-oUpdateHostKeys=no".to_owned()];
        self.command(known_hosts, access, &options, command)
    }

    fn command(
        &self,
        known_hosts: &str,
        access: &Access,
        options: &[String],
        command: &str,
    ) -> Result<Command, SshError> {
        let program =
            ssh::command(&self.0, known_hosts, access).map_err(|error| SshError::Local(error.to_string()))?;
        let mut program = Command::from(program);
        program.args(options).args(["-oBatchMode=yes", "-T", command]);
        Ok(program)
    }
}

#[async_trait]
impl SshClient for OpenSsh {
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection> {
        Ok(Box::new(TcpStream::connect(address).await?))
    }

    async fn listen(&self) -> io::Result<(SocketAddr, BoxStream<'static, Connection>)> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let clients = stream::unfold(listener, |listener| async {
            let client: Connection = Box::new(listener.accept().await.ok()?.0);
            Some((client, listener))
        });
        Ok((address, clients.boxed()))
    }

    async fn run(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        input: &[u8],
    ) -> Result<String, SshError> {
        output(self.command(known_hosts, access, &[], command)?, input, LIMIT).await
    }

    async fn run_forwarding(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        input: &[u8],
        forward: ReverseForward,
    ) -> Result<String, SshError> {
        let options = [
            format!("-R127.0.0.1:{}:{}", forward.port, forward.to),
            "-oExitOnForwardFailure=yes".to_owned(),
            format!("-oServerAliveInterval={}", LIMIT.as_secs()),
        ];
        output(self.command(known_hosts, access, &options, command)?, input, Duration::MAX).await
    }

    async fn run_piped(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        stream: Connection,
    ) -> Result<String, SshError> {
        let errors = pipe(self.lasting(known_hosts, access, command)?, stream).await;
        errors.map_err(|error| SshError::Local(format!("{}: {error}", ssh::MISSING)))
    }

    async fn upload(
        &self,
        known_hosts: &str,
        access: &Access,
        command: &str,
        file: &Path,
    ) -> Result<(), SshError> {
        let unreadable = |error| SshError::Local(format!("cannot read {}: {error}", file.display()));
        let input = tokio::fs::File::open(file).await.map_err(unreadable)?;
        // As long again for the command's work on the file.
        let limit = 2 * LIMIT
            + Duration::from_secs(input.metadata().await.map_err(unreadable)?.len() / MIN_UPLOAD_RATE);
        output(self.command(known_hosts, access, &[], command)?, input, limit).await.map(drop)
    }

    async fn host_key(&self, access: &Access) -> Option<String> {
        let kind = access.host_key.split(' ').next()?;
        let mut program = Command::from(child::command("ssh-keyscan"));
        program.args(["-T5", "-t", kind, "-p"]).arg(access.port.to_string()).arg(&access.host);
        let (_, said, _) =
            tokio::time::timeout(LIMIT, answer(program, tokio::io::empty())).await.ok()?.ok()?;
        let key = said.lines().find(|line| !line.starts_with('#'))?.split_once(' ')?.1;
        let shown = Access { host_key: key.trim().to_owned(), ..access.clone() };
        shown.check().ok().map(|()| shown.host_key)
    }
}

async fn output(
    program: Command,
    input: impl AsyncRead + Unpin,
    limit: Duration,
) -> Result<String, SshError> {
    match tokio::time::timeout(limit, answer(program, input)).await {
        Ok(Ok((true, output, _))) => Ok(output),
        Ok(Ok((false, _, errors))) if errors.trim().is_empty() => {
            Err(SshError::Failed("it ended early".to_owned()))
        }
        Ok(Ok((false, _, errors))) => Err(SshError::Failed(errors.trim().to_owned())),
        Ok(Err(error)) => Err(SshError::Local(format!("{}: {error}", ssh::MISSING))),
        Err(_) => Err(SshError::Timeout(limit)),
    }
}

fn spawn(mut program: Command) -> io::Result<Child> {
    program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    // The node's own environment may hold passphrases.
    program.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    program.spawn()
}

/// Connects the program's input and output to a stream, and returns its errors.
async fn pipe(program: Command, stream: Connection) -> io::Result<String> {
    let (mut child, mut text) = (spawn(program)?, Vec::new());
    let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
    let ((mut input, mut output), errors) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let (mut reader, mut writer) = tokio::io::split(stream);
    let carry = async {
        // The input is closed when the stream ends. The program reports a broken pipe.
        let inward = async move { tokio::io::copy(&mut reader, &mut input).await };
        let _ = tokio::join!(inward, tokio::io::copy(&mut output, &mut writer));
        std::future::pending().await
    };
    let mut errors = errors.take(MOST_ANSWERED);
    tokio::select! {
        read = errors.read_to_end(&mut text) => read?,
        never = carry => never,
    };
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Whether the program succeeded, its output and its errors.
async fn answer(program: Command, mut input: impl AsyncRead + Unpin) -> io::Result<(bool, String, String)> {
    let mut child = spawn(program)?;
    let stdin = child.stdin.take();
    let write = async {
        if let Some(mut stdin) = stdin {
            // Who ends before it is read says why.
            let _ = tokio::io::copy(&mut input, &mut stdin).await;
        }
        Ok(())
    };
    let (mut said, mut complained) = (Vec::new(), Vec::new());
    let (out, errors) = (child.stdout.take(), child.stderr.take());
    // A machine that talks for ever is cut off, and ssh ends as its pipe is closed.
    let read_out = async {
        if let Some(out) = out {
            out.take(MOST_ANSWERED).read_to_end(&mut said).await?;
        }
        Ok::<_, io::Error>(())
    };
    let read_errors = async {
        if let Some(errors) = errors {
            errors.take(MOST_ANSWERED).read_to_end(&mut complained).await?;
        }
        Ok::<_, io::Error>(())
    };
    tokio::try_join!(write, read_out, read_errors)?;
    let ended = child.wait().await?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok((ended.success(), text(&said), text(&complained)))
}
