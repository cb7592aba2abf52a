//! Scaling: what machines of a group did in the last periods, and how many there are to be.
//!
//! What was measured is in memory: after a restart of the node the periods begin anew. How many machines a group is to have
//! is on disk before any is bought or ends.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_core::EngineError;
use sublet_infra::scaling::{Metric, Now, Scaling};
use sublet_store::{Deployment, Wanted};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};

use super::{
    Deployments,
    decide::{Seen, State, wanted},
};
use crate::deployments::{
    error::DeploymentError,
    gauge::{Reading, gauge},
};

/// Before a machine that tells nothing of its load is asked again.
const PAUSE: Duration = Duration::from_secs(10);
/// How long a server of metrics may take.
const QUERY_LIMIT: Duration = Duration::from_secs(5);
/// Its answer has one number.
const MOST_ANSWERED: u64 = 64 * 1024;
/// Averages that are kept: more than any rule looks at.
const MOST_AVERAGES: usize = 64;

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

/// A machine that is listened to.
struct Gauge {
    deployment: String,
    load: Arc<parking_lot::Mutex<Load>>,
    task: AbortHandle,
}

impl Drop for Gauge {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The periods of one group.
struct Periods {
    begun: Instant,
    averages: Vec<f64>,
}

/// What is measured now.
#[derive(Default)]
pub(super) struct Meters {
    gauges: HashMap<B256, Gauge>,
    /// By deployment and group.
    periods: HashMap<(String, String), Periods>,
}

impl Meters {
    /// The deployment ends: nobody has to know any more.
    pub(super) fn forget(&mut self, name: &str) {
        self.gauges.retain(|_, gauge| gauge.deployment != name);
        self.periods.retain(|(deployment, _), _| deployment != name);
    }
}

impl Deployments {
    /// Changes how many machines each group is to have, by its rule.
    pub(super) async fn scale(
        self: &Arc<Self>,
        deployment: &Deployment,
        seen: &[Seen],
    ) -> Result<(), EngineError> {
        let name = &deployment.template.name;
        let scales = |one: &Seen| {
            let rule = deployment.template.groups.get(&one.group).and_then(|group| group.scaling.as_ref());
            one.state == State::Up && rule.is_some_and(|rule| rule.metric.is_of_machines())
        };
        let heard: Vec<B256> = seen.iter().filter(|one| scales(one)).map(|one| one.lease).collect();
        self.meters.lock().gauges.retain(|lease, gauge| gauge.deployment != *name || heard.contains(lease));
        heard.into_iter().for_each(|lease| self.listen(name, lease));
        for (group, found) in &deployment.template.groups {
            if let Some(rule) = &found.scaling {
                self.scale_group(deployment, group, rule, seen).await?;
            }
        }
        Ok(())
    }

    fn listen(self: &Arc<Self>, deployment: &str, lease: B256) {
        let mut meters = self.meters.lock();
        if meters.gauges.contains_key(&lease) {
            return;
        }
        let (buyer, load) = (Arc::clone(&self.buyer), Arc::<parking_lot::Mutex<Load>>::default());
        let said = Arc::clone(&load);
        let task = tokio::spawn(async move {
            loop {
                if let Err(error) = gauge(&buyer, lease, |reading| said.lock().now = Some(reading)).await {
                    tracing::debug!(%lease, %error, "not known how much a machine does");
                }
                // A new session may be of a machine that has started anew.
                *said.lock() = Load::default();
                sleep(PAUSE).await;
            }
        });
        let gauge = Gauge { deployment: deployment.to_owned(), load, task: task.abort_handle() };
        meters.gauges.insert(lease, gauge);
    }

    async fn scale_group(
        &self,
        deployment: &Deployment,
        group: &str,
        rule: &Scaling,
        seen: &[Seen],
    ) -> Result<(), EngineError> {
        let Some(found) = deployment.template.groups.get(group) else { return Ok(()) };
        let key = (deployment.template.name.clone(), group.to_owned());
        let there: Vec<&Seen> = seen.iter().filter(|one| one.group == group).collect();
        let is_changing = there.iter().any(|one| one.state != State::Up);
        let elapsed = {
            let mut meters = self.meters.lock();
            let fresh = || Periods { begun: Instant::now(), averages: Vec::new() };
            let periods = meters.periods.entry(key.clone()).or_insert_with(fresh);
            if is_changing {
                // What it does without the machine that is on its way says nothing.
                *periods = fresh();
            }
            periods.begun.elapsed()
        };
        if elapsed >= Duration::from_secs(rule.period_seconds.into()) {
            let average = match &rule.metric {
                Metric::Query { group, port, path } => self.ask_metric(seen, group, *port, path).await,
                Metric::Alarm { region, name } => self.ask_alarm(region, name).await,
                metric => Ok(self.average(&there, metric, elapsed)),
            };
            self.note_average(&key, average.as_ref().ok().copied().flatten());
            average?;
        }
        let now = self.core.now();
        let before = wanted(deployment, group);
        let changed_at = deployment.wanted.get(group).map_or(0, |wanted| wanted.changed_at);
        let averages =
            self.meters.lock().periods.get(&key).map(|one| one.averages.clone()).unwrap_or_default();
        let state = Now { now, wanted: before, averages: &averages, changed_at };
        let machines = rule.wanted(&found.instances, &state);
        if machines == before {
            return Ok(());
        }
        self.meters.lock().periods.remove(&key);
        let last =
            averages.last().map(|average| format!(", {} {average:.0}", rule.metric)).unwrap_or_default();
        let text = format!("{group}: from {before} to {machines} machines{last}");
        tracing::info!(deployment = key.0, "{text}");
        self.core.store.update::<Deployment>(key.0.as_bytes(), |deployment| {
            deployment.wanted.insert(group.to_owned(), Wanted { machines, changed_at: now });
            deployment.note(now, text);
        })?;
        Ok(())
    }

    /// Ends a period. One without a number is none: what follows it is not consecutive.
    fn note_average(&self, key: &(String, String), average: Option<f64>) {
        let mut meters = self.meters.lock();
        let Some(periods) = meters.periods.get_mut(key) else { return };
        periods.begun = Instant::now();
        match average {
            Some(average) => periods.averages.push(average),
            None => periods.averages.clear(),
        }
        let old = periods.averages.len().saturating_sub(MOST_AVERAGES);
        periods.averages.drain(..old);
    }

    /// Over those machines that have said something.
    fn average(&self, there: &[&Seen], metric: &Metric, period: Duration) -> Option<f64> {
        let meters = self.meters.lock();
        let gauges = there.iter().filter_map(|one| meters.gauges.get(&one.lease));
        let loads = gauges.filter_map(|gauge| gauge.load.lock().average(metric, period.as_secs_f64()));
        let loads: Vec<f64> = loads.collect();
        let count = u32::try_from(loads.len()).ok().filter(|count| *count > 0)?;
        Some(loads.iter().sum::<f64>() / f64::from(count))
    }

    /// Asks a Prometheus server in a machine of the deployment.
    async fn ask_metric(
        &self,
        seen: &[Seen],
        group: &str,
        port: u16,
        path: &str,
    ) -> Result<Option<f64>, EngineError> {
        let Some(server) = seen.iter().find(|one| one.group == group && one.state == State::Up) else {
            return Ok(None);
        };
        let mut stream = self.buyer.connect(server.lease, port).await?;
        let exchange = async {
            // HTTP/1.0: the answer comes in one piece and ends with the connection.
            let request =
                format!("GET {path} HTTP/1.0\r\nhost: {group}:{port}\r\naccept: application/json\r\n\r\n");
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            let mut answer = Vec::new();
            stream.take(MOST_ANSWERED).read_to_end(&mut answer).await?;
            std::io::Result::Ok(answer)
        };
        let why = match timeout(QUERY_LIMIT, exchange).await {
            Ok(Ok(answer)) => match number_in(&answer) {
                Some(number) => return Ok(Some(number)),
                None => {
                    "its answer has not one number: write a query that gives one, such as sum(…)".to_owned()
                }
            },
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", QUERY_LIMIT.as_secs()),
        };
        Err(DeploymentError::Metric { group: group.to_owned(), port, why }.into())
    }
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
