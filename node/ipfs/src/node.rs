//! The user's own IPFS node, through kubo's RPC API.

use std::{fs, io::Cursor, path::PathBuf, time::Duration};

use cid::Cid;
use futures::TryStreamExt as _;
use http_body_util::StreamBody;
use hyper::body::Frame;
use reqwest::{Body, Client, Url, header::CONTENT_TYPE};
use sublet_base::os;
use sublet_market::text::clean;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};
use tokio_util::io::ReaderStream;

use crate::{
    IpfsError,
    error::{at, cause},
};

const CONNECT_WITHIN: Duration = Duration::from_secs(20);
/// An import ends within this time, and a second more for each MiB.
const IMPORT_WITHIN_SECONDS: u64 = 120;

/// An IPFS node that takes this user's content.
#[derive(Debug)]
pub struct LocalNode {
    url: String,
    client: Client,
}

impl LocalNode {
    /// The node whose API is at `api`, a URL or a multiaddress, or else the one that runs in the user's repository.
    ///
    /// # Errors
    /// None runs, or its address is wrong.
    pub fn find(api: Option<&str>) -> Result<Self, IpfsError> {
        let api = api.map(str::to_owned).or_else(|| user_file("api")).ok_or(IpfsError::NoNode)?;
        let url = match api.split('/').collect::<Vec<_>>()[..] {
            ["", "ip6", host, "tcp", port] => format!("http://[{host}]:{port}"),
            ["", "ip4" | "dns" | "dns4" | "dns6", host, "tcp", port] => format!("http://{host}:{port}"),
            _ => api.trim_end_matches('/').to_owned(),
        };
        Ok(Self { client: client_for(&url)?, url })
    }

    /// Imports a CAR file, and pins its `root`.
    ///
    /// # Errors
    /// The node does not answer, or does not say that it has pinned the root.
    pub async fn import(&self, car: fs::File, root: Cid) -> Result<(), IpfsError> {
        let mut car = tokio::fs::File::from_std(car);
        let bytes = car.metadata().await.map_err(at("the CAR file"))?.len();
        car.rewind().await.map_err(at("the CAR file"))?;
        // Content cannot contain its own CID.
        let boundary = format!("x{root}");
        let head = format!("--{boundary}\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n");
        let parts = Cursor::new(head).chain(car).chain(Cursor::new(format!("\r\n--{boundary}--\r\n")));
        let request = self
            .client
            .post(format!("{}/api/v0/dag/import?pin-roots=true", self.url))
            .header(CONTENT_TYPE, format!("multipart/form-data; boundary={boundary}"))
            .timeout(Duration::from_secs(IMPORT_WITHIN_SECONDS + (bytes >> 20)))
            .body(Body::wrap(StreamBody::new(ReaderStream::new(parts).map_ok(Frame::data))));
        let answer = async { request.send().await?.text().await };
        let answer = answer.await.map_err(|error| IpfsError::Import(cause(&error.without_url())))?;
        let said: serde_json::Value =
            serde_json::from_str(answer.lines().next().unwrap_or_default()).unwrap_or_default();
        if said["Root"]["Cid"]["/"] == root.to_string() && said["Root"]["PinErrorMsg"] == "" {
            return Ok(());
        }
        let why = said["Message"].as_str().or(said["Root"]["PinErrorMsg"].as_str()).unwrap_or(&answer);
        Err(IpfsError::Import(clean(why).chars().take(200).collect()))
    }
}

/// The first line of a file that kubo keeps in its repository while it runs.
pub(crate) fn user_file(name: &str) -> Option<String> {
    let repository =
        std::env::var_os("IPFS_PATH").map(PathBuf::from).or_else(|| Some(os::user_home()?.join(".ipfs")))?;
    Some(fs::read_to_string(repository.join(name)).ok()?.lines().next()?.trim().to_owned())
}

/// A proxy from the environment cannot know what listens on this host.
pub(crate) fn client_for(url: &str) -> Result<Client, IpfsError> {
    let wrong = || IpfsError::Url(url.to_owned());
    let parsed =
        Url::parse(url).ok().filter(|it| ["http", "https"].contains(&it.scheme())).ok_or_else(wrong)?;
    let is_here =
        parsed.host_str().is_some_and(|it| it == "localhost" || it == "[::1]" || it.starts_with("127."));
    let client = Client::builder().connect_timeout(CONNECT_WITHIN);
    if is_here { client.no_proxy() } else { client }.build().map_err(|_| wrong())
}
