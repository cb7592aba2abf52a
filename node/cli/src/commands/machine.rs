//! What people do with a machine: log in, run commands, reach its ports. All of it goes through the node, which knows the
//! way.

mod login;
pub(crate) mod starting;

use std::{
    net::{Ipv4Addr, SocketAddr},
    process::Command,
};

use alloy_primitives::B256;
use anyhow::Context as _;
use reqwest::Upgraded;
use serde_json::json;
use sublet_api::{
    client::{ApiClient, ClientError},
    types::{LeaseInfo, Role},
};
use sublet_base::{os::CommandExt as _, ssh};
use sublet_market::{Access, LeaseState, Ticket, limits::SSH_PORT};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, copy, copy_bidirectional},
    net::{TcpListener, TcpStream, UdpSocket},
    task::JoinSet,
};

pub(crate) use self::login::Login;
use super::{
    forward_limits::{ACCEPT_PAUSE, MOST_FORWARDED},
    udp,
};
use crate::{
    context::Context,
    errors::{Refused, refuse},
    ids,
    output::note,
    target::Leases,
    terminal, values,
};

/// What a slow or broken connection may come from.
pub(crate) const RELAYED: &str =
    "over a relay, which limits its speed and how much goes through: see `sublet node reach`";

/// A port of this host that leads to one of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Forward {
    is_udp: bool,
    local: SocketAddr,
    remote: u16,
}

/// `8080:80`, `80` for the same port, `0.0.0.0:8080:80` to listen for others too; local port 0 takes a free one. With
/// `udp/` before it or `/udp` after it, UDP ports.
pub(crate) fn forward(text: &str) -> anyhow::Result<Forward> {
    let wrong =
        || format!("'{text}' names no ports: expected LOCAL:REMOTE, for example 8080:80 or udp/5353:53");
    let (is_udp, ports) = values::udp_ports(text).map_or((false, text), |ports| (true, ports));
    let (local, remote) = ports.rsplit_once(':').unwrap_or((ports, ports));
    let remote = remote.parse::<u16>().ok().filter(|port| *port > 0).with_context(wrong)?;
    let on_loopback = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let local = local.parse().map(on_loopback).or_else(|_| local.parse()).ok().with_context(wrong)?;
    Ok(Forward { is_udp, local, remote })
}

/// How the machine of a lease is logged in to.
fn access(lease: &LeaseInfo) -> Result<&Access, Refused> {
    match (&lease.access, lease.role) {
        (Some(access), Role::Buyer) => Ok(access),
        (_, Role::Provider) => refuse!("only the buyer of a lease may log in to its machine"),
        (None, Role::Buyer) if values::is_storage(lease) => {
            refuse!("this is a lease of storage, which has no machine: see `sublet volume list`")
        }
        (None, Role::Buyer) => {
            let stopped = lease.warning.as_ref().filter(|_| lease.stopped);
            let why = match (stopped.or(lease.trouble.as_ref()), lease.state) {
                (Some(trouble), LeaseState::Opened | LeaseState::Active) => trouble.clone(),
                (None, LeaseState::Opened) => {
                    "it has not started yet: `sublet logs` shows its console".to_owned()
                }
                _ => format!("the lease is {}", lease.state),
            };
            refuse!("the machine cannot be reached: {why}")
        }
    }
}

/// The command that logs in to the machine of a lease. What is to run there can be added.
pub(crate) async fn ssh_command(context: &Context, lease: &str) -> anyhow::Result<Command> {
    Login::find(context, lease).await?.command(context).await
}

/// Replaces this process by `ssh`.
pub(crate) async fn log_in(context: &Context, lease: &str, command: &[String]) -> anyhow::Result<()> {
    let mut program = ssh_command(context, lease).await?;
    context.close().await;
    let failed = program.args(command).exec();
    Err(failed).context(ssh::MISSING)
}

/// Replaces this process by a command on the machine, each of whose words arrives as it is.
pub(crate) async fn execute(context: &Context, lease: &str, command: &[String]) -> anyhow::Result<()> {
    let mut program = ssh_command(context, lease).await?;
    context.close().await;
    let failed = program.arg("-T").arg(ssh::shell_words(command)).exec();
    Err(failed).context(ssh::MISSING)
}

/// What leads to a machine.
#[derive(Clone)]
enum Way {
    /// It is ours.
    Lease(B256),
    /// Its buyer has given us a ticket.
    Ticket(Ticket),
}

/// The way to the machine of a lease, a name or a ticket, through the running node.
async fn way(client: &ApiClient, text: &str) -> anyhow::Result<Way> {
    if Ticket::is_meant(text) {
        return Ok(Way::Ticket(text.parse()?));
    }
    // Whoever gives a whole id has looked the lease up already.
    if let Some(id) = ids::whole(text) {
        return Ok(Way::Lease(id));
    }
    let lease = Leases::Node(client.clone()).find(text).await?;
    say_if_relayed(&lease);
    Ok(Way::Lease(lease.id))
}

fn say_if_relayed(lease: &LeaseInfo) {
    if lease.relayed {
        note!("the connection goes {RELAYED}");
    }
}

impl Way {
    /// The lease, for what only its buyer reaches.
    fn lease(&self) -> anyhow::Result<B256> {
        match self {
            Self::Lease(lease) => Ok(*lease),
            Self::Ticket(_) => {
                refuse!("a ticket leads to a TCP port, and to nothing else")
            }
        }
    }

    async fn connect(&self, client: &ApiClient, port: u16) -> Result<Upgraded, ClientError> {
        match self {
            Self::Lease(lease) => client.connect_to(*lease, port).await,
            Self::Ticket(ticket) => client.connect_by(&Ticket { port, ..*ticket }).await,
        }
    }
}

/// Connects stdin and stdout with a port of a machine, until the machine has ended the connection.
pub(crate) async fn connect(context: &Context, lease: &str, port: u16) -> anyhow::Result<()> {
    let client = context.client()?;
    let way = way(&client, lease).await?;
    match (way.connect(&client, port).await, way) {
        (Ok(machine), _) => pipe(machine).await,
        // The node waits for its chain and has no tunnel, and still knows where the machine is.
        (Err(ClientError::Refused(no)), Way::Lease(id)) if no.code == "chain" && port == SSH_PORT => {
            let lease = Leases::Node(client).one(id).await?;
            let at = access(&lease)?;
            let machine = TcpStream::connect((at.host.as_str(), at.port)).await;
            pipe(
                machine
                    .with_context(|| format!("{}; cannot reach {} port {}", no.error, at.host, at.port))?,
            )
            .await
        }
        (Err(error), _) => Err(error.into()),
    }
}

async fn pipe(machine: impl AsyncRead + AsyncWrite) -> anyhow::Result<()> {
    let (mut from, mut to) = tokio::io::split(machine);
    let up = async {
        let mut stdin = terminal::stdin();
        while let Some(chunk) = stdin.recv().await {
            if to.write_all(&chunk).await.is_err() {
                break;
            }
        }
        // The machine may still have something to say.
        let _ = to.shutdown().await;
        std::future::pending::<()>().await;
    };
    let mut stdout = tokio::io::stdout();
    tokio::select! {
        // A reader that has left is no error.
        _ = copy(&mut from, &mut stdout) => {}
        () = up => {}
    }
    Ok(())
}

/// Lets ports of this host lead to ports of a machine, until this command is ended.
pub(crate) async fn forward_all(context: &Context, lease: &str, ports: &[Forward]) -> anyhow::Result<()> {
    let client = context.client()?;
    let machine = way(&client, lease).await?;
    let (mut told, mut served) = (Vec::new(), JoinSet::new());
    for forward in ports {
        let Forward { is_udp, local, remote } = forward;
        let tried = if *is_udp {
            client.connect_to(machine.lease()?, format!("udp/{remote}")).await
        } else {
            machine.connect(&client, *remote).await
        };
        match tried {
            Ok(_) => {}
            // The service may start later.
            Err(ClientError::Refused(no)) if no.code == "unavailable" => {
                note!("port {remote}: {}; forwarding it all the same", no.error);
            }
            Err(error) => return Err(error).with_context(|| format!("port {remote}")),
        }
        let listening = listen(&mut served, client.clone(), &machine, forward).await;
        let local = listening.with_context(|| format!("cannot listen on {local}: choose another port"))?;
        told.push((*is_udp, local, *remote));
    }
    let protocol = |is_udp| if is_udp { "udp" } else { "tcp" };
    let row = |(is_udp, local, port): &(bool, SocketAddr, u16)| json!({ "protocol": protocol(*is_udp), "local": local, "port": port });
    context.output.print(&told.iter().map(row).collect::<Vec<_>>(), |_| {
        let line = |(is_udp, local, port): &(bool, SocketAddr, u16)| {
            let kind = if *is_udp { "UDP port" } else { "port" };
            format!("{local} leads to {kind} {port} of the machine")
        };
        told.iter().map(line).collect::<Vec<_>>().join("\n")
    })?;
    note("until Ctrl-C");
    served.join_all().await;
    Ok(())
}

/// Takes the local port of a forward, says where that is, and leads whoever comes there to the machine.
async fn listen(
    served: &mut JoinSet<()>,
    client: ApiClient,
    machine: &Way,
    forward: &Forward,
) -> anyhow::Result<SocketAddr> {
    let remote = forward.remote;
    if forward.is_udp {
        let socket = UdpSocket::bind(forward.local).await?;
        let local = socket.local_addr()?;
        served.spawn(udp::serve(client, machine.lease()?, remote, socket));
        return Ok(local);
    }
    let listener = TcpListener::bind(forward.local).await?;
    let local = listener.local_addr()?;
    served.spawn(serve(client, machine.clone(), remote, listener));
    Ok(local)
}

/// Lets whoever connects to `listener` talk to the machine.
async fn serve(client: ApiClient, machine: Way, port: u16, listener: TcpListener) {
    let mut visits = JoinSet::new();
    loop {
        // What fails is of one visitor, or passes.
        let Ok((visitor, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // Otherwise a short answer waits for the client's delayed acknowledgement.
        let _ = visitor.set_nodelay(true);
        let (client, machine) = (client.clone(), machine.clone());
        visits.spawn(async move { visit(&client, &machine, port, visitor).await });
        while visits.try_join_next().is_some() {}
        if visits.len() >= MOST_FORWARDED {
            visits.join_next().await;
        }
    }
}

async fn visit(client: &ApiClient, machine: &Way, port: u16, mut visitor: TcpStream) {
    match machine.connect(client, port).await {
        Ok(mut machine) => {
            let _ = copy_bidirectional(&mut visitor, &mut machine).await;
        }
        Err(error) => note!("port {port}: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_forwarded_from_loopback_unless_told_otherwise() {
        let parsed = |text: &str| forward(text).map(|forward| (forward.local.to_string(), forward.remote));
        for (text, local, remote) in [
            ("8080:80", "127.0.0.1:8080", 80),
            ("80", "127.0.0.1:80", 80),
            ("0:80", "127.0.0.1:0", 80),
            ("0.0.0.0:8080:80", "0.0.0.0:8080", 80),
            ("[::1]:8080:80", "[::1]:8080", 80),
        ] {
            assert_eq!(parsed(text).unwrap(), (local.to_owned(), remote), "{text}");
        }
        assert_eq!(parsed("udp/5353:53").unwrap(), ("127.0.0.1:5353".to_owned(), 53));
        assert_eq!(forward("5353:53/udp").unwrap(), forward("udp/5353:53").unwrap());
        assert!(forward("udp/53").unwrap().is_udp && !forward("53").unwrap().is_udp);
        for wrong in ["", "0", "8080:", ":80", "8080:0", "8080:99999", "host:8080:80", "udp/", "udp/53/udp"] {
            assert!(parsed(wrong).unwrap_err().to_string().contains("8080:80"), "{wrong}");
        }
    }
}
