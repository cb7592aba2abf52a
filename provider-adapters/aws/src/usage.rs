//! What a machine has used, as CloudWatch counts it from outside: a value for five minutes, a few minutes late.

use std::time::SystemTime;

use alloy_primitives::B256;
use aws_sdk_cloudwatch::types::{Dimension, Metric, MetricDataQuery, MetricDataResult, MetricStat, ScanBy};
use aws_sdk_ec2::primitives::DateTime;
use sublet_adapter::AdapterError;
use sublet_cloud_aws::cloudwatch_error;
use sublet_market::Usage;

use crate::{ec2::Ec2, machine::Machine, region::Region};

/// EC2 reports so often without detailed monitoring.
const PERIOD_SECONDS: i64 = 300;
/// A query that starts over 63 days ago gets no values unless its period is whole hours. One day is margin, for clocks and
/// for rounding the start down. <https://docs.aws.amazon.com/AmazonCloudWatch/latest/APIReference/API_MetricStat.html>
const HOURLY_AFTER_SECONDS: i64 = 62 * 86_400;
const HOUR_SECONDS: i64 = 3_600;
/// One answer holds so many values of a metric, and a longer life is read in longer periods.
const MOST_VALUES: i64 = 10_000;
/// What is asked for: a name of ours, CloudWatch's, and how the values of a period are put together.
const METRICS: [(&str, &str, &str); 7] = [
    ("cpu", "CPUUtilization", "Average"),
    ("received", "NetworkIn", "Sum"),
    ("sent", "NetworkOut", "Sum"),
    ("read", "EBSReadBytes", "Sum"),
    ("written", "EBSWriteBytes", "Sum"),
    ("reads", "EBSReadOps", "Sum"),
    ("writes", "EBSWriteOps", "Sum"),
];

impl Region {
    /// What the machine has used since it was made.
    pub(crate) async fn counted(&self, lease: B256) -> Result<Usage, AdapterError> {
        let Some(machine) = self.ec2.of_lease(lease).await?.into_iter().next() else {
            let problem = format!("there is no machine for lease {lease}");
            return Err(AdapterError::permanent(problem, "check the lease id"));
        };
        self.ec2.usage(&machine).await
    }
}

impl Ec2 {
    async fn usage(&self, machine: &Machine) -> Result<Usage, AdapterError> {
        let now = DateTime::from(SystemTime::now()).secs();
        let period = period(now.saturating_sub(machine.made));
        let begin = machine.made - machine.made.rem_euclid(period);
        let queries = METRICS.iter().map(|metric| query(metric, &machine.id, period)).collect();
        let answer = self.metric_data(queries, begin, now).await?;
        let vcpus = f64::from(self.config.vcpus_of(&machine.instance_type));
        let cpu_seconds = busy_seconds(&answer, period, machine.made, now) * vcpus;
        Ok(Usage {
            cpu_ms: whole(cpu_seconds * 1_000.0),
            disk_read_bytes: total(&answer, "read"),
            disk_written_bytes: total(&answer, "written"),
            disk_reads: total(&answer, "reads"),
            disk_writes: total(&answer, "writes"),
            net_received_bytes: total(&answer, "received"),
            net_sent_bytes: total(&answer, "sent"),
            // Nobody outside of the machine counts its memory.
            ..Usage::default()
        })
    }

    /// Runs [`query`]s from `begin` to `end` inclusive, in Unix seconds.
    pub(crate) async fn metric_data(
        &self,
        queries: Vec<MetricDataQuery>,
        begin: i64,
        end: i64,
    ) -> Result<Vec<MetricDataResult>, AdapterError> {
        let silent = |why: &str| {
            let problem = format!("CloudWatch does not tell what machines use: {why}");
            AdapterError::retryable(problem, "allow cloudwatch:GetMetricData; see docs/providing/aws.md")
        };
        let request = self
            .clients()
            .await
            .metrics
            .get_metric_data()
            .start_time(DateTime::from_secs(begin))
            .end_time(DateTime::from_secs(end.saturating_add(1)))
            .scan_by(ScanBy::TimestampAscending)
            .set_metric_data_queries(Some(queries));
        let answer = request.send().await.map_err(|error| silent(&cloudwatch_error(error).to_string()))?;
        Ok(answer.metric_data_results.unwrap_or_default())
    }
}

/// The shortest period in which CloudWatch returns a life of so many seconds in one answer.
fn period(life: i64) -> i64 {
    let step = if life < HOURLY_AFTER_SECONDS { PERIOD_SECONDS } else { HOUR_SECONDS };
    (life.max(0) / MOST_VALUES / step).saturating_add(1).saturating_mul(step)
}

/// One metric of one instance.
pub(crate) fn query(
    (id, metric, statistic): &(&str, &str, &str),
    instance: &str,
    period: i64,
) -> MetricDataQuery {
    let instance = Dimension::builder().name("InstanceId").value(instance).build();
    let metric = Metric::builder().namespace("AWS/EC2").metric_name(*metric).dimensions(instance).build();
    let stat =
        MetricStat::builder().metric(metric).set_period(period.try_into().ok()).stat(*statistic).build();
    MetricDataQuery::builder().id(*id).metric_stat(stat).build()
}

/// The Unix times and values of one query.
fn points(answer: &[MetricDataResult], id: &str) -> impl Iterator<Item = (f64, f64)> {
    let results = answer.iter().filter(move |result| result.id() == Some(id));
    results.flat_map(|result| {
        result.timestamps().iter().map(DateTime::as_secs_f64).zip(result.values().iter().copied())
    })
}

/// The sum of one query's values.
pub(crate) fn total(answer: &[MetricDataResult], id: &str) -> u64 {
    whole(points(answer, id).map(|(_, value)| value).sum())
}

/// Seconds of full load. The average of the first and of the current period covers only the part in the machine's life.
fn busy_seconds(answer: &[MetricDataResult], period: i64, made: i64, now: i64) -> f64 {
    let report = |time: i64| time - time.rem_euclid(PERIOD_SECONDS);
    let (first, last) = (as_float(report(made)), as_float(report(now) + PERIOD_SECONDS));
    let seconds = |start: f64| ((start + as_float(period)).min(last) - start.max(first)).max(0.0);
    points(answer, "cpu").map(|(start, percent)| percent / 100.0 * seconds(start)).sum()
}

fn as_float(seconds: i64) -> f64 {
    u32::try_from(seconds).map_or(f64::MAX, f64::from)
}

/// CloudWatch's numbers are floating; the node's are whole.
fn whole(number: f64) -> u64 {
    // The sum of no values is -0.
    format!("{:.0}", number.abs()).parse().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cloudwatch_has_values_for_the_period_at_every_age() {
        for life in (0..500 * 86_400).step_by(599) {
            let period = period(life);
            let resolution = if life + period > 63 * 86_400 { 3_600 } else { 300 };
            assert!(period % resolution == 0 && life / period <= MOST_VALUES, "{life}: {period}");
        }
    }

    #[test]
    fn a_part_of_an_hour_does_not_count_as_a_whole_one() {
        let times = [0, 3_600, 7_200].map(DateTime::from_secs).into();
        let cpu = MetricDataResult::builder()
            .id("cpu")
            .set_timestamps(Some(times))
            .set_values(Some(vec![100.0, 50.0, 100.0]));
        let busy = busy_seconds(&[cpu.build()], 3_600, 3_010, 7_210);
        assert_eq!(whole(busy), 600 + 1_800 + 300);
    }
}
