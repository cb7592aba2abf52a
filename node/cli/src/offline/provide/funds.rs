//! What a provider deposits.

use sublet_api::types::{Amount, Wallet};

use crate::{commands::money::holdings, context::Context, errors::refuse, offline::up, output::note};

/// The amount to deposit, so that the free balance is the `wanted` one or else covers the bonds of `all` machines. Less will do,
/// down to the bond of `one`.
pub(super) async fn deposit(
    context: &Context,
    (all, one): (Amount, Amount),
    wanted: Option<u128>,
) -> anyhow::Result<Amount> {
    let target = wanted.unwrap_or(all.0);
    let mut wallet = holdings(context).await?;
    if wallet.operator.is_none()
        && up::use_faucet(context, &wallet, target.saturating_sub(wallet.free.0)).await?
    {
        wallet = holdings(context).await?;
    }
    let has_gas = wallet.gas_wei.0 > 0 || context.is_gas_free().await;
    match decide(&wallet, has_gas, target, one) {
        Ok(amount) => {
            if wallet.free.0.saturating_add(amount) < all.0 {
                note!(
                    "warning: the bonds of a full host can need {} in the Market, so not all of it may sell",
                    all.at_least()
                );
            }
            Ok(Amount(amount))
        }
        Err(lack) => refuse!("{lack}{}, and then run this command again", up::faucet_hint(context)),
    }
}

/// The amount, or what the wallet lacks and the remedy.
fn decide(wallet: &Wallet, has_gas: bool, target: u128, least: Amount) -> Result<u128, String> {
    let key = wallet.operator.as_ref().map_or(wallet.address, |operator| operator.key);
    // Only the account's own home moves its tokens.
    let movable = if wallet.operator.is_some() { 0 } else { wallet.wallet.0 };
    let amount = target.saturating_sub(wallet.free.0).min(movable);
    if wallet.free.0.saturating_add(amount) >= least.0 {
        let no_gas = || {
            format!("a provider pays gas for each lease: send some of the chain's native currency to {key}")
        };
        return if has_gas { Ok(amount) } else { Err(no_gas()) };
    }
    let problem = format!("one lease needs {} in the Market", least.at_least());
    let lacking = Amount(target.max(least.0).saturating_sub(wallet.free.0).saturating_sub(movable));
    Err(if wallet.operator.is_some() {
        format!("{problem}: deposit {} in the home of {}", lacking.at_least(), wallet.address)
    } else if lacking.0 == 0 {
        format!("{problem}: raise --deposit")
    } else {
        let gas = if has_gas { "" } else { " and some of the chain's native currency for gas" };
        format!("{problem}: send {}{gas} to {key}", lacking.at_least())
    })
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use sublet_api::types::Operator;
    use sublet_market::amount::BASE_UNITS_PER_CTK as CTK;

    use super::*;

    fn wallet(tokens: u128, free: u128, gas: u128) -> Wallet {
        Wallet {
            address: Address::repeat_byte(1),
            operator: None,
            gas_wei: Amount(gas),
            wallet: Amount(tokens * CTK),
            free: Amount(free * CTK),
            reserved: None,
            floor: Amount(CTK),
            points: 0,
        }
    }

    #[test]
    fn only_what_is_missing_is_deposited_and_less_will_do_down_to_one_bond() {
        let deposited = |wallet| decide(&wallet, true, 10 * CTK, Amount(2 * CTK));
        assert_eq!(deposited(wallet(100, 4, 1)), Ok(6 * CTK));
        assert_eq!(deposited(wallet(100, 10, 1)), Ok(0));
        assert_eq!(deposited(wallet(3, 0, 1)), Ok(3 * CTK));
    }

    #[test]
    fn an_unfunded_wallet_is_told_what_to_send_where() {
        let said = |wallet: Wallet, target| {
            decide(&wallet, wallet.gas_wei.0 > 0, target * CTK, Amount(2 * CTK)).unwrap_err()
        };
        let empty = said(wallet(0, 0, 0), 10);
        assert!(
            empty.contains("send 10 CTK and some of the chain's native currency for gas to 0x0101"),
            "{empty}"
        );
        assert!(said(wallet(100, 0, 0), 10).contains("pays gas"));
        assert!(said(wallet(100, 0, 1), 1).contains("raise --deposit"));
        let operator = Some(Operator { key: Address::repeat_byte(2), approved: true });
        assert!(said(Wallet { operator, ..wallet(100, 0, 1) }, 10).contains("in the home of 0x0101"));
    }
}
