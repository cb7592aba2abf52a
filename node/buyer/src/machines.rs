//! What this node has seen of the machines that it pays for, and what follows from it.
//!
//! A machine's state is its provider's word, given over an authenticated connection. That this node can log in speaks
//! for the machine. That it cannot speaks against it only where it never could: a tenant may lock itself out. And what is
//! not this node's own fault is rejected, so that silence pays a provider less than saying that its machine is gone.
//!
//! | what is seen, for `give_up_after` | the machine let this node in before | it never did |
//! | --- | --- | --- |
//! | the provider says that it runs; it does not answer, or does not let this node in | a warning | close |
//! | the provider does not say that it runs, and it does not answer | reject | reject |
//! | neither does its provider, while other peers do | reject | reject |
//! | nobody answers | close | close |
//! | it is smaller than what is paid for | close | close |
//! | it has proven that it is another | close | reject |
//! | it fails its attestation | a warning | reject, at once |
//!
//! What its owner wrote for its start, or has on its disk, may keep this node out from the beginning: a warning then too. But such
//! a machine has proven nothing, so it does not count as reached.
//!
//! One that its owner has just told to start has some minutes to do so: until then only what it is, not that it is away,
//! speaks against it. The same holds during announced maintenance, and for a first boot that runs its owner's set-up.
//!
//! One that its owner has stopped is not polled. Its provider's silence is a warning then, and closes nothing: there is
//! a disk to lose, and nothing else could speak for the machine.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_store::{Ending, Purchase};
use tokio::time::Instant;

/// How often a machine that is well is polled, and at least how often one that is not.
const POLL_EVERY: Duration = Duration::from_secs(30);
/// How often one is polled that may come back from a failed migration.
const POLL_WHILE_AWAY: Duration = Duration::from_secs(5);
/// The first pause while a machine is not well; it grows with the time that this lasts.
pub(super) const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// A first boot with its owner's set-up may take so many times `give_up_after`.
const FIRST_BOOT_TIMES: u64 = 5;
/// How long a machine may be unwell before the log says so: most are back by then.
const SAY_AFTER: Duration = Duration::from_secs(20);

/// What is wrong with a machine, and how this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Trouble {
    /// Its provider says that it runs, and nobody answers in its place.
    Unseen(String),
    /// Somebody greets as an ssh server does, and does not let this node in.
    Locked(String),
    /// Nobody answers, neither it nor its provider nor anybody else: that may be this node's own fault.
    Absent(String),
    /// It does not answer, and that is not this node's fault: its provider does not stand by it, or is silent too while
    /// others are not.
    Gone(String),
    /// It has less than is paid for.
    Short(String),
    /// It has let this node in, and is not the one that the provider named.
    Another(String),
    /// Its own report shows that it is not what was ordered. Waiting would change nothing.
    Disproved(String),
}

impl Trouble {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Unseen(text)
            | Self::Locked(text)
            | Self::Absent(text)
            | Self::Gone(text)
            | Self::Short(text)
            | Self::Another(text)
            | Self::Disproved(text) => text,
        }
    }

    /// Whether it may be its tenant's doing: a firewall, an ssh server that was ended, other keys, a start that takes its time.
    fn may_be_its_tenants(&self, known: Known) -> bool {
        match self {
            Self::Unseen(_) | Self::Locked(_) => known.reached || known.starts,
            Self::Absent(_) | Self::Gone(_) => known.starts,
            Self::Short(_) | Self::Another(_) | Self::Disproved(_) => false,
        }
    }

    /// Whether no fault of this node, and nothing that its owner did, explains it.
    fn is_its_providers(&self, known: Known) -> bool {
        match self {
            Self::Gone(_) => !known.starts,
            // Its tenant may have changed its host key.
            Self::Another(_) => !known.reached,
            Self::Disproved(_) => true,
            Self::Unseen(_) | Self::Locked(_) | Self::Absent(_) | Self::Short(_) => false,
        }
    }
}

/// What its owner knows of a machine before a poll.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Known {
    /// It let this node in before.
    pub(super) reached: bool,
    /// It was told to start, and has time left to do so.
    pub(super) starts: bool,
}

/// A machine that is not well.
#[derive(Debug, Clone)]
struct Ill {
    since: Instant,
    /// Since when all that was seen speaks against it.
    against: Option<Instant>,
    /// Since when all that was seen is its provider's doing.
    proven: Option<Instant>,
    /// Its start or maintenance explains it, and has time left.
    is_expected: bool,
    /// The log has said so.
    said: bool,
    /// What was seen last.
    trouble: Trouble,
}

/// What is known of one machine.
#[derive(Debug, Default)]
struct Machine {
    polled_at: Option<Instant>,
    ill: Option<Ill>,
    /// Its provider does not say that it runs, because it migrates.
    away: bool,
}

impl Machine {
    fn note(&mut self, known: Known, trouble: Option<Trouble>, now: Instant) {
        self.polled_at = Some(now);
        self.away = false;
        let before = self.ill.take();
        self.ill = trouble.map(|trouble| {
            let against = !trouble.may_be_its_tenants(known);
            let proven = trouble.is_its_providers(known);
            Ill {
                since: before.as_ref().map_or(now, |ill| ill.since),
                against: against.then(|| before.as_ref().and_then(|ill| ill.against).unwrap_or(now)),
                proven: proven.then(|| before.as_ref().and_then(|ill| ill.proven).unwrap_or(now)),
                is_expected: known.starts && !against && !matches!(trouble, Trouble::Locked(_)),
                said: before.is_some_and(|ill| ill.said),
                trouble,
            }
        });
    }

    /// How long until the next poll.
    fn pause(&self, give_up_after: Duration, now: Instant) -> Duration {
        let longest = if self.away { POLL_WHILE_AWAY } else { POLL_EVERY }.min(give_up_after / 2);
        self.ill.as_ref().map_or(longest, |ill| ((now - ill.since) / 4).max(FIRST_PAUSE).min(longest))
    }
}

/// Why and how a lease is to end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) ending: Ending,
    /// For its owner.
    pub(super) why: String,
}

/// All machines, by lease: as many as this node pays for.
pub struct Machines {
    seen: Mutex<HashMap<B256, Machine>>,
    /// How long a machine may be unwell before its lease is ended.
    give_up_after: Duration,
}

impl Machines {
    /// Nothing seen yet.
    pub(super) fn new(give_up_after: Duration) -> Self {
        Self { seen: Mutex::default(), give_up_after }
    }

    /// Whether it is time to poll: a machine that was started again may have another port.
    pub(super) fn is_due(&self, id: B256) -> bool {
        let machines = self.seen.lock();
        let now = Instant::now();
        let Some(machine) = machines.get(&id) else { return true };
        machine.polled_at.is_none_or(|at| now - at >= machine.pause(self.give_up_after, now))
    }

    /// Seconds that a first boot with its owner's set-up may take.
    pub(super) fn first_boot(&self) -> u64 {
        self.give_up_after.as_secs().saturating_mul(FIRST_BOOT_TIMES)
    }

    /// Whether its provider says that a machine runs, while no ssh server answers.
    pub(super) fn is_unseen(&self, id: B256) -> bool {
        let machines = self.seen.lock();
        let ill = machines.get(&id).and_then(|machine| machine.ill.as_ref());
        ill.is_some_and(|ill| matches!(ill.trouble, Trouble::Unseen(_)))
    }

    /// Whether a machine answers, and does not let this node in.
    pub fn is_locked(&self, id: B256) -> bool {
        let machines = self.seen.lock();
        let ill = machines.get(&id).and_then(|machine| machine.ill.as_ref());
        ill.is_some_and(|ill| matches!(ill.trouble, Trouble::Locked(_)))
    }

    /// Notes that a machine is between two providers. That does not speak against either.
    pub(super) fn note_away(&self, id: B256) {
        self.seen.lock().insert(id, Machine { polled_at: Some(Instant::now()), ill: None, away: true });
    }

    /// Whether a machine is down for a migration.
    pub fn is_away(&self, id: B256) -> bool {
        self.seen.lock().get(&id).is_some_and(|machine| machine.away)
    }

    /// Notes the result of a poll.
    pub(super) fn note_poll(&self, id: B256, known: Known, trouble: Option<Trouble>) {
        self.seen.lock().entry(id).or_default().note(known, trouble, Instant::now());
    }

    /// Whether and how the lease is to end. While the chain is out of reach too, it is this node's own network:
    /// `chain_age` is the age of the newest block.
    pub(super) fn verdict(&self, purchase: &Purchase, chain_age: Duration) -> Option<Verdict> {
        let machines = self.seen.lock();
        let now = Instant::now();
        let ill = machines.get(&purchase.id)?.ill.as_ref()?;
        if let Trouble::Disproved(why) = &ill.trouble {
            return Some(Verdict { ending: Ending::Reject, why: why.clone() });
        }
        let lost = ill.against.is_some_and(|since| now - since >= self.give_up_after);
        if !lost || chain_age >= self.give_up_after {
            return None;
        }
        let ending = match ill.proven {
            // What it was before may have been this node's fault.
            Some(since) if now - since < self.give_up_after => return None,
            Some(_) => Ending::Reject,
            None => Ending::Close,
        };
        let what = match (&ill.trouble, purchase.reached) {
            (Trouble::Short(_) | Trouble::Another(_), _) => "the machine is not what is paid for",
            (Trouble::Locked(_), _) => "the machine never let this node in",
            (_, true) => "the machine is gone",
            (_, false) => "the machine was never reachable",
        };
        let why = format!("{what}: {}, for {} s", ill.trouble.text(), (now - ill.since).as_secs());
        Some(Verdict { ending, why })
    }

    /// Since how many seconds a machine is not there by its provider's doing, and how that shows.
    pub fn missed(&self, id: B256) -> Option<(u64, String)> {
        let machines = self.seen.lock();
        let ill = machines.get(&id)?.ill.as_ref()?;
        Some((ill.proven?.elapsed().as_secs(), ill.trouble.text().to_owned()))
    }

    /// What the owner of a lease should know of its machine now, and can do.
    pub(super) fn warning(&self, id: B256) -> Option<String> {
        let machines = self.seen.lock();
        let now = Instant::now();
        let ill = machines.get(&id)?.ill.as_ref()?;
        let seconds = (now - ill.since).as_secs();
        if ill.is_expected {
            return Some(format!(
                "the machine is starting or under maintenance since {seconds} s, and has time left; the lease is billed"
            ));
        }
        let then = match ill.proven.or(ill.against) {
            Some(since) => {
                let left = self.give_up_after.saturating_sub(now - since).as_secs();
                format!("the lease is ended in {left} s unless that changes")
            }
            None => "its provider reports otherwise, or it has time left to start, so the lease goes on and is billed"
                .to_owned(),
        };
        Some(format!(
            "something is wrong with the machine since {seconds} s: {}; {then}. End it now with `sublet lease close {id}`, \
             or with `sublet lease reject {id}` if its provider cheats: that burns the last minutes' pay",
            ill.trouble.text()
        ))
    }

    /// Machines that are not well, and the leases of those that the log should name now.
    pub(super) fn count_ill(&self) -> (usize, Vec<B256>) {
        let mut machines = self.seen.lock();
        let now = Instant::now();
        let mut count = 0;
        let mut news = Vec::new();
        for (id, machine) in machines.iter_mut() {
            let Some(ill) = &mut machine.ill else { continue };
            count += 1;
            if !ill.said && now - ill.since >= SAY_AFTER.min(self.give_up_after / 2) {
                ill.said = true;
                news.push(*id);
            }
        }
        (count, news)
    }

    /// The lease is over.
    pub(super) fn forget(&self, id: &B256) {
        self.seen.lock().remove(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_base::phase::BuyerPhase;
    use sublet_core::samples::purchase;

    const GIVE_UP: Duration = Duration::from_secs(120);
    const CHAIN_REACHABLE: Duration = Duration::ZERO;
    const REACHED: Known = Known { reached: true, starts: false };
    const NEVER: Known = Known { reached: false, starts: false };

    /// What becomes of a lease whose machine was so at every poll of the last minutes.
    fn after(known: Known, troubles: &[Trouble]) -> Option<Ending> {
        let machines = Machines::new(GIVE_UP);
        let purchase = Purchase { reached: known.reached, ..purchase(BuyerPhase::Leased) };
        let begun = Instant::now().checked_sub(GIVE_UP * 3).unwrap();
        let mut machine = Machine::default();
        for (n, trouble) in (0..).zip(troubles.iter().cycle().take(20)) {
            machine.note(known, Some(trouble.clone()), begun + n * Duration::from_secs(10));
        }
        machines.seen.lock().insert(purchase.id, machine);
        assert!(known.starts || machines.warning(purchase.id).unwrap().contains("sublet lease reject"));
        assert_eq!(machines.verdict(&purchase, GIVE_UP), None, "this node may be cut off itself");
        machines.verdict(&purchase, CHAIN_REACHABLE).map(|verdict| verdict.ending)
    }

    #[test]
    fn nobody_is_advised_to_end_a_machine_that_merely_starts() {
        let (machines, why) = (Machines::new(GIVE_UP), String::new);
        let advises = |trouble| {
            machines.note_poll(B256::ZERO, Known { reached: true, starts: true }, Some(trouble));
            machines.warning(B256::ZERO).unwrap().contains("sublet lease close")
        };
        assert!(![Trouble::Unseen(why()), Trouble::Gone(why())].into_iter().any(advises));
        assert!([Trouble::Locked(why()), Trouble::Short(why())].into_iter().all(advises));
    }

    #[test]
    fn what_is_the_providers_doing_is_rejected_and_what_may_be_ours_is_not() {
        let why = || "no".to_owned();
        let (unseen, locked) = (Trouble::Unseen(why()), Trouble::Locked(why()));
        let (absent, gone) = (Trouble::Absent(why()), Trouble::Gone(why()));
        let (short, another) = (Trouble::Short(why()), Trouble::Another(why()));
        let (close, reject) = (Some(Ending::Close), Some(Ending::Reject));
        for (trouble, if_reached, if_never) in [
            (&unseen, None, close),
            (&locked, None, close),
            (&absent, close, close),
            (&gone, reject, reject),
            (&short, close, close),
            (&another, close, reject),
        ] {
            let trouble = std::slice::from_ref(trouble);
            assert_eq!(
                (after(REACHED, trouble), after(NEVER, trouble)),
                (if_reached, if_never),
                "{trouble:?}"
            );
        }
        assert_eq!(after(NEVER, &[another, unseen.clone()]), close, "not proven at every poll");
        assert_eq!(after(REACHED, &[gone.clone(), absent]), close);
        assert_eq!(after(REACHED, &[gone, unseen]), None, "its provider was away now and then");
    }

    #[test]
    fn a_machine_that_was_told_to_start_has_time_to_do_so() {
        let why = || "no".to_owned();
        let starts = Known { starts: true, ..REACHED };
        for trouble in
            [Trouble::Unseen(why()), Trouble::Locked(why()), Trouble::Absent(why()), Trouble::Gone(why())]
        {
            assert_eq!(after(starts, &[trouble]), None);
        }
        assert_eq!(after(starts, &[Trouble::Short(why())]), Some(Ending::Close));
    }

    #[test]
    fn a_proof_must_last_as_long_as_everything_else() {
        let machines = Machines::new(GIVE_UP);
        let purchase = Purchase { reached: true, ..purchase(BuyerPhase::Leased) };
        let ago = |seconds| Instant::now().checked_sub(Duration::from_secs(seconds)).unwrap();
        let mut machine = Machine::default();
        machine.note(REACHED, Some(Trouble::Absent(String::new())), ago(200));
        machine.note(REACHED, Some(Trouble::Gone(String::new())), ago(100));
        machines.seen.lock().insert(purchase.id, machine);
        assert_eq!(machines.verdict(&purchase, CHAIN_REACHABLE), None);
    }

    #[test]
    fn polls_become_rare_while_a_machine_is_away() {
        let (mut machine, begun) = (Machine::default(), Instant::now());
        let (mut at, mut polls) = (begun, 0);
        while at - begun < Duration::from_secs(3_600) {
            machine.note(REACHED, Some(Trouble::Unseen(String::new())), at);
            at += machine.pause(GIVE_UP, at);
            polls += 1;
        }
        assert!(polls < 150, "{polls} in an hour");
        machine.note(REACHED, None, at);
        assert_eq!(machine.pause(GIVE_UP, at), POLL_EVERY);
    }
}
