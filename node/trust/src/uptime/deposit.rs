//! A buyer's node asks validators to check its machines, and keeps a deposit for their pay.

use std::collections::BTreeMap;

use alloy_primitives::{B256, U256};
use parking_lot::Mutex;
use sublet_chain::{Funds, TrustCall, Version};
use sublet_core::{Core, EngineError, ledger::Cost};
use sublet_market::amount::format_amount;
use sublet_store::{Purchase, TOKEN_LABEL};

use super::{contain, error::UptimeError, registry::Registry};

/// Pays for the checks of this buyer's leases.
pub(super) struct Deposits<'a> {
    pub(super) core: &'a Core,
    pub(super) registry: &'a Registry,
    /// Why a deposit could not be made.
    pub(super) last_error: &'a Mutex<Option<String>>,
}

impl Deposits<'_> {
    /// Asks validators to check the machines of this buyer's leases. Gives what a slot of each may cost together in each
    /// version of the contracts, base units.
    pub(super) async fn begin_checks(&self) -> Result<BTreeMap<Version, u128>, EngineError> {
        let maker = self.core.account.maker();
        let mut pay: BTreeMap<Version, u128> =
            self.core.chain.deployment().versions().iter().map(|version| (*version, 0)).collect();
        let mut leases = self.registry.under_terms().await?;
        leases.retain(|(lease, _)| lease.view.buyer == maker);
        // Without gas nobody can be asked for anything.
        if leases.is_empty() || !self.core.account.has_gas().await? {
            return Ok(pay);
        }
        let checked = self.registry.facts_of(&leases.iter().map(|(lease, _)| lease.id).collect()).await?;
        for (lease, terms) in leases {
            let deposit = terms.pay(lease.view.rate);
            let quoted =
                self.core.store.get::<Purchase>(lease.id.as_slice())?.and_then(|one| one.validators_deposit);
            if quoted.is_some_and(|quoted| quoted < deposit) {
                continue;
            }
            pay.entry(terms.version).and_modify(|pay| *pay = pay.saturating_add(deposit));
            if !checked.contains_key(&lease.id) {
                let begun = self.begin(terms.version, lease.id).await;
                contain(lease.id, "have validators look at a machine", begun);
            }
        }
        Ok(pay)
    }

    async fn begin(&self, version: Version, lease: B256) -> Result<(), EngineError> {
        if self.core.chain.uptime().counts_from(version, lease).await? == 0 {
            let done = self.core.account.execute(version.call(TrustCall::Begin { lease })).await?;
            tracing::info!(%lease, tx = %done.hash, "validators look at a machine from the second next epoch on");
        }
        self.registry.forget(&lease);
        Ok(())
    }

    /// Adjusts the deposit in each version of the contracts, and notes why a deposit is missing. Says whether all deposits are made.
    pub(super) async fn fund_all(&self, wanted: &BTreeMap<Version, u128>) -> bool {
        let mut is_funded = true;
        let mut last_error = None;
        for (version, amount) in wanted {
            let Err(error) = self.fund(*version, *amount).await else { continue };
            tracing::warn!(%error, "cannot tend the balance for validators; trying again");
            is_funded &= *amount == 0;
            last_error = match error {
                _ if *amount == 0 => last_error,
                // An endpoint that fails says nothing about the deposit.
                EngineError::Chain(error) if error.is_retryable() => {
                    last_error.or_else(|| self.last_error.lock().clone())
                }
                error => Some(error.to_string()),
            };
        }
        *self.last_error.lock() = last_error;
        is_funded
    }

    /// Keeps as much in the contract as this buyer's leases may have to pay at once, and takes back what is not needed.
    async fn fund(&self, version: Version, wanted: u128) -> Result<(), EngineError> {
        let maker = self.core.account.maker();
        let key = self.core.account.key();
        if wanted > 0 {
            let Funds { amount, free_at } = self.core.chain.uptime().funds_of(version, maker).await?;
            let beyond = if amount < wanted { self.deposits_beyond_budgets(version).await? } else { 0 };
            let missing = wanted.saturating_sub(beyond).saturating_sub(amount);
            if missing > 0 || free_at > 0 {
                self.put_in(version, missing).await?;
            }
        }
        if wanted > 0 && key == maker {
            return Ok(());
        }
        let Funds { amount: worth, free_at } = self.core.chain.uptime().funds_of(version, key).await?;
        let call = match free_at {
            _ if worth == 0 => return Ok(()),
            0 => TrustCall::Release { worth },
            free_at if free_at <= self.core.now() => TrustCall::TakeFunds { worth },
            _ => return Ok(()),
        };
        let done = self.core.account.execute(version.call(call)).await?;
        tracing::info!(call = done.call, amount = %format_amount(worth), tx = %done.hash, "what is left or earned of validators' pay");
        Ok(())
    }

    async fn put_in(&self, version: Version, missing: u128) -> Result<(), EngineError> {
        let token = self.core.chain.deployment().unit();
        let key = self.core.account.key();
        let missing = token.payable(missing);
        let wallet = self.core.chain.balances(key).await?.wallet;
        if wallet < missing {
            let _lock = self.core.ledger.lock().await;
            let more = token.payable(missing - wallet);
            let left = self.core.means().await?.left();
            if left < more || self.core.account.operator().is_some() {
                return Err(UptimeError::DepositUnfunded { missing, key, wallet, left }.into());
            }
            self.core.account.withdraw(more).await?;
        }
        let coins = U256::from(token.coins(missing));
        if !coins.is_zero() {
            self.core.account.execute(version.call(TrustCall::ApproveFunds { coins })).await?;
        }
        let call = TrustCall::Fund { account: self.core.account.maker(), coins };
        let done = self.core.account.execute(version.call(call)).await?;
        tracing::info!(amount = %format_amount(missing), tx = %done.hash, "put in what validators may earn");
        Ok(())
    }

    /// The deposits that are not refilled now, base units. Chance has drawn these leases of tokens and jobs so often that their
    /// budgets do not cover another payout.
    async fn deposits_beyond_budgets(&self, version: Version) -> Result<u128, EngineError> {
        let now = self.core.now();
        let mut beyond = 0_u128;
        for (lease, terms) in self.registry.under_terms().await? {
            let purchase = self.core.store.get::<Purchase>(lease.id.as_slice())?;
            let has_budget = |it: &Purchase| it.pooled || it.policy.labels.contains_key(TOKEN_LABEL);
            let cost = Cost::so_far(purchase.filter(has_budget).as_ref(), &lease, now);
            let Some(start) = lease.started_at().filter(|_| cost.deposit > 0 && terms.version == version)
            else {
                continue;
            };
            let mut needed = cost.deposit;
            for window in terms.window_of(start)..=terms.window_of(now) {
                let payouts =
                    self.core.chain.uptime().decided(version, lease.id, window).await?.paid.count_ones();
                needed = needed.saturating_add(cost.deposit.saturating_mul(payouts as u128));
            }
            if needed > cost.validators() {
                beyond = beyond.saturating_add(cost.deposit);
            }
        }
        Ok(beyond)
    }
}
