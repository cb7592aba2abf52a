//! Numbers for groups that scale by what somebody else measures.

use async_trait::async_trait;
use sublet_core::EngineError;

use super::Deployments;
use crate::deployments::error::DeploymentError;

/// Who knows the numbers behind the alarms of a cloud.
#[async_trait]
pub trait Alarms: Send + Sync {
    /// The newest value of what an alarm in a region looks at; `None` while there is none.
    ///
    /// # Errors
    /// In words: why it cannot be had.
    async fn value(&self, region: &str, alarm: &str) -> Result<Option<f64>, String>;
}

impl Deployments {
    /// Asks for the number behind an alarm.
    pub(super) async fn ask_alarm(&self, region: &str, alarm: &str) -> Result<Option<f64>, EngineError> {
        let no = |why: String| {
            EngineError::from(DeploymentError::Alarm {
                region: region.to_owned(),
                alarm: alarm.to_owned(),
                why,
            })
        };
        let alarms = self.alarms.as_ref().ok_or_else(|| no("this node cannot read CloudWatch".to_owned()))?;
        alarms.value(region, alarm).await.map_err(no)
    }
}
