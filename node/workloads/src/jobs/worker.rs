//! One machine as the scheduler sees it. Times are milliseconds since the job was loaded.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256};

use super::{protocol::AttemptId, queue::Exclusions};

/// After this silence its tasks run elsewhere too. The agent reports every ten seconds.
const SILENT_AFTER: u64 = 60_000;
/// After so many failed runs in a row it gets no new tasks, which would only use up their retries.
const MAX_FAILURES: u32 = 30;

pub(super) struct Attempt {
    pub(super) id: AttemptId,
    /// `None` while it waits for a slot in the machine.
    pub(super) started_at: Option<u64>,
    /// Whether it has begun and ended within one session, so that its duration is known.
    pub(super) is_timed: bool,
    /// Whether the machine has all of it.
    pub(super) is_sent: bool,
    pub(super) is_overdue: bool,
}

#[derive(Default)]
pub(super) struct Worker {
    pub(super) lease: B256,
    pub(super) provider: Address,
    pub(super) slots: usize,
    /// In the order in which they start.
    pub(super) attempts: Vec<Attempt>,
    /// Attempts that its agent is to end and delete.
    pub(super) drops: Vec<AttemptId>,
    /// It ran before the job was loaded, and has not yet said which tasks it has.
    pub(super) is_inherited: bool,
    pub(super) is_ready: bool,
    pub(super) has_worked: bool,
    pub(super) has_delivered: bool,
    /// It finishes what it runs, and gets no more.
    pub(super) is_draining: bool,
    /// A better offer is to replace it.
    pub(super) is_outdone: bool,
    pub(super) failures: u32,
    /// Its runs since its last success that were repeated without counting.
    pub(super) repeats: usize,
    /// When its first session began, and when it last reported.
    pub(super) up_at: Option<u64>,
    pub(super) heard_at: Option<u64>,
    /// When a piece of an input or of an awaited result was last transferred.
    pub(super) transfer_at: u64,
    /// The uploads and the downloads that were begun since the last complete one.
    pub(super) tries: [u32; 2],
    /// When it last had or could get a task.
    pub(super) needed_at: u64,
    /// Why its last session ended.
    pub(super) last_error: Option<String>,
    /// Why it cannot run tasks at all.
    pub(super) defect: Option<String>,
}

impl Worker {
    pub(super) fn silence(&self, now: u64) -> u64 {
        self.heard_at.or(self.up_at).map_or(0, |at| now.saturating_sub(at))
    }

    pub(super) fn is_silent(&self, now: u64) -> bool {
        (self.is_ready || self.is_inherited) && self.silence(now) >= SILENT_AFTER
    }

    /// Whether it takes tasks, now or once it has booted.
    pub(super) fn is_usable(&self, now: u64) -> bool {
        !self.is_draining && !self.is_silent(now) && self.timely_slots() > 0
    }

    /// The slots that no overdue task blocks.
    pub(super) fn timely_slots(&self) -> usize {
        self.slots.saturating_sub(self.attempts.iter().filter(|it| it.is_overdue).count())
    }

    /// For how long its oldest task has run without a transfer that could have held it up.
    pub(super) fn longest_wait(&self, now: u64) -> u64 {
        self.attempts.first().and_then(|it| it.started_at).map_or(0, |at| now - at.max(self.transfer_at))
    }

    /// How long it needs for the tasks that it runs, or for its first, if each takes `mean`.
    pub(super) fn time_needed(&self, now: u64, mean: u64) -> u64 {
        let newest = self.attempts.iter().filter_map(|it| it.started_at).max();
        newest.or((!self.has_worked).then_some(now)).map_or(0, |at| (at + mean).saturating_sub(now))
    }

    pub(super) fn free_slots(&self) -> usize {
        self.slots.saturating_sub(self.attempts.len())
    }

    pub(super) fn fits(&self, exclusions: &Exclusions, available: &BTreeSet<Address>) -> bool {
        !exclusions.machines.contains(&self.lease)
            && exclusions.allow(self.provider, available)
            && (self.failures < MAX_FAILURES || exclusions.has_failed)
    }

    pub(super) fn attempt_of(&self, task: u32) -> Option<&Attempt> {
        self.attempts.iter().find(|it| it.id.task() == task)
    }

    pub(super) fn add(&mut self, id: AttemptId, now: u64) {
        let started_at = (self.free_slots() > 0).then_some(now);
        self.attempts.push(Attempt { id, started_at, is_timed: true, is_sent: false, is_overdue: false });
        self.has_worked = true;
    }

    /// The next attempt gets its slot.
    pub(super) fn remove(&mut self, task: u32, now: u64) -> Option<Attempt> {
        let attempt = self.attempts.remove(self.attempts.iter().position(|it| it.id.task() == task)?);
        self.drops.push(attempt.id);
        for next in self.attempts.iter_mut().take(self.slots) {
            next.started_at.get_or_insert(now);
        }
        Some(attempt)
    }
}
