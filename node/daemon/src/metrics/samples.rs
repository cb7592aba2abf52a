//! Metrics whose values are kept elsewhere, and are copied when a page is made.

use std::collections::HashMap;

use parking_lot::Mutex;
use prometheus::{GaugeVec, IntCounter, IntCounterVec, Opts, Registry, Result};
use sublet_core::counters::Register;

/// The label values of one series, and its value.
type Series<'a, T, const LABELS: usize> = ([&'a str; LABELS], T);

/// Registers each metric when it is first set, so that its name, help text and value stand in one place. A metric keeps its value
/// until it is set again. Setting fails if another kind of metric has the name, which is a bug.
pub(super) struct Samples {
    registry: Registry,
    gauges: Mutex<HashMap<String, GaugeVec>>,
    counters: Mutex<HashMap<String, IntCounterVec>>,
}

impl Samples {
    pub(super) fn new(registry: &Registry) -> Self {
        Self { registry: registry.clone(), gauges: Mutex::default(), counters: Mutex::default() }
    }

    pub(super) fn gauge(&self, name: &str, help: &str, value: f64) -> Result<()> {
        self.gauges(name, help, [], &[([], value)])
    }

    pub(super) fn gauges<const N: usize>(
        &self,
        name: &str,
        help: &str,
        labels: [&str; N],
        series: &[Series<'_, f64, N>],
    ) -> Result<()> {
        let mut all = self.gauges.lock();
        if !all.contains_key(name) {
            let family = GaugeVec::new(Opts::new(name, help), &labels)?;
            all.insert(name.to_owned(), Register(&self.registry).register(family)?);
        }
        for (labels, value) in series {
            all[name].get_metric_with_label_values(labels)?.set(*value);
        }
        Ok(())
    }

    pub(super) fn counter(&self, name: &str, help: &str, value: u64) -> Result<()> {
        self.counters(name, help, [], &[([], value)])
    }

    pub(super) fn counters<const N: usize>(
        &self,
        name: &str,
        help: &str,
        labels: [&str; N],
        series: &[Series<'_, u64, N>],
    ) -> Result<()> {
        let mut all = self.counters.lock();
        if !all.contains_key(name) {
            all.insert(name.to_owned(), Register(&self.registry).counters(name, help, &labels)?);
        }
        for (labels, value) in series {
            raise_to(&all[name].get_metric_with_label_values(labels)?, *value);
        }
        Ok(())
    }
}

/// Brings a counter to the value of one that is kept elsewhere. One page is made at a time, so nobody else does the
/// same at once.
fn raise_to(counter: &IntCounter, value: u64) {
    counter.inc_by(value.saturating_sub(counter.get()));
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The lines of the page that `show` makes.
    pub(in crate::metrics) fn lines_of(show: impl FnOnce(&Samples) -> Result<()>) -> Vec<String> {
        let registry = Registry::new();
        show(&Samples::new(&registry)).unwrap();
        let page = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        page.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn a_metric_is_registered_once_and_shows_its_last_value() {
        let lines = lines_of(|samples| {
            samples.gauge("a", "A", 3.0)?;
            samples.gauge("a", "A", 2.0)?;
            assert!(samples.counter("a", "A", 1).is_err());
            samples.counters("b", "B", ["kind"], &[(["x"], 1), (["y"], 0)])
        });
        assert_eq!(lines, ["a 2", "b{kind=\"x\"} 1", "b{kind=\"y\"} 0"]);
    }

    #[test]
    fn a_counter_that_is_kept_elsewhere_follows_and_never_falls() {
        let counter = IntCounter::new("n", "N").unwrap();
        raise_to(&counter, 3);
        raise_to(&counter, 3);
        raise_to(&counter, 2);
        assert_eq!(counter.get(), 3);
    }
}
