//! Policies: what holds for the machines of one or several groups, and for the whole.

use std::collections::BTreeSet;

use sublet_market::amount::{parse_amount, parse_duration};

use super::{
    fields::{Fields, items, named},
    group::Values,
};
use crate::{
    DocumentError,
    expression::Scope,
    model::{Budget, Group, Prefer, Template},
    scaling::{Metric, Scaling, Window},
    yaml::{Node, Value},
};

const KNOWN: &str = "sublet.policies.Placement, AntiAffinity, Scaling, Update, Saving, Migration and Budget";
/// Less is no reason to move; nobody sells for a tenth.
const SAVING_PERCENT: std::ops::RangeInclusive<u32> = 5..=90;
/// Shorter averages would follow single requests.
const LEAST_PERIOD_SECONDS: u32 = 5;
/// Longest name of an alarm, bytes, as CloudWatch has it.
const MOST_ALARM_NAME: usize = 255;
const MOST_PERIODS: u32 = 60;

pub(super) fn read(scope: &Scope<'_>, node: &Node, template: &mut Template) -> Result<(), DocumentError> {
    let values = Values { scope, own: "" };
    for (name, policy) in named(node, "policies")? {
        let mut fields = Fields::of(policy, format!("the policy {name}"))?;
        fields.skip(&["description", "metadata"]);
        let kind = fields.need("type")?;
        let targets = read_targets(template, fields.take("targets"))?;
        let given = fields.take("properties");
        fields.end()?;
        let standard = kind.scalar().and_then(|kind| kind.strip_prefix("tosca.policies."));
        if let Some(given) = given.filter(|_| standard.is_some()) {
            return Err(given
                .error("TOSCA's own policies have no properties: take the type sublet.policies.… for them"));
        }
        let nothing = Node { at: policy.at, value: Value::Null };
        let mut properties = Fields::of(given.unwrap_or(&nothing), format!("the properties of {name}"))?;
        let own = kind.scalar().and_then(|kind| kind.strip_prefix("sublet.policies."));
        match own.or(standard).unwrap_or_default() {
            "Placement" => {
                let spread = properties.take("spread").map(|node| values.plain(node)).transpose()?;
                // Without a word it means what it always does: not all in one place.
                let spread = spread.or_else(|| given.is_none().then(|| "provider".to_owned()));
                let prefer =
                    properties.take("prefer").map(|node| values.parse(node, read_prefer)).transpose()?;
                each(template, &targets, |group| {
                    group.spread = spread.clone().or(group.spread.take());
                    group.prefer = prefer.unwrap_or(group.prefer);
                });
            }
            "AntiAffinity" => template.apart.push(targets),
            "Scaling" => {
                let scaling = read_scaling(&values, &mut properties, template)?;
                each(template, &targets, |group| group.scaling = Some(scaling.clone()));
            }
            "Update" => {
                let at_once =
                    properties.take("at_once").map_or(Ok(1), |node| values.number::<u32>(node))?.max(1);
                each(template, &targets, |group| group.at_once = at_once);
            }
            "Saving" => {
                let node = properties.need("percent")?;
                let percent: u32 = values.number(node)?;
                if !SAVING_PERCENT.contains(&percent) {
                    return Err(node.error("give a saving from 5 to 90 percent"));
                }
                each(template, &targets, |group| group.saving_percent = Some(percent));
            }
            "Migration" => each(template, &targets, |group| group.migrates = true),
            "Budget" => template.budget = read_budget(&values, &mut properties)?,
            _ => {
                let found = kind.scalar().unwrap_or_default();
                return Err(kind.error(format!("the policy type {found:?} is not known; there are: {KNOWN}")));
            }
        }
        properties.end()?;
    }
    // In whatever order they are written, they say the same.
    template.apart.retain(|set| !set.is_empty());
    template.apart.sort();
    template.apart.dedup();
    Ok(())
}

fn each(template: &mut Template, targets: &BTreeSet<String>, change: impl Fn(&mut Group)) {
    template
        .groups
        .iter_mut()
        .filter(|(name, _)| targets.contains(*name))
        .for_each(|(_, group)| change(group));
}

/// The groups that a policy is for; all without a word.
fn read_targets(template: &Template, node: Option<&Node>) -> Result<BTreeSet<String>, DocumentError> {
    let Some(node) = node else { return Ok(template.groups.keys().cloned().collect()) };
    let target =
        |item: &Node| match item.scalar() {
            Some(name) if template.groups.contains_key(name) => Ok(name.to_owned()),
            name => Err(item
                .error(format!("there is no node template {:?} in this document", name.unwrap_or_default()))),
        };
    items(node, "targets")?.iter().map(target).collect()
}

fn read_prefer(text: &str) -> Result<Prefer, String> {
    match text {
        "cheapest" => Ok(Prefer::Cheapest),
        "points" => Ok(Prefer::Points),
        "nearest" => Ok(Prefer::Nearest),
        _ => Err(format!("{text:?} is nothing to prefer; there are: cheapest, points, nearest")),
    }
}

fn read_budget(values: &Values<'_>, properties: &mut Fields<'_>) -> Result<Budget, DocumentError> {
    let mut amount = |key| properties.take(key).map(|node| values.parse(node, parse_amount)).transpose();
    Ok(Budget { per_day: amount("per_day")?, total: amount("total")? })
}

fn read_scaling(
    values: &Values<'_>,
    properties: &mut Fields<'_>,
    template: &Template,
) -> Result<Scaling, DocumentError> {
    let mut rule = Scaling::default();
    if let Some(node) = properties.take("metric") {
        rule.metric = read_metric(values, node, template)?;
    }
    for (key, value) in [("above", &mut rule.above), ("below", &mut rule.below)] {
        if let Some(node) = properties.take(key) {
            *value = values.number(node)?;
        }
    }
    for (key, value) in [("period", &mut rule.period_seconds), ("cool_down", &mut rule.cool_down_seconds)] {
        if let Some(node) = properties.take(key) {
            *value = values.parse(node, parse_duration)?;
            if key == "period" && *value < LEAST_PERIOD_SECONDS {
                return Err(node.error(format!("a period has at least {LEAST_PERIOD_SECONDS}s")));
            }
        }
    }
    if let Some(node) = properties.take("periods") {
        rule.periods = values.number(node)?;
        if !(1..=MOST_PERIODS).contains(&rule.periods) {
            return Err(node.error(format!("give from 1 to {MOST_PERIODS} periods")));
        }
    }
    if let Some(node) = properties.take("schedule") {
        let window = |item: &Node| {
            let text = values.plain(item)?;
            Window::parse(&text).ok_or_else(|| {
                item.error(format!("{text:?} is no time: write it like mon-fri 08:00-18:00 3, in UTC"))
            })
        };
        rule.schedule = items(node, "schedule")?.iter().map(window).collect::<Result<_, _>>()?;
    }
    if rule.above.is_finite() && rule.below.is_finite() && rule.below < rule.above {
        return Ok(rule);
    }
    Err(DocumentError::whole(format!(
        "a group cannot grow above {} and shrink below {}: below has to be less than above",
        rule.above, rule.below
    )))
}

fn read_metric(values: &Values<'_>, node: &Node, template: &Template) -> Result<Metric, DocumentError> {
    let text = values.plain(node)?;
    let query = |rest: &str| {
        let (place, path) = rest.split_once('/')?;
        let (group, port) = place.split_once(':')?;
        let port = port.parse().ok()?;
        let is_open = template.groups.get(group)?.machine.ports.contains(&port);
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic());
        (is_open && is_plain).then(|| Metric::Query {
            group: group.to_owned(),
            port,
            path: format!("/{path}"),
        })
    };
    let alarm = |rest: &str| {
        let (region, name) = rest.split_once('/')?;
        let is_region = !region.is_empty()
            && region.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
        let is_name = (1..=MOST_ALARM_NAME).contains(&name.len()) && !name.contains(char::is_control);
        (is_region && is_name).then(|| Metric::Alarm { region: region.to_owned(), name: name.to_owned() })
    };
    let metric = match text.as_str() {
        "cpu" => Some(Metric::Cpu),
        "memory" => Some(Metric::Memory),
        "network" => Some(Metric::Network),
        address => match address.strip_prefix("cloudwatch://") {
            Some(rest) => alarm(rest),
            None => address.strip_prefix("http://").and_then(query),
        },
    };
    metric.ok_or_else(|| {
        node.error(format!(
            "{text:?} is no metric: write cpu, memory or network, or http://GROUP:PORT/api/v1/query?query=… with a node template \
             of this document and one of its ports, or cloudwatch://REGION/ALARM"
        ))
    })
}
