//! The ssh client, built on `russh`.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{StreamExt as _, channel::mpsc, future::pending};
use parking_lot::Mutex;
use russh::{
    ChannelMsg, ChannelReadHalf, ChannelStream, ChannelWriteHalf,
    client::{self, ChannelOpenHandle, Config, Handle, Msg},
    keys::{Algorithm, HashAlg, PrivateKeyWithHashAlg, PublicKeyOrCertificate, load_secret_key},
};
use sublet_adapter::Connection;
use sublet_base::home::Home;
use sublet_market::Access;
use tokio::{
    io::{AsyncWriteExt as _, copy_bidirectional, copy_bidirectional_with_sizes, duplex},
    net::TcpStream,
};
use tokio_util::task::AbortOnDropHandle;

use super::{Channel, ReverseForward, SSH_FAILED, Session, SshClient, SshError, Stdio};
use crate::streams::BUFFER_BYTES;

/// A server that is silent for this long is sent a keepalive. After three without an answer it is disconnected.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Ends a connection that cannot even be written to, which keepalives do not notice.
const STALL_LIMIT: Duration = Duration::from_secs(150);
/// Commands and forwarded connections together. Each buffers at most its window of 2 MiB.
const MAX_CHANNELS: usize = 64;

/// Where the connections to a machine's forwarded ports go, by port.
type Forwards = Arc<Mutex<HashMap<u32, mpsc::Sender<ChannelStream<Msg>>>>>;

/// Speaks ssh in this process.
pub struct Russh(Home);

impl Russh {
    /// A client with the ssh key of `home`.
    pub fn new(home: Home) -> Self {
        Self(home)
    }
}

#[async_trait]
impl SshClient for Russh {
    async fn connect(&self, address: SocketAddr) -> io::Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn log_in(&self, mut stream: Connection, access: &Access) -> Result<Box<dyn Session>, SshError> {
        let file = self.0.ssh_key();
        let key = load_secret_key(&file, None)
            .map_err(|error| SshError::Unreadable { file, error: io::Error::other(error) })?;
        // russh's task cannot be cancelled, and a server could keep it in a key exchange for ever. It ends with this pipe.
        let (near, mut far) = duplex(BUFFER_BYTES);
        let transport = AbortOnDropHandle::new(tokio::spawn(async move {
            let _ = copy_bidirectional_with_sizes(&mut far, &mut stream, BUFFER_BYTES, BUFFER_BYTES).await;
        }));
        let forwards = Forwards::default();
        let handler = Handler { host_key: access.host_key.clone(), forwards: Arc::clone(&forwards) };
        let mut handle = client::connect_stream(Arc::new(config(&access.host_key)), near, handler).await?;
        let key = PrivateKeyWithHashAlg::new(Arc::new(key), Some(HashAlg::Sha256));
        if !handle.authenticate_publickey(&access.user, key).await?.success() {
            return Err(if handle.is_closed() { russh::Error::Disconnect.into() } else { SshError::Denied });
        }
        Ok(Box::new(Arc::new(Login { handle, forwards, _transport: transport })))
    }
}

fn config(host_key: &str) -> Config {
    let mut config = Config::default();
    config.keepalive_interval = Some(KEEPALIVE);
    config.inactivity_timeout = Some(STALL_LIMIT);
    config.max_channels = MAX_CHANNELS;
    let algorithms = config.preferred.key.to_mut();
    // RSA with SHA-1, which OpenSSH refuses too.
    algorithms.retain(|it| *it != Algorithm::Rsa { hash: None });
    // A server with several host keys must show the pinned one.
    algorithms.sort_by_key(|it| {
        let kind = if matches!(it, Algorithm::Rsa { .. }) { "ssh-rsa" } else { it.as_str() };
        !host_key.starts_with(kind)
    });
    config
}

impl From<russh::Error> for SshError {
    fn from(error: russh::Error) -> Self {
        Self::Io(io::Error::other(error))
    }
}

/// Answers the server. Every kind of channel that it does not handle is rejected.
struct Handler {
    host_key: String,
    forwards: Forwards,
}

impl client::Handler for Handler {
    type Error = SshError;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, SshError> {
        let PublicKeyOrCertificate::PublicKey { key, .. } = shown else { return Ok(false) };
        let shown = key.to_openssh().map_err(io::Error::other)?;
        if shown == self.host_key { Ok(true) } else { Err(SshError::HostKey { shown }) }
    }

    async fn server_channel_open_forwarded_tcpip(
        &mut self,
        channel: russh::Channel<Msg>,
        _address: &str,
        port: u32,
        _origin: &str,
        _origin_port: u32,
        reply: ChannelOpenHandle,
        _session: &mut client::Session,
    ) -> Result<(), SshError> {
        let forward = self.forwards.lock().get(&port).filter(|it| !it.is_closed()).cloned();
        if let Some(mut forward) = forward {
            reply.accept().await;
            // If the command has just ended, the dropped stream closes its channel.
            let _ = forward.try_send(channel.into_stream());
        }
        Ok(())
    }
}

struct Login {
    handle: Handle<Handler>,
    forwards: Forwards,
    _transport: AbortOnDropHandle<()>,
}

#[async_trait]
impl Session for Arc<Login> {
    async fn open(&self) -> Result<Box<dyn Channel>, SshError> {
        let (reader, writer) = self.handle.channel_open_session().await?.split();
        Ok(Box::new(SessionChannel { login: Arc::clone(self), reader, writer: Arc::new(writer) }))
    }
}

/// russh returns window to the server as `reader` is read, so a slow reader stalls only its own command.
struct SessionChannel {
    login: Arc<Login>,
    reader: ChannelReadHalf,
    writer: Arc<ChannelWriteHalf<Msg>>,
}

#[async_trait]
impl Channel for SessionChannel {
    async fn exec(
        mut self: Box<Self>,
        command: &str,
        forward: Option<ReverseForward>,
        stdio: Stdio<'_>,
    ) -> Result<u32, SshError> {
        let _forwarding = match forward {
            Some(forward) => Some(listen(&self.login, forward).await?),
            None => None,
        };
        let Stdio { input, output, errors } = stdio;
        let Self { reader, writer, .. } = &mut *self;
        writer.exec(true, command).await?;
        let send = async {
            // A command need not read its input, and a lost connection shows below.
            let _ = writer.data(input).await;
            let _ = writer.eof().await;
            pending().await
        };
        let receive = async {
            let mut code = None;
            while let Some(message) = reader.wait().await {
                match message {
                    ChannelMsg::Data { data } => drop(output.write_all(&data).await),
                    ChannelMsg::ExtendedData { data, .. } => drop(errors.write_all(&data).await),
                    ChannelMsg::ExitStatus { exit_status } => code = Some(exit_status),
                    ChannelMsg::ExitSignal { .. } => code = Some(SSH_FAILED.into()),
                    ChannelMsg::Failure => return Err(SshError::Refused),
                    // Output can follow the exit status.
                    ChannelMsg::Close => return code.ok_or(SshError::Lost),
                    _ => {}
                }
            }
            Err(SshError::Lost)
        };
        tokio::select! {
            code = receive => code,
            never = send => never,
        }
    }
}

impl Drop for SessionChannel {
    fn drop(&mut self) {
        let writer = Arc::clone(&self.writer);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { writer.close().await });
        }
    }
}

/// Makes the machine listen, and carries its connections until the result is dropped.
async fn listen(login: &Login, forward: ReverseForward) -> Result<AbortOnDropHandle<()>, SshError> {
    let (sender, streams) = mpsc::channel(0);
    login.forwards.lock().insert(forward.port.into(), sender);
    login.handle.tcpip_forward("127.0.0.1", forward.port.into()).await?;
    Ok(AbortOnDropHandle::new(tokio::spawn(streams.for_each_concurrent(
        None,
        move |mut stream| async move {
            // The program in the machine reports a connection that breaks.
            if let Ok(mut target) = TcpStream::connect(forward.to).await {
                let _ = target.set_nodelay(true);
                let _ = copy_bidirectional(&mut stream, &mut target).await;
            }
        },
    ))))
}
