//! CloudWatch, for groups of deployments that scale by an alarm's numbers.

use std::sync::Arc;

use sublet_engine::services::deployments::Alarms;

use crate::config::Config;

/// Who is asked; nobody in a program that was built without AWS.
#[cfg(not(feature = "aws"))]
pub(crate) fn alarms(_: &Config) -> Option<Arc<dyn Alarms>> {
    None
}

/// Who is asked.
#[cfg(feature = "aws")]
pub(crate) fn alarms(config: &Config) -> Option<Arc<dyn Alarms>> {
    Some(Arc::new(CloudWatch(config.cloudwatch.clone().unwrap_or_default())))
}

#[cfg(feature = "aws")]
struct CloudWatch(crate::config::CloudWatchConfig);

#[cfg(feature = "aws")]
#[async_trait::async_trait]
impl Alarms for CloudWatch {
    async fn value(&self, region: &str, alarm: &str) -> Result<Option<f64>, String> {
        sublet_cloud_aws::alarm_value(&self.0.access(region), alarm).await
    }
}
