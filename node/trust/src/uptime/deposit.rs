//! What an uptime promise costs its buyer beside the rent, and whether anybody can check it.

use sublet_chain::{LEAST_SEATS, Version};
use sublet_core::{
    EngineError,
    ledger::{Cost, cost::shortest_checked},
};
use sublet_market::{
    Traits,
    amount::{format_about, format_at_least, format_duration},
    sla::SlaTerms,
};
use sublet_store::{Purchase, TOKEN_LABEL};

use super::{UptimeService, epoch_of};

impl UptimeService {
    /// Why validators do not check this buyer's machines: their deposit could not be made.
    #[must_use]
    pub fn deposit_trouble(&self) -> Option<String> {
        self.state.deposit_trouble.lock().clone()
    }

    pub(super) fn note_deposit_trouble(&self, trouble: Option<String>) {
        *self.state.deposit_trouble.lock() = trouble;
    }

    /// The deposits that are not refilled now, base units. Chance has drawn these leases of tokens and jobs so often that their
    /// budgets do not cover another payout.
    pub(super) async fn deposits_beyond_budgets(&self, version: Version) -> Result<u128, EngineError> {
        let now = self.core.now();
        let mut beyond = 0_u128;
        for (lease, terms) in self.under_terms().await? {
            let purchase = self.core.store.get::<Purchase>(lease.id.as_slice())?;
            let has_budget = |it: &Purchase| it.pooled || it.policy.labels.contains_key(TOKEN_LABEL);
            let cost = Cost::so_far(purchase.filter(has_budget).as_ref(), &lease, now);
            let Some(start) = lease.started_at().filter(|_| cost.deposit > 0 && terms.version == version)
            else {
                continue;
            };
            let mut needed = cost.deposit;
            for window in terms.window_of(start)..=terms.window_of(now) {
                let payouts = self.core.chain.decided(version, lease.id, window).await?.paid.count_ones();
                needed = needed.saturating_add(cost.deposit.saturating_mul(payouts as u128));
            }
            if needed > cost.validators() {
                beyond = beyond.saturating_add(cost.deposit);
            }
        }
        Ok(beyond)
    }

    /// Where the account cannot make a further `deposit` for validators. `free` is its balance in the Market, and `rent` what
    /// it needs there. All are base units.
    pub(crate) async fn doubt_about_deposit(
        &self,
        deposit: u128,
        free: u128,
        rent: u128,
    ) -> Result<Option<String>, EngineError> {
        if deposit == 0 {
            return Ok(None);
        }
        let open = self.core.store.all::<Purchase>()?.into_iter().filter(Purchase::is_open);
        let wanted = open.filter_map(|one| one.validators_deposit).fold(deposit, u128::saturating_add);
        let held = self
            .core
            .chain
            .funds_of(self.core.chain.deployment().newest(), self.core.account.maker())
            .await?
            .amount;
        let wallet = self.core.chain.balances(self.core.account.key()).await?.wallet;
        let spare = free.saturating_add(wallet).saturating_sub(rent);
        let missing = wanted.saturating_sub(held).saturating_sub(spare);
        Ok((missing > 0).then(|| {
            format!(
                "up to {} are missing for the validators' deposit: nobody checks the uptime promise until they are in the wallet",
                format_at_least(missing)
            )
        }))
    }

    /// What speaks against the uptime promise that a bid with these traits, rate and deposit asks for.
    pub(crate) async fn doubts_about_promise(
        &self,
        traits: &Traits,
        rate: u64,
        deposit: u128,
    ) -> Vec<String> {
        let Ok(Some(terms)) = SlaTerms::of(traits) else { return Vec::new() };
        let mut doubts = Vec::new();
        if deposit == 0 && terms.pay_bps > 0 {
            doubts.push(format!(
                "validators do not check a lease of less than {}, also after a top-up: the uptime promise pays nothing",
                format_duration(shortest_checked(&terms))
            ));
        }
        let version = self.core.chain.deployment().newest();
        if version == Version::Second {
            doubts.extend(self.doubt_about_backing(&terms, rate).await);
        }
        match self.committees(version, epoch_of(self.core.now())).await.map(|committees| committees.row.len()) {
            Ok(0) => doubts
                .push("this market has no validators, or too few: nobody checks the uptime promise".to_owned()),
            Ok(count) if count < usize::from(terms.committee) => doubts.push(format!(
                "the uptime promise is meant for {} validators, and this market has {count}: {} of them decide it",
                terms.committee,
                terms.needed(count)
            )),
            Ok(_) => {}
            Err(error) => doubts.push(format!("the validators of this market cannot be counted: {error}")),
        }
        doubts
    }

    /// Where the validators' stake does not back the credit for one hour of an outage.
    async fn doubt_about_backing(&self, terms: &SlaTerms, rate: u64) -> Option<String> {
        if usize::from(terms.committee) < LEAST_SEATS {
            return Some(format!("a committee needs {LEAST_SEATS} slots: the uptime promise pays nothing"));
        }
        let most = self.core.chain.backing(terms).await.ok()?;
        (1..u128::from(rate).saturating_mul(3_600)).contains(&most).then(|| {
            format!(
                "the validators' stake backs credits of {} a week from one provider, less than an hour of this rent",
                format_about(most)
            )
        })
    }
}
