//! `[provider.storage]`: where the data of storage leases is kept.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_backup::S3Location;
use sublet_base::home::{Home, HomeError, files::read_secret};
use sublet_volumes::storage::StorageSettings;

/// Every provider may sell storage. With this section, it needs no backend for machines.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct StorageConfig {
    /// Holds a record of each lease, and its data unless there is a bucket.
    #[schemars(extend("format" = "path"))]
    pub dir: PathBuf,
    /// An S3-compatible bucket that holds the data instead of `dir`.
    pub bucket: Option<BucketConfig>,
}

/// An S3-compatible bucket.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BucketConfig {
    /// The bucket, as `https://HOST/BUCKET[/PREFIX]`. It cannot change while leases run.
    #[schemars(extend("format" = "URL"))]
    pub url: String,
    /// The region that requests are signed for.
    pub region: String,
    /// The id of a key that may list the bucket, and get, put and delete objects. Instance roles are not used.
    pub access_key: String,
    /// A file with the key's secret, which only its owner can read.
    #[schemars(extend("format" = "path"))]
    pub secret_key_file: PathBuf,
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self { dir: "storage".into(), bucket: None }
    }
}

impl StorageConfig {
    pub(crate) fn settings(self, home: &Home) -> Result<StorageSettings, HomeError> {
        let bucket = self.bucket.map(|BucketConfig { url, region, access_key, secret_key_file }| {
            let secret_key = read_secret(&home.path().join(secret_key_file))?.trim().to_owned();
            Ok(S3Location { url: url.trim_start_matches("s3:").to_owned(), region, access_key, secret_key })
        });
        Ok(StorageSettings { dir: home.path().join(self.dir), bucket: bucket.transpose()? })
    }
}
