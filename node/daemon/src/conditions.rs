//! Compares what is wanted with what is observed. `status`, alerts and the console all read the result.

mod addresses;
mod application_host;
mod bridge;
mod causes;
mod fees;
mod maintenance;
mod private_market;
mod relaying;
mod rented;
mod selling;

use alloy_primitives::B256;
use sublet_api::{
    payments::notice_text,
    types::{Amount, Condition, Severity},
};
use sublet_buyer::{Shortfall, fund::ending_in};
use sublet_core::{EngineError, own_machine};
use sublet_market::{LeaseState, REMADE, amount::format_duration};
use sublet_provider::TRIAL_BOOT;
use sublet_store::{
    BridgeTransfer, ChainLease, Incident, JobHalt, Promise, Purchase, Store, StoreError, Workload,
};
use sublet_volumes::volumes::{VolumePhase, VolumeStatus};
use sublet_workloads::{
    deployments::{MachineState, Status},
    functions::FunctionStatus,
    jobs::JobStatus,
};

pub use self::causes::with_causes;
use crate::{http::leases::Records, notices, state::ApiState, text::time};

/// A chain that has shown no new block for so long is down, seconds.
const CHAIN_DOWN_AFTER: u64 = 120;
/// Kinds that come and go by themselves, or that the owner has caused: they are shown, and raise no alert.
pub(crate) const QUIET: [&str; 21] = [
    "asks_declined",
    "bridge_pending",
    "copies_changing",
    "deployment_changing",
    "draining",
    "history_cut",
    "lease_trouble",
    "machine_late",
    "machine_migrating",
    "machine_noticed",
    "machine_reclaiming",
    "machine_remade",
    "machine_stopped",
    "maintenance_scheduled",
    "node_passive",
    "offer_short",
    "offer_waiting",
    "stake_held",
    "tenant_isolated",
    TRIAL_BOOT,
    "volume_moving",
];

/// A condition that ends with its cause.
pub fn condition(
    severity: Severity,
    (kind, subject): (&str, impl ToString),
    what: impl Into<String>,
    remedy: impl Into<String>,
) -> Condition {
    let (kind, subject) = (kind.to_owned(), subject.to_string());
    Condition { kind, subject, severity, what: what.into(), remedy: remedy.into(), incident_at: None }
}

/// A warning without a subject, if there is something to report.
fn warning(kind: &str, what: Option<impl Into<String>>, remedy: impl Into<String>) -> Option<Condition> {
    Some(condition(Severity::Warning, (kind, ""), what?, remedy))
}

/// An incident, as a condition that stays until it is acknowledged.
pub fn of_incident(Incident { kind, subject, at, what, remedy }: Incident) -> Condition {
    Condition { kind, subject, severity: Severity::Warning, what, remedy, incident_at: Some(at) }
}

/// All conditions of a running node, the most urgent first.
pub(crate) fn of_node(state: &ApiState) -> Result<Vec<Condition>, EngineError> {
    let mut all = of_records(&state.records())?;
    let private = state.embedded.as_deref().and_then(|chain| private_market::of_market(chain, &state.core));
    // It names the cause of a chain that stands still.
    all.extend(of_chain(state).filter(|it| private.is_none() || it.kind != "chain_down"));
    all.extend(private);
    if let Some(market) = &state.embedded {
        all.extend(private_market::of_leases(market, &state.core)?);
    }
    for (lease, what) in state.services.confidential.tenant.absent_holders()? {
        let remedy = format!("start those nodes, or replace them: sublet lease key-holders {lease} PEER…");
        all.push(condition(Severity::Warning, ("key_holder_absent", lease), what, remedy));
    }
    if let Some(section) = &state.config.orchestrator {
        all.extend(application_host::of_application_host(&state.services.applications, section.application));
    }
    let remedy = "see docs/trust/uptime.md, \"Being a validator\"";
    all.extend(warning("validator_trouble", state.services.uptime.validator_trouble(), remedy));
    let remedy = "wait, or raise provider.min_buyer_points; leases without a promise still sell";
    all.extend(warning("promises_paused", state.services.uptime.promise_trouble(), remedy));
    let what =
        state.services.uptime.deposit_trouble().map(|why| format!("no uptime promise is checked: {why}"));
    all.extend(warning("uptime_unchecked", what, "add tokens or gas: sublet wallet balance"));
    if let Some(provider) = &state.provider {
        all.extend(maintenance::of_host(&state.core, provider)?);
    }
    all.extend(state.deployments.all()?.iter().filter(|it| !it.deployment.is_pool).filter_map(of_deployment));
    all.extend(state.functions.all()?.into_iter().filter_map(of_function));
    all.extend(state.sandboxes.pool().status().ok().and_then(|it| it.problem).map(of_sandboxes));
    all.extend(state.workloads.all()?.into_iter().filter_map(of_workload));
    all.extend(state.services.jobs.views().open()?.into_iter().filter_map(of_job));
    for (token, what) in state.services.allowances.problems() {
        all.push(condition(Severity::Warning, ("pool_problem", token), what, "sublet bid list"));
    }
    all.extend(addresses::of_addresses(&state.services.addresses.all()?, &state.workloads.all()?));
    for status in state.services.volumes.all()? {
        all.extend(
            of_volume(&status, state.core.now()).into_iter().chain(of_storage(&status, state.core.now())),
        );
    }
    all.extend(relaying::of_losses(&state.core.chain.relay_losses()?, state.core.now()));
    let own = state.rented.status()?;
    all.extend(own.iter().flat_map(|status| rented::of_rented(status, state.core.now())));
    all.extend(state.buyer.funding.shortfalls()?.into_iter().map(|it| of_shortfall(it, own.is_some())));
    if let Some(provider) = &state.provider {
        all.extend(selling::of_provider(provider)?);
    }
    all.sort_by_key(|one| std::cmp::Reverse(one.severity));
    Ok(all)
}

fn of_chain(state: &ApiState) -> impl Iterator<Item = Condition> {
    let chain = &state.core.chain;
    let down = state.core.stall().filter(|_| chain.silence().as_secs() >= CHAIN_DOWN_AFTER);
    let down = down.map(|stall| condition(Severity::Problem, ("chain_down", ""), stall, "sublet doctor"));
    let behind = chain.tempo().blocks_behind().map(|blocks| {
        let effect = if state.provider.is_some() { "declines bids" } else { "sees its leases late" };
        format!("the node is {blocks} block(s) behind the chain, and {effect} until it has read them")
    });
    let behind = warning("catching_up", behind, "wait, or check the endpoint: sublet doctor");
    let cut = chain.history().cut_history().map(|since| {
        let what = format!("a list of grants, members or proposals reaches back to block {since} only");
        condition(
            Severity::Note,
            ("history_cut", ""),
            what,
            "ask again, or check the endpoint: sublet doctor",
        )
    });
    // No fee gets a transaction into a chain that stands still.
    let capped = chain.gas().held_back().filter(|_| down.is_none()).as_ref().map(fees::of_held_back);
    [down, behind, cut, capped].into_iter().flatten()
}

/// The conditions that the store shows, also without a running node.
pub fn of_records(records: &Records<'_>) -> Result<Vec<Condition>, StoreError> {
    let store = records.store;
    let mut all: Vec<Condition> = store.all::<Incident>()?.into_iter().map(of_incident).collect();
    all.extend(store.all::<BridgeTransfer>()?.iter().filter_map(bridge::of_transfer));
    for lease in store.all::<ChainLease>()?.iter().filter(|lease| lease.view.state == LeaseState::Active) {
        let key = lease.id.as_slice();
        if let Some(purchase) = store.get::<Purchase>(key)? {
            all.extend(of_purchase(records, lease, &purchase));
            all.extend(running_notice(records, &purchase)?);
            all.extend(maintenance::of_lease(store, &purchase, lease, records.now)?);
        }
        // A buyer chooses its machine's name; its provider is told the id.
        let id: String = lease.id.to_string().chars().take(10).collect();
        if lease.end.is_some() {
            let what =
                format!("{id}: one RPC endpoint says that the lease has ended, and another that it has not");
            let remedy = "take the wrong one out of chain.rpc_url or chain.fallback_rpc_urls in node.toml";
            all.push(condition(Severity::Problem, ("endpoints_disagree", lease.id), what, remedy));
        }
        if notices::is_reclaiming(store, lease.id)? {
            let (what, remedy) =
                (format!("{id}: {}", notices::RECLAIMING), format!("sublet lease show {id}"));
            all.push(condition(Severity::Note, ("machine_reclaiming", lease.id), what, remedy));
        }
    }
    all.extend(sold_machines(store)?);
    all.extend(late_machines(records)?);
    all.extend(kept_disks(records)?);
    Ok(all)
}

/// Of the leases that this node provides. One that fails to start is about to cost bond.
fn sold_machines(store: &Store) -> Result<Vec<Condition>, StoreError> {
    let mut all = Vec::new();
    for promise in store.all_where(|one: &Promise| one.trouble.is_some() || one.ports.isolated)? {
        let lease = store.get::<ChainLease>(promise.id.as_slice())?;
        if !lease.is_some_and(|lease| matches!(lease.view.state, LeaseState::Opened | LeaseState::Active)) {
            continue;
        }
        let id: String = promise.id.to_string().chars().take(10).collect();
        all.extend(promise.trouble.as_ref().map(|text| lease_trouble(promise.id, &id, text)));
        if promise.ports.isolated {
            let what = format!("{id}: {}", notices::ISOLATING);
            let remedy = format!("sublet lease close {id}, or sublet lease isolate {id} --undo");
            all.push(condition(Severity::Note, ("tenant_isolated", promise.id), what, remedy));
        }
    }
    Ok(all)
}

/// Machines that have not started within half of the time that their provider has for that.
fn late_machines(records: &Records<'_>) -> Result<Vec<Condition>, StoreError> {
    let mut all = Vec::new();
    for lease in records.store.all_where(|one: &ChainLease| one.view.state == LeaseState::Opened)? {
        let Some(purchase) = records.store.get::<Purchase>(lease.id.as_slice())? else { continue };
        let (since, by) = (purchase.settled_at, u64::from(lease.view.activate_by));
        let is_awaited =
            purchase.ending.is_none() && purchase.manifest.migrate_from.is_none() && !purchase.pooled;
        if is_awaited && since > 0 && records.now >= since.midpoint(by) {
            let (called, waited) = (purchase.called(), format_duration(records.now.saturating_sub(since)));
            let what = format!(
                "{called}: it has not started after {waited}; nothing is billed, and its provider has until {}",
                time(by)
            );
            all.push(condition(
                Severity::Warning,
                ("machine_late", lease.id),
                what,
                format!("sublet logs {called}"),
            ));
        }
    }
    Ok(all)
}

fn lease_trouble(id: B256, called: &str, text: &str) -> Condition {
    let (what, remedy) = (format!("{called}: {text}"), format!("sublet lease show {called}"));
    condition(Severity::Problem, ("lease_trouble", id), what, remedy)
}

/// Of an active lease.
fn of_purchase(records: &Records<'_>, lease: &ChainLease, purchase: &Purchase) -> Vec<Condition> {
    let (id, called, now) = (lease.id, purchase.called(), records.now);
    let mut all = Vec::new();
    let mut add = |severity, kind, what: &str, remedy: &str| {
        all.push(condition(severity, (kind, id), format!("{called}: {what}"), format!("sublet {remedy}")));
    };
    let show = format!("lease show {called}");
    let is_announced = purchase.maintenance.covers(now);
    if purchase.ending.is_none() {
        let down = records.services.and_then(|services| services.buyer.machine_warning(id));
        if is_announced {
            let until = time(purchase.maintenance.ends(now));
            let (severity, state) =
                if down.is_some() { (Severity::Warning, "is") } else { (Severity::Note, "may be") };
            add(
                severity,
                "maintenance",
                &format!("it {state} down for its provider's maintenance, until {until}"),
                &show,
            );
        } else if let Some(text) = down {
            add(Severity::Warning, "machine_down", &text, &show);
        }
        if let Some(why) = records.services.and_then(|services| services.migrations.evacuation_trouble(id)) {
            let what = format!("its provider is draining the host, and it cannot migrate: {why}");
            add(Severity::Warning, "evacuation_blocked", &what, &format!("lease migrate {called}"));
        }
        if let Some(left) =
            ending_in(&lease.view, purchase.bid.order.duration, now).filter(|_| !purchase.is_storage())
        {
            let disk = match (purchase.disk_retention(), &purchase.offer) {
                (Some(_), _) => "",
                (None, Some(_)) => "; its disk is deleted then",
                // A lease that was adopted after a restore has no known offer.
                (None, None) => "; its disk is deleted then, unless its provider keeps disks",
            };
            let what = format!("the funds end in {left} s, and its machine with them{disk}");
            add(Severity::Warning, "lease_ends_soon", &what, &format!("lease top-up {called} --for 10m"));
        }
        if purchase.stopped {
            let start = format!("start {called}");
            add(Severity::Warning, "machine_stopped", "the machine is stopped, and billed", &start);
        }
        if records.services.is_some_and(|services| services.buyer.machines.is_away(id)) {
            add(Severity::Warning, "machine_migrating", "it is down until its migration ends", "bid list");
        }
        if purchase.isolated {
            add(Severity::Problem, "machine_isolated", notices::ISOLATED, &format!("close {called}"));
        }
        if purchase.remade {
            add(Severity::Warning, "machine_remade", REMADE, &show);
        }
    }
    all.extend(
        purchase.trouble.as_ref().filter(|_| !is_announced).map(|text| lease_trouble(id, &called, text)),
    );
    all
}

/// A notice that no unacknowledged incident reports.
fn running_notice(records: &Records<'_>, purchase: &Purchase) -> Result<Option<Condition>, StoreError> {
    let Some(end) = purchase.notice_ends.filter(|_| purchase.ending.is_none()) else {
        return Ok(None);
    };
    let (id, called) = (purchase.id, purchase.called());
    let what = format!("{called}: {}", notice_text(end, records.now));
    let notice =
        condition(Severity::Warning, ("machine_noticed", id), what, format!("sublet lease show {called}"));
    Ok((!notices::is_reported(records.store, purchase)?).then_some(notice))
}

/// Disks of ended leases that can still be rented again, and that no other lease has taken over.
fn kept_disks(records: &Records<'_>) -> Result<Vec<Condition>, StoreError> {
    let mut all = Vec::new();
    let open = records.store.all::<Purchase>()?;
    for (purchase, until) in records.store.kept_disks(records.now)? {
        let has_disk = |next: &Purchase| {
            (next.reached || next.is_open())
                && next.manifest.disk_of.or(next.manifest.migrate_from) == Some(purchase.id)
        };
        // A program closes many machines, and their disks are not the owner's.
        let is_programs =
            purchase.ending.is_some() && purchase.policy.labels.contains_key(sublet_store::TOKEN_LABEL);
        if purchase.reached
            && !purchase.pooled
            && !purchase.isolated
            && !is_programs
            && purchase.serves.is_none()
            && !records.store.past_successors(purchase.id)?.iter().chain(&open).any(has_disk)
        {
            // Beside its successor, it would be a second machine with outdated data.
            let (state, verb) = match causes::successor(&purchase, &open) {
                Some(_) => ("another machine takes its place", "show"),
                None => ("its lease has ended", "revive"),
            };
            let what = format!("{}: {state}, and its disk is kept until {}", purchase.called(), time(until));
            let remedy = format!("sublet lease {verb} {}", purchase.id);
            all.push(condition(Severity::Note, ("disk_kept", purchase.id), what, remedy));
        }
    }
    Ok(all)
}

fn of_deployment(status: &Status) -> Option<Condition> {
    let name = &status.deployment.template.name;
    let show = format!("sublet deploy show {name}");
    if let Some(trouble) = &status.trouble {
        let what = format!("the deployment {name}: {trouble}");
        return Some(condition(Severity::Problem, ("deployment_problem", name), what, show));
    }
    let up = status.machines.iter().filter(|one| one.is_current && one.state == MachineState::Up).count();
    let wanted: u32 = status.wanted.values().sum();
    let is_short = !status.deployment.ending && u32::try_from(up).is_ok_and(|up| up < wanted);
    is_short.then(|| {
        let what =
            format!("the deployment {name} has {up} of its {wanted} machines up as its file describes them");
        condition(Severity::Note, ("deployment_changing", name), what, show)
    })
}

fn of_workload(Workload { name, observed, .. }: Workload) -> Option<Condition> {
    let (severity, kind, what) = match observed.problem {
        Some(problem) => (Severity::Problem, "container_problem", problem),
        None => (Severity::Warning, "container_data_unsaved", observed.warning?),
    };
    let (what, remedy) = (format!("{name}: {what}"), format!("sublet container show {name}"));
    Some(condition(severity, (kind, name), what, remedy))
}

fn of_function(FunctionStatus { function, problem, .. }: FunctionStatus) -> Option<Condition> {
    let (name, problem) = (&function.name, problem?);
    let kind = if function.settings.model.is_some() { "model" } else { "function" };
    Some(condition(
        Severity::Problem,
        ("function_problem", name),
        format!("the {kind} {name}: {problem}"),
        format!("sublet {kind} show {name}"),
    ))
}

fn of_sandboxes(problem: String) -> Condition {
    let what = format!("the pool of sandboxes: {problem}");
    condition(Severity::Problem, ("sandbox_problem", "sandboxes"), what, "sublet sandbox status")
}

fn of_job(JobStatus { job, problem, bucket_problem, .. }: JobStatus) -> Option<Condition> {
    let name = &job.name;
    let (severity, kind, what, verb) = match job.progress.halt {
        Some(JobHalt::Paused(why)) => (Severity::Problem, "job_paused", format!("is paused: {why}"), "retry"),
        _ if bucket_problem.is_some() => (
            Severity::Warning,
            "job_waiting",
            format!("keeps results on the node: {}", bucket_problem?),
            "show",
        ),
        _ => (Severity::Warning, "job_waiting", format!("lacks machines: {}", problem?), "show"),
    };
    Some(condition(
        severity,
        (kind, name),
        format!("the job {name} {what}"),
        format!("sublet job {verb} {name}"),
    ))
}

fn of_volume(VolumeStatus { volume, phase, .. }: &VolumeStatus, now: u64) -> Option<Condition> {
    let (name, unsaved) = (&volume.name, volume.unsaved_since().map_or(0, |since| now.saturating_sub(since)));
    let (severity, kind, what) = match (volume.problem.as_ref().or(volume.check_problem.as_ref()), phase) {
        (Some(problem), _) => (Severity::Problem, "volume_problem", problem.clone()),
        (None, VolumePhase::Attached | VolumePhase::Closing)
            if unsaved > 2 * u64::from(volume.policy.every) =>
        {
            (
                Severity::Warning,
                "backup_overdue",
                format!("it has had no backup for {}", format_duration(unsaved)),
            )
        }
        (None, VolumePhase::Restoring) => {
            (Severity::Note, "volume_moving", "it is being restored".to_owned())
        }
        (None, VolumePhase::Closing) => {
            (Severity::Note, "volume_moving", "a lease waits for its last backup".to_owned())
        }
        (None, _) => return None,
    };
    let verb = if volume.check_problem.is_some() { "check" } else { "show" };
    Some(about_volume(name, severity, kind, &what, &format!("{verb} {name}")))
}

/// The remedy is `sublet volume` with these `arguments`.
fn about_volume(name: &str, severity: Severity, kind: &str, what: &str, arguments: &str) -> Condition {
    condition(
        severity,
        (kind, name),
        format!("the volume {name}: {what}"),
        format!("sublet volume {arguments}"),
    )
}

fn of_storage(VolumeStatus { volume, copies, .. }: &VolumeStatus, now: u64) -> Vec<Condition> {
    let Some(plan) = volume.plan() else { return Vec::new() };
    let name = &volume.name;
    let show = |severity, kind, what: &str| about_volume(name, severity, kind, what, &format!("show {name}"));
    let mut all = Vec::new();
    let good = copies.iter().filter(|it| it.is_current() && it.leaving.is_none()).count();
    let count = format!("{good} of its {} copies are current and can stay", plan.copies);
    let fault =
        copies.iter().find_map(|it| it.record.error.as_deref().or(it.leaving.filter(|_| it.record.has_lost)));
    match volume.storage.problem.as_deref().or(fault) {
        Some(why) => all.push(show(Severity::Warning, "copies_short", &format!("{count}; {why}"))),
        None if good < plan.copies.into() => all.push(show(Severity::Note, "copies_changing", &count)),
        None => {}
    }
    let paid_until = copies.iter().filter(|it| it.record.serial > 0).filter_map(|it| it.paid_until).min();
    if let Some(until) = paid_until.filter(|until| *until < now + u64::from(plan.prepay) * 2 / 5) {
        let what = format!("a copy was not renewed, and is DELETED at {}", time(until));
        all.push(show(Severity::Problem, "storage_ends_soon", &what));
    }
    let percent = volume.storage.used.saturating_mul(100) / (u64::from(plan.gib.max(1)) << 30);
    if percent >= 80 {
        let what = format!("its storage is {percent} % full, and backups stop at 90 %");
        let grow = format!("set {name} --size {}GiB", plan.gib * 2);
        all.push(about_volume(name, Severity::Warning, "storage_nearly_full", &what, &grow));
    }
    all
}

fn of_shortfall(Shortfall { lease, called, funded_until, missing }: Shortfall, is_rented: bool) -> Condition {
    let what = format!(
        "{called}: its funds end at {}, and {} are missing to renew them",
        time(funded_until),
        Amount(missing).at_least()
    );
    let deposit = Amount(sublet_market::Token::adopted().payable(missing)).at_least();
    let amount = deposit.split_once(' ').map_or(deposit.as_str(), |(number, _symbol)| number);
    let remedy =
        if is_rented { own_machine::EXTEND.to_owned() } else { format!("sublet wallet deposit {amount}") };
    condition(Severity::Warning, ("funds_short", lease), what, remedy)
}
