//! The conditions of a node that runs an application's workers.

use sublet_api::types::{Condition, Severity};
use sublet_engine::services::applications::{Applications, Exclusion};

use super::condition;

pub(super) fn of_application_host(host: &Applications) -> Vec<Condition> {
    let mut all = Vec::new();
    all.extend(host.unfit_host().map(|what| {
        let remedy = "have the document corrected, or correct this host and restart its node";
        condition(Severity::Problem, ("host_unfit", ""), what, remedy)
    }));
    all.extend(host.stalled_worker().map(|what| {
        condition(
            Severity::Warning,
            ("worker_stalled", ""),
            what,
            "this node keeps trying; if that lasts, tell the application's manager",
        )
    }));
    let exclusion = host.exclusion();
    // These are only the effects of the others.
    if all.is_empty() && exclusion != Some(Exclusion::Expelled) {
        all.extend(of_host_work(host));
    }
    all.extend(exclusion.map(of_exclusion));
    all.extend(host.host_notice().map(|what| {
        condition(
            Severity::Warning,
            ("host_notice", ""),
            what,
            "to leave before that: sublet infra leave APPLICATION",
        )
    }));
    all
}

fn of_host_work(host: &Applications) -> impl Iterator<Item = Condition> {
    let down = host.down_worker().map(|what| {
        let remedy = "sublet doctor; if this host is fine, tell the application's manager";
        condition(Severity::Warning, ("worker_down", ""), what, remedy)
    });
    let failure = host
        .host_failure()
        .map(|what| condition(Severity::Problem, ("host_trouble", ""), what, "sublet doctor"));
    down.into_iter().chain(failure)
}

fn of_exclusion(exclusion: Exclusion) -> Condition {
    match exclusion {
        Exclusion::Expelled => condition(
            Severity::Problem,
            ("host_expelled", ""),
            "this host is expelled from its application, and gets no more workers",
            "to recover the rest of its stake: sublet infra leave APPLICATION, later sublet infra withdraw APPLICATION",
        ),
        Exclusion::Missed { misses, limit } => {
            let risk = if limit == 0 {
                String::new()
            } else {
                format!(" (miss {misses} of the {limit} that burn a slot's stake)")
            };
            let what = format!(
                "validators have missed a worker of this host{risk}, and it is left out of this epoch"
            );
            let remedy = "keep this host and its node running, and it returns by itself: sublet infra status APPLICATION";
            condition(Severity::Warning, ("host_missed", ""), what, remedy)
        }
    }
}
