//! The budgets of API tokens. A token's bids carry its label, by which they are found and counted.

use std::sync::Arc;

use alloy_primitives::{B256, hex};
use sublet_base::phase::OnFailure;
use sublet_chain::{Journal as _, TxReport};
use sublet_market::{Explanation, amount::format_about, labels::Labels};
use sublet_store::{ChainLease, Purchase, TOKEN_LABEL};

use crate::{
    EngineError,
    buyer::{Buyer, NewBid, cost::Cost},
    error::{Kind, ServiceError},
};

/// What one token may spend.
#[derive(Debug, Clone)]
pub struct Allowance {
    /// The value of its leases' label `token`.
    pub label: String,
    /// Base units.
    pub budget: u128,
    /// Unix seconds.
    pub created_at: u64,
}

impl Allowance {
    /// Whether a bid or lease with these labels is the token's.
    #[must_use]
    pub fn covers(&self, labels: &Labels) -> bool {
        labels.get(TOKEN_LABEL) == Some(&self.label)
    }
}

#[derive(Debug, thiserror::Error)]
enum AllowanceError {
    #[error("this can cost {}, and the token has {} of its budget left: rent for less time, or close a machine", format_about(*cost), format_about(*left))]
    Exceeded { cost: u128, left: u128 },
    #[error(
        "a token with a budget cannot use private networks, volumes, reservations, uptime promises, rebids, evacuation or a name that ends in a hyphen and a number: leave those out"
    )]
    Option,
    #[error(
        "the home was restored, and does not know what this token has spent since its backup: create another"
    )]
    Restored,
    #[error("an earlier top-up of this lease may still be mined: try again later")]
    TopUpUnderWay,
}

impl ServiceError for AllowanceError {
    fn kind(&self) -> Kind {
        match self {
            Self::Exceeded { .. } | Self::Restored => Kind::Funds,
            Self::Option => Kind::Invalid,
            Self::TopUpUnderWay => Kind::Unavailable,
        }
    }
}

/// Spends on behalf of tokens. Its futures must run to their end, or a payment could be sent and not counted.
pub struct Allowances {
    buyer: Arc<Buyer>,
    /// Held from the check of a budget until the payment counts.
    turn: tokio::sync::Mutex<()>,
}

impl Allowances {
    pub(crate) fn new(buyer: Arc<Buyer>) -> Self {
        Self { buyer, turn: tokio::sync::Mutex::default() }
    }

    /// What a token's leases have cost so far, and what none of them can still cost; base units.
    pub fn spent_and_left(&self, allowance: &Allowance) -> Result<(u128, u128), EngineError> {
        let (core, mut spent, mut left) = (self.buyer.core(), 0_u128, allowance.budget);
        for purchase in core.store.purchases_of_token(&allowance.label)? {
            let cost = Cost::of(
                &purchase,
                core.store.find::<ChainLease>(purchase.id.as_slice())?.as_ref(),
                core.now(),
            );
            (spent, left) = (spent.saturating_add(cost.spent), left.saturating_sub(cost.committed));
        }
        Ok((spent, left))
    }

    fn require(&self, allowance: &Allowance, cost: u128) -> Result<(), EngineError> {
        if self.buyer.last_restore()? > Some(allowance.created_at) {
            return Err(AllowanceError::Restored.into());
        }
        let (_, left) = self.spent_and_left(allowance)?;
        if cost <= left { Ok(()) } else { Err(AllowanceError::Exceeded { cost, left }.into()) }
    }

    /// Posts a bid that reaches nothing else of the owner's, and leads to no other payment.
    pub async fn post_bid(
        &self,
        allowance: &Allowance,
        mut new: NewBid,
    ) -> Result<(Purchase, Explanation), EngineError> {
        let (_turn, policy) = (self.turn.lock().await, &new.policy);
        // It could keep a deployment from replacing the machine of that name.
        let number = new.machine.name.as_ref().and_then(|name| name.rsplit_once('-')?.1.parse::<u32>().ok());
        let reaches_more = new.net.is_some()
            || !policy.volumes.is_empty()
            || policy.reservation.is_some()
            || number.is_some();
        let pays_more = policy.allow_evacuation || policy.on_failure == OnFailure::Rebid;
        if reaches_more || pays_more || self.buyer.check_bid(&new).await?.validators_deposit > 0 {
            return Err(AllowanceError::Option.into());
        }
        let rent = u128::from(new.terms.max_rate) * u128::from(new.terms.duration);
        self.require(allowance, rent.saturating_add(policy.top_up_budget))?;
        // So that the owner can tell whose machine it is.
        let name = format!(
            "{}-x{}",
            allowance.label.rsplit_once('-').map_or("token", |it| it.0),
            hex::encode(crate::random::<3>()?)
        );
        new.machine.name.get_or_insert(name);
        new.policy.labels.insert(TOKEN_LABEL.to_owned(), allowance.label.clone());
        self.buyer.post_bid(new).await
    }

    /// Buys more time for one of the token's leases.
    pub async fn top_up(
        &self,
        allowance: &Allowance,
        id: B256,
        seconds: u32,
    ) -> Result<TxReport, EngineError> {
        let (_turn, core) = (self.turn.lock().await, self.buyer.core());
        let (purchase, lease) = (self.buyer.purchase_of(id)?, core.store.get::<ChainLease>(id.as_slice())?);
        if lease.as_ref().is_some_and(|lease| purchase.topped_up_to > lease.view.funded_until.into())
            && !core.store.flights().is_ok_and(|pending| pending.is_empty())
        {
            return Err(AllowanceError::TopUpUnderWay.into());
        }
        self.require(
            allowance,
            u128::from(Cost::of(&purchase, lease.as_ref(), core.now()).rate) * u128::from(seconds),
        )?;
        self.buyer.top_up(id, seconds).await
    }
}
