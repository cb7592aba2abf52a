//! The page: our metrics and libp2p's, in the Prometheus text format.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use prometheus::TextEncoder;
use tokio::sync::Mutex;

use super::{Metrics, money, openmetrics::to_prometheus_text};
use crate::state::ApiState;

/// A page is given out again for this long: anybody may ask, and asking must stay cheap.
const FRESH: Duration = Duration::from_secs(1);

/// Makes pages, one at a time.
pub(super) struct Page {
    metrics: Arc<Metrics>,
    last: Mutex<Option<(Instant, Text)>>,
}

/// A page in its two forms.
#[derive(Clone)]
pub(super) struct Text {
    /// For everybody: no word of what the node owns.
    pub(super) open: Arc<str>,
    /// With the amounts.
    pub(super) full: Arc<str>,
}

impl Page {
    /// Nothing is read before the first page.
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { metrics, last: Mutex::default() }
    }

    /// The page, at most a second old.
    ///
    /// # Errors
    /// A metric cannot be written, which is a bug.
    pub(super) async fn text(&self, state: &ApiState) -> Result<Text, prometheus::Error> {
        let mut last = self.last.lock().await;
        if let Some((at, text)) = &*last
            && at.elapsed() < FRESH
        {
            return Ok(text.clone());
        }
        let metrics = &self.metrics;
        metrics.state.refresh(state).await?;
        let (money, others): (Vec<_>, Vec<_>) = metrics
            .registry
            .gather()
            .into_iter()
            .partition(|family| family.name().starts_with(money::PREFIX));
        let mut open = TextEncoder::new().encode_to_string(&others)?;
        open.push_str(&to_prometheus_text(&state.core.p2p.openmetrics()));
        let full = TextEncoder::new().encode_to_string(&money)? + &open;
        let text = Text { open: open.into(), full: full.into() };
        *last = Some((Instant::now(), text.clone()));
        Ok(text)
    }
}
