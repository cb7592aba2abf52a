//! What the market offers a deployment: the units of a machine, cheaper machines than it has, and providers that are near.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::{Address, B256};
use futures::{StreamExt as _, stream::FuturesUnordered};
use sublet_buyer::{quoter::Quoter, units};
use sublet_core::EngineError;
use sublet_market::{Quote, TradeRequest, TradeTerms};
use sublet_store::{DeployedMachine, Deployment};
use tokio::time::{Instant, timeout};

use super::{
    Deployments,
    buy::terms_of,
    decide::is_immovable,
    sight::{Known, provider_of},
};

/// How often is looked for cheaper offers.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// A machine stays for so long at least, chain time in seconds: each move costs the notice of the old lease.
const LEAST_STAY: u64 = 600;
/// Providers whose distance is measured for one bid.
const MOST_MEASURED: usize = 8;
/// Who takes longer is not near.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

impl Deployments {
    pub(super) fn quoter(&self) -> Quoter<'_> {
        Quoter::new(&self.core, &self.buyer)
    }

    /// The terms of a group, in as many units as today's offers require. A machine that `moves` with its disk keeps its number.
    pub(super) fn in_units(
        &self,
        deployment: &Deployment,
        known: &[Known],
        group: &str,
        terms: TradeTerms,
        moves: Option<&Known>,
    ) -> Result<TradeTerms, EngineError> {
        if let Some(old) = moves {
            return Ok(units::split(terms, old.purchase.spec.units));
        }
        let now = self.core.now();
        let failed = deployment.avoid.iter().filter(|(_, until)| *until > now).map(|(provider, _)| *provider);
        let apart = known.iter().filter(|one| {
            one.purchase.ending.is_none() && deployment.template.are_apart(group, &one.machine.group)
        });
        let avoid: Vec<Address> = failed.chain(apart.filter_map(|one| provider_of(&one.purchase))).collect();
        self.quoter().in_units(terms, &deployment.extras.providers_of(group), &avoid)
    }

    /// Whether no offer fits a machine's group now.
    pub(super) fn is_sold_out_for(&self, machine: &DeployedMachine) -> Result<bool, EngineError> {
        let Some(deployment) = self.core.store.get::<Deployment>(machine.deployment.as_bytes())? else {
            return Ok(false);
        };
        let Some(group) = deployment.template.groups.get(&machine.group) else { return Ok(false) };
        // A lost machine's successor may take a smaller bond.
        let terms = TradeTerms { min_bond: Some(0), ..terms_of(group)? };
        let criteria = deployment.extras.providers_of(&machine.group);
        let terms = self.quoter().in_units(terms, &criteria, &[])?;
        Ok(self.buyer.quotes_once_funded(&terms, &criteria)?.is_empty())
    }

    /// For machines whose group moves to save money: the most that another may cost, where there is one for that.
    pub(super) fn cheaper(
        &self,
        deployment: &Deployment,
        known: &[Known],
    ) -> Result<HashMap<B256, u64>, EngineError> {
        let name = &deployment.template.name;
        let mut found = HashMap::new();
        if deployment.template.groups.values().all(|group| group.saving_percent.is_none()) {
            return Ok(found);
        }
        let mut looked = self.looked.lock();
        if looked.get(name).is_some_and(|at| at.elapsed() < LOOK_EVERY) {
            return Ok(found);
        }
        looked.insert(name.clone(), Instant::now());
        drop(looked);
        for one in known {
            let group =
                deployment.template.groups.get(&one.machine.group).filter(|group| !is_immovable(group));
            let saving = group.and_then(|group| Some((group, group.saving_percent?)));
            let Some(((group, percent), accept)) = saving.zip(one.purchase.accept.as_ref()) else { continue };
            if self.core.now() < one.machine.bought_at.saturating_add(LEAST_STAY) {
                continue;
            }
            let most = u128::from(accept.order.rate)
                .saturating_mul(u128::from(100_u32.saturating_sub(percent)))
                / 100;
            let mut terms = terms_of(group)?;
            terms.max_rate = u64::try_from(most).unwrap_or(u64::MAX).max(1);
            let moves = group.migrates.then_some(one);
            let terms = self.in_units(deployment, known, &one.machine.group, terms, moves)?;
            let mut excluded = self.no_takers(moves)?;
            excluded.extend(deployment.avoid.iter().map(|(provider, _)| *provider));
            // A move that only saves money is not attempted without the funds for it.
            if self
                .buyer
                .quotes_for(&terms, &deployment.extras.providers_of(&one.machine.group))?
                .iter()
                .any(|quote| !excluded.contains(&quote.offer.order.provider))
            {
                found.insert(one.machine.lease, terms.max_rate);
            }
        }
        Ok(found)
    }

    /// How long the nodes of the best offers take to answer.
    pub(super) async fn distances(&self, quotes: &[Quote]) -> HashMap<Address, Duration> {
        let mut nodes: Vec<(Address, B256)> = Vec::new();
        for quote in quotes {
            let node = (quote.offer.order.provider, quote.offer.order.node);
            if nodes.len() < MOST_MEASURED && !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        let asked = nodes.into_iter().map(|(provider, node)| async move {
            // The first question may have to find the node.
            let ask = || self.core.p2p.request(node, Vec::new(), TradeRequest::Access { lease: B256::ZERO });
            timeout(ANSWER_LIMIT, ask()).await.ok()?.ok()?;
            let begun = Instant::now();
            timeout(ANSWER_LIMIT, ask()).await.ok()?.ok()?;
            Some((provider, begun.elapsed()))
        });
        asked.collect::<FuturesUnordered<_>>().filter_map(std::future::ready).collect().await
    }
}
