//! The page: our metrics and libp2p's, in the Prometheus text format.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use prometheus::TextEncoder;
use sublet_engine::{Core, provider::Provider};
use tokio::sync::Mutex;

use super::{Metrics, disk::Places, money, openmetrics::to_prometheus_text};

/// A page is given out again for this long: anybody may ask, and asking must stay cheap.
const FRESH: Duration = Duration::from_secs(1);

/// Makes pages, one at a time.
pub struct Page {
    metrics: Arc<Metrics>,
    core: Arc<Core>,
    provider: Option<Arc<Provider>>,
    places: Places,
    last: Mutex<Option<(Instant, Text)>>,
}

/// A page in its two forms.
#[derive(Clone)]
pub struct Text {
    /// For everybody: no word of what the node owns.
    pub open: Arc<str>,
    /// With the amounts.
    pub full: Arc<str>,
}

impl Page {
    /// Nothing is read before the first page.
    pub fn new(
        metrics: Arc<Metrics>,
        core: Arc<Core>,
        provider: Option<Arc<Provider>>,
        places: Places,
    ) -> Self {
        Self { metrics, core, provider, places, last: Mutex::default() }
    }

    /// The page, at most a second old.
    ///
    /// # Errors
    /// A metric cannot be written, which is a bug.
    pub async fn text(&self) -> Result<Text, prometheus::Error> {
        let mut last = self.last.lock().await;
        if let Some((at, text)) = &*last
            && at.elapsed() < FRESH
        {
            return Ok(text.clone());
        }
        let metrics = &self.metrics;
        metrics.state.refresh(&self.core, self.provider.as_deref(), &self.places).await;
        let (money, others): (Vec<_>, Vec<_>) = metrics
            .registry
            .gather()
            .into_iter()
            .partition(|family| family.name().starts_with(money::PREFIX));
        let mut open = TextEncoder::new().encode_to_string(&others)?;
        open.push_str(&to_prometheus_text(&self.core.p2p.openmetrics()));
        let full = TextEncoder::new().encode_to_string(&money)? + &open;
        let text = Text { open: open.into(), full: full.into() };
        *last = Some((Instant::now(), text.clone()));
        Ok(text)
    }
}
