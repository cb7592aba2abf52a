//! The parts of the AWS SDK that this build links.

use std::sync::Arc;

use sublet_aws_settings::Sdk;
#[cfg(feature = "aws")]
use {
    sublet_adapter::{AdapterError, Owner},
    sublet_adapter_aws::Aws,
    sublet_aws_settings::{Access, Account, AwsConfig, SdkError, SpotNotices},
    sublet_cloud_aws::OwnInstance,
};
#[cfg(feature = "kms")]
use {
    sublet_aws_settings::{KmsAccess, KmsError, RemoteKey},
    sublet_signer_kms::KmsKey,
};

pub(crate) struct LinkedSdk;

#[async_trait::async_trait]
impl Sdk for LinkedSdk {
    #[cfg(feature = "aws")]
    fn account(
        &self,
        config: &AwsConfig,
        owner: Owner,
        sev_snp: bool,
    ) -> Result<Arc<dyn Account>, AdapterError> {
        Ok(Arc::new(Aws::new(config.clone(), owner)?.with_sev_snp(sev_snp)))
    }

    #[cfg(feature = "aws")]
    async fn alarm_value(&self, access: &Access, alarm: &str) -> Result<Option<f64>, SdkError> {
        sublet_cloud_aws::alarm_value(access, alarm).await
    }

    #[cfg(feature = "aws")]
    fn spot_notices(&self, url: Option<&str>) -> Result<Box<dyn SpotNotices>, SdkError> {
        Ok(Box::new(OwnInstance::new(url)?))
    }

    #[cfg(feature = "kms")]
    async fn kms_key(&self, key: &str, access: &KmsAccess) -> Result<Arc<dyn RemoteKey>, KmsError> {
        Ok(Arc::new(KmsKey::open(key, access).await?))
    }
}
