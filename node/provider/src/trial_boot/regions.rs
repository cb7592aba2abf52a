//! The regions in which an offer's leases may run.

use sublet_market::{OfferTerms, Traits};

/// The terms once for each of the backend's regions that the offer names, or for all of them if it names none.
pub(super) fn split(terms: &OfferTerms, backend: &[String]) -> Vec<OfferTerms> {
    let all: Vec<&str> =
        backend.iter().map(String::as_str).filter(|one| one.starts_with("region=")).collect();
    if all.len() < 2 {
        return vec![terms.clone()];
    }
    let names_none = !all.iter().any(|region| terms.traits.contains(region));
    let only_in = |region: &&str| {
        let traits = terms.traits.iter().filter(|one| !all.contains(one)).chain([*region]);
        // An offer with no room for another trait is tried where the backend places it.
        let traits = Traits::new(traits.map(str::to_owned)).unwrap_or_else(|_| terms.traits.clone());
        OfferTerms { traits, ..terms.clone() }
    };
    all.iter().filter(|region| names_none || terms.traits.contains(region)).map(only_in).collect()
}
