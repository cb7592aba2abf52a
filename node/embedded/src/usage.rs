//! What each account has used of the market and contributed to it, from the Market's events.

use std::{collections::HashMap, ops::ControlFlow};

use alloy::sol_types::SolEvent as _;
use alloy_primitives::{Address, B256, Log, U256};
use sublet_contracts::Market::{LeaseClaimed, LeaseEnded, LeaseOpened};

use crate::{Error, Replica};

/// An account's leases, as far as they are paid out. A running lease counts up to its provider's last claim.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Usage {
    /// What it has paid as a buyer, base units.
    pub spent: u128,
    /// The seconds of machines and storage that it has paid for.
    pub used_seconds: u64,
    /// What it has been paid as a provider, base units.
    pub earned: u128,
    /// The seconds that it was paid for.
    pub provided_seconds: u64,
    /// The leases that have not ended, on either side.
    pub open_leases: u64,
}

/// The sums up to a block. Blocks with transactions are never taken back, so later calls only add to them.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    next_block: u64,
    open: HashMap<B256, LeaseOpened>,
    pub(crate) accounts: HashMap<Address, Usage>,
}

impl Tally {
    pub(crate) fn catch_up(&mut self, replica: &Replica, market: Address) -> Result<(), Error> {
        let counted = replica.read(|history| {
            let last = history.head()?.last_work;
            history.visit_transactions(self.next_block..=last, |tx| {
                tx.logs.iter().filter(|log| log.address == market).for_each(|log| self.count(log));
                Ok(ControlFlow::Continue(()))
            })?;
            self.next_block = last + 1;
            Ok(())
        });
        counted.inspect_err(|_| *self = Self::default())
    }

    fn count(&mut self, log: &Log) {
        if let Ok(opened) = LeaseOpened::decode_log_data(log) {
            for account in [opened.buyer, opened.provider] {
                self.accounts.entry(account).or_default().open_leases += 1;
            }
            self.open.insert(opened.id, opened);
        } else if let Ok(claimed) = LeaseClaimed::decode_log_data(log) {
            self.pay(claimed.id, claimed.net, claimed.fee);
        } else if let Ok(ended) = LeaseEnded::decode_log_data(log) {
            self.pay(ended.id, ended.paidToProvider, ended.fee);
            for account in self.open.remove(&ended.id).into_iter().flat_map(|it| [it.buyer, it.provider]) {
                self.accounts.entry(account).and_modify(|usage| usage.open_leases -= 1);
            }
        }
    }

    fn pay(&mut self, id: B256, net: U256, fee: U256) {
        let Some(lease) = self.open.get(&id) else { return };
        let gross = net.saturating_add(fee);
        let seconds: u64 = gross.checked_div(U256::from(lease.rate)).unwrap_or_default().saturating_to();
        let buyer = self.accounts.entry(lease.buyer).or_default();
        buyer.spent = buyer.spent.saturating_add(gross.saturating_to());
        buyer.used_seconds = buyer.used_seconds.saturating_add(seconds);
        let provider = self.accounts.entry(lease.provider).or_default();
        provider.earned = provider.earned.saturating_add(net.saturating_to());
        provider.provided_seconds = provider.provided_seconds.saturating_add(seconds);
    }
}
