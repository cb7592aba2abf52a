//! What `rent` deposits. The node pays automatic top-ups from the Market only, so their budget is deposited too.

use sublet_api::{
    client::ApiClient,
    types::{Amount, BidRequest, Wallet},
};
use sublet_market::Token;

use crate::{commands::quote, context::Context, formats::price};

/// Amounts are base units.
#[derive(Debug, Default)]
pub(super) struct Funds {
    /// What moves from the wallet into the Market.
    pub(super) deposit: u128,
    /// The budget of automatic top-ups.
    top_ups: u128,
    /// The part of that budget which the Market lacks even then.
    uncovered: u128,
}

impl Funds {
    /// A deposit of what is missing, and nothing for top-ups.
    pub(super) fn only(missing: u128) -> Self {
        Self { deposit: missing, ..Self::default() }
    }

    /// `missing` is what the node needs to post the bid.
    pub(super) async fn plan(
        context: &Context,
        client: &ApiClient,
        bid: &BidRequest,
        missing: u128,
    ) -> anyhow::Result<Self> {
        let top_ups = bid.policy.top_up_budget;
        if top_ups == 0 {
            return Ok(Self::only(missing));
        }
        let mut wallet = client.wallet().await?.base;
        // An operator key, or a buyer without gas, can rent but not deposit.
        if wallet.operator.is_some() || quote::can_deposit(context, &wallet, 0).await.is_err() {
            wallet.wallet = Amount(0);
        }
        let prepaid = price(bid.terms.max_rate, bid.terms.duration.into());
        Ok(Self::with_top_ups(&wallet, prepaid, missing, top_ups))
    }

    fn with_top_ups(wallet: &Wallet, prepaid: u128, missing: u128, top_ups: u128) -> Self {
        let free = wallet.free.0;
        // What is missing also counts the renewals of other machines, which the wallet does not show.
        let reserved = match missing {
            0 => wallet.reserved.unwrap_or_default().0,
            _ => missing.saturating_add(free).saturating_sub(prepaid.max(wallet.floor.0)),
        };
        let wanted = reserved.saturating_add(prepaid).saturating_add(top_ups).saturating_sub(free);
        let deposit = Token::adopted().payable(wanted).min(wallet.wallet.0).max(missing);
        Self { deposit, top_ups, uncovered: wanted.saturating_sub(deposit) }
    }

    /// The lines of a quote, each after a line break.
    pub(super) fn describe(&self) -> String {
        let [top_ups, deposit] = [self.top_ups, self.deposit].map(|amount| Amount(amount).about());
        let lines = [
            (self.top_ups, format!("while the node runs, it spends up to {top_ups} more on top-ups")),
            (self.deposit, format!("moves {deposit} from the wallet into the Market first")),
            (
                self.uncovered,
                format!(
                    "warning: the wallet cannot deposit {} of the budget for top-ups, so the lease ends early unless you add it \
                     with `sublet wallet deposit`",
                    Amount(self.uncovered).at_least()
                ),
            ),
        ];
        let lines = lines.iter().filter(|(amount, _)| *amount > 0);
        lines.flat_map(|(_, line)| ["\n  ", line]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::top_up::deposit::tests::{CTK, wallet};

    #[test]
    fn the_budget_for_top_ups_is_deposited_beside_what_is_reserved() {
        let plan = |wallet: Wallet, missing| Funds::with_top_ups(&wallet, 9 * CTK, missing * CTK, 5 * CTK);
        for (wallet, missing, deposit, uncovered) in [
            (wallet(100, 14, 0), 0, 0, 0),
            (wallet(100, 14, 3), 0, 3, 0),
            (wallet(100, 0, 0), 9, 14, 0),
            (wallet(100, 0, 0), 11, 16, 0),
            (wallet(10, 0, 0), 9, 10, 4),
            (wallet(0, 9, 0), 0, 0, 5),
        ] {
            let funds = plan(wallet, missing);
            assert_eq!((funds.deposit, funds.uncovered), (deposit * CTK, uncovered * CTK));
            let warning = format!("the wallet cannot deposit {uncovered} CTK");
            assert_eq!(funds.describe().contains(&warning), uncovered > 0, "{}", funds.describe());
        }
    }
}
