//! Moves a node to contracts that replace those that it has used, unless it would leave something behind.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use sublet_chain::{Chain, Deployment, Leftover, ReplacedContracts};
use sublet_market::{interruptible::is_interruptible, sla::arbiter_of};
use sublet_store::{OfferTemplate, Promise, Purchase, Store};

use crate::error::NodeError;

/// The store's key of the companions that the node has last switched to. It has none before its first switch.
const IN_USE: &str = "companions_in_use";
/// The store's keys whose values are about one companion, and would be wrong for its successor: that numbers its series from
/// 1 again, and has logs in blocks that a validator has read.
const STATE_OF: &[(&str, &str)] = &[
    ("reservations", "chosen_series"),
    ("reservations", "reservation_losses_searched"),
    ("reservations", "reservation_sales"),
    ("reservations", "series_sent"),
    ("reservations", "unanswered_redemptions"),
    ("sla2", "validator_memory_2"),
];

/// A node's way from the contracts that it has used to those of a chain's deployment.
pub struct Switch<'a> {
    chain: &'a Chain,
    store: &'a Store,
    replaced: ReplacedContracts<'a>,
}

impl<'a> Switch<'a> {
    /// `None` if the chain's deployment replaces nothing that the node has used. `file` is the home's deployment file: a node
    /// that has never switched has used the contracts that it names as replaced, or else its current ones.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn to(chain: &'a Chain, store: &'a Store, file: &Deployment) -> Result<Option<Self>, NodeError> {
        let mut used = file.before_replacement().companions;
        used.extend(store.meta::<BTreeMap<String, Address>>(IN_USE)?.unwrap_or_default());
        let replaced = ReplacedContracts::new(chain, &used);
        Ok((!replaced.is_empty()).then_some(Self { chain, store, replaced }))
    }

    /// All that the node of this account and key would leave behind.
    ///
    /// # Errors
    /// The store cannot be read, or the chain does not answer.
    pub async fn leftovers(&self, maker: Address, key: Address) -> Result<Vec<Leftover>, NodeError> {
        let replaced = &self.replaced;
        let mut left = Box::pin(replaced.leftovers(maker, key)).await?;
        for one in self.store.all_where::<Purchase>(Purchase::is_open)? {
            if replaced.is_arbiter(one.bid.order.arbiter).await? {
                left.push(Leftover::UptimeLease(one.id));
            } else if replaced.has("reclaims") && one.notice().is_some() {
                left.push(Leftover::InterruptibleLease(one.id));
            }
        }
        for one in self.store.all_where::<Promise>(Promise::holds_capacity)? {
            if replaced.is_arbiter(one.accept.order.arbiter).await? {
                left.push(Leftover::UptimeLease(one.id));
            } else if replaced.has("reclaims") && is_interruptible(&one.offer.order.traits) {
                left.push(Leftover::InterruptibleLease(one.id));
            } else if replaced.is_voucher(one.bid.order.buyer).await? {
                left.push(Leftover::VoucherLease(one.id));
            }
        }
        for one in self.store.all_where::<OfferTemplate>(|one| !one.cancelled)? {
            if replaced.is_arbiter(arbiter_of(&one.terms.traits)).await? {
                left.push(Leftover::UptimeOffer(one.series));
            }
        }
        Ok(left)
    }

    /// Records that the node uses the new contracts. Repeating it after a crash does no harm.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn finish(self) -> Result<(), NodeError> {
        for (_, key) in STATE_OF.iter().filter(|(companion, _)| self.replaced.has(companion)) {
            self.store.remove_meta(key)?;
        }
        Ok(self.store.put_meta(IN_USE, &self.chain.deployment().companions)?)
    }
}

/// Switches a starting node to the contracts of its deployment file, which may have been put there by hand.
pub(crate) async fn at_start(chain: &Chain, store: &Store, maker: Address) -> Result<(), NodeError> {
    let Some(switch) = Switch::to(chain, store, chain.deployment())? else { return Ok(()) };
    let left = switch.leftovers(maker, chain.address()).await?;
    if !left.is_empty() {
        return Err(NodeError::Leftovers(
            left.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
        ));
    }
    switch.finish()
}
