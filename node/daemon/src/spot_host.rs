//! A provider whose own host is a spot instance: AWS's notice empties it, as `sublet provider drain` does.

use std::{sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_adapter::AdapterError;
use sublet_aws_settings::{Sdk, SpotNotices};
use sublet_provider::Provider;
use sublet_runtime::Runner;
use tokio_util::sync::CancellationToken;

/// As often as AWS recommends.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// `[provider.spot_host]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SpotHostConfig {
    /// The instance metadata service (IMDSv2), which is polled every 5 seconds. Without it, AWS's standard address is
    /// used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "URL"))]
    pub metadata_url: Option<String>,
}

impl SpotHostConfig {
    /// The metadata service that is asked for the notice.
    ///
    /// # Errors
    /// The program was built without AWS, or the URL is not valid.
    pub fn notices(&self, sdk: &dyn Sdk) -> Result<Box<dyn SpotNotices>, AdapterError> {
        sdk.spot_notices(self.metadata_url.as_deref()).map_err(|problem| {
            AdapterError::configuration(
                format!("[provider.spot_host] cannot be used: {problem}"),
                "or remove that section",
            )
        })
    }
}

/// Polls for the notice, until `stop`.
pub(crate) async fn watch(instance: Box<dyn SpotNotices>, provider: Arc<Provider>, stop: CancellationToken) {
    let pass = || drain_on_notice(&*instance, &provider);
    Runner::every(ASK_EVERY, &stop).interruptible().run("the spot notices", pass).await;
}

async fn drain_on_notice(instance: &dyn SpotNotices, provider: &Provider) -> anyhow::Result<()> {
    let unanswered = |error| {
        anyhow::anyhow!(
            "{error}; a spot notice would not empty this host; remove [provider.spot_host] if it is no instance of AWS"
        )
    };
    if !provider.is_draining()? && instance.has_notice().await.map_err(unanswered)? {
        tracing::warn!("AWS takes this host back within two minutes: its machines are asked to leave");
        provider.set_draining(true)?;
    }
    Ok(())
}
