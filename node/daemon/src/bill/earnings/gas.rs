//! Sums the gas of a key's transactions in a period, and counts those without a record.

use sublet_api::{earnings::GasPaid, types::Amount};
use sublet_chain::{Period, Sent};

/// `count` is the key's number of transactions now. `nonces` are those numbers at the period's ends, where the chain tells.
pub(super) fn paid(sent: &[Sent], count: u64, period: &Period, nonces: [Option<u64>; 2]) -> GasPaid {
    let mut gas = GasPaid::default();
    // Nonces rise with the blocks, so the neighbours of the period bound its own.
    let mut around = 0..count;
    for (sent, mined) in sent.iter().filter_map(|sent| Some((sent, sent.mined?))) {
        if mined.block <= period.before {
            around.start = around.start.max(sent.nonce.saturating_add(1));
        } else if mined.block > period.last {
            around.end = around.end.min(sent.nonce);
        } else {
            for sum in [&mut gas.wei, gas.by_call.entry(sent.call.clone()).or_default()] {
                *sum = Amount(sum.0.saturating_add(mined.fee_wei));
            }
            gas.transactions += 1;
            gas.failed += u64::from(mined.failed);
        }
    }
    let [first, end] = nonces;
    let all = end.unwrap_or(around.end).saturating_sub(first.unwrap_or(around.start));
    gas.unrecorded = all.saturating_sub(gas.transactions);
    gas
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use sublet_chain::Mined;

    use super::*;

    fn sent(nonce: u64, block: u64, failed: bool) -> Sent {
        let mined = Some(Mined { tx: B256::ZERO, block, fee_wei: 7, failed, is_final: true });
        Sent { from: Address::ZERO, nonce, call: "claim".into(), hashes: Vec::new(), mined }
    }

    #[test]
    fn a_gap_in_the_nonces_counts_only_where_it_may_be_in_the_period() {
        let all = [sent(3, 10, false), sent(5, 11, true), sent(6, 20, false), sent(8, 21, false)];
        let period = Period { from: 0, until: 0, before: 10, last: 20 };
        let gas = paid(&all, 12, &period, [None, None]);
        assert_eq!((gas.wei, gas.transactions, gas.failed, gas.unrecorded), (Amount(14), 2, 1, 2));
        assert_eq!(gas.by_call["claim"], Amount(14));
        assert_eq!(paid(&all, 12, &period, [Some(5), Some(7)]).unrecorded, 0);
    }
}
