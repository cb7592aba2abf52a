//! What a gateway adds to a call of a warm function, against nginx beside the same machine.

use std::time::{Duration, Instant};

use sublet::devnet::{Devnet, NodeProcess};
use sublet_base::port::free_port;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
    time::{sleep, timeout},
};

use super::{CONFIGURE, LIMIT, fetch, nginx, proxy, seller};
use crate::command::{succeed_within, until};

/// How many calls are timed on each side, and the pause before each. The second pause outlasts the gateway's idle connections.
const SERIES: [(usize, Duration); 2] = [(501, Duration::ZERO), (7, Duration::from_millis(1_200))];

/// For each of [`SERIES`], the median milliseconds of a call through the gateway and through nginx. Its provider then sells no more.
pub(crate) async fn warm_calls(net: &mut Devnet, buyer: &NodeProcess) -> anyhow::Result<Vec<[f64; 2]>> {
    let (nginx, port, socket) = (nginx()?, free_port()?, net.dir().join("nginx.sock"));
    let seller = seller(net, port).await?;
    let (via, share) = (seller.client()?.status().await?.node.to_string(), nginx.display().to_string());
    let script = format!("cd nginx && {CONFIGURE} && exec chroot . /bin/nginx -g 'daemon off;'");
    let deploy = "function deploy -y --name warm --machine-image tiny --port 80 --max 1".split(' ');
    let deploy: Vec<&str> =
        deploy.chain(["--via", &via, "--share", &share, "--", "sh", "-c", &script]).collect();
    let url = succeed_within(LIMIT, buyer, &deploy).await?;
    let (host, mut ours) =
        (url.trim().trim_start_matches("http://"), TcpStream::connect(("127.0.0.1", port)).await?);
    millis(&mut ours, host, Duration::ZERO).await?;
    let _proxy = proxy(&seller, &nginx, &socket)?;
    let mut theirs =
        until("nginx does not listen", LIMIT, async || Ok(UnixStream::connect(&socket).await.ok())).await?;

    let mut medians = Vec::new();
    for (count, pause) in SERIES {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..count {
            times[0].push(millis(&mut ours, host, pause).await?);
            times[1].push(millis(&mut theirs, host, pause).await?);
        }
        medians.push(times.map(|mut all| *all.select_nth_unstable_by(count / 2, f64::total_cmp).1));
    }
    succeed_within(LIMIT, buyer, &["function", "rm", "-y", "warm"]).await?;
    succeed_within(LIMIT, &seller, &["provider", "drain"]).await?;
    Ok(medians)
}

async fn millis(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    host: &str,
    pause: Duration,
) -> anyhow::Result<f64> {
    sleep(pause).await;
    let began = Instant::now();
    timeout(LIMIT, fetch(stream, host)).await??;
    Ok(began.elapsed().as_secs_f64() * 1_000.0)
}
