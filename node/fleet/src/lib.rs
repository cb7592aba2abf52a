//! Keeps rented machines within a budget. A service's pure decision yields [`Step`]s, and a [`Fleet`] takes them, asking the
//! service's [`Policy`] what a new member needs and which scope of the ledger pays.
//!
//! ```no_run
//! # use sublet_fleet::{Fleet, Policy, Step};
//! # async fn example(buyer: &sublet_buyer::Buyer, mut policy: impl Policy<Need = ()>, lease: alloy_primitives::B256) {
//! let steps = vec![Step::Renew(lease), Step::Rent(())];
//! let outcome = Fleet::new(buyer, &mut policy).apply(steps, &[]).await;
//! # }
//! ```
//!
//! The fleet stores nothing. A [`Member`] is read from its purchase and its lease, so a restart changes no decision.

pub mod avoid;
pub mod back_off;
mod member;
mod top_up;

use alloy_primitives::B256;
use sublet_buyer::{Buyer, NewBid};
use sublet_core::{
    EngineError,
    ledger::{Allowance, cost::price},
    relay::min_top_up,
};
use sublet_store::Purchase;

pub use self::{
    member::{Member, State, claim},
    top_up::TopUp,
};

/// How many bids of a pool without fixed places may wait for a provider. So many are settled in one batch.
pub const MAX_STANDING_BIDS: usize = 32;

/// One change to a fleet. It can be taken again if it came to nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step<N> {
    /// Bid for a new member.
    Rent(N),
    /// Top up a lease that would end otherwise.
    Renew(B256),
    /// The same before it is urgent.
    PayAhead(B256),
    /// End a lease, or cancel its bid.
    Release(B256),
}

/// What differs between the services that keep machines.
pub trait Policy: Send {
    /// Describes a missing member.
    type Need: Send;

    /// The bid for a new member, within the service's budget. `None` if it has to wait.
    fn bid(&mut self, need: Self::Need) -> impl Future<Output = Result<Option<NewBid>, EngineError>> + Send;

    /// Called once that bid is posted.
    fn on_posted(&mut self, _purchase: &Purchase) -> Result<(), EngineError> {
        Ok(())
    }

    /// How much more time a member should get, if any. `is_early` is true for [`Step::PayAhead`].
    fn top_up(&mut self, member: &Member, is_early: bool) -> Result<Option<TopUp>, EngineError>;

    /// The API token whose budget pays for top-ups.
    fn token(&self) -> Result<Option<Allowance>, EngineError> {
        Ok(None)
    }

    /// Takes a top-up from the service's own budget, or says why that does not suffice.
    fn spend(&mut self, _member: &Member, _seconds: u32, _is_early: bool) -> Result<(), EngineError> {
        Ok(())
    }

    /// Ends a member. A service that records why overrides this.
    fn release(&mut self, buyer: &Buyer, lease: B256) -> Result<(), EngineError> {
        buyer.endings.release(lease)
    }
}

/// Rents, renews and ends the members of one service.
pub struct Fleet<'a, P> {
    buyer: &'a Buyer,
    policy: &'a mut P,
}

impl<'a, P: Policy> Fleet<'a, P> {
    /// A fleet for one pass of the service that `policy` speaks for.
    pub fn new(buyer: &'a Buyer, policy: &'a mut P) -> Self {
        Self { buyer, policy }
    }

    /// Takes all steps in order, and returns the first error. Running members come first: once one of them cannot be renewed,
    /// nothing is rented, and the `standing_bids` are cancelled to free their budget. Nor is anything rented once one cannot be
    /// ended, because that one is still paid.
    pub async fn apply(
        &mut self,
        steps: Vec<Step<P::Need>>,
        standing_bids: &[B256],
    ) -> Result<(), EngineError> {
        let mut outcome = Ok(());
        let mut is_short = false;
        let mut is_full = false;
        for step in steps {
            let taken = match step {
                Step::Rent(_) if is_short || is_full => continue,
                Step::Rent(need) => self.rent(need).await.map(drop),
                Step::Renew(lease) => self.renew(lease, false).await.inspect_err(|_| is_short = true),
                Step::PayAhead(lease) => self.renew(lease, true).await,
                Step::Release(id) => self.policy.release(self.buyer, id).inspect_err(|_| is_full = true),
            };
            outcome = outcome.and(taken);
        }
        for bid in standing_bids.iter().filter(|_| is_short) {
            outcome = outcome.and(self.policy.release(self.buyer, *bid));
        }
        outcome
    }

    /// Bids for a new member and returns the id of its lease, unless the policy says to wait.
    pub async fn rent(&mut self, need: P::Need) -> Result<Option<B256>, EngineError> {
        let buyer = self.buyer;
        let Some(new) = Box::pin(self.policy.bid(need)).await? else { return Ok(None) };
        let (purchase, _) = Box::pin(buyer.bids.post_bid(new)).await?;
        self.policy.on_posted(&purchase)?;
        Ok(Some(purchase.id))
    }

    /// Allows the buyer the longest top-up that the budgets pay for. If they pay for none, the error is that of the shortest.
    pub async fn renew(&mut self, lease: B256, is_early: bool) -> Result<(), EngineError> {
        let buyer = self.buyer;
        let ledger = &buyer.core().ledger;
        let token = self.policy.token()?;
        // A token has other spenders. A service's own budget has none.
        let _lock = if token.is_some() { Some(ledger.lock().await) } else { None };
        let Some(member) = Member::read(buyer.core(), lease, ())? else { return Ok(()) };
        let Some(view) = member.active() else { return Ok(()) };
        let Some(top_up) = self.policy.top_up(&member, is_early)? else { return Ok(()) };
        let room = view.max_end.saturating_sub(view.funded_until);
        let mut paid = Ok(());
        for seconds in top_up.lengths(room, min_top_up(&member.purchase)) {
            let check = |token| ledger.check_token_of_top_up(token, &member.purchase, seconds);
            paid =
                token.iter().try_for_each(check).and_then(|()| self.policy.spend(&member, seconds, is_early));
            if paid.is_ok() {
                return buyer.funding.grant(lease, price(view.rate, seconds.into()), top_up.ahead);
            }
        }
        paid
    }
}
