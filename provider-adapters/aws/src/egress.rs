//! Bounds outgoing traffic: a lease that sends more than its offer's `egress=2GiB/day` is given up.
//!
//! EC2 cannot throttle an instance. The allowance is copied from the offer to a tag, so a lease keeps the terms on which it
//! was sold.

use std::time::{Duration, SystemTime};

use aws_sdk_ec2::primitives::DateTime;
use sublet_adapter::AdapterError;
use tokio::time::{Instant, timeout};

use crate::{
    region::{Exceeded, Region},
    usage,
};

/// EC2 reports to CloudWatch this often, and each query is billed.
const INTERVAL: Duration = Duration::from_secs(300);
/// Spot notices are returned by the same call, and must not wait for CloudWatch.
const MEASURE_WITHIN: Duration = Duration::from_secs(8);
/// The maximum number of queries in one `GetMetricData`.
const MAX_QUERIES: usize = 500;
const DAY_SECONDS: i64 = 86_400;

impl Region {
    /// A failed measurement ends no lease, and is repeated by the next call.
    pub(crate) async fn over_allowance(&self) -> Exceeded {
        let mut last = self.egress.0.lock().await;
        if let Some((_, exceeded)) = last.as_ref().filter(|(at, _)| at.elapsed() < INTERVAL) {
            return exceeded.clone();
        }
        match timeout(MEASURE_WITHIN, self.measure_egress()).await {
            Ok(Ok(exceeded)) => return last.insert((Instant::now(), exceeded)).1.clone(),
            Ok(Err(error)) => tracing::warn!(%error, "egress allowances are not enforced at the moment"),
            Err(_) => tracing::warn!("egress allowances are not enforced at the moment: AWS does not answer"),
        }
        Vec::new()
    }

    async fn measure_egress(&self) -> Result<Exceeded, AdapterError> {
        let machines = self.all().await?;
        let own = machines.iter().filter(|machine| machine.owner == Some(self.ec2.owner));
        let limited: Vec<_> = own
            .filter_map(|machine| Some((format!("m{:x}", machine.lease), machine, machine.egress?)))
            .collect();
        let now = DateTime::from(SystemTime::now()).secs();
        let mut exceeded = Vec::new();
        for batch in limited.chunks(MAX_QUERIES) {
            let queries = batch
                .iter()
                .map(|(id, machine, _)| usage::query(&(id, "NetworkOut", "Sum"), &machine.id, DAY_SECONDS));
            let answer = self.ec2.metric_data(queries.collect(), now - DAY_SECONDS, now).await?;
            for (id, machine, allowance) in batch {
                let mib = usage::total(&answer, id) >> 20;
                if mib > allowance.gib() << 10 {
                    let why = format!(
                        "its machine has sent {mib} MiB within a day, and its offer allows {allowance}"
                    );
                    exceeded.push((machine.lease, why));
                }
            }
        }
        Ok(exceeded)
    }
}
