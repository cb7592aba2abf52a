//! One machine of several units. A bid names its number of units, so that is chosen from the offers before it is signed.

use sublet_market::{Resources, TradeTerms, Traits};

/// How many of `unit` make a machine of at least `size`; `None` if it lacks something altogether.
#[must_use]
pub fn needed(size: &Resources, unit: &Resources) -> Option<u32> {
    let mut fields = size.fields().into_iter().zip(unit.fields());
    fields.try_fold(1_u32, |units, ((_, need), (_, has))| match (need, has) {
        (0, _) => Some(units),
        (_, 0) => None,
        _ => Some(units.max(need.div_ceil(has))),
    })
}

/// How many of an offer's free `units` one machine can have. Instances of a cloud's type cannot be joined.
#[must_use]
pub fn available(units: u32, traits: &Traits) -> u32 {
    if traits.value("instance-type").is_some() { units.min(1) } else { units }
}

/// The number of units to bid for, given the units and rates of the machines within the price limit. It is one if that is among
/// them, and otherwise that of the cheapest.
pub fn choose(machines: impl Iterator<Item = (u32, u64)>) -> Option<u32> {
    machines.min_by_key(|(units, rate)| (*units > 1, *rate, *units)).map(|(units, _)| units)
}

/// Terms for one unit, as terms for so many smaller ones that have at least as much together.
#[must_use]
pub fn split(terms: TradeTerms, units: u32) -> TradeTerms {
    TradeTerms { unit: part(&terms.unit, units), units: units.max(1), ..terms }
}

/// The smallest unit of which so many have `whole` together.
#[must_use]
pub fn part(whole: &Resources, units: u32) -> Resources {
    let units = units.max(1);
    Resources {
        vcpus: whole.vcpus.div_ceil(units),
        memory_mib: whole.memory_mib.div_ceil(units),
        disk_gib: whole.disk_gib.div_ceil(units),
        gpus: whole.gpus.div_ceil(units),
        disk_iops: whole.disk_iops.div_ceil(units),
        net_mbps: whole.net_mbps.div_ceil(units),
    }
}

/// What the whole machine of a bid has at least.
#[must_use]
pub fn whole(terms: &TradeTerms) -> Resources {
    terms.unit.checked_mul(terms.units).unwrap_or(terms.unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: Resources =
        Resources { vcpus: 1, memory_mib: 512, disk_gib: 2, gpus: 0, disk_iops: 0, net_mbps: 0 };

    #[test]
    fn the_scarcest_resource_decides_how_many_units_a_machine_needs() {
        assert_eq!(needed(&UNIT, &UNIT), Some(1));
        assert_eq!(needed(&Resources { vcpus: 2, memory_mib: 1_025, ..UNIT }, &UNIT), Some(3));
        assert_eq!(needed(&Resources { gpus: 1, ..UNIT }, &UNIT), None);
    }

    #[test]
    fn one_unit_is_preferred_and_otherwise_the_cheapest_machine() {
        assert_eq!(choose([(2, 10), (1, 30)].into_iter()), Some(1));
        assert_eq!(choose([(2, 30), (4, 20)].into_iter()), Some(4));
    }

    #[test]
    fn instances_of_a_cloud_are_not_joined() {
        assert_eq!(available(4, &Traits::default()), 4);
        assert_eq!(available(4, &Traits::new(["instance-type=t3.micro"]).unwrap()), 1);
    }
}
