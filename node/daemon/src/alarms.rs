//! CloudWatch, for groups of deployments that scale by an alarm's numbers.

use sublet_aws_settings::Sdk;
use sublet_workloads::deployments::Alarms;

use crate::config::CloudWatchConfig;

pub(crate) struct CloudWatch {
    pub(crate) config: CloudWatchConfig,
    pub(crate) sdk: &'static dyn Sdk,
}

#[async_trait::async_trait]
impl Alarms for CloudWatch {
    async fn value(
        &self,
        region: &str,
        alarm: &str,
    ) -> Result<Option<f64>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(self.sdk.alarm_value(&self.config.access(region), alarm).await?)
    }
}
