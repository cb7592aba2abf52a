//! How services take part in the buyer's decisions. The buyer names no service.

use std::{fmt::Debug, sync::Arc};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_core::EngineError;
use sublet_infra::BidPolicy;
use sublet_market::{Accept, Access, Quote, Rule, Signed, TradeTerms, Traits};
use sublet_store::{ChainLease, Decline, DeclineReason, Ending, NetPlace, Purchase, Store, StoreError};

use super::{Buyer, NewBid};

/// The rule that a service applies to offers, and why an offer fails it, given a bid's declines so far.
pub type Screen<'a> = (Rule, Box<dyn Fn(&Quote, &[Decline]) -> Option<String> + 'a>);

/// A bid before it is posted. Amounts are base units.
pub struct Draft<'a> {
    /// The options that stay on this node.
    pub policy: &'a BidPolicy,
    /// What it requires of offers.
    pub traits: &'a Traits,
    /// The offers that fit it now, the best first.
    pub offers: &'a [Quote],
    /// Its price limit for a second.
    pub max_rate: u64,
    /// What is set aside for validators.
    pub deposit: u128,
    /// The free balance.
    pub free: u128,
    /// How much of it the rent and other commitments need.
    pub needed: u128,
}

/// Why a machine that its provider says runs must not be used.
pub enum Unusable {
    /// It may still become usable by itself.
    NotYet(String),
    /// It keeps its owner out, and may have data on it.
    Locked(String),
    /// It has proved that it is not what was ordered.
    Rejected(String),
}

/// The outcome of asking a provider.
pub enum Answer {
    /// Its accept, which was checked.
    Accepted(Box<Signed<Accept>>),
    /// There is none.
    Declined {
        /// Why.
        code: DeclineReason,
        /// The same for people.
        detail: String,
    },
}

/// The hooks of all services, in the order in which they are asked.
pub(crate) type Hooks = Arc<[Arc<dyn BuyerHook>]>;

/// Every hook is asked. By default it has nothing to add.
#[async_trait]
pub trait BuyerHook: Send + Sync {
    /// Changes a bid before it is checked.
    async fn complete_bid(&self, new: NewBid) -> Result<NewBid, EngineError> {
        Ok(new)
    }

    /// Refuses a bid before anything is signed, or returns what its owner should know.
    fn admit_bid(&self, _new: &NewBid) -> Result<Vec<String>, EngineError> {
        Ok(Vec::new())
    }

    /// Refuses its owner's order to end a lease.
    fn admit_end(&self, _lease: B256) -> Result<(), EngineError> {
        Ok(())
    }

    /// The home has just been restored from a backup.
    fn on_restore(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Whether a lease that is to end must stay active for now.
    fn delays_end(&self, _purchase: &Purchase, _ending: Ending) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// The provider of a lease has announced that its machine will stop.
    fn on_notice(&self, _lease: B256) -> Result<(), EngineError> {
        Ok(())
    }

    /// Replaces the terms of a bid that a service pays for.
    async fn bid_terms(&self, _new: &NewBid, terms: TradeTerms) -> Result<TradeTerms, EngineError> {
        Ok(terms)
    }

    /// Completes the traits that a bid requires.
    async fn bid_traits(&self, traits: Traits) -> Result<Traits, EngineError> {
        Ok(traits)
    }

    /// A free place in the private network that a bid names. The next bid is drafted only after this one is stored.
    fn place_in_net(&self, _new: &NewBid) -> Result<Option<NetPlace>, EngineError> {
        Ok(None)
    }

    /// What the user should know before confirming a bid.
    async fn warnings(&self, _draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        Ok(Vec::new())
    }

    /// Sorts out offers without asking anyone.
    fn screen<'a>(&self, _policy: &'a BidPolicy) -> Option<Screen<'a>> {
        None
    }

    /// Declines an offer just before its provider would be asked.
    async fn vet(&self, _policy: &BidPolicy, _quote: &Quote) -> Result<Option<Answer>, EngineError> {
        Ok(None)
    }

    /// Sends a provider what it needs before it is asked, or declines its offer.
    async fn before_ask(&self, _purchase: &Purchase, _quote: &Quote) -> Result<Option<Answer>, EngineError> {
        Ok(None)
    }

    /// Checks or corrects where a machine is said to be, before anybody logs in. `node` is its provider's.
    async fn admit_machine(
        &self,
        _buyer: &Buyer,
        _purchase: &Purchase,
        _node: B256,
        access: Access,
    ) -> Result<Access, Unusable> {
        Ok(access)
    }

    /// Refuses to stop or reboot a machine, or to restore one of its snapshots.
    async fn before_shutdown(
        &self,
        _buyer: &Buyer,
        _purchase: &Purchase,
        _snapshot: Option<&str>,
    ) -> Result<(), EngineError> {
        Ok(())
    }

    /// What to present to a provider's node that wants proof about this buyer.
    async fn proof_for(&self, _node: B256) -> Result<Option<String>, EngineError> {
        Ok(None)
    }

    /// Until when the lease of a machine that was lost at `since` must stay active, in Unix seconds.
    async fn keep_until(&self, _lease: B256, _since: u64) -> Result<Option<u64>, EngineError> {
        Ok(None)
    }
}

/// A machine that a service renews and replaces, so that the buyer does not.
pub struct Managed {
    /// The name under which the service manages it.
    pub name: String,
    /// The service no longer wants it.
    pub released: bool,
}

/// The service that rents machines on the user's behalf.
pub trait Manager: Send + Sync {
    /// Whether it manages a lease, or did so.
    fn managed(&self, lease: B256) -> Result<Option<Managed>, StoreError>;

    /// The machine runs under another lease now.
    fn has_moved(&self, lease: B256) -> Result<(), StoreError>;

    /// The provider wants the machine to leave. Returns whether the service will migrate it.
    fn evacuate(&self, lease: B256) -> Result<bool, StoreError>;

    /// The machine will be taken away. Returns whether the service will migrate or replace it.
    fn replace(&self, lease: B256) -> Result<bool, StoreError>;
}

/// Makes a new bid the manager's.
pub trait Claim: Debug + Send + Sync {
    /// Called before the bid is stored, so that no crash leaves it without its manager.
    fn record(&self, store: &Store, bid: B256) -> Result<(), StoreError>;
}

/// The service that carries a machine from one lease to the next.
#[async_trait]
pub trait Handovers: Send + Sync {
    /// Called in every pass, with the open purchases and their leases.
    fn reconcile(
        &self,
        buyer: &Arc<Buyer>,
        open: &[(Purchase, Option<ChainLease>)],
    ) -> Result<(), EngineError>;

    /// Whether the machine may be on its way to another provider, or back.
    fn is_moving(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError>;

    /// Whether an open bid or lease is to receive the machine.
    fn has_destination(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError>;

    /// The provider says that the machine has left. Returns whether its destination has failed since, so that this lease ends.
    fn recall(&self, buyer: &Buyer, lease: B256) -> Result<bool, EngineError>;

    /// What is left to do before a migration into this lease is complete.
    fn waits_for(&self, buyer: &Buyer, purchase: &Purchase) -> Result<Option<&'static str>, EngineError>;

    /// Called after each poll that finds the machine well.
    async fn on_healthy(&self, buyer: &Buyer, purchase: &Purchase) -> Result<(), EngineError>;

    /// Waits until the machine may be stopped.
    async fn before_stop(&self, buyer: &Buyer, lease: B256) -> Result<(), EngineError>;
}
