//! Bounds outgoing traffic: a lease that sends more than its offer's `egress=2GiB/day` is given up.
//!
//! EC2 cannot throttle an instance. The allowance is copied from the offer to a tag, so a lease keeps the terms on which it
//! was sold.

use std::time::{Duration, SystemTime};
use std::{fmt, num::NonZeroU32};

use alloy_primitives::B256;
use aws_sdk_ec2::primitives::DateTime;
use sublet_adapter::AdapterError;
use sublet_market::Traits;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::{region::Region, usage};

/// The key of the offer's trait.
const TRAIT: &str = "egress";
const UNIT: &str = "GiB/day";
/// EC2 reports to CloudWatch this often, and each query is billed.
const INTERVAL: Duration = Duration::from_secs(300);
/// Spot notices are returned by the same call, and must not wait for CloudWatch.
const MEASURE_WITHIN: Duration = Duration::from_secs(8);
/// The maximum number of queries in one `GetMetricData`.
const MAX_QUERIES: usize = 500;
const DAY_SECONDS: i64 = 86_400;

/// What a machine may send in any 24 hours, in GiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Allowance(NonZeroU32);

impl Allowance {
    /// Reads `2GiB/day` or `2 GiB/day`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.strip_suffix(UNIT)?.trim_end().parse().ok().map(Self)
    }

    pub(crate) fn of_offer(traits: &Traits) -> Option<Self> {
        traits.value(TRAIT).and_then(Self::parse)
    }

    pub(crate) fn to_trait(self) -> String {
        format!("{TRAIT}={self}")
    }

    pub(crate) fn gib(self) -> u64 {
        self.0.get().into()
    }
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{UNIT}", self.0)
    }
}

/// Leases above their allowance, each with the reason for giving it up.
type Exceeded = Vec<(B256, String)>;

/// The last measurement and its time.
#[derive(Debug, Default)]
pub(crate) struct Meter(Mutex<Option<(Instant, Exceeded)>>);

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
