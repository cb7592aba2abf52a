//! Whose turn it is, among the streams to machines over one connection.
//!
//! QUIC wakes all streams that wait for room on the connection at once, and the one that runs first takes all there is:
//! by itself, a few of a hundred streams carry nearly everything. Here a stream that has carried more than others who
//! want to write lets them go first (start-time fair queueing, Goyal, Vin and Cheng 1996). Nobody waits for a stream whose
//! reader stands still, and for one that has changed its mind only a moment.

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::Mutex;

/// How many bytes a stream may be ahead of others that want to write.
const AHEAD: u64 = 64 * 1_024;
/// What a stream that was silent may make up for, in bytes.
const CREDIT: u64 = 1 << 20;
/// How often a stream lets others go first before it stops waiting for the one that does not come.
const MOST_WAITS: u8 = 16;

/// What the streams of a connection know of each other.
#[derive(Default)]
pub(super) struct Turns(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    streams: u64,
    /// Those that want to write now: what each has carried, and its number.
    wanting: BTreeSet<(u64, u64)>,
    /// Those that found no room when they last wrote.
    blocked: usize,
    /// What the one had carried that has written last.
    now: u64,
}

/// A stream's place among the others.
pub(super) struct Turn {
    turns: Arc<Turns>,
    number: u64,
    carried: u64,
    is_blocked: bool,
    waits: u8,
}

impl Turn {
    pub(super) fn new(turns: &Arc<Turns>) -> Self {
        let mut queue = turns.0.lock();
        queue.streams += 1;
        let (number, carried) = (queue.streams, queue.now);
        drop(queue);
        Self { turns: Arc::clone(turns), number, carried, is_blocked: false, waits: 0 }
    }

    /// Whether the stream may write now. If not, it is to ask again once others have had their chance.
    pub(super) fn has_come(&mut self) -> bool {
        let mut queue = self.turns.0.lock();
        if !queue.wanting.contains(&(self.carried, self.number)) {
            queue.blocked -= usize::from(std::mem::take(&mut self.is_blocked));
            self.carried = self.carried.max(queue.now.saturating_sub(CREDIT));
            self.waits = 0;
            let is_alone = queue.wanting.is_empty() && queue.blocked == 0;
            queue.wanting.insert((self.carried, self.number));
            if !is_alone {
                // Others may have been woken with this one, and want to write as well.
                return false;
            }
        }
        if let Some(first) = queue.wanting.first().copied().filter(|first| self.carried > first.0 + AHEAD) {
            self.waits += 1;
            if self.waits < MOST_WAITS {
                return false;
            }
            queue.wanting.remove(&first);
        }
        queue.wanting.remove(&(self.carried, self.number));
        queue.now = queue.now.max(self.carried);
        true
    }

    /// What became of the stream's turn: so many bytes were taken, or there was no room.
    pub(super) fn has_passed(&mut self, taken: Option<usize>) {
        match taken {
            Some(bytes) => self.carried += u64::try_from(bytes).unwrap_or(u64::MAX),
            None => {
                self.is_blocked = true;
                self.turns.0.lock().blocked += 1;
            }
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut queue = self.turns.0.lock();
        queue.wanting.remove(&(self.carried, self.number));
        queue.blocked -= usize::from(self.is_blocked);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets all streams that want to write run again and again in the same order, the first always first, while there is
    /// room for little; `stalled` have no room of their own.
    fn share(streams: usize, stalled: usize) -> Vec<u64> {
        const ROOM: usize = 16 * 1_024;
        let turns = Arc::new(Turns::default());
        let mut all: Vec<Turn> = (0..streams).map(|_| Turn::new(&turns)).collect();
        for _ in 0..streams * 100 {
            let (mut room, mut woken) = (ROOM, vec![true; streams]);
            while woken.contains(&true) {
                for (at, (turn, woken)) in all.iter_mut().zip(&mut woken).enumerate() {
                    if *woken && turn.has_come() {
                        let taken = if at < streams - stalled { std::mem::take(&mut room) } else { 0 };
                        turn.has_passed((taken > 0).then_some(taken));
                        *woken = taken > 0;
                    }
                }
            }
        }
        all.iter().map(|turn| turn.carried).collect()
    }

    #[test]
    fn who_is_always_woken_first_gets_no_more_than_others() {
        let carried = share(20, 0);
        let (least, most) = (carried.iter().min().unwrap(), carried.iter().max().unwrap());
        assert!(*least > 1_000_000 && most - least <= 2 * AHEAD, "{carried:?}");
    }

    #[test]
    fn nobody_waits_for_a_stream_that_stands_still_or_has_changed_its_mind() {
        let carried = share(4, 1);
        assert!(carried[..3].iter().all(|carried| *carried > 1_000_000), "{carried:?}");
        let turns = Arc::new(Turns::default());
        let (mut idle, mut busy) = (Turn::new(&turns), Turn::new(&turns));
        idle.has_passed(None);
        busy.has_passed(Some(1 << 20));
        busy.has_passed(None);
        assert!(!idle.has_come(), "and it never asks again");
        let asked = (1..100).find(|_| busy.has_come()).unwrap();
        assert!(asked <= 20, "{asked}");
        drop((idle, busy));
        assert!(turns.0.lock().wanting.is_empty() && turns.0.lock().blocked == 0);
    }
}
