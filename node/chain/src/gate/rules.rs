//! The gate's rules. They need no chain and no clock: times are chain time, in seconds.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

const HOUR: u64 = 3_600;
/// How long a loss counts against its requester.
const DAY: u64 = 24 * HOUR;
/// Losses within an hour after which no stranger is served. Keys are free, so only this bounds what strangers cost.
pub const MAX_LOSSES_TO_STRANGERS: usize = 8;
/// The same for known accounts. Each has had to pay to become known, and is a stranger again after one loss.
pub const MAX_LOSSES_TO_KNOWN: usize = 24;
/// After so many of those, known accounts get no more settlements. The rest is kept for the calls of running leases.
const MAX_LOSSES_BEFORE_SETTLING: usize = MAX_LOSSES_TO_KNOWN / 2;
/// The pause after a requester's second loss; each further one makes it four times as long. The first has none, because
/// honest parties also race each other.
const FIRST_PAUSE: u64 = 900;
/// Seconds beside the blocks: for signing, and the way to the block's builder.
const MARGIN: u64 = 5;
/// The most that is added for a second block. Buyers sign a top-up a minute before it expires, however slow the chain is.
const MAX_SECOND_BLOCK: u64 = 15;

/// Why a transaction is sent for someone else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Purpose {
    /// An order that pays a fee.
    Relay,
    /// A top-up or the end of a lease, for its buyer.
    Lease,
    /// The settlement of a buyer's bid.
    Settlement,
    /// A faucet's gift of gas.
    Gift,
}

/// Who wants a transaction sent. A loss counts against both account and node, so that neither alone makes anybody new.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requester {
    /// Whose money moves. Its operators' keys count as it.
    pub account: Address,
    /// The peer that asks.
    pub node: B256,
    /// Whether the account has a running lease, or a record of having paid.
    pub is_known: bool,
}

/// Why the gate does not let a transaction pass. The text is meant for the requester.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Denial {
    #[error(
        "the call expires in {left} s, too little time to send it: ask at least {needed} s before it expires"
    )]
    TooLate { left: u64, needed: u64 },
    #[error(
        "the call takes more than the {max_gas} gas that this node pays for: send it from a wallet with gas"
    )]
    TooMuchGas { max_gas: u64 },
    #[error(
        "transactions for this account or peer have failed at this node's cost: ask again in {seconds} s, or use a wallet with gas"
    )]
    Paused { seconds: u64 },
    #[error(
        "this node has lost too much gas on transactions for others: ask again in {seconds} s, or use a wallet with gas"
    )]
    LimitReached { seconds: u64 },
    #[error("this node is busy with transactions for others: ask again")]
    Busy,
    #[error("the call was not mined in time, and was withdrawn: sign it again")]
    Expired,
    #[error("a transaction for someone else was to be sent without its checks: report this as a bug")]
    Bypassed,
}

/// Checks a request when it arrives. A node's chain time may be a block behind, and the transaction needs the next one.
pub(crate) fn check_arrival(expires_at: u64, now: u64, block_time: u64) -> Result<(), Denial> {
    check_sending(expires_at, now, block_time.saturating_add(block_time.min(MAX_SECOND_BLOCK)))
}

/// Checks it again just before it is sent: it may have waited for other transactions.
pub(crate) fn check_sending(expires_at: u64, now: u64, block_time: u64) -> Result<(), Denial> {
    let left = expires_at.saturating_sub(now);
    let needed = block_time.saturating_add(MARGIN);
    if left < needed { Err(Denial::TooLate { left, needed }) } else { Ok(()) }
}

/// Gas that was paid for someone else's transaction, which did nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Loss {
    /// For whom. `is_known` says against which limit it counts.
    pub requester: Requester,
    /// What for.
    pub purpose: Purpose,
    /// When it was sent.
    pub at: u64,
    /// The transaction.
    pub hash: B256,
    /// What it cost.
    #[serde(with = "sublet_market::text_number")]
    pub wei: u128,
    /// False if a slow chain or a provider has caused it.
    pub is_requesters_fault: bool,
}

/// The losses of about a day, the oldest first. The limits bound their number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses(Vec<Loss>);

impl Losses {
    /// Adds a loss, once, and drops those that count no more.
    pub(crate) fn add(&mut self, loss: Loss) {
        self.0.retain(|known| known.hash != loss.hash && loss.at < known.at.saturating_add(DAY));
        self.0.push(loss);
    }

    /// Those of the last day.
    pub fn of_last_day(&self, now: u64) -> impl Iterator<Item = &Loss> {
        self.0.iter().filter(move |loss| now < loss.at.saturating_add(DAY))
    }

    fn caused_by(&self, requester: Requester, now: u64) -> impl Iterator<Item = &Loss> {
        self.of_last_day(now).filter(move |loss| {
            loss.is_requesters_fault
                && (loss.requester.account == requester.account || loss.requester.node == requester.node)
        })
    }

    /// Seconds for which a requester is still refused. Each purpose counts apart, so that settlements which have lost a race
    /// do not end a buyer's running leases.
    #[must_use]
    pub fn pause(&self, requester: Requester, purpose: Purpose, now: u64) -> u64 {
        let times: Vec<u64> = self
            .caused_by(requester, now)
            .filter(|loss| loss.purpose == purpose)
            .map(|loss| loss.at)
            .collect();
        let [_, between @ .., last] = times.as_slice() else { return 0 };
        let lasts = (FIRST_PAUSE << (2 * between.len().min(4))).min(DAY);
        last.saturating_add(lasts).saturating_sub(now)
    }

    /// Seconds until the limit for known accounts, or for strangers, has room again; 0 if it has now.
    #[must_use]
    pub fn until_room(&self, is_known: bool, now: u64) -> u64 {
        self.until_below(if is_known { MAX_LOSSES_TO_KNOWN } else { MAX_LOSSES_TO_STRANGERS }, is_known, now)
    }

    fn until_below(&self, limit: usize, is_known: bool, now: u64) -> u64 {
        let oldest = self.0.iter().rev().filter(|loss| loss.requester.is_known == is_known).nth(limit - 1);
        oldest.map_or(0, |loss| loss.at.saturating_add(HOUR).saturating_sub(now))
    }

    /// The requester as its next loss would count, if that can be risked.
    pub(crate) fn admit(
        &self,
        requester: Requester,
        purpose: Purpose,
        now: u64,
    ) -> Result<Requester, Denial> {
        let seconds = self.pause(requester, purpose, now);
        if seconds > 0 {
            return Err(Denial::Paused { seconds });
        }
        let is_known = requester.is_known && self.caused_by(requester, now).next().is_none();
        let as_known = match purpose {
            _ if !is_known => u64::MAX,
            Purpose::Settlement => self.until_below(MAX_LOSSES_BEFORE_SETTLING, true, now),
            _ => self.until_room(true, now),
        };
        match as_known.min(self.until_room(false, now)) {
            0 => Ok(Requester { is_known: as_known == 0, ..requester }),
            seconds => Err(Denial::LimitReached { seconds }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_000_000;

    fn requester(number: u8, is_known: bool) -> Requester {
        Requester { account: Address::repeat_byte(number), node: B256::repeat_byte(number), is_known }
    }

    fn loss(losses: &Losses, requester: Requester, at: u64) -> Loss {
        let hash = alloy_primitives::keccak256(format!("{at} {}", losses.0.len()));
        Loss { requester, purpose: Purpose::Lease, at, hash, wei: 1, is_requesters_fault: true }
    }

    /// Asks for a transaction that fails.
    fn cheat(losses: &mut Losses, requester: Requester, at: u64) -> Result<(), Denial> {
        let admitted = losses.admit(requester, Purpose::Lease, at)?;
        losses.add(loss(losses, admitted, at));
        Ok(())
    }

    #[test]
    fn a_request_needs_two_blocks_when_it_arrives_and_one_when_it_is_sent() {
        assert_eq!(check_arrival(NOW + 29, NOW, 12), Ok(()));
        assert_eq!(check_arrival(NOW + 28, NOW, 12), Err(Denial::TooLate { left: 28, needed: 29 }));
        assert_eq!(check_sending(NOW + 17, NOW, 12), Ok(()));
        assert_eq!(check_sending(NOW + 16, NOW, 12), Err(Denial::TooLate { left: 16, needed: 17 }));
        assert_eq!(check_arrival(NOW - 1, NOW, 1), Err(Denial::TooLate { left: 0, needed: 7 }));
    }

    #[test]
    fn what_released_nodes_sign_passes() {
        for block in [1, 2, 12, 30] {
            let (mandate, order, top_up, end) = (2 * block + 20, 2 * block + 35, 60, 120);
            for life in [mandate, order, top_up, end] {
                assert_eq!(
                    check_arrival(NOW + life, NOW + 10, block),
                    Ok(()),
                    "{life} s, blocks of {block} s"
                );
            }
        }
    }

    #[test]
    fn one_requester_causes_six_losses_a_day_and_pauses_nobody_else() {
        let (mut losses, selfish) = (Losses::default(), requester(1, true));
        let sent: Vec<u64> =
            (0..DAY).step_by(60).filter(|after| cheat(&mut losses, selfish, NOW + after).is_ok()).collect();
        assert_eq!(sent, [0, 60, 960, 4_560, 18_960, 76_560]);
        assert!(losses.admit(requester(2, false), Purpose::Lease, NOW + DAY).is_ok());
        assert!(
            losses.admit(selfish, Purpose::Lease, NOW + 76_560 + DAY).is_ok(),
            "nobody is refused for good"
        );
    }

    #[test]
    fn neither_a_new_account_nor_a_new_node_ends_a_pause() {
        let (mut losses, selfish, new) = (Losses::default(), requester(1, false), requester(2, false));
        cheat(&mut losses, selfish, NOW).unwrap();
        cheat(&mut losses, selfish, NOW).unwrap();
        for same in [Requester { account: new.account, ..selfish }, Requester { node: new.node, ..selfish }] {
            assert_eq!(losses.admit(same, Purpose::Lease, NOW + 899), Err(Denial::Paused { seconds: 1 }));
            assert!(losses.admit(same, Purpose::Lease, NOW + 900).is_ok());
        }
        assert!(losses.admit(selfish, Purpose::Settlement, NOW).is_ok());
    }

    #[test]
    fn any_number_of_strangers_is_bounded_and_shuts_no_known_account_out() {
        let mut losses = Losses::default();
        let sent =
            (1..=100).filter(|number| cheat(&mut losses, requester(*number, false), NOW).is_ok()).count();
        assert_eq!(sent, MAX_LOSSES_TO_STRANGERS);
        let (stranger, known) = (requester(101, false), requester(102, true));
        assert_eq!(
            losses.admit(stranger, Purpose::Relay, NOW + 3_599),
            Err(Denial::LimitReached { seconds: 1 })
        );
        assert_eq!(losses.admit(stranger, Purpose::Relay, NOW + HOUR), Ok(stranger));
        assert_eq!(cheat(&mut losses, known, NOW), Ok(()));
        assert_eq!(
            cheat(&mut losses, known, NOW),
            Err(Denial::LimitReached { seconds: HOUR }),
            "it is known once"
        );
    }

    #[test]
    fn known_accounts_are_bounded_too() {
        let mut losses = Losses::default();
        let sent =
            (1..=100).filter(|number| cheat(&mut losses, requester(*number, true), NOW).is_ok()).count();
        assert_eq!(sent, MAX_LOSSES_TO_KNOWN + MAX_LOSSES_TO_STRANGERS);
    }

    #[test]
    fn failed_settlements_leave_room_for_running_leases() {
        let mut losses = Losses::default();
        for number in 1..=100 {
            if let Ok(admitted) = losses.admit(requester(number, true), Purpose::Settlement, NOW) {
                losses.add(Loss { purpose: Purpose::Settlement, ..loss(&losses, admitted, NOW) });
            }
        }
        assert_eq!(losses.of_last_day(NOW).count(), 20);
        let tenant = requester(101, true);
        assert_eq!(losses.admit(tenant, Purpose::Lease, NOW), Ok(tenant));
    }

    #[test]
    fn a_slow_chain_counts_against_the_limit_and_not_against_the_requester() {
        let (mut losses, honest) = (Losses::default(), requester(1, false));
        for _ in 0..MAX_LOSSES_TO_STRANGERS {
            assert_eq!(losses.admit(honest, Purpose::Lease, NOW), Ok(honest));
            losses.add(Loss { is_requesters_fault: false, ..loss(&losses, honest, NOW) });
        }
        assert_eq!(losses.admit(honest, Purpose::Lease, NOW), Err(Denial::LimitReached { seconds: HOUR }));
    }

    #[test]
    fn a_loss_counts_once_and_is_dropped_after_a_day() {
        let mut losses = Losses::default();
        let first = loss(&losses, requester(1, false), NOW);
        losses.add(first.clone());
        losses.add(first);
        assert_eq!(
            (losses.of_last_day(NOW + DAY - 1).count(), losses.of_last_day(NOW + DAY).count()),
            (1, 0)
        );
        losses.add(loss(&losses, requester(2, false), NOW + DAY));
        assert_eq!(losses.0.len(), 1);
    }
}
