//! The conditions of a node that runs an application's workers.

use alloy_primitives::Address;
use sublet_api::types::{Condition, Severity};
use sublet_trust::applications::{Applications, Exclusion};

use super::{condition, warning};

pub(super) fn of_application_host(host: &Applications, application: Address) -> Vec<Condition> {
    let mut all = Vec::new();
    all.extend(host.fitness.unfit_host().map(|what| {
        let remedy = "have the document corrected, or correct this host and restart its node";
        condition(Severity::Problem, ("host_unfit", ""), what, remedy)
    }));
    let (stall, exclusion) = (host.fitness.stalled_worker(), host.notices.exclusion());
    // Workers that are down and steps that fail would only be the effects of these.
    let is_explained = !all.is_empty() || stall.is_some() || exclusion == Some(Exclusion::Expelled);
    let remedy = "this node keeps trying; if that lasts, tell the application's manager";
    all.extend(warning("worker_stalled", stall.or_else(|| host.unsealed_group()), remedy));
    if !is_explained {
        all.extend(of_host_work(host));
    }
    all.extend(exclusion.map(|it| of_exclusion(it, application)));
    let unpaid = "epochs of this node's application keep ending early, and its contracts pay nothing more until one lasts its \
                  whole time";
    let remedy = format!("tell the application's manager, or leave: sublet infra leave {application}");
    all.extend(warning("host_unpaid", host.is_host_unpaid().then_some(unpaid), remedy));
    let remedy = format!("to leave before that: sublet infra leave {application}");
    all.extend(warning("host_notice", host.notices.host_notice(), remedy));
    all
}

fn of_host_work(host: &Applications) -> impl Iterator<Item = Condition> {
    let remedy = "sublet doctor; if this host is fine, tell the application's manager";
    let down = warning("worker_down", host.down_worker(), remedy);
    let failure = host
        .host_failure()
        .map(|what| condition(Severity::Problem, ("host_trouble", ""), what, "sublet doctor"));
    down.into_iter().chain(failure)
}

fn of_exclusion(exclusion: Exclusion, application: Address) -> Condition {
    let (severity, kind, what, verb) = match exclusion {
        Exclusion::Expelled => {
            let what = "this host is expelled from its application: it is in no epoch that is drawn from now on, and must leave \
                        to recover its stake";
            (Severity::Problem, "host_expelled", what.to_owned(), "leave")
        }
        Exclusion::Left { is_expelled } => {
            let why = if is_expelled { ", which has expelled it" } else { "" };
            let what = format!(
                "this host has left its application{why}; it can withdraw its stake after the notice, its last epoch and any verdict on a miss"
            );
            (Severity::Note, "stake_held", what, "withdraw")
        }
        Exclusion::Missed { misses, limit } => {
            let risk = if limit == 0 {
                String::new()
            } else {
                format!(" ({misses} in a row; {limit} burn a slot's stake)")
            };
            let what = format!(
                "this host is out of this epoch, and has misses on record{risk}: it returns if its node keeps running"
            );
            (Severity::Warning, "host_missed", what, "status")
        }
    };
    condition(severity, (kind, ""), what, format!("sublet infra {verb} {application}"))
}
