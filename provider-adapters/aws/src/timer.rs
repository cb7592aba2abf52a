//! The dead man's switch of a machine: a one-time schedule of AWS that stops it when its paid time is over.
//!
//! It lies outside the machine, so its tenant cannot switch it off, and outside the node, so it works when the
//! node does not. A top-up moves it. EventBridge Scheduler acts with a role of the account
//! ([`AwsConfig::stop_role_arn`](crate::AwsConfig::stop_role_arn)) within a minute of the time; then the
//! schedule removes itself.

use std::{
    error::Error,
    time::{Duration, SystemTime},
};

use alloy_primitives::B256;
use aws_sdk_ec2::primitives::{DateTime, DateTimeFormat};
use aws_sdk_scheduler::types::{
    ActionAfterCompletion, FlexibleTimeWindow, FlexibleTimeWindowMode, Target, builders::TargetBuilder,
};
use serde_json::json;
use sublet_adapter::AdapterError;

use crate::{ec2::Ec2, error::Failure, machine::Machine};

/// EC2's `StopInstances` as a target. <https://docs.aws.amazon.com/scheduler/latest/UserGuide/managing-targets-universal.html>
const STOP_INSTANCES: &str = "arn:aws:scheduler:::aws-sdk:ec2:stopInstances";
/// The same for spot instances, which cannot be stopped.
const TERMINATE_INSTANCES: &str = "arn:aws:scheduler:::aws-sdk:ec2:terminateInstances";
/// Schedules are precise to a minute, and one in the past is refused.
const LEAST: Duration = Duration::from_secs(60);

impl Ec2 {
    /// Stops these machines of a lease once `left` has passed, instead of when that was to be before.
    pub(crate) async fn stop_later(
        &self,
        lease: B256,
        machines: &[Machine],
        left: Duration,
    ) -> Result<(), AdapterError> {
        let Some(role) = &self.config.stop_role_arn else { return Ok(()) };
        let odd = |error: &dyn Error| {
            AdapterError::retryable(format!("could not time a stop: {error}"), "it is retried")
        };
        let when = at(SystemTime::now() + left.max(LEAST)).map_err(|error| odd(&error))?;
        let window = FlexibleTimeWindow::builder().mode(FlexibleTimeWindowMode::Off).build();
        let window = window.map_err(|error| odd(&error))?;
        let target = target(role, machines).build().map_err(|error| odd(&error))?;
        let scheduler = &self.clients().await.scheduler;
        let moved = scheduler
            .update_schedule()
            .name(hex::encode(lease))
            .schedule_expression(&when)
            .flexible_time_window(window.clone())
            .target(target.clone())
            .action_after_completion(ActionAfterCompletion::Delete)
            .send()
            .await;
        match moved.map_err(|error| self.failure("move the time at which a machine stops", error)) {
            Err(failure) if failure.has_code(NOT_THERE) => {}
            moved => return Ok(moved.map(drop)?),
        }
        let made = scheduler
            .create_schedule()
            .name(hex::encode(lease))
            .schedule_expression(when)
            .flexible_time_window(window)
            .target(target)
            .action_after_completion(ActionAfterCompletion::Delete)
            .send()
            .await;
        Ok(made.map(drop).map_err(|error| self.failure("set the time at which a machine stops", error))?)
    }

    /// Removes a lease's schedule. One that is left finds no machine to stop, and removes itself.
    pub(crate) async fn forget_stop(&self, lease: B256) {
        if self.config.stop_role_arn.is_none() {
            return;
        }
        let request = self.clients().await.scheduler.delete_schedule().name(hex::encode(lease));
        let gone = request.send().await.map_err(|error| self.failure("remove a schedule", error));
        if let Err(Failure { error, .. }) =
            gone.map(drop).or_else(|failure| if failure.has_code(NOT_THERE) { Ok(()) } else { Err(failure) })
        {
            tracing::debug!(%lease, %error, "a schedule is left until its time");
        }
    }
}

/// The scheduler's code for a schedule that is not there.
const NOT_THERE: &str = "ResourceNotFoundException";

fn target(role: &str, machines: &[Machine]) -> TargetBuilder {
    let ids: Vec<&str> = machines.iter().map(|machine| machine.id.as_str()).collect();
    let action =
        if machines.iter().any(|machine| machine.spot) { TERMINATE_INSTANCES } else { STOP_INSTANCES };
    Target::builder().arn(action).role_arn(role).input(json!({ "InstanceIds": ids }).to_string())
}

/// A time as the scheduler takes it: `at(2026-12-17T19:00:00)`, in UTC.
fn at(time: SystemTime) -> Result<String, impl Error> {
    let seconds = DateTime::from_secs(DateTime::from(time).secs());
    seconds.fmt(DateTimeFormat::DateTime).map(|text| format!("at({})", text.trim_end_matches('Z')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_the_scheduler_takes_them() {
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(1_800_000_000_900);
        assert_eq!(at(time).unwrap(), "at(2027-01-15T08:00:00)");
    }
}
