//! A repository in an S3-compatible bucket.

use std::{collections::BTreeMap, error::Error, iter::successors, net::IpAddr, ops::Range, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use reqwest::{
    Client, RequestBuilder, Response, StatusCode, Url,
    header::{CONTENT_LENGTH, RANGE},
    redirect::Policy,
};
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle, actions::ListObjectsV2};
use sublet_market::text::clean;

use crate::{BackupError, Kind, Object, Objects};

/// How long a request may take, and how long its signature is valid. Five packs of 16 MiB may share an uplink of 1 Mbit/s.
const REQUEST_LIMIT: Duration = Duration::from_secs(900);
const CONNECT_LIMIT: Duration = Duration::from_secs(15);
/// S3 answers a small share of all requests with 500 or 503, and asks clients to repeat them.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(3)];

/// A prefix in a bucket, and the key to it.
#[derive(Clone)]
pub struct S3Location {
    /// `https://HOST/BUCKET/PREFIX`
    pub url: String,
    /// The region that requests are signed for.
    pub region: String,
    /// The access key's id.
    pub access_key: String,
    /// Its secret.
    pub secret_key: String,
}

pub(crate) struct S3 {
    http: Client,
    bucket: Bucket,
    prefix: String,
    credentials: Credentials,
}

impl S3 {
    pub(crate) fn new(location: &S3Location) -> Result<Self, BackupError> {
        let (bucket, prefix) = parse(location).ok_or(BackupError::BadLocation)?;
        let host = bucket.base_url().host_str().unwrap_or_default().trim_matches(['[', ']']);
        let mut http = Client::builder().redirect(Policy::none()).connect_timeout(CONNECT_LIMIT);
        if host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
            http = http.no_proxy();
        }
        let http = http.timeout(REQUEST_LIMIT).build().map_err(unreachable)?;
        Ok(Self {
            http,
            bucket,
            prefix,
            credentials: Credentials::new(&location.access_key, &location.secret_key),
        })
    }

    fn key(&self, object: Object) -> String {
        format!("{}/{}", self.prefix, object.path())
    }
}

fn parse(location: &S3Location) -> Option<(Bucket, String)> {
    let url = Url::parse(&location.url).ok()?;
    let (bucket, prefix) = url.path().strip_prefix('/')?.split_once('/')?;
    let is_plain = url.username().is_empty()
        && url.password().or(url.query()).or(url.fragment()).is_none()
        && !url.path().contains('%')
        && !url.path().contains("//");
    let endpoint = url.join("/").ok().filter(|_| is_plain)?;
    let bucket = Bucket::new(endpoint, UrlStyle::Path, bucket.to_owned(), location.region.clone()).ok()?;
    Some((bucket, prefix.to_owned()))
}

/// The URL is left out, because it carries a signature.
fn unreachable(error: reqwest::Error) -> BackupError {
    let error = error.without_url();
    let cause = successors(Some(&error as &dyn Error), |error| (*error).source()).last();
    BackupError::Bucket { why: cause.map(ToString::to_string).unwrap_or_default() }
}

/// `None` if the bucket has no such object.
async fn send(request: RequestBuilder) -> Result<Option<Response>, BackupError> {
    for pause in RETRY_PAUSES {
        let Some(attempt) = request.try_clone() else { break };
        match attempt.send().await {
            Ok(response) if !response.status().is_server_error() => return judge(response).await,
            Err(error) if error.is_timeout() => return Err(unreachable(error)),
            _ => tokio::time::sleep(pause).await,
        }
    }
    judge(request.send().await.map_err(unreachable)?).await
}

async fn judge(mut response: Response) -> Result<Option<Response>, BackupError> {
    let status = response.status();
    if status.is_success() || status == StatusCode::RANGE_NOT_SATISFIABLE {
        return Ok(Some(response));
    }
    let body = response.chunk().await.map_err(unreachable)?.unwrap_or_default();
    let body = String::from_utf8_lossy(&body);
    let code = body.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
    match status {
        StatusCode::NOT_FOUND if code != "NoSuchBucket" => Ok(None),
        _ if status == StatusCode::INSUFFICIENT_STORAGE || code.contains("Quota") => Err(BackupError::Full),
        _ => Err(BackupError::Bucket { why: clean(format!("{status} {code}").trim_end()) }),
    }
}

fn no_s3() -> BackupError {
    BackupError::Bucket { why: "the server does not answer as S3 does".to_owned() }
}

#[async_trait]
impl Objects for S3 {
    async fn get(&self, object: Object, range: Option<Range<u64>>) -> Result<Option<Vec<u8>>, BackupError> {
        let url = self.bucket.get_object(Some(&self.credentials), &self.key(object)).sign(REQUEST_LIMIT);
        let request = match range {
            None => self.http.get(url),
            Some(Range { start, end: u64::MAX }) => {
                self.http.get(url).header(RANGE, format!("bytes={start}-"))
            }
            Some(Range { start, end }) => {
                self.http.get(url).header(RANGE, format!("bytes={start}-{}", end.saturating_sub(1)))
            }
        };
        Ok(match send(request).await? {
            None => None,
            Some(response) if response.status() == StatusCode::RANGE_NOT_SATISFIABLE => Some(Vec::new()),
            Some(response) => Some(response.bytes().await.map_err(unreachable)?.into()),
        })
    }

    async fn size(&self, object: Object) -> Result<Option<u64>, BackupError> {
        let url = self.bucket.head_object(Some(&self.credentials), &self.key(object)).sign(REQUEST_LIMIT);
        let size = |response: Response| response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok();
        send(self.http.head(url)).await?.map(|response| size(response).ok_or_else(no_s3)).transpose()
    }

    async fn put(&self, object: Object, content: Vec<u8>, _reserve: u64) -> Result<(), BackupError> {
        let url = self.bucket.put_object(Some(&self.credentials), &self.key(object)).sign(REQUEST_LIMIT);
        let response = send(self.http.put(url).body(content)).await?;
        response.filter(|response| response.status().is_success()).map(drop).ok_or_else(no_s3)
    }

    async fn delete(&self, object: Object) -> Result<(), BackupError> {
        let url = self.bucket.delete_object(Some(&self.credentials), &self.key(object)).sign(REQUEST_LIMIT);
        send(self.http.delete(url)).await.map(drop)
    }

    async fn list(&self, kind: Kind) -> Result<BTreeMap<B256, u64>, BackupError> {
        let (mut all, mut action) = (BTreeMap::new(), self.bucket.list_objects_v2(Some(&self.credentials)));
        action.with_prefix(format!("{}/{}/", self.prefix, kind.folder()));
        let mut url = action.sign(REQUEST_LIMIT);
        loop {
            let page =
                send(self.http.get(url)).await?.ok_or_else(no_s3)?.text().await.map_err(unreachable)?;
            let page = ListObjectsV2::parse_response(&page).map_err(|_| no_s3())?;
            for file in page.contents {
                let id = file.key.rsplit('/').next().and_then(|name| name.parse().ok());
                // Another repository may lie below this prefix.
                if let Some(id) = id.filter(|id| file.key == self.key(Object::Hashed(kind, *id))) {
                    all.insert(id, file.size.ok_or_else(no_s3)?);
                }
            }
            let Some(token) = page.next_continuation_token else { return Ok(all) };
            let mut next = action.clone();
            next.with_continuation_token(token);
            url = next.sign(REQUEST_LIMIT);
        }
    }
}
