//! Deployments: machines that a document describes and this node keeps so.

use std::collections::BTreeMap;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use sublet_api::{
    deployments::{
        DeployedMachineInfo, DeployedMachineState, DeploymentEvent, DeploymentInfo, DeploymentState,
        Document, GroupInfo, PlanInfo, PlannedGroup, TakeOver,
    },
    extras::{FullDeployment, FullPlan, LostDisk},
    pricing::with_rate_if_needed,
    types::{Amount, Scope},
};
use sublet_infra::{Change, Extras, ReadOptions, Reading, Template, quote::WarningKind};
use sublet_market::pricing::DollarRate;
use sublet_store::{Deployment, Note, Workload};
use sublet_workloads::{
    allowances::rename_volumes,
    deployments::{MachineState, Plan, Planned, ShownMachine, Status},
};

use super::{
    access::Caller,
    allowances::{self, Capped},
    error::{ApiError, Reply},
};
use crate::{
    state::ApiState,
    text::{choices, delivered, describe},
};

pub(super) async fn list(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    capped: Capped,
) -> Reply<Vec<FullDeployment>> {
    let all = state.deployments.all()?.into_iter().filter(|it| allowances::sees(&capped, &it.deployment));
    Ok(Json(all.map(|status| shown_to(caller, info(as_written(&capped, status)))).collect()))
}

pub(super) async fn show(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    capped: Capped,
    Path(name): Path<String>,
) -> Reply<FullDeployment> {
    Ok(Json(shown_to(caller, info(as_written(&capped, state.deployments.one(&name)?)))))
}

/// Refuses a name that is another's, and keeps the document of a context with a budget to what is the context's own.
pub(super) fn confine(
    state: &ApiState,
    capped: &Capped,
    template: &Template,
    extras: &mut Extras,
) -> Result<(), ApiError> {
    state.deployments.check_owner(&template.name, allowances::label(capped).as_deref())?;
    let Some(allowance) = capped else { return Ok(()) };
    // Metrics are read with the node's own rights.
    if template.groups.values().any(|group| group.scaling.is_some()) {
        return Err(ApiError::forbidden(
            "a context with a budget cannot scale by metrics: give a fixed number of machines, or deploy a function",
        ));
    }
    Ok(state.services.allowances.confine(allowance, template, extras)?)
}

/// Undoes [`confine`], because clients merge the document that they get back with their own.
fn as_written(capped: &Capped, mut status: Status) -> Status {
    if let Some(allowance) = capped {
        let Deployment { template, extras, .. } = &mut status.deployment;
        rename_volumes(template, extras, |name| allowance.short_name(name).unwrap_or(name).to_owned());
    }
    status
}

/// A document has passwords in its environments and user data: who may only read does not see it.
fn shown_to(caller: Caller, mut info: FullDeployment) -> FullDeployment {
    match caller.scope {
        Scope::Read => info.base.document.clear(),
        Scope::Trade | Scope::Wallet => {}
    }
    info
}

pub(super) async fn plan(
    State(state): State<ApiState>,
    capped: Capped,
    Json(body): Json<Document>,
) -> Reply<FullPlan> {
    let Reading { template, mut extras, warnings: doubts, .. } = read_with_dollars(&state, body).await?;
    confine(&state, &capped, &template, &mut extras)?;
    let Plan { template, changes, rented_again, lost_disks, groups, warnings } =
        state.deployments.plan(template, extras)?;
    let doubts = doubts.iter().map(|doubt| WarningKind::Other.with(doubt.to_string()));
    let warnings: Vec<_> = doubts.chain(warnings).collect();
    let new_machines = new_machines(&template, &changes, &groups);
    let change = |change: &Change| match change {
        Change::Keep { group } if lost_disks.iter().any(|lost| lost.group == *group) => {
            format!("~ {group}: other numbers, prices or policies; not all its machines stay")
        }
        change => change.to_string(),
    };
    let again = rented_again.iter().map(|host| format!("+ {host}: is rented again"));
    let changes = changes.iter().map(change).chain(again).collect();
    let lost_disks = lost_disks.into_iter().map(|lost| LostDisk {
        host_name: lost.host_name,
        lease: lost.lease,
        replaced: lost.replaced,
    });
    let most_machines = groups.iter().map(|one| (one.group.clone(), one.most_machines)).collect();
    let deposit_warnings =
        warnings.iter().filter(|one| one.kind == WarningKind::Deposit).map(ToString::to_string).collect();
    let group = |group: Planned| {
        let Planned { group, machines, cheapest, most, .. } = group;
        PlannedGroup { group, machines, cheapest, most }
    };
    let plan = PlanInfo {
        name: template.name,
        changes,
        groups: groups.into_iter().map(group).collect(),
        warnings: warnings.iter().map(ToString::to_string).collect(),
        budget_per_day: template.budget.per_day.map(Amount),
        budget_total: template.budget.total.map(Amount),
    };
    Ok(Json(FullPlan::new(plan, |extras| {
        (extras.lost_disks, extras.new_machines, extras.most_machines) =
            (lost_disks.collect(), new_machines, most_machines);
        extras.deposit_warnings = deposit_warnings;
        extras.typed_warnings = warnings;
    })))
}

pub(super) async fn apply(
    State(state): State<ApiState>,
    capped: Capped,
    Json(body): Json<Document>,
) -> Reply<FullDeployment> {
    let Reading { template, mut extras, .. } = read_with_dollars(&state, body).await?;
    confine(&state, &capped, &template, &mut extras)?;
    // Any other deployment joins the private network of its name, which may be the owner's.
    if capped.is_some()
        && (template.groups.len() != 1
            || state.core.store.get::<Workload>(template.name.as_bytes())?.is_none())
    {
        return Err(ApiError::forbidden(
            "a context with a budget cannot apply deployments of its own design: use `sublet run` or `sublet compose up`, \
             or a context without a budget",
        ));
    }
    let name =
        state.deployments.apply_until(template, extras, None, allowances::label(&capped))?.template.name;
    Ok(Json(info(as_written(&capped, state.deployments.one(&name)?))))
}

pub(super) async fn take_over(
    State(state): State<ApiState>,
    Path(name): Path<String>,
    Json(body): Json<TakeOver>,
) -> Reply<FullDeployment> {
    state.deployments.take_over(&name, &body.leases)?;
    Ok(Json(info(state.deployments.one(&name)?)))
}

pub(super) async fn destroy(
    State(state): State<ApiState>,
    Path(name): Path<String>,
) -> Reply<FullDeployment> {
    state.deployments.destroy(&name)?;
    Ok(Json(info(state.deployments.one(&name)?)))
}

/// Reads a document whose prices are in tokens.
pub(super) async fn read(body: Document) -> Result<Reading, ApiError> {
    read_at(body, None).await
}

/// Converts prices in dollars at the price feed's present rate.
async fn read_with_dollars(state: &ApiState, body: Document) -> Result<Reading, ApiError> {
    let rate =
        async { crate::price_feed::read(&state.core.chain, &state.config.price_feed).await.usd_per_token };
    with_rate_if_needed(|rate| read_at(body.clone(), rate), Box::pin(rate)).await
}

/// Off the threads that serve others: a document may take a part of a second.
async fn read_at(body: Document, usd_per_token: Option<DollarRate>) -> Result<Reading, ApiError> {
    let mut options = ReadOptions::new(body.name.as_deref(), &body.inputs);
    options.usd_per_token = usd_per_token;
    let read = tokio::task::spawn_blocking(move || Reading::of(&body.document, &options)).await;
    let read = read.map_err(|error| ApiError::invalid(format!("the document cannot be read: {error}")))?;
    read.map_err(|errors| {
        ApiError::invalid(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    })
}

/// What each machine is, and what today's offers deliver for it, of the groups that get new ones.
fn new_machines(template: &Template, changes: &[Change], groups: &[Planned]) -> BTreeMap<String, String> {
    let described = |planned: &Planned| {
        let is_changed = changes.iter().any(|change| {
            matches!(change, Change::Add { group, .. } | Change::Replace { group } if *group == planned.group)
        });
        let machine = &template.groups.get(&planned.group).filter(|_| is_changed || planned.new > 0)?.machine;
        let user_data = machine.user_data.as_ref().map(ToString::to_string).map_or_else(
            || "no user data".to_owned(),
            |text| format!("user data of {} lines", text.lines().count()),
        );
        let offers = planned.offers.iter().map(|quote| {
            let offer =
                quote.offer.order.terms().sized(&sublet_buyer::units::part(&machine.unit, planned.units));
            (quote.rate, delivered(&offer.unit, planned.units, &offer.traits))
        });
        let gets =
            choices(offers, "    ").map(|machines| format!("; you get {machines}")).unwrap_or_default();
        let text = format!("{}, image {}, {user_data}{gets}", describe(&machine.unit), machine.image);
        Some((planned.group.clone(), text))
    };
    groups.iter().filter_map(described).collect()
}

fn info(status: Status) -> FullDeployment {
    let Status { deployment, wanted, machines, spending, outputs, trouble, now } = status;
    let template = &deployment.template;
    let count = |group: &str| wanted.get(group).copied().unwrap_or_default();
    let serves = |machine: &ShownMachine| machine.is_current && machine.state == MachineState::Up;
    let is_whole = template.groups.keys().all(|group| {
        let there = machines.iter().filter(|machine| machine.group == *group);
        u32::try_from(there.clone().filter(|machine| serves(machine)).count()).ok() == Some(count(group))
            && there.clone().all(serves)
    });
    let state = match (deployment.ending, is_whole) {
        (true, _) => DeploymentState::Ending,
        (false, true) => DeploymentState::Running,
        (false, false) => DeploymentState::Changing,
    };
    let paid_until = machines
        .iter()
        .filter(|one| one.state != MachineState::Leaving)
        .filter_map(|one| one.paid_until)
        .min();
    let mut of_group: BTreeMap<String, Vec<DeployedMachineInfo>> = BTreeMap::new();
    for machine in machines {
        of_group.entry(machine.group.clone()).or_default().push(machine_info(machine));
    }
    let bounds = |name: &str| {
        template.groups.get(name).map_or((0, 0), |group| (group.instances.min, group.instances.max))
    };
    // Those that the document has no more are there until their machines are gone.
    let names =
        template.groups.keys().chain(of_group.keys()).cloned().collect::<std::collections::BTreeSet<_>>();
    let group = |group: String| {
        let (min, max) = bounds(&group);
        let machines = of_group.get(&group).cloned().unwrap_or_default();
        GroupInfo { wanted: count(&group), min, max, machines, group }
    };
    let info = DeploymentInfo {
        name: template.name.clone(),
        state,
        groups: names.into_iter().map(group).collect(),
        spent_today: Amount(spending.on_day_of(now)),
        budget_per_day: template.budget.per_day.map(Amount),
        spent: Amount(spending.total()),
        budget_total: template.budget.total.map(Amount),
        outputs,
        trouble,
        document: template.to_yaml_with(&deployment.extras),
        events: deployment.notes.into_iter().map(|Note { at, text }| DeploymentEvent { at, text }).collect(),
    };
    FullDeployment::new(info, |extras| extras.paid_until = paid_until)
}

fn machine_info(machine: ShownMachine) -> DeployedMachineInfo {
    let ShownMachine { host_name, lease, state, is_current, provider, rate, trouble, .. } = machine;
    let state = match state {
        MachineState::Looking => DeployedMachineState::Looking,
        MachineState::Starting => DeployedMachineState::Starting,
        MachineState::Up => DeployedMachineState::Up,
        MachineState::Leaving => DeployedMachineState::Leaving,
    };
    DeployedMachineInfo { host_name, lease, state, current: is_current, provider, rate, trouble }
}
