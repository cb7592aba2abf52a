//! The properties of a scaling policy.

use crate::{
    DocumentError, Place, Template,
    instances::Instances,
    read::{fields::Fields, names::plain_name, values::Values},
    scaling::{Metric, Scaling, Window},
    yaml::Node,
};

/// Shorter averages would follow single requests.
const LEAST_PERIOD_SECONDS: u32 = 5;
/// Longest name of an alarm, bytes, as CloudWatch has it.
const MOST_ALARM_NAME: usize = 255;
const MOST_PERIODS: u32 = 60;

/// `at` is where the policy stands.
pub(super) fn read(
    values: &Values<'_>,
    properties: &mut Fields<'_>,
    (at, template): (Place, &Template),
) -> Scaling {
    let usual = Scaling::default();
    let period = |node: &Node| match values.duration(node)? {
        ..LEAST_PERIOD_SECONDS => Err(node.error(format!("a period has at least {LEAST_PERIOD_SECONDS}s"))),
        seconds => Ok(seconds),
    };
    let periods = |node: &Node| match values.number(node)? {
        count @ 1..=MOST_PERIODS => Ok(count),
        _ => Err(node.error(format!("give from 1 to {MOST_PERIODS} periods"))),
    };
    let window = |item: &Node| {
        let text = values.plain(item)?;
        Window::parse(&text).ok_or_else(|| {
            item.error(format!("{text:?} is no time: write it like mon-fri 08:00-18:00 3, in UTC"))
        })
    };
    let rule = Scaling {
        metric: properties.read("metric", |node| read_metric(values, node, template)).unwrap_or(usual.metric),
        above: properties.read("above", |node| values.number(node)).unwrap_or(usual.above),
        below: properties.read("below", |node| values.number(node)).unwrap_or(usual.below),
        period_seconds: properties.read("period", period).unwrap_or(usual.period_seconds),
        periods: properties.read("periods", periods).unwrap_or(usual.periods),
        cool_down_seconds: properties
            .read("cool_down", |node| values.duration(node))
            .unwrap_or(usual.cool_down_seconds),
        schedule: properties
            .read("schedule", |node| values.list(node, "schedule", window))
            .unwrap_or_default(),
    };
    if !(rule.above.is_finite() && rule.below.is_finite() && rule.below < rule.above) {
        let Scaling { above, below, .. } = rule;
        let text = format!(
            "a group cannot grow above {above} and shrink below {below}: below has to be less than above"
        );
        values.scope.findings.error(DocumentError::at(at, text));
    }
    rule
}

/// Why a rule will not do what it says for a group with these bounds.
pub(super) fn doubt(rule: &Scaling, Instances { min, max, .. }: Instances) -> Option<String> {
    let scheduled = rule.schedule.iter().map(|window| window.least).max().unwrap_or_default();
    if min == max {
        Some(
            "the group cannot scale: give its capability scalable a max_instances above min_instances"
                .to_owned(),
        )
    } else if scheduled > max {
        Some(format!("the schedule asks for {scheduled} machines, and max_instances allows {max}"))
    } else {
        let is_never = matches!(rule.metric, Metric::Cpu | Metric::Memory) && rule.above >= 100.0;
        is_never.then(|| format!("load is never above {} %, so it adds no machine", rule.above))
    }
}

fn read_metric(values: &Values<'_>, node: &Node, template: &Template) -> Result<Metric, DocumentError> {
    let text = values.plain(node)?;
    let query = |rest: &str| {
        let (place, path) = rest.split_once('/')?;
        let (group, port) = place.split_once(':')?;
        let (group, port) = (plain_name(group), port.parse().ok()?);
        let is_open = template.groups.get(&group)?.machine.ports.contains(&port);
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic());
        (is_open && is_plain).then(|| Metric::Query { group, port, path: format!("/{path}") })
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
