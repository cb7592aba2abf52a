//! The leases as the final blocks show them, read without the nodes' code.

use std::collections::BTreeMap;

use alloy::{
    primitives::{Address, B256},
    sol_types::SolEventInterface as _,
};
use sublet_contracts::Market::MarketEvents;
use sublet_market::EndReason;

use crate::{
    assignment::Assignment,
    fake::chain::{FINALITY, FakeChain},
    history::{self, short},
    lease::Lease,
};

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) market: Address,
    pub(crate) leases: BTreeMap<B256, Lease>,
    pub(crate) assignment: Option<Assignment>,
    /// The time of the newest final block.
    pub(crate) now: u64,
    next_block: u64,
}

impl Ledger {
    pub(crate) fn follow(&mut self, chain: &FakeChain) {
        while self.next_block + FINALITY <= chain.head() {
            let block = &chain.blocks[&self.next_block];
            (self.now, self.next_block) = (block.header.timestamp, self.next_block + 1);
            self.assignment.iter_mut().for_each(|assignment| assignment.follow(chain, block));
            let mut last_opened = None;
            for log in &block.logs {
                if log.address() == self.market
                    && let Ok(event) = MarketEvents::decode_log(&log.inner)
                    && let Some((id, what)) = self.apply(event.data)
                {
                    history::note("chain", format!("{} {what}", short(id)));
                    history::count(format!("lease.{what}"));
                    if what == "opened"
                        && let Some((tx, earlier)) = last_opened.replace((log.transaction_hash, id))
                        && tx == log.transaction_hash
                    {
                        self.link_resale(earlier, id);
                    }
                }
            }
        }
    }

    /// A reseller opens the lease that it buys and then the one that it sells, in one transaction.
    fn link_resale(&mut self, bought: B256, sold: B256) {
        let Lease { buyer, provider, .. } = self.leases[&bought];
        if buyer == self.leases[&sold].provider {
            self.leases.entry(bought).and_modify(|lease| lease.sold_as = Some(sold));
            self.leases.entry(sold).and_modify(|lease| lease.host = Some(provider));
            history::note("chain", format!("{} is resold as {}", short(bought), short(sold)));
            history::count("lease.resold");
        }
    }

    fn apply(&mut self, event: MarketEvents) -> Option<(B256, &'static str)> {
        Some(match event {
            MarketEvents::LeaseOpened(it) => {
                let [cost, bond] =
                    [it.duration, it.bondSeconds].map(|seconds| i128::from(it.rate) * i128::from(seconds));
                let lease = Lease {
                    buyer: it.buyer,
                    provider: it.provider,
                    rate: it.rate,
                    opened_at: self.now,
                    cost,
                    income: -bond,
                    ..Lease::default()
                };
                self.leases.insert(it.id, lease);
                (it.id, "opened")
            }
            MarketEvents::LeaseActivated(it) => {
                let lease = self.leases.get_mut(&it.id)?;
                (lease.started_at, lease.funded_until) = (Some(it.startedAt.into()), it.fundedUntil.into());
                (it.id, "activated")
            }
            MarketEvents::LeaseToppedUp(it) => {
                let lease = self.leases.get_mut(&it.id)?;
                lease.funded_until = it.fundedUntil.into();
                lease.cost += it.amount.to::<i128>();
                (it.id, "topped_up")
            }
            MarketEvents::LeaseClaimed(it) => {
                self.leases.get_mut(&it.id)?.income += it.net.to::<i128>();
                (it.id, "claimed")
            }
            MarketEvents::LeasePenalized(it) => {
                let lease = self.leases.get_mut(&it.id)?;
                lease.cost -= it.amount.to::<i128>();
                lease.credits += it.amount.to::<i128>();
                (it.id, "credited")
            }
            MarketEvents::LeaseEnded(it) => {
                // The contract's list starts with `None`.
                let (lease, reason) =
                    (self.leases.get_mut(&it.id)?, EndReason::ALL[usize::from(it.reason) - 1]);
                lease.end = Some((self.now, reason));
                lease.billed_until = it.endedAt.into();
                lease.cost += it.penalty.to::<i128>() - it.refunded.to::<i128>();
                lease.income += (it.paidToProvider + it.bondToProvider).to::<i128>();
                (it.id, reason.as_str())
            }
            _ => return None,
        })
    }
}
