//! Whether the wallet can pay for what the node is about to do.

use sublet_api::types::{Amount, Wallet};
use sublet_chain::{GasSchedule, Work};

use super::{Finding, Verdict};

/// Fewer trades than this, and it is time for more.
const FEW_TRADES: u128 = 10;

/// Gas money, at what gas costs now, in wei.
#[must_use]
pub fn gas(wallet: &Wallet, price_wei: u128, schedule: GasSchedule) -> Finding {
    const PART: &str = "gas money";
    if price_wei == 0 {
        return Finding::ok(PART, "gas is free on this chain");
    }
    let have = wallet.gas_wei.0;
    let key = wallet.operator.as_ref().map_or(wallet.address, |operator| operator.key);
    let trades = have / price_wei.saturating_mul(schedule.gas(Work::TRADE).max(1).into());
    let remedy = format!("send some of the chain's native currency to {key}");
    match trades {
        0 => Finding::of(PART, Verdict::Failed, format!("{have} wei do not pay for one trade"), remedy),
        1..FEW_TRADES => {
            Finding::of(PART, Verdict::Warning, format!("enough for {trades} more trade(s)"), remedy)
        }
        _ => Finding::ok(PART, format!("enough for {trades} trades at today's price")),
    }
}

/// Tokens: a seller's offers count only while enough of them is free in the Market.
#[must_use]
pub fn funds(wallet: &Wallet, sells: bool) -> Finding {
    const PART: &str = "funds";
    let detail =
        format!("{} free in the Market, {} in the wallet", wallet.free.about(), wallet.wallet.about());
    let short = wallet.floor.0.saturating_sub(wallet.free.0);
    if sells && short > 0 {
        let remedy = format!(
            "buyers do not see this node's offers: `sublet wallet deposit \"{}\"`",
            Amount(short).at_least()
        );
        return Finding::of(PART, Verdict::Failed, detail, remedy);
    }
    if wallet.free.0.saturating_add(wallet.wallet.0) == 0 {
        let remedy = format!("to rent a machine, get some tokens to {}", wallet.address);
        return Finding::of(PART, Verdict::Warning, detail, remedy);
    }
    Finding::ok(PART, detail)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;

    use super::*;

    fn wallet(gas_wei: u128, free: u128) -> Wallet {
        Wallet {
            address: Address::ZERO,
            operator: None,
            gas_wei: Amount(gas_wei),
            wallet: Amount(0),
            free: Amount(free),
            reserved: None,
            floor: Amount(1_000),
            points: 0,
        }
    }

    #[test]
    fn gas_money_is_counted_in_trades() {
        let usual = GasSchedule::PRAGUE;
        let trade_wei = u128::from(usual.gas(Work::TRADE)) * 7;
        let at_price = |trades: u128| gas(&wallet(trades * trade_wei, 0), 7, usual);
        assert_eq!(at_price(0).verdict, Verdict::Failed);
        let few = at_price(3);
        assert!(few.verdict == Verdict::Warning && few.detail.contains("3 more"), "{few:?}");
        assert_eq!(at_price(10).verdict, Verdict::Ok);
        assert_eq!(gas(&wallet(0, 0), 0, usual).verdict, Verdict::Ok, "a chain without fees");
        let mut dearer = usual;
        dearer.new_slot *= 5;
        assert_eq!(gas(&wallet(trade_wei, 0), 7, dearer).verdict, Verdict::Failed);
    }

    #[test]
    fn a_seller_below_the_floor_is_told_what_is_missing() {
        let poor = funds(&wallet(1, 400), true);
        let remedy = poor.remedy.unwrap();
        assert!(poor.verdict == Verdict::Failed && remedy.contains("deposit"), "{remedy}");
        assert_eq!(funds(&wallet(1, 400), false).verdict, Verdict::Ok);
        assert_eq!(funds(&wallet(1, 0), false).verdict, Verdict::Warning);
    }
}
