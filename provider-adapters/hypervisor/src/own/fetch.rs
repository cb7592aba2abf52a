//! Loading a file over HTTP, however often the connection is lost.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use reqwest::{
    Client, ClientBuilder, Response, StatusCode,
    header::{CONTENT_RANGE, RANGE},
};
use tokio::fs::{File, OpenOptions};
use tokio::io::AsyncWriteExt as _;
use tokio::time::sleep;

use super::guard::{Guard, Refused};

/// A server that says nothing for so long is asked again.
const SILENCE: Duration = Duration::from_secs(20);
/// The first pause before asking again; each next one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// So often in a row nothing came: it will not be better soon.
const MOST_ATTEMPTS: u32 = 5;

/// Why there is no file.
#[derive(Debug)]
pub(super) enum Fault {
    /// The image is not to be had, or of no use.
    Image(String),
    /// This host cannot keep it.
    Host(io::Error),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Host(error)
    }
}

/// How one connection ended that did not bring the rest.
enum Cut {
    /// Worth another try.
    Lost(String),
    Over(Fault),
}

impl From<io::Error> for Cut {
    fn from(error: io::Error) -> Self {
        Self::Over(error.into())
    }
}

pub(super) fn client(guard: &Arc<Guard>) -> ClientBuilder {
    Client::builder()
        // A proxy would look names up itself, where nothing is refused.
        .no_proxy()
        .connect_timeout(SILENCE)
        .read_timeout(SILENCE)
        .dns_resolver(guard.clone())
        .redirect(guard.clone().redirects())
}

/// Loads a file of at most `most` bytes. What is there of it already is not asked for again.
pub(super) async fn fetch(guard: &Arc<Guard>, address: &str, to: &Path, most: u64) -> Result<(), Fault> {
    let file = OpenOptions::new().create(true).append(true).open(to).await?;
    fetch_into(guard, address, file, most).await.map(drop)
}

/// The same into a file that is open for appending.
pub(super) async fn fetch_into(
    guard: &Arc<Guard>,
    address: &str,
    mut file: File,
    most: u64,
) -> Result<File, Fault> {
    let client = client(guard).build().map_err(|error| Fault::Host(io::Error::other(error)))?;
    let (mut pause, mut attempts) = (FIRST_PAUSE, 0);
    loop {
        let before = length(&mut file).await?;
        match go_on(&client, address, &mut file, before, most).await {
            Ok(()) => return Ok(file),
            Err(Cut::Over(fault)) => return Err(fault),
            Err(Cut::Lost(why)) => {
                if length(&mut file).await? > before {
                    (pause, attempts) = (FIRST_PAUSE, 0);
                }
                attempts += 1;
                if attempts == MOST_ATTEMPTS {
                    return Err(Fault::Image(why));
                }
                tracing::debug!(%why, "loading a buyer's image goes on in a moment");
                sleep(pause).await;
                pause *= 2;
            }
        }
    }
}

async fn length(file: &mut File) -> io::Result<u64> {
    file.flush().await?;
    Ok(file.metadata().await?.len())
}

async fn go_on(client: &Client, address: &str, file: &mut File, have: u64, most: u64) -> Result<(), Cut> {
    let mut request = client.get(address);
    if have > 0 {
        request = request.header(RANGE, format!("bytes={have}-"));
    }
    let mut answer = request.send().await.map_err(cut)?;
    let mut have = match answer.status() {
        StatusCode::PARTIAL_CONTENT if starts_at(&answer, have) => have,
        // There is no more of it: the checksum will tell whether that is all.
        StatusCode::RANGE_NOT_SATISFIABLE if have > 0 => return Ok(()),
        StatusCode::OK => {
            file.set_len(0).await?;
            0
        }
        status if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            return Err(Cut::Lost(format!("its address answers {status}")));
        }
        status => return Err(Cut::Over(Fault::Image(format!("its address answers {status}")))),
    };
    let too_large =
        || Cut::Over(Fault::Image(format!("it has more than the {} GiB that are taken here", most >> 30)));
    if answer.content_length().is_some_and(|rest| rest > most.saturating_sub(have)) {
        return Err(too_large());
    }
    while let Some(part) = answer.chunk().await.map_err(cut)? {
        have = have.saturating_add(part.len() as u64);
        if have > most {
            return Err(too_large());
        }
        file.write_all(&part).await?;
    }
    Ok(file.flush().await?)
}

/// Whether an answer with a part of the file begins where ours ends.
fn starts_at(answer: &Response, have: u64) -> bool {
    let range = answer.headers().get(CONTENT_RANGE).and_then(|range| range.to_str().ok());
    range.is_some_and(|range| range.starts_with(&format!("bytes {have}-")))
}

/// What the guard has refused will be refused again.
fn cut(error: reqwest::Error) -> Cut {
    match explained(error) {
        (why, true) => Cut::Over(Fault::Image(why)),
        (why, false) => Cut::Lost(why),
    }
}

/// The cause for people, and whether it is the guard's refusal. The address may have a password in it and is not repeated.
pub(super) fn explained(error: reqwest::Error) -> (String, bool) {
    let error = error.without_url();
    let mut causes = Vec::new();
    let mut next: Option<&dyn Error> = Some(&error);
    while let Some(cause) = next {
        causes.push(cause);
        next = cause.source();
    }
    if let Some(refused) = causes.iter().find_map(|cause| cause.downcast_ref::<Refused>()) {
        return (refused.to_string(), true);
    }
    let why: Vec<String> = causes.iter().map(ToString::to_string).collect();
    (format!("it cannot be loaded: {}", why.join(": ")), false)
}

#[cfg(test)]
mod tests {
    use sublet_market::Resources;
    use tokio::{io::AsyncReadExt as _, net::TcpListener};

    use super::*;
    use crate::HypervisorConfig;

    /// Why nothing of at most four bytes is loaded from a server that may be asked, and answers so.
    async fn refused(answer: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}/disk", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_ne!(stream.read(&mut [0; 1_024]).await.unwrap(), 0);
            stream.write_all(answer.as_bytes()).await.unwrap();
        });
        let mut config = HypervisorConfig::new("/x".into(), "/y".into(), Resources::default());
        config.allowed_networks = vec!["127.0.0.1".parse().unwrap()];
        let dir = tempfile::tempdir().unwrap();
        match fetch(&Arc::new(Guard::of(&config)), &address, &dir.path().join("disk"), 4).await {
            Err(Fault::Image(why)) => why,
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn a_server_neither_sends_the_node_inside_nor_fills_its_disk() {
        for (answer, reason) in [
            ("HTTP/1.1 302 Found\r\nlocation: http://127.0.0.2/admin\r\n\r\n", "public IPv4 addresses only"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n", "that are taken here"),
            ("HTTP/1.1 200 OK\r\n\r\nwithout a length", "that are taken here"),
        ] {
            let why = refused(answer).await;
            assert!(why.contains(reason), "{answer}: {why}");
        }
    }
}
