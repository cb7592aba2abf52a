//! The buyer's side of interruptible leases: it watches the chain for their notices, and moves what it can in time.
//! [`windows`] does the same before a provider's maintenance.

pub(crate) mod hooks;
pub mod windows;

use std::{collections::HashSet, sync::Arc, time::Duration};

use alloy_primitives::B256;
use sublet_core::{Core, EngineError, incidents::MACHINE_INTERRUPTED};
use sublet_infra::confidential::TEE;
use sublet_market::{
    LeaseState,
    amount::{format_duration, format_hourly},
    interruptible::Stage,
};
use sublet_mobility::migration::evacuate::Evacuation;
use sublet_runtime::{JobEnd, Jobs, Reconciler, Runner};
use sublet_store::{ChainLease, Purchase};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Services;

/// How often the notices are read while there is an interruptible lease: a small part of the shortest notice.
const READ_EVERY: Duration = Duration::from_secs(4);
/// A resting node reads them so often within the shortest notice of its leases, and at least once a minute.
const READS_IN_A_NOTICE: u32 = 15;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// A lease whose provider has given notice.
struct Noticed {
    purchase: Purchase,
    provider_node: Option<B256>,
    /// When the provider may close it, chain time.
    end: u64,
}

/// Acts on notices until `stop`. Acting again after a restart does no harm.
pub async fn run(services: Arc<Services>, stop: CancellationToken) {
    let jobs = Jobs::new(stop.clone());
    let notices =
        Notices { services: &services, jobs: &jobs, handled: HashSet::new(), read_at: Instant::now() };
    let runner = Runner::every(READ_EVERY, &stop).draining(&jobs);
    tokio::join!(runner.run("the notices of interruptible leases", notices), windows::run(&services, &stop));
}

fn pause_at_rest(core: &Core) -> Duration {
    let leases = core.store.all_where(|one: &Purchase| one.policy.interruptible).unwrap_or_default();
    let shortest = leases.iter().filter_map(Purchase::notice).min().unwrap_or(0);
    Duration::from_secs((shortest / READS_IN_A_NOTICE).into()).min(LONGEST_PAUSE)
}

struct Notices<'a> {
    services: &'a Services,
    jobs: &'a Arc<Jobs>,
    /// The leases and ends of the notices that were passed on to the services.
    handled: HashSet<(B256, u64)>,
    read_at: Instant,
}

impl Reconciler for Notices<'_> {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        let Self { services, jobs, handled, read_at } = self;
        let core = services.buyer.core();
        if core.chain.tempo().is_resting() && handled.is_empty() && read_at.elapsed() < pause_at_rest(core) {
            return Ok(());
        }
        *read_at = Instant::now();
        let all = noticed(services).await?;
        handled.retain(|known| all.iter().any(|one| (one.purchase.id, one.end) == *known));
        for one in all {
            let id = one.purchase.id;
            let end = one.end;
            if !handled.contains(&(id, end)) {
                Box::pin(prepare(services, &one)).await?;
                handled.insert((id, end));
            }
            let buyer = Arc::clone(&services.buyer);
            jobs.start(id, async move {
                match buyer.connections.run_script(id, &signal(end)).await {
                    Ok(_) => JobEnd::Later(Duration::from_secs(60)),
                    Err(error) => {
                        tracing::debug!(lease = %id, %error, "cannot tell the machine of its interruption");
                        JobEnd::Failed
                    }
                }
            });
        }
        Ok(())
    }
}

async fn noticed(services: &Services) -> Result<Vec<Noticed>, EngineError> {
    let core = services.buyer.core();
    let mut watched = Vec::new();
    for purchase in core.store.all_where(|one: &Purchase| one.policy.interruptible && one.ending.is_none())? {
        let lease = core.store.get::<ChainLease>(purchase.id.as_slice())?;
        let lease = lease.filter(|lease| lease.view.state == LeaseState::Active);
        if let Some((lease, notice)) = lease.zip(purchase.notice()) {
            watched.push((purchase, lease.provider_node(), notice));
        }
    }
    if watched.is_empty() {
        return Ok(Vec::new());
    }
    let times =
        core.chain.payments().notices_of(watched.iter().map(|(purchase, ..)| purchase.id).collect()).await?;
    let mut all = Vec::new();
    for ((purchase, provider_node, notice), given_at) in watched.into_iter().zip(times) {
        let stage = Stage::of(given_at, notice, core.now());
        let end = stage.end();
        if purchase.notice_ends != end {
            // A node that was off may not have read the lease's end yet.
            if matches!(stage, Stage::Due(_))
                && core.chain.lease(purchase.id).await?.state != LeaseState::Active
            {
                continue;
            }
            // The earlier notice has lapsed. The next one raises an alert of its own.
            if purchase.notice_ends.is_some() {
                core.store.incidents().retract(MACHINE_INTERRUPTED, &purchase.id.to_string())?;
            }
            core.store.update::<Purchase>(purchase.id.as_slice(), |one| one.notice_ends = end)?;
        }
        all.extend(end.map(|end| Noticed { purchase, provider_node, end }));
    }
    Ok(all)
}

/// Has volumes backed up, and the machine migrated or replaced where its owner allows that.
async fn prepare(
    services: &Services,
    Noticed { purchase, provider_node, end }: &Noticed,
) -> Result<(), EngineError> {
    let buyer = &services.buyer;
    let id = purchase.id;
    let left = format_duration(end.saturating_sub(buyer.core().now()));
    tracing::warn!(lease = %id, "its provider takes the machine back in {left}");
    buyer.notices.pass_on_notice(id);
    let is_replaced = buyer.purchases.manager().replace(id)?;
    let is_confidential = purchase.spec.traits.value(TEE).is_some();
    // A confidential disk has no backup and cannot migrate, so its owner must act although it is replaced.
    if purchase.pooled || (is_replaced && !is_confidential) {
        return Ok(());
    }
    let migrates = purchase.policy.allow_evacuation && !is_replaced;
    let mut what =
        format!("{}: its provider has given notice, and takes it back {left} later", purchase.called());
    if is_replaced {
        what += "; its replacement gets an empty disk";
    } else if migrates {
        what += &format!(
            "; it migrates if an offer of at most {} fits",
            format_hourly(purchase.bid.order.max_rate)
        );
    }
    let remedy = if is_confidential {
        format!("until then, save its data: sublet cp -r {}:PATH .", purchase.called())
    } else {
        format!("until then: sublet migrate {} --max-rate PRICE", purchase.called())
    };
    buyer.core().raise(MACHINE_INTERRUPTED, id, what, remedy)?;
    if let Some(node) = provider_node.filter(|_| migrates) {
        services.migrations.evacuate(node, id, Evacuation::Move).await;
    }
    Ok(())
}

/// The script that tells a guest when its lease may end, once for each notice.
fn signal(end: u64) -> String {
    format!(
        "file=/run/sublet/interruption hook=/etc/sublet/on-interruption\n\
         [ \"$(cat $file 2>/dev/null)\" != {end} ] || exit 0\n\
         mkdir -p /run/sublet && echo {end} >$file || exit 1\n\
         if [ -x $hook ]; then (trap '' HUP; $hook {end}) </dev/null >/dev/null 2>&1 & fi\n"
    )
}
