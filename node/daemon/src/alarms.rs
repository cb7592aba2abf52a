//! CloudWatch, for groups of deployments that scale by an alarm's numbers.

use sublet_aws_settings::Sdk;
use sublet_engine::services::deployments::Alarms;

use crate::config::CloudWatchConfig;

pub(crate) struct CloudWatch {
    pub(crate) config: CloudWatchConfig,
    pub(crate) sdk: &'static dyn Sdk,
}

#[async_trait::async_trait]
impl Alarms for CloudWatch {
    async fn value(&self, region: &str, alarm: &str) -> Result<Option<f64>, String> {
        self.sdk.alarm_value(&self.config.access(region), alarm).await.map_err(|error| error.to_string())
    }
}
