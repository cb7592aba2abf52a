//! Functions as text.

use indicatif::HumanBytes;
use sublet_api::{
    functions::{FunctionInfo, FunctionLog, FunctionScaling, InvocationInfo},
    models::{ModelInfo, ModelSpeed},
    types::Amount,
};
use sublet_market::amount::format_duration;

use crate::{
    output::{daily, lower_case, who},
    table::{Facts, Table},
};

fn problem(function: &FunctionInfo) -> Option<&String> {
    function.problem.as_ref().or(function.address.problem.as_ref())
}

pub(crate) fn invocations(InvocationInfo { count, unanswered, millis, .. }: InvocationInfo) -> String {
    format!("{count}, of which {unanswered} unanswered, in {}.{:03} s", millis / 1_000, millis % 1_000)
}

pub(super) fn scaling(FunctionScaling { min, max, concurrency, idle, .. }: FunctionScaling) -> String {
    format!(
        "{min} to {max} machine(s), one for each {concurrency} request(s) at a time; each ends after {} without need",
        format_duration(idle.into())
    )
}

/// What its machines cost at the price limit `rate`, as a line of a quote.
pub(super) fn daily_cost(FunctionScaling { min, max, .. }: FunctionScaling, rate: u64) -> String {
    let [idle, busy] = [min, max].map(|count| daily(rate, count));
    format!("  a day costs at most {idle} without requests, and {busy} with all machines")
}

pub(crate) fn budget(total: Option<Amount>, daily: Option<Amount>) -> Option<String> {
    let limits = [(daily, "a day"), (total, "in all")]
        .into_iter()
        .filter_map(|(amount, period)| Some(format!("{} {period}", amount?)));
    limits.reduce(|one, other| format!("{one}, {other}"))
}

/// The lines below a list.
pub(in super::super) fn problems(all: &[FunctionInfo]) -> String {
    all.iter().filter_map(|it| Some(format!("\n{}: {}", it.name, problem(it)?))).collect()
}

/// The command that manages it.
pub(super) fn command(function: &FunctionInfo) -> &'static str {
    if function.model.is_some() { "model" } else { "function" }
}

fn served(ModelInfo { source, engine, bytes, context, .. }: &ModelInfo) -> String {
    format!("{source} ({}) by {engine}, with a context of {context} tokens", HumanBytes(*bytes))
}

fn speed(ModelSpeed { provider, tokens_per_second, cost_per_million, .. }: &ModelSpeed) -> String {
    format!(
        "{tokens_per_second:.1} tokens a second at {}, {} a million",
        who(*provider),
        cost_per_million.about()
    )
}

pub(super) fn listed(all: &[FunctionInfo]) -> String {
    Table::of(all)
        .column("name", |it| &it.name)
        .column("state", |it| lower_case(it.state))
        .column("ready", |it| format!("{}/{}", it.ready, it.machines))
        .column("invocations", |it| it.invocations.count)
        .column("cost", |it| it.spent.about())
        .column("addresses", |it| it.address.urls.join(" "))
        .or("no functions: deploy one with `sublet function deploy IMAGE --port 8080`")
        + &problems(all)
}

pub(super) fn shown(function: &FunctionInfo) -> Facts {
    let FunctionInfo { name, machines, ready, running, waiting, rejected, .. } = function;
    let prepaid = if *machines > 0 { ", with what is paid in advance" } else { "" };
    let commands = format!("`sublet {} logs {name}`, `sublet deploy show {name}`", command(function));
    let model = function.model.as_ref();
    Facts::of("name", name)
        .row("state", lower_case(function.state))
        .rows("address", &function.address.urls)
        .rows("model", model.map(served))
        .rows("sha256", model.map(|it| &it.sha256))
        .rows("image", &function.image)
        .row("scaling", scaling(function.scaling))
        .row("machines", format!("{machines}, of which {ready} ready"))
        .row("requests", format!("{running} running, {waiting} waiting, {rejected} rejected so far"))
        .row("invocations", invocations(function.invocations))
        .rows("speed", model.iter().flat_map(|it| &it.speeds).map(speed))
        .row("cost", function.spent.about() + prepaid)
        .rows("budget", budget(function.budget, function.daily_budget))
        .rows("problem", problem(function))
        .rows("see also", problem(function).map(|_| commands))
}

pub(super) fn logs(all: &[FunctionLog]) -> String {
    let lines: Vec<String> =
        all.iter().flat_map(|log| log.lines.iter().map(|line| format!("{} | {line}", log.machine))).collect();
    if lines.is_empty() { "no running machine has printed anything".to_owned() } else { lines.join("\n") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machines_that_always_run_have_their_daily_price() {
        let mut scaling = FunctionScaling::default();
        (scaling.min, scaling.max) = (1, 10);
        assert_eq!(
            daily_cost(scaling, 10_u64.pow(15)),
            "  a day costs at most 86.4 CTK without requests, and 864 CTK with all machines"
        );
    }
}
