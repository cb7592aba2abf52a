//! Scaling: what machines of a group did in the last periods, and how many there are to be.
//!
//! What was measured is in memory: after a restart of the node the periods begin anew. How many machines a group is to have
//! is on disk before any is bought or ends.

use std::{collections::HashMap, error::Error, sync::Arc, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use parking_lot::Mutex;
use sublet_buyer::Buyer;
use sublet_core::EngineError;
use sublet_fleet::State;
use sublet_infra::scaling::{Metric, Now};
use sublet_store::Wanted;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    decide::{Seen, wanted},
    error::{DeploymentError, MetricError},
    gauge::{Reading, gauge},
    observed::Observed,
};

/// Before a machine that tells nothing of its load is asked again.
const PAUSE: Duration = Duration::from_secs(10);
/// How long a server of metrics may take.
const QUERY_LIMIT: Duration = Duration::from_secs(5);
/// Its answer has one number.
const MAX_ANSWER_BYTES: u64 = 64 * 1024;
/// Averages that are kept: more than any rule looks at.
const MAX_AVERAGES: usize = 64;

/// Reads the metrics behind the alarms of a cloud.
#[async_trait]
pub trait Alarms: Send + Sync {
    /// The newest value of an alarm's metric in a region; `None` while there is none.
    async fn value(&self, region: &str, alarm: &str) -> Result<Option<f64>, Box<dyn Error + Send + Sync>>;
}

/// What a machine has said of its load.
#[derive(Default)]
struct Load {
    /// At the end of the last period.
    before: Option<Reading>,
    now: Option<Reading>,
}

impl Load {
    /// The average since the last call; nothing if too little was said.
    fn average(&mut self, metric: &Metric, seconds: f64) -> Option<f64> {
        let now = self.now?;
        let before = self.before.replace(now)?;
        let part =
            |more: u64, of: u64| if of > 0 { Some(100.0 * as_float(more) / as_float(of)) } else { None };
        match metric {
            Metric::Cpu => part(now.busy.saturating_sub(before.busy), now.total.saturating_sub(before.total)),
            Metric::Memory => Some(now.memory),
            Metric::Network => Some(
                as_float(now.network.saturating_sub(before.network)) * 8.0 / 1_000_000.0 / seconds.max(1.0),
            ),
            Metric::Query { .. } | Metric::Alarm { .. } => None,
        }
    }
}

#[allow(clippy::cast_precision_loss)] // Counters of a few minutes are exact in a double.
fn as_float(number: u64) -> f64 {
    number as f64
}

/// A machine's load, and the task that reads it.
struct Gauge {
    load: Arc<Mutex<Load>>,
    _task: AbortOnDropHandle<()>,
}

impl Gauge {
    fn start(buyer: Arc<Buyer>, lease: B256) -> Self {
        let load = Arc::<Mutex<Load>>::default();
        let shared = Arc::clone(&load);
        let take = move |reading| match reading {
            Some(_) => shared.lock().now = reading,
            // A new session may be of a machine that has started anew.
            None => *shared.lock() = Load::default(),
        };
        let task = tokio::spawn(async move { gauge(&buyer, lease, PAUSE, take).await });
        Self { load, _task: AbortOnDropHandle::new(task) }
    }
}

/// The periods of one group.
struct Periods {
    begun: Instant,
    averages: Vec<f64>,
}

impl Periods {
    fn new() -> Self {
        Self { begun: Instant::now(), averages: Vec::new() }
    }

    /// Ends a period. One without a number is none: what follows it is not consecutive.
    fn end(&mut self, average: Option<f64>) {
        self.begun = Instant::now();
        match average {
            Some(average) => self.averages.push(average),
            None => self.averages.clear(),
        }
        self.averages.drain(..self.averages.len().saturating_sub(MAX_AVERAGES));
    }
}

/// Scales the groups of one deployment.
#[derive(Default)]
pub(super) struct Scaler {
    gauges: HashMap<B256, Gauge>,
    /// By group.
    periods: HashMap<String, Periods>,
}

impl Scaler {
    /// Changes how many machines each group is to have, by its rule.
    pub(super) async fn scale(
        &mut self,
        buyer: &Arc<Buyer>,
        alarms: Option<&dyn Alarms>,
        observed: &Observed<'_>,
        seen: &[Seen],
    ) -> Result<(), EngineError> {
        let deployment = observed.deployment;
        if deployment.ending {
            *self = Self::default();
            return Ok(());
        }
        let is_measured = |one: &&Seen| {
            let rule = deployment.template.groups.get(&one.group).and_then(|group| group.scaling.as_ref());
            one.state == State::Up && rule.is_some_and(|rule| rule.metric.is_of_machines())
        };
        let measured: Vec<B256> = seen.iter().filter(is_measured).map(|one| one.lease).collect();
        self.gauges.retain(|lease, _| measured.contains(lease));
        for lease in measured {
            self.gauges.entry(lease).or_insert_with(|| Gauge::start(Arc::clone(buyer), lease));
        }
        for (name, group) in &deployment.template.groups {
            let Some(rule) = &group.scaling else { continue };
            let there: Vec<&Seen> = seen.iter().filter(|one| one.group == *name).collect();
            let periods = self.periods.entry(name.clone()).or_insert_with(Periods::new);
            // What it does without the machine that is on its way says nothing.
            if there.iter().any(|one| one.state != State::Up) {
                *periods = Periods::new();
            }
            let elapsed = periods.begun.elapsed();
            if elapsed >= Duration::from_secs(rule.period_seconds.into()) {
                let average = match &rule.metric {
                    Metric::Query { group, port, path } => ask_metric(buyer, seen, group, *port, path).await,
                    Metric::Alarm { region, name } => ask_alarm(alarms, region, name).await,
                    metric => Ok(average(&self.gauges, &there, metric, elapsed)),
                };
                periods.end(average.as_ref().ok().copied().flatten());
                average?;
            }
            let now = observed.core.now();
            let before = wanted(deployment, name);
            let changed_at = deployment.wanted.get(name).map_or(0, |wanted| wanted.changed_at);
            let machines = rule.wanted(
                &group.instances,
                &Now { now, wanted: before, averages: &periods.averages, changed_at },
            );
            if machines != before {
                let last = periods.averages.last().map(|average| format!(", {} {average:.0}", rule.metric));
                let text =
                    format!("{name}: from {before} to {machines} machines{}", last.unwrap_or_default());
                self.periods.remove(name);
                tracing::info!(deployment = observed.name(), "{text}");
                observed.update(|deployment| {
                    deployment.wanted.insert(name.clone(), Wanted { machines, changed_at: now });
                    deployment.note(now, text);
                })?;
            }
        }
        Ok(())
    }
}

/// Over those machines that have said something.
fn average(gauges: &HashMap<B256, Gauge>, there: &[&Seen], metric: &Metric, period: Duration) -> Option<f64> {
    let gauges = there.iter().filter_map(|one| gauges.get(&one.lease));
    let loads: Vec<f64> =
        gauges.filter_map(|it| it.load.lock().average(metric, period.as_secs_f64())).collect();
    let count = u32::try_from(loads.len()).ok().filter(|count| *count > 0)?;
    Some(loads.iter().sum::<f64>() / f64::from(count))
}

async fn ask_alarm(
    alarms: Option<&dyn Alarms>,
    region: &str,
    alarm: &str,
) -> Result<Option<f64>, EngineError> {
    let failed = |why| DeploymentError::Alarm { region: region.to_owned(), alarm: alarm.to_owned(), why };
    let alarms = alarms.ok_or_else(|| failed("this node cannot read CloudWatch".into()))?;
    Ok(alarms.value(region, alarm).await.map_err(failed)?)
}

/// Asks a Prometheus server in a machine of the deployment.
async fn ask_metric(
    buyer: &Buyer,
    seen: &[Seen],
    group: &str,
    port: u16,
    path: &str,
) -> Result<Option<f64>, EngineError> {
    let Some(server) = seen.iter().find(|one| one.group == group && one.state == State::Up) else {
        return Ok(None);
    };
    let mut stream = buyer.connections.connect(server.lease, port).await?;
    let exchange = async {
        // HTTP/1.0: the answer comes in one piece and ends with the connection.
        let request =
            format!("GET {path} HTTP/1.0\r\nhost: {group}:{port}\r\naccept: application/json\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut answer = Vec::new();
        stream.take(MAX_ANSWER_BYTES).read_to_end(&mut answer).await?;
        std::io::Result::Ok(answer)
    };
    let number = match timeout(QUERY_LIMIT, exchange).await {
        Ok(Ok(answer)) => number_in(&answer).ok_or(MetricError::NoNumber),
        Ok(Err(error)) => Err(MetricError::Io(error)),
        Err(_) => Err(MetricError::Silent(QUERY_LIMIT.as_secs())),
    };
    Ok(Some(number.map_err(|why| DeploymentError::Metric { group: group.to_owned(), port, why })?))
}

/// The number in an answer of Prometheus' HTTP API: a scalar, or a vector of one.
fn number_in(answer: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(answer).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    if head.split_ascii_whitespace().nth(1) != Some("200") {
        return None;
    }
    let body: serde_json::Value = serde_json::from_str(body).ok()?;
    let result = body.pointer("/data/result")?.as_array()?;
    let sample = match &result[..] {
        [one] => one.get("value")?.as_array()?,
        [_, _] if body.pointer("/data/resultType")? == "scalar" => result,
        _ => return None,
    };
    sample.get(1)?.as_str()?.parse().ok().filter(|number: &f64| number.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_is_what_was_done_since_the_last_period() {
        let reading = |busy, total, network| Reading { busy, total, memory: 40.0, network };
        let mut load = Load { before: None, now: Some(reading(100, 1_000, 0)) };
        assert_eq!(load.average(&Metric::Cpu, 60.0), None, "there was no period yet");
        load.now = Some(reading(170, 1_100, 15_000_000));
        assert_eq!(load.average(&Metric::Cpu, 60.0), Some(70.0));
        assert_eq!(load.average(&Metric::Cpu, 60.0), None, "nothing new was said");
        load.now = Some(reading(170, 1_200, 90_000_000));
        assert_eq!(load.average(&Metric::Network, 60.0), Some(10.0), "Mbit/s");
        assert_eq!(load.average(&Metric::Memory, 60.0), Some(40.0));
    }

    #[test]
    fn an_answer_of_prometheus_has_one_number() {
        let answer = |status: &str, kind: &str, result: &str| {
            let body =
                format!(r#"{{"status":"success","data":{{"resultType":"{kind}","result":{result}}}}}"#);
            number_in(format!("HTTP/1.0 {status}\r\na: b\r\n\r\n{body}").as_bytes())
        };
        let one = r#"{"metric":{},"value":[1435781451.7,"12.5"]}"#;
        assert_eq!(answer("200 OK", "vector", &format!("[{one}]")), Some(12.5));
        assert_eq!(answer("200 OK", "scalar", r#"[1435781451.7,"3"]"#), Some(3.0));
        for (status, kind, result) in [
            ("200 OK", "vector", format!("[{one},{one}]")),
            ("200 OK", "vector", "[]".to_owned()),
            ("200 OK", "vector", r#"[{"value":[1,"NaN"]}]"#.to_owned()),
            ("503 No", "vector", format!("[{one}]")),
        ] {
            assert_eq!(answer(status, kind, &result), None, "{status} {result}");
        }
        assert_eq!(number_in(b"\xff"), None);
    }
}
