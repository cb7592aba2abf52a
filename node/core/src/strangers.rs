//! Questions to the chain about makers that this node does not know, whom anybody can invent for nothing.
//!
//! They wait in a queue of each peer that brought them up. Several times a second one question answers many: a place
//! in it goes to each peer in turn, so a flood of one peer delays its own. However many untrusted peers there are, the chain
//! is asked so often a second and a day and no more; who is known here does not wait for them.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::ChainError;
use sublet_market::Maker;
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::Core;

/// The pause between two rounds; one that comes after a quiet time starts at once.
const ROUND: Duration = Duration::from_millis(250);
/// Makers, or signers, that one question is about: far below the gas that endpoints give one.
const MOST_AT_ONCE: usize = 256;
/// Questions a day over time: a part of what a node asks for itself. Once a day's worth was asked, rounds come slower.
const QUESTIONS_A_DAY: u32 = 50_000;
const DAY: Duration = Duration::from_secs(86_400);
/// Questions of one kind that may wait: more than batches of orders that peers can have under way.
const MOST_WAITING: usize = 8_192;

/// Why an untrusted peer cannot be judged now.
#[derive(Debug, thiserror::Error)]
pub enum Unanswered {
    /// Too many wait for the chain already, or the node is stopping.
    #[error("too many unknown makers wait for the chain")]
    Busy,
    /// The chain did not answer.
    #[error(transparent)]
    Chain(#[from] ChainError),
}

/// The questions that wait.
#[derive(Default)]
pub struct Strangers {
    accounts: Mutex<Turns<Question<Address, Maker>>>,
    signers: Mutex<Turns<Question<(Address, Address), bool>>>,
    bell: Notify,
}

struct Question<Q, A> {
    of: Q,
    answer: oneshot::Sender<Result<A, ChainError>>,
}

impl Strangers {
    /// The account of a maker that `peer` has brought up.
    ///
    /// # Errors
    /// The chain did not answer, or has too much to answer.
    pub async fn account(&self, peer: B256, maker: Address) -> Result<Maker, Unanswered> {
        self.ask(&self.accounts, peer, maker).await
    }

    /// Whether `signer` is an operator of a maker that `peer` has brought up.
    ///
    /// # Errors
    /// As [`Strangers::account`].
    pub async fn is_operator(&self, peer: B256, maker: Address, signer: Address) -> Result<bool, Unanswered> {
        self.ask(&self.signers, peer, (maker, signer)).await
    }

    async fn ask<Q, A>(
        &self,
        turns: &Mutex<Turns<Question<Q, A>>>,
        peer: B256,
        of: Q,
    ) -> Result<A, Unanswered> {
        let (answer, answered) = oneshot::channel();
        if !turns.lock().push(peer, Question { of, answer }) {
            return Err(Unanswered::Busy);
        }
        self.bell.notify_one();
        Ok(answered.await.map_err(|_| Unanswered::Busy)??)
    }
}

/// Asks the chain until `stop`.
pub async fn run(core: Arc<Core>, stop: CancellationToken) {
    let mut budget = Budget::new(Instant::now());
    let chain = &core.chain;
    let rounds = async {
        loop {
            let accounts = core.strangers.accounts.lock().take(MOST_AT_ONCE);
            let signers = core.strangers.signers.lock().take(MOST_AT_ONCE);
            let questions = usize::from(!accounts.is_empty()) + usize::from(!signers.is_empty());
            if questions == 0 {
                core.strangers.bell.notified().await;
                continue;
            }
            tokio::join!(
                answer(accounts, |makers| chain.makers(makers)),
                answer(signers, |pairs| async move { chain.are_operators(&pairs).await }),
            );
            tokio::time::sleep(budget.spend(questions, Instant::now()).max(ROUND)).await;
        }
    };
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = rounds => {}
    }
    // Whoever still waits learns that no answer comes.
    core.strangers.accounts.lock().clear();
    core.strangers.signers.lock().clear();
}

async fn answer<Q: Copy, A, F>(questions: Vec<Question<Q, A>>, ask: impl FnOnce(Vec<Q>) -> F)
where
    F: Future<Output = Result<Vec<A>, ChainError>>,
{
    if questions.is_empty() {
        return;
    }
    // Who asked may be gone.
    match ask(questions.iter().map(|question| question.of).collect()).await {
        Ok(answers) => questions.into_iter().zip(answers).for_each(|(question, answer)| {
            let _ = question.answer.send(Ok(answer));
        }),
        Err(error) => questions.into_iter().for_each(|question| {
            let _ = question.answer.send(Err(error.clone()));
        }),
    }
}

/// What waits, by peers that take turns.
struct Turns<T> {
    peers: VecDeque<(B256, VecDeque<T>)>,
    waiting: usize,
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self { peers: VecDeque::new(), waiting: 0 }
    }
}

impl<T> Turns<T> {
    /// Whether there was room.
    fn push(&mut self, peer: B256, item: T) -> bool {
        if self.waiting >= MOST_WAITING {
            return false;
        }
        self.waiting += 1;
        match self.peers.iter_mut().find(|(known, _)| *known == peer) {
            Some((_, items)) => items.push_back(item),
            None => self.peers.push_back((peer, VecDeque::from([item]))),
        }
        true
    }

    /// The next ones, one of each peer in turn.
    fn take(&mut self, most: usize) -> Vec<T> {
        let mut taken = Vec::new();
        while taken.len() < most
            && let Some((peer, mut items)) = self.peers.pop_front()
        {
            taken.extend(items.pop_front());
            if !items.is_empty() {
                self.peers.push_back((peer, items));
            }
        }
        self.waiting -= taken.len();
        taken
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

/// What may be asked over time. Each question uses up its part of a day, and time gives it back.
struct Budget {
    used: Duration,
    at: Instant,
}

impl Budget {
    fn new(now: Instant) -> Self {
        Self { used: Duration::ZERO, at: now }
    }

    /// Notes some questions. Gives how long to wait before the next.
    fn spend(&mut self, questions: usize, now: Instant) -> Duration {
        let passed = now.saturating_duration_since(self.at);
        let price = (DAY / QUESTIONS_A_DAY).saturating_mul(u32::try_from(questions).unwrap_or(u32::MAX));
        self.used = self.used.saturating_sub(passed).saturating_add(price);
        self.at = now;
        self.used.saturating_sub(DAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOODER: B256 = B256::repeat_byte(1);
    const OTHER: B256 = B256::repeat_byte(2);

    #[test]
    fn a_flood_of_one_peer_delays_its_own() {
        let mut turns = Turns::default();
        (0..1_000).for_each(|n| assert!(turns.push(FLOODER, n)));
        assert!(turns.push(OTHER, 5_000) && turns.push(OTHER, 5_001));
        assert_eq!(turns.take(4), [0, 5_000, 1, 5_001]);
        assert_eq!(turns.take(3), [2, 3, 4], "nobody else waits");
        assert_eq!((turns.take(usize::MAX).len(), turns.waiting, turns.peers.len()), (995, 0, 0));
    }

    #[test]
    fn what_waits_is_bounded() {
        let mut turns = Turns::default();
        let taken = (0..2 * MOST_WAITING).filter(|n| turns.push(FLOODER, *n)).count();
        assert_eq!(taken, MOST_WAITING);
    }

    #[test]
    fn a_flood_that_lasts_all_day_costs_a_days_questions() {
        let start = Instant::now();
        let (mut budget, mut now, mut asked) = (Budget::new(start), start, 0);
        while now - start < 2 * DAY {
            asked += 2;
            now += budget.spend(2, now).max(ROUND);
        }
        let most = 3 * usize::try_from(QUESTIONS_A_DAY).unwrap();
        assert!(asked > most - 100 && asked < most + 100, "{asked}: one at once, and one for each day");
    }
}
