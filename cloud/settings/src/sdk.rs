//! Everything for which a node calls AWS.

use std::{collections::BTreeSet, error::Error, iter::successors, sync::Arc};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::{AdapterError, Owner, backend::Backend};

use crate::{Access, AwsConfig, Estimate, KmsAccess, KmsError, Leftover, RemoteKey};

const MISSING: &str = "this program was built without AWS";
const REMEDY: &str = "install a released package, or build `sublet` with its default features";

/// Why a request to CloudWatch or to the instance's metadata service has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SdkError {
    /// The program does not link the SDK.
    #[error("{MISSING}: {REMEDY}")]
    NotLinked,
    /// CloudWatch has responded with an error.
    #[error("{code}: {message}")]
    Refused {
        /// CloudWatch's error code.
        code: String,
        /// CloudWatch's explanation.
        message: String,
    },
    /// CloudWatch has not responded. The message is the root cause, because the SDK's own text is too general.
    #[error("{}", root_cause(.0.as_ref()))]
    Unreachable(Box<dyn Error + Send + Sync>),
    /// The account has no such alarm.
    #[error("there is no alarm {alarm:?} in {region}")]
    NoAlarm {
        /// The alarm's name.
        alarm: String,
        /// The region that was asked.
        region: String,
    },
    /// The alarm is defined by neither a statistic nor a formula.
    #[error("the alarm has no statistic")]
    NoStatistic,
    /// The metadata service has an invalid URL, or does not respond.
    #[error("{0}")]
    Metadata(Box<dyn Error + Send + Sync>),
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    successors(error.source(), |cause| (*cause).source()).last().unwrap_or(error)
}

/// The SDK's services. A method that a program does not implement fails with the advice to build it with AWS.
#[async_trait]
pub trait Sdk: Send + Sync {
    /// The EC2 account of these settings, for the machines of an owner, with or without AMD SEV-SNP. AWS is not asked yet.
    ///
    /// # Errors
    /// [`AdapterError::Configuration`] when the settings cannot be right.
    fn account(
        &self,
        _config: &AwsConfig,
        _owner: Owner,
        _sev_snp: bool,
    ) -> Result<Arc<dyn Account>, AdapterError> {
        Err(AdapterError::configuration(format!("{MISSING}, so [provider.aws] cannot be used"), REMEDY))
    }

    /// The newest value of the metric behind a CloudWatch alarm; `None` while there is none.
    ///
    /// # Errors
    /// No credentials, no answer, or no such alarm.
    async fn alarm_value(&self, _access: &Access, _alarm: &str) -> Result<Option<f64>, SdkError> {
        Err(SdkError::NotLinked)
    }

    /// The metadata service of the instance that this program runs on, at its standard address or at a URL. It is not asked yet.
    ///
    /// # Errors
    /// The URL is not valid.
    fn spot_notices(&self, _url: Option<&str>) -> Result<Box<dyn SpotNotices>, SdkError> {
        Err(SdkError::NotLinked)
    }

    /// Opens a key in KMS by its alias, id or ARN.
    ///
    /// # Errors
    /// What is wrong with the settings, the credentials, the permissions or the key.
    async fn kms_key(&self, key: &str, _access: &KmsAccess) -> Result<Arc<dyn RemoteKey>, KmsError> {
        let problem = format!("{MISSING} KMS, so the key {key} cannot be used");
        Err(KmsError::Configuration { problem, remedy: REMEDY.to_owned() })
    }
}

/// For a program that does not link the SDK.
#[derive(Debug, Clone, Copy)]
pub struct NoSdk;

impl Sdk for NoSdk {}

/// An EC2 account that sells machines.
#[async_trait]
pub trait Account: Backend {
    /// What `[provider.aws.selling]` would offer now in all regions, and what its machines cost.
    ///
    /// # Errors
    /// AWS does not tell its prices, or the account cannot be asked.
    async fn estimates(&self) -> Result<Vec<Estimate>, AdapterError>;

    /// The resources of this node, or of none, that belong to none of `leases` and are not the disk of one of `kept`.
    ///
    /// # Errors
    /// A region cannot be asked.
    async fn leftovers(
        &self,
        leases: &BTreeSet<B256>,
        kept: &BTreeSet<B256>,
    ) -> Result<Vec<Leftover>, AdapterError>;

    /// Removes a resource that [`Account::leftovers`] has found.
    ///
    /// # Errors
    /// AWS refuses.
    async fn remove(&self, thing: &Leftover) -> Result<(), AdapterError>;
}

/// The interruption notices of the spot instance that this program runs on.
#[async_trait]
pub trait SpotNotices: Send + Sync {
    /// Whether AWS is about to end, stop or hibernate the instance.
    ///
    /// # Errors
    /// The metadata service does not answer, as on every host that is not an instance.
    async fn has_notice(&self) -> Result<bool, SdkError>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_without_the_sdk_says_how_to_get_one() {
        let config = AwsConfig::new("eu-north-1".into(), [].into(), Vec::new(), "aws".into(), 1);
        let owner = Owner { node: B256::ZERO, market: B256::ZERO };
        for said in [
            NoSdk.account(&config, owner, false).err().unwrap().to_string(),
            NoSdk.alarm_value(&Access::default(), "load").await.unwrap_err().to_string(),
            NoSdk.spot_notices(None).err().unwrap().to_string(),
            NoSdk.kms_key("alias/wallet", &KmsAccess::default()).await.unwrap_err().to_string(),
        ] {
            assert!(said.contains("built without AWS") && said.contains("default features"), "{said}");
        }
    }
}
