//! What was told already, by which channel, and when it last held.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sublet_store::{Store, StoreError};

use super::Alert;

const KEY: &str = "notified";
/// A condition that is back within an hour is the same one, seconds.
const SAME_FOR: u64 = 3_600 + SEEN_EVERY;
/// How often it is written down that a condition still holds, for the sake of the disk.
const SEEN_EVERY: u64 = 900;
/// Tries to deliver an alert before it is given up: an hour of them.
const TRIES: u32 = 240;
/// Alerts that are remembered at most; a node with more has told enough.
const MOST: usize = 4_096;

/// One alert on one channel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Told {
    /// When it began, Unix seconds: the same alert at each try.
    since: u64,
    /// When it last held, Unix seconds.
    seen: u64,
    /// Tries that failed.
    tries: u32,
    /// It was delivered, or given up.
    done: bool,
}

/// All of them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Memory(BTreeMap<String, Told>);

impl Memory {
    pub(super) fn read(store: &Store) -> Result<Self, StoreError> {
        Ok(store.meta(KEY)?.unwrap_or_default())
    }

    pub(super) fn write(&self, store: &Store) -> Result<(), StoreError> {
        // Most rounds have no news: a write is a disk's turn.
        let before: Option<Self> = store.meta(KEY)?;
        if before.is_some_and(|before| before.0 == self.0) { Ok(()) } else { store.put_meta(KEY, self) }
    }

    /// Which of the alerts that hold now are to be told, and on which channel.
    pub(super) fn news<'c>(
        &mut self,
        holding: &[Alert],
        channels: Vec<&'c str>,
        now: u64,
    ) -> Vec<(Alert, &'c str)> {
        let mut news = Vec::new();
        for alert in holding {
            for channel in &channels {
                let key = place(channel, alert);
                if self.0.len() >= MOST && !self.0.contains_key(&key) {
                    continue;
                }
                let told = self.0.entry(key).or_insert(Told { since: now, seen: now, ..Told::default() });
                if now.saturating_sub(told.seen) >= SEEN_EVERY {
                    told.seen = now;
                }
                if !told.done {
                    news.push((Alert { at: told.since, ..alert.clone() }, *channel));
                }
            }
        }
        self.0.retain(|_, told| now.saturating_sub(told.seen) < SAME_FOR);
        news
    }

    pub(super) fn told(&mut self, channel: &str, alert: &Alert, now: u64) {
        let told = self.0.entry(place(channel, alert)).or_default();
        (told.seen, told.done) = (now, true);
    }

    pub(super) fn failed(&mut self, channel: &str, alert: &Alert, now: u64) {
        let told = self.0.entry(place(channel, alert)).or_default();
        told.seen = now;
        told.tries += 1;
        told.done = told.tries >= TRIES;
    }
}

fn place(channel: &str, alert: &Alert) -> String {
    format!("{channel}/{}", alert.key())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(news: &[(Alert, &str)]) -> Vec<String> {
        news.iter().map(|(alert, channel)| format!("{channel} {}", alert.event)).collect()
    }

    #[test]
    fn each_is_told_once_on_each_channel_also_when_it_comes_and_goes() {
        let mut memory = Memory::default();
        let down = || vec![Alert::new("machine_down", "0x01", "it is gone")];
        let both = || vec!["command", "webhook"];
        let news = memory.news(&down(), both(), 1_000);
        assert_eq!(texts(&news), ["command machine_down", "webhook machine_down"]);
        memory.told("command", &down()[0], 1_000);
        memory.failed("webhook", &down()[0], 1_000);
        assert_eq!(texts(&memory.news(&down(), both(), 1_015)), ["webhook machine_down"]);
        memory.told("webhook", &down()[0], 1_015);
        for minute in 1..60 {
            let holding = if minute % 2 == 0 { down() } else { Vec::new() };
            assert!(memory.news(&holding, both(), 1_015 + minute * 60).is_empty(), "minute {minute}");
        }
        assert!(memory.news(&[], both(), 20_000).is_empty());
        assert_eq!(memory.news(&down(), both(), 20_001).len(), 2, "it is another time");
    }

    #[test]
    fn a_receiver_that_never_answers_is_given_up() {
        let (mut memory, alert) = (Memory::default(), Alert::new("funds_low", "", "poor"));
        let holding = std::slice::from_ref(&alert);
        let mut tries = 0;
        while let [_] = memory.news(holding, vec!["webhook"], 1_000 + u64::from(tries) * 15).as_slice() {
            memory.failed("webhook", &alert, 1_000 + u64::from(tries) * 15);
            tries += 1;
        }
        assert_eq!(tries, TRIES);
    }
}
