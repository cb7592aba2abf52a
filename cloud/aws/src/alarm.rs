//! The numbers behind an alarm of CloudWatch.

use std::{
    error::Error,
    time::{Duration, SystemTime},
};

use aws_sdk_cloudwatch::{
    Client,
    error::ProvideErrorMetadata,
    operation::get_metric_data::builders::GetMetricDataInputBuilder,
    primitives::DateTime,
    types::{Metric, MetricAlarm, MetricDataQuery, MetricStat, ScanBy, Statistic},
};
use sublet_aws_settings::SdkError;

use crate::{Access, Limits, sdk_config};

/// How long CloudWatch may take for each of its two answers.
const LIMIT: Duration = Duration::from_secs(10);
/// The last value may be so many periods old: metrics of AWS come some minutes late.
const PERIODS: i64 = 5;
/// The name of the one question.
const ID: &str = "alarm";

/// The newest value of what an alarm of an account looks at, by its own statistic and period; `None` while there is none.
///
/// # Errors
/// No credentials, no response, or no such alarm.
pub async fn alarm_value(access: &Access, alarm: &str) -> Result<Option<f64>, SdkError> {
    let limits = Limits { connect: LIMIT, attempt: LIMIT, operation: LIMIT, attempts: 1, max_backoff: LIMIT };
    let client = Client::new(&sdk_config(access, &limits).await);
    let found = client.describe_alarms().alarm_names(alarm).send().await.map_err(cloudwatch_error)?;
    let definition = found
        .metric_alarms()
        .first()
        .ok_or_else(|| SdkError::NoAlarm { alarm: alarm.to_owned(), region: access.region.clone() })?;
    let request = question(definition, DateTime::from(SystemTime::now()).secs())?;
    let answer = request.send_with(&client).await.map_err(cloudwatch_error)?;
    Ok(answer.metric_data_results().iter().find_map(|result| result.values().first().copied()))
}

/// CloudWatch's code and message, or else the root cause. The SDK's own text says only "service error".
pub fn cloudwatch_error(error: impl ProvideErrorMetadata + Error + Send + Sync + 'static) -> SdkError {
    let Some(code) = error.code() else { return SdkError::Unreachable(error.into()) };
    SdkError::Refused { code: code.to_owned(), message: error.message().unwrap_or_default().to_owned() }
}

/// Asks for what the alarm is defined by, the newest value first.
fn question(alarm: &MetricAlarm, now: i64) -> Result<GetMetricDataInputBuilder, SdkError> {
    let period = alarm.period().unwrap_or(60).max(1);
    let mut queries = alarm.metrics().to_vec();
    if queries.is_empty() {
        let statistic = alarm
            .statistic()
            .map(Statistic::as_str)
            .or(alarm.extended_statistic())
            .ok_or(SdkError::NoStatistic)?;
        let metric = Metric::builder()
            .set_namespace(alarm.namespace.clone())
            .set_metric_name(alarm.metric_name.clone())
            .set_dimensions(Some(alarm.dimensions().to_vec()));
        let stat = MetricStat::builder().metric(metric.build()).period(period).stat(statistic);
        queries.push(MetricDataQuery::builder().id(ID).metric_stat(stat.build()).build());
    }
    let period = i64::from(period);
    Ok(GetMetricDataInputBuilder::default()
        .start_time(DateTime::from_secs(now - now % period - PERIODS * period))
        .end_time(DateTime::from_secs(now + 1))
        .scan_by(ScanBy::TimestampDescending)
        .set_metric_data_queries(Some(queries)))
}

#[cfg(test)]
mod tests {
    use aws_sdk_cloudwatch::types::Dimension;

    use super::*;

    #[test]
    fn an_alarm_is_asked_for_by_its_own_definition() {
        let group = Dimension::builder().name("group").value("web").build();
        let alarm = MetricAlarm::builder().dimensions(group).statistic(Statistic::Average).period(60).build();
        let asked = question(&alarm, 1_000).unwrap().build().unwrap();
        assert_eq!([asked.start_time, asked.end_time].map(|time| time.unwrap().secs()), [660, 1_001]);
        let query = asked.metric_data_queries()[0].metric_stat().unwrap();
        assert_eq!(
            (query.stat(), query.metric().unwrap().dimensions()),
            (Some("Average"), alarm.dimensions())
        );
        let formula = MetricAlarm::builder()
            .metrics(MetricDataQuery::builder().id("e1").expression("m1 / m2").build())
            .build();
        assert_eq!(question(&formula, 0).unwrap().get_metric_data_queries(), &formula.metrics);
        assert!(question(&MetricAlarm::builder().build(), 0).is_err());
    }
}
