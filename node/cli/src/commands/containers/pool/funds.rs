//! Puts a pool's budget into the Market, so that it runs unattended. Amounts are base units.

use sublet_api::{client::ApiClient, types::Amount};
use sublet_market::{Token, amount::format_about};

use crate::{commands::quote, context::Context, output::note};

/// Without a budget, the deposit pays all machines for so many seconds.
const DEPOSIT_SECONDS: u32 = 3_600;

/// What the Market should hold for so many machines at this rate, which are paid for `seconds` at once.
pub(in super::super) fn wanted(rate: u64, machines: u32, seconds: u32, budgets: [Option<Amount>; 2]) -> u128 {
    let busy = u128::from(rate) * u128::from(machines) * u128::from(DEPOSIT_SECONDS.max(seconds));
    budgets.into_iter().flatten().map(|it| it.0).fold(busy, u128::min)
}

/// Prints and returns what to deposit: `minimum`, or as much of the budget as the wallet can.
pub(crate) async fn missing(
    context: &Context,
    client: &ApiClient,
    budget: u128,
    minimum: u128,
) -> anyhow::Result<u128> {
    let wallet = client.wallet().await?.base;
    let free = wallet.free.0.saturating_sub(wallet.reserved.unwrap_or_default().0);
    // Bids count only while the floor stays free.
    let wanted = Token::adopted()
        .payable(budget.saturating_add(wallet.floor.0).saturating_sub(free))
        .min(wallet.wallet.0);
    let can_send = wallet.operator.is_none() && quote::can_deposit(context, &wallet, wanted).await.is_ok();
    let missing = minimum.max(if can_send { wanted } else { 0 });
    if missing > 0 {
        note!("  moves {} from the wallet into the Market first", format_about(missing));
    }
    if let available = free.saturating_add(missing)
        && available < budget
    {
        let (limit, look) = match context.remote().and_then(|remote| remote.rights.budget) {
            Some(_) => ("the context can spend", "context show"),
            None => ("the Market has", "wallet balance"),
        };
        note!("  warning: {limit} only {} for it: see `{}`", format_about(available), context.command(look));
    }
    Ok(missing)
}
