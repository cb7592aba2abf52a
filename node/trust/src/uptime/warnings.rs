//! Warnings about a bid with an uptime promise: what it costs beside the rent, and whether anybody can check it.

use sublet_buyer::hooks::Draft;
use sublet_chain::{LEAST_SEATS, Version};
use sublet_core::{Core, EngineError, ledger::cost::shortest_checked};
use sublet_market::{
    amount::{format_about, format_at_least, format_duration},
    sla::SlaTerms,
};
use sublet_store::Purchase;

use super::{epoch_of, registry::Registry};

/// Warns if the account cannot pay a bid's deposit for validators beside its rent.
pub(super) async fn of_deposit(core: &Core, draft: &Draft<'_>) -> Result<Option<String>, EngineError> {
    let Draft { deposit, free, needed, .. } = *draft;
    if deposit == 0 {
        return Ok(None);
    }
    let open = core.store.all::<Purchase>()?.into_iter().filter(Purchase::is_open);
    let wanted = open.filter_map(|one| one.validators_deposit).fold(deposit, u128::saturating_add);
    let held =
        core.chain.uptime().funds_of(core.chain.deployment().newest(), core.account.maker()).await?.amount;
    let wallet = core.chain.balances(core.account.key()).await?.wallet;
    let spare = free.saturating_add(wallet).saturating_sub(needed);
    let missing = wanted.saturating_sub(held).saturating_sub(spare);
    Ok((missing > 0).then(|| {
        format!(
            "up to {} are missing for the validators' deposit: nobody checks the uptime promise until they are in the wallet",
            format_at_least(missing)
        )
    }))
}

/// Warns of an uptime promise that nobody would check, or that would pay little.
pub(super) async fn of_promise(core: &Core, registry: &Registry, draft: &Draft<'_>) -> Vec<String> {
    let Ok(Some(terms)) = SlaTerms::of(draft.traits) else { return Vec::new() };
    let mut warnings = Vec::new();
    if draft.deposit == 0 && terms.pay_bps > 0 {
        warnings.push(format!(
            "validators do not check a lease of less than {}, also after a top-up: the uptime promise pays nothing",
            format_duration(shortest_checked(&terms))
        ));
    }
    let version = core.chain.deployment().newest();
    if version == Version::Second {
        warnings.extend(of_backing(core, &terms, draft.max_rate).await);
    }
    match registry.committees(version, epoch_of(core.now())).await.map(|committees| committees.row.len()) {
        Ok(0) => warnings
            .push("this market has no validators, or too few: nobody checks the uptime promise".to_owned()),
        Ok(count) if count < usize::from(terms.committee) => warnings.push(format!(
            "the uptime promise is meant for {} validators, and this market has {count}: {} of them decide it",
            terms.committee,
            terms.needed(count)
        )),
        Ok(_) => {}
        Err(error) => warnings.push(format!("the validators of this market cannot be counted: {error}")),
    }
    warnings
}

/// Warns if the validators' stake does not back the credit for one hour of an outage.
async fn of_backing(core: &Core, terms: &SlaTerms, rate: u64) -> Option<String> {
    if usize::from(terms.committee) < LEAST_SEATS {
        return Some(format!("a committee needs {LEAST_SEATS} slots: the uptime promise pays nothing"));
    }
    let max = core.chain.uptime().backing(terms).await.ok()?;
    (1..u128::from(rate).saturating_mul(3_600)).contains(&max).then(|| {
        format!(
            "the validators' stake backs credits of {} a week from one provider, less than an hour of this rent",
            format_about(max)
        )
    })
}
