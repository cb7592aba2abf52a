//! What ending a lease would cost, told before anybody does it.

use alloy_primitives::B256;
use axum::{
    Json,
    extract::{Path, State},
};
use sublet_api::types::{Amount, EndCost, Role};
use sublet_chain::{LeaseView, is_market_v1};
use sublet_core::{EngineError, error::LeaseError};
use sublet_market::{
    LeaseState,
    lease::{self, Action, Params, Party},
};
use sublet_store::Ending;

use super::error::{ApiError, Reply};
use crate::state::ApiState;

pub(super) async fn close(state: State<ApiState>, id: Path<B256>) -> Reply<EndCost> {
    look(&state, *id, Ending::Close).await
}

pub(super) async fn reject(state: State<ApiState>, id: Path<B256>) -> Reply<EndCost> {
    look(&state, *id, Ending::Reject).await
}

async fn look(state: &ApiState, id: B256, ending: Ending) -> Reply<EndCost> {
    let core = &state.core;
    let view = core.chain.lease(id).await?;
    // Before its machine runs, the node notes the wish and closes the lease when it can.
    if ending == Ending::Close && view.state != LeaseState::Active && state.buyer.purchases.is_taken(id)? {
        return Ok(Json(EndCost { call: "close".into(), ..EndCost::default() }));
    }
    if view.state != LeaseState::None && ![view.buyer, view.provider].contains(&core.account.maker()) {
        return Err(ApiError::not_found(format!(
            "the lease {id} is another account's: ask its buyer to end it"
        )));
    }
    let role = if view.buyer == core.account.maker() { Role::Buyer } else { Role::Provider };
    Ok(Json(cost(&view, role, ending, core.now(), core.chain.params())?))
}

/// What ending the lease now would move. Before the machine runs, a buyer's end costs nothing.
pub fn cost(
    view: &LeaseView,
    role: Role,
    ending: Ending,
    now: u64,
    params: &Params,
) -> Result<EndCost, EngineError> {
    let lease = view.lease().ok_or(LeaseError::NothingToEnd)?;
    let is_opened = matches!(lease.state, lease::State::Opened { .. });
    let (call, action, party) = match (role, ending) {
        (Role::Buyer, _) if is_opened => {
            return Ok(EndCost {
                call: "abort".into(),
                to_buyer: Amount(lease.held()),
                ..EndCost::default()
            });
        }
        (Role::Buyer, Ending::Close) => ("close", Action::Close, Party::Buyer),
        (Role::Buyer, Ending::Reject) => ("reject", Action::Reject, Party::Buyer),
        (Role::Provider, Ending::Reject) => {
            return Err(LeaseError::OnlyBuyerRejects.into());
        }
        (Role::Provider, Ending::Close) if is_opened => ("abort", Action::Abort, Party::Provider),
        (Role::Provider, Ending::Close) => ("providerClose", Action::ProviderClose, Party::Provider),
    };
    let (_, mut flows) = lease.apply(action, party, now, params).map_err(EngineError::input)?;
    let paid = flows.to_provider.saturating_add(flows.to_payout_bucket).saturating_add(flows.fee);
    if party == Party::Provider && is_market_v1(params) {
        // That Market burns nothing here: the buyer gets the whole bond, and the pay that is on hold.
        flows.bond_burned = lease.bond();
        flows.to_buyer = flows.to_buyer.saturating_add(std::mem::take(&mut flows.burned));
    }
    Ok(EndCost {
        call: call.to_owned(),
        bond_lost: Amount(flows.bond_burned),
        unpaid: Amount(lease.accrued(now).saturating_sub(paid)),
        burned: Amount(flows.burned),
        penalty: Amount(flows.penalty),
        to_buyer: Amount(flows.to_buyer),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Address;

    const PARAMS: Params =
        Params { fee_bps: 100, hold: 60, notice: 10, half_life_days: 90, reject_bps: 2_500 };

    /// 10 base units a second, a bond of 100 s, running since second 1,000 and paid for until 2,000.
    fn view(state: LeaseState) -> LeaseView {
        LeaseView {
            state,
            reason: None,
            buyer: Address::repeat_byte(1),
            provider: Address::repeat_byte(2),
            rate: 10,
            max_end: 9_000,
            paid_until: 1_000,
            funded_until: 2_000,
            bond_seconds: 100,
            burn: false,
            activate_by: 1_500,
            duration: 1_000,
            max_duration: 8_000,
        }
    }

    fn at_1500(state: LeaseState, role: Role, ending: Ending) -> EndCost {
        cost(&view(state), role, ending, 1_500, &PARAMS).unwrap()
    }

    #[test]
    fn a_provider_is_told_what_it_forfeits() {
        let running = at_1500(LeaseState::Active, Role::Provider, Ending::Close);
        let expected = EndCost {
            call: "providerClose".into(),
            bond_lost: Amount(100),
            unpaid: Amount(600),
            burned: Amount(600),
            penalty: Amount(0),
            to_buyer: Amount(5_000),
        };
        assert_eq!(running, expected);
        let unstarted = at_1500(LeaseState::Opened, Role::Provider, Ending::Close);
        assert_eq!((unstarted.call.as_str(), unstarted.bond_lost), ("abort", Amount(100)));
        assert!(running.forfeits() && unstarted.forfeits());
    }

    #[test]
    fn a_buyer_is_told_what_a_reject_burns_and_that_a_close_burns_nothing() {
        let rejected = at_1500(LeaseState::Active, Role::Buyer, Ending::Reject);
        assert_eq!((rejected.burned, rejected.to_buyer), (Amount(700), Amount(4_900)));
        assert!(rejected.forfeits() && rejected.penalty > Amount(0));
        assert!(!at_1500(LeaseState::Active, Role::Buyer, Ending::Close).forfeits());
        let unstarted = at_1500(LeaseState::Opened, Role::Buyer, Ending::Close);
        assert_eq!((unstarted.forfeits(), unstarted.to_buyer), (false, Amount(10_000)));
    }

    #[test]
    fn what_is_over_has_no_price() {
        let said = cost(&view(LeaseState::Ended), Role::Buyer, Ending::Close, 1_500, &PARAMS).unwrap_err();
        assert!(said.to_string().contains("nothing to end"), "{said}");
    }
}
