//! The last events, for readers who come and go.

use std::{collections::VecDeque, sync::Arc};

use alloy_primitives::hex;
use parking_lot::Mutex;
use sublet_api::types::{Event, News};
use sublet_base::home::{self, HomeError};
use tokio::sync::watch;

/// Events that are kept for those who come back: the changes of some hundred leases, half a megabyte to a few.
const MOST: usize = 512;

/// An event as it is sent.
#[derive(Debug, Clone)]
pub(super) struct Told {
    number: u64,
    pub(super) id: Arc<str>,
    pub(super) kind: &'static str,
    pub(super) json: Arc<str>,
}

/// The events of this process, numbered.
pub(in crate::http) struct Feed {
    /// Tells this process's numbers from those of the one before.
    run: String,
    last: Mutex<VecDeque<Told>>,
    /// The number of the newest event.
    newest: watch::Sender<u64>,
}

impl Feed {
    pub(in crate::http) fn new() -> Result<Arc<Self>, HomeError> {
        let run = home::random()?.iter().take(4).map(|byte| hex::encode([*byte])).collect();
        Ok(Arc::new(Self { run, last: Mutex::default(), newest: watch::Sender::new(0) }))
    }

    fn told(&self, number: u64, at: u64, news: News) -> Option<Told> {
        let (id, kind) = (format!("{}-{number}", self.run), news.kind());
        let json = serde_json::to_string(&Event { id: id.clone(), at, news }).ok()?;
        Some(Told { number, id: id.into(), kind, json: json.into() })
    }

    /// Adds an event. Of a kind of which only the newest counts, the one before goes.
    pub(super) fn tell(&self, at: u64, news: News) {
        let replaces = !matches!(news, News::Bid(_) | News::Lease(_));
        let number = *self.newest.borrow() + 1;
        let Some(told) = self.told(number, at, news) else { return };
        let mut last = self.last.lock();
        if replaces {
            last.retain(|old| old.kind != told.kind);
        }
        if last.len() >= MOST {
            last.pop_front();
        }
        last.push_back(told);
        drop(last);
        self.newest.send_replace(number);
    }

    /// All that is kept, as a JSON list.
    pub(super) fn all(&self) -> String {
        let events: Vec<_> = self.last.lock().iter().map(|told| Arc::clone(&told.json)).collect();
        format!("[{}]", events.join(","))
    }

    /// Reads on behind the event `last`, or from now on. Who was away for too long is told so first.
    pub(super) fn reader(self: &Arc<Self>, last: Option<&str>) -> Reader {
        let newest = *self.newest.borrow();
        let number = last.and_then(|id| id.strip_prefix(self.run.as_str())?.strip_prefix('-')?.parse().ok());
        let seen = match (last, number) {
            (None, _) => Some(newest),
            (Some(_), number) => number.filter(|number| *number <= newest),
        };
        Reader { feed: Arc::clone(self), news: self.newest.subscribe(), seen }
    }
}

/// Somebody who follows the events.
pub(super) struct Reader {
    feed: Arc<Feed>,
    news: watch::Receiver<u64>,
    /// The number of the last event that was read; none if it was of another process, or is not known.
    seen: Option<u64>,
}

impl Reader {
    /// The next event, when there is one.
    pub(super) async fn next(&mut self) -> Told {
        loop {
            if let Some(told) = self.read() {
                return told;
            }
            if self.news.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    fn read(&mut self) -> Option<Told> {
        let newest = *self.news.borrow_and_update();
        let last = self.feed.last.lock();
        // Numbers are missing where a newer event took an older one's place. Only those before the first can be lost.
        let oldest = last.front().map_or(newest, |told| told.number);
        let is_lost = |seen: u64| last.len() >= MOST && seen + 1 < oldest;
        let Some(seen) = self.seen.filter(|seen| !is_lost(*seen)) else {
            self.seen = Some(newest);
            return self.feed.told(newest, 0, News::Reset);
        };
        let told = last.iter().find(|told| told.number > seen).cloned()?;
        self.seen = Some(told.number);
        Some(told)
    }
}

#[cfg(test)]
mod tests {
    use sublet_api::types::{ChainState, PeerCount};

    use super::*;

    fn peers(feed: &Feed, connected: usize) {
        feed.tell(7, News::Peers(PeerCount { connected }));
    }

    /// Bids and leases are kept each; a chain's trouble stands in for them here by other kinds.
    async fn kinds(reader: &mut Reader, count: usize) -> Vec<&'static str> {
        let mut kinds = Vec::new();
        for _ in 0..count {
            kinds.push(reader.next().await.kind);
        }
        kinds
    }

    #[tokio::test]
    async fn who_comes_back_reads_on_where_it_was() {
        let feed = Feed::new().unwrap();
        let mut reader = feed.reader(None);
        peers(&feed, 1);
        let seen = reader.next().await;
        assert!(seen.json.contains(r#""kind":"peers","data":{"connected":1}"#), "{}", seen.json);
        feed.tell(8, News::Chain(ChainState { trouble: None }));
        peers(&feed, 2);
        peers(&feed, 3);
        let mut back = feed.reader(Some(&seen.id));
        assert_eq!(kinds(&mut back, 2).await, ["chain", "peers"], "of two counts of peers only the newest");
    }

    #[tokio::test]
    async fn who_was_away_too_long_or_knows_another_process_is_told_to_read_anew() {
        let feed = Feed::new().unwrap();
        peers(&feed, 1);
        let mut stranger = feed.reader(Some("0badcafe-1"));
        assert_eq!(stranger.next().await.kind, "reset");
        peers(&feed, 2);
        assert_eq!(stranger.next().await.kind, "peers", "and then it goes on");
        let mut ahead = feed.reader(Some(&format!("{}-99", feed.run)));
        assert_eq!(ahead.next().await.kind, "reset");
    }
}
