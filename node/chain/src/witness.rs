//! A second opinion on a lease, before something is done about it that cannot be undone.
//!
//! With one endpoint its word is all there is. With more, two must say the same: whoever runs one of them could
//! otherwise end paid machines at will. An endpoint that is away, or lags behind, contradicts nobody, and after
//! [`PATIENCE`] without a second opinion the endpoint in use is believed alone.

use std::time::Duration;

use alloy_primitives::B256;

use super::{
    client::Chain,
    deployment::Deployment,
    error::ChainError,
    lease::{self, LeaseView},
    rpc::{Head, PROBE_LIMIT, Rpc},
};

/// How long a second endpoint is waited for: longer than most outages last, and a removal can wait so long.
const PATIENCE: Duration = Duration::from_secs(600);

/// What the endpoints say of a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseSeen {
    /// The lease.
    pub view: LeaseView,
    /// The height of the block that it was read at.
    pub height: u64,
    /// Two endpoints say so, or there is only one, or no other has answered for long.
    confirmed: bool,
}

/// What one endpoint says.
#[derive(Debug, Clone)]
struct Word {
    head: Head,
    view: LeaseView,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// Most say this, and more than one.
    Agreed(usize),
    Disputed,
    /// No other one can tell.
    Alone,
}

impl Chain {
    /// What the chain says of a lease, borne out by a second endpoint where there are several. For steps that
    /// destroy something.
    ///
    /// # Errors
    /// [`ChainError::Unconfirmable`] while no second endpoint can tell, [`ChainError::LeaseDisputed`] when it says
    /// something else, and the errors of [`Chain::lease`].
    pub async fn confirmed_lease(&self, id: B256) -> Result<LeaseSeen, ChainError> {
        let seen = self.undisputed_lease(id).await?;
        if seen.confirmed {
            return Ok(seen);
        }
        let url = self.rpc_label().to_owned();
        Err(ChainError::Unconfirmable { url, lease: id, patience: PATIENCE.as_secs() })
    }

    /// The same, content with one endpoint while no other can tell. For steps that cannot wait, and that the chain
    /// itself judges: transactions, and the start of a machine.
    ///
    /// # Errors
    /// [`ChainError::LeaseDisputed`] when another endpoint says something else, and the errors of [`Chain::lease`].
    pub async fn undisputed_lease(&self, id: B256) -> Result<LeaseSeen, ChainError> {
        let (view, height) = self.lease_at_head(id).await?;
        let rpc = self.rpc();
        if !rpc.has_fallbacks() {
            return Ok(LeaseSeen { view, height, confirmed: true });
        }
        let deployment = self.deployment();
        let asked = rpc.others(PROBE_LIMIT).map(|other| async move {
            // Questions are asked again when they get lost: all in all that must not take longer either.
            tokio::time::timeout(PROBE_LIMIT, word(&other, deployment, id)).await.ok()?.ok()
        });
        let others = futures::future::join_all(asked).await;
        let ours = Head { number: height, ..self.newest().head };
        let words: Vec<Word> =
            std::iter::once(Word { head: ours, view }).chain(others.into_iter().flatten()).collect();
        let (index, confirmed) = match judge(&words, |head| rpc.is_current(head, &ours)) {
            Verdict::Agreed(index) => (index, true),
            // A resting node compares its endpoints rarely.
            Verdict::Alone => (0, rpc.agreement_age().min(self.tempo().awake_for()) > PATIENCE),
            Verdict::Disputed => {
                return Err(ChainError::LeaseDisputed { url: rpc.label().to_owned(), lease: id });
            }
        };
        let Word { head, view } = words[index].clone();
        Ok(LeaseSeen { view, height: head.number, confirmed })
    }
}

async fn word(rpc: &Rpc, deployment: &Deployment, id: B256) -> Result<Word, ChainError> {
    let head = rpc.head().await?;
    Ok(Word { head, view: lease::read_one(rpc, deployment, id, head.number).await? })
}

/// The first word is that of the endpoint in use. Who is not current does not know yet: it can bear out, not contradict.
fn judge(words: &[Word], is_current: impl Fn(&Head) -> bool) -> Verdict {
    let counts = |index: usize, word: &Word| index == 0 || is_current(&word.head);
    let current = words.iter().enumerate().filter(|(index, word)| counts(*index, word)).count();
    for (index, word) in words.iter().enumerate().filter(|(index, word)| counts(*index, word)) {
        let same = words.iter().filter(|other| other.view.is_as_good_as(&word.view)).count();
        if same > 1 && 2 * same > current {
            return Verdict::Agreed(index);
        }
    }
    if current > 1 { Verdict::Disputed } else { Verdict::Alone }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use sublet_market::LeaseState;

    use super::*;

    const NOW: u64 = 100;

    fn word(state: LeaseState, number: u64) -> Word {
        let view = LeaseView {
            state,
            reason: None,
            buyer: Address::ZERO,
            provider: Address::ZERO,
            rate: 1,
            max_end: 9,
            paid_until: 1,
            funded_until: 5,
            bond_seconds: 0,
            burn: false,
            activate_by: 0,
            duration: 0,
            max_duration: 0,
        };
        Word { head: Head { number, hash: B256::ZERO, timestamp: number }, view }
    }

    fn verdict(words: &[Word]) -> Verdict {
        judge(words, |head| head.number >= NOW)
    }

    #[test]
    fn two_must_say_the_same() {
        let (active, ended) = (word(LeaseState::Active, NOW), word(LeaseState::Ended, NOW));
        let all = |words: &[&Word]| verdict(&words.iter().map(|word| (*word).clone()).collect::<Vec<_>>());
        assert_eq!(all(&[&ended, &ended]), Verdict::Agreed(0));
        assert_eq!(all(&[&ended, &active]), Verdict::Disputed);
        assert_eq!(all(&[&ended]), Verdict::Alone);
        assert_eq!(
            all(&[&ended, &active, &active]),
            Verdict::Agreed(1),
            "most are right against the one in use"
        );
        assert_eq!(all(&[&ended, &active, &ended]), Verdict::Agreed(0));
        assert_eq!(all(&[&ended, &ended, &active, &active]), Verdict::Disputed);
    }

    #[test]
    fn who_lags_behind_contradicts_nobody() {
        let (ended, old) = (word(LeaseState::Ended, NOW), word(LeaseState::Active, NOW - 50));
        assert_eq!(verdict(&[ended.clone(), old.clone()]), Verdict::Alone);
        assert_eq!(verdict(&[ended.clone(), old.clone(), old.clone()]), Verdict::Alone);
        assert_eq!(verdict(&[ended.clone(), old, ended.clone()]), Verdict::Agreed(0));
        let lagging = word(LeaseState::Ended, NOW - 50);
        assert_eq!(verdict(&[ended, lagging]), Verdict::Agreed(0), "it ended long ago");
    }
}
