//! What a lease must have to continue another lease's machine.

use sublet_market::{Offer, PortAction, Resources, traits::LIVE};
use sublet_store::{Purchase, Source};

/// Whether a machine can go on in a unit of this offer, as far as the offer tells.
pub fn fits(source: &Source, offer: &Offer) -> bool {
    let size = |unit: &Resources| (unit.vcpus, unit.memory_mib, unit.disk_gib);
    let publishes = |action: &PortAction| {
        let by_name = matches!(action, PortAction::Publish { by_name: true, .. });
        offer.traits.contains(if by_name { "ingress=http" } else { "ingress=tcp" })
    };
    source.exact_unit.as_ref().is_none_or(|unit| size(unit) == size(&offer.terms().sized(unit).unit))
        && source.live_kind.as_deref().zip(offer.traits.value(LIVE)).is_none_or(|(here, there)| here == there)
        && (!source.needs_ingress || source.publish.iter().all(publishes))
}

/// The unit to bid for. A rate card sells what a bid asks for, so a machine that must keep its `exact` size names that.
pub fn unit_to_ask(wanted: Resources, exact: Option<Resources>) -> Resources {
    let Resources { vcpus, memory_mib, disk_gib, .. } = exact.unwrap_or(wanted);
    Resources { vcpus, memory_mib, disk_gib, ..wanted }
}

/// Whether the machine in the new place is not the one of the old place, as far as that was ever known.
pub fn is_another(old: &Purchase, new: &Purchase) -> bool {
    matches!((&old.access, &new.access), (Some(old), Some(new)) if old.host_key != new.host_key)
}

#[cfg(test)]
mod tests {
    use sublet_market::Traits;

    use super::*;
    use sublet_core::samples::quote;

    #[test]
    fn a_destination_has_the_size_for_a_live_migration_and_the_ingress_for_published_ports() {
        let mut offer = quote().offer.order;
        let publish = vec![PortAction::Publish { port: 80, by_name: true }];
        let source = Source { publish, ..Source::default() };
        assert!(fits(&source, &offer));
        let sized = |unit| Source { exact_unit: Some(unit), ..source.clone() };
        assert!(fits(&sized(offer.unit), &offer));
        assert!(!fits(&sized(Resources { memory_mib: offer.unit.memory_mib / 2, ..offer.unit }), &offer));
        let live = Source { live_kind: Some("a".to_owned()), ..source.clone() };
        let on = |kind: &str| Offer { traits: Traits::new([kind]).unwrap(), ..offer.clone() };
        assert!(fits(&live, &on("live=a")) && !fits(&live, &on("live=b")) && fits(&source, &on("live=b")));
        let public = Source { needs_ingress: true, ..source };
        offer.traits = Traits::new(["ingress=tcp"]).unwrap();
        assert!(!fits(&public, &offer));
        offer.traits = Traits::new(["ingress=tcp", "ingress=http"]).unwrap();
        assert!(fits(&public, &offer));
    }
}
