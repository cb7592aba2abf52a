//! Metrics of the order book.

use prometheus::Result;
use sublet_market::{Book, Counters};

use super::samples::Samples;

/// Without a book, all are 0.
pub(super) fn show(samples: &Samples, book: Option<&Book>) -> Result<()> {
    let offers = book.map_or(0, Book::offer_count);
    let bids = book.map_or(0, Book::bid_count);
    let orders = [(["offer"], offers as f64), (["bid"], bids as f64)];
    samples.gauges("sublet_book_orders", "Orders in this node's book.", ["kind"], &orders)?;
    let makers = book.map_or(0, |book| book.makers().count());
    samples.gauge("sublet_book_makers", "Accounts that the book tracks.", makers as f64)?;
    show_room(samples, book.map(Book::counters).unwrap_or_default())
}

fn show_room(samples: &Samples, counters: Counters) -> Result<()> {
    let Counters { evicted_offers, evicted_bids, refused_full, forgotten } = counters;
    samples.counters(
        "sublet_book_evicted_total",
        "Orders evicted from a full book in favour of a maker with fewer orders relative to its balance.",
        ["kind"],
        &[(["offer"], evicted_offers), (["bid"], evicted_bids)],
    )?;
    samples.counter(
        "sublet_book_refused_full_total",
        "Orders refused because the book is full.",
        refused_full,
    )?;
    samples.counter(
        "sublet_book_forgotten_total",
        "Ended offer series that were forgotten, for lack of space, before their older versions expired. A \
         late copy may revive one.",
        forgotten,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::samples::tests::lines_of;

    #[test]
    fn what_the_book_has_no_room_for_is_shown() {
        let counters = Counters { evicted_offers: 3, evicted_bids: 2, refused_full: 1, forgotten: 4 };
        let expected = [
            "sublet_book_evicted_total{kind=\"bid\"} 2",
            "sublet_book_evicted_total{kind=\"offer\"} 3",
            "sublet_book_forgotten_total 4",
            "sublet_book_refused_full_total 1",
        ];
        assert_eq!(lines_of(|samples| show_room(samples, counters)), expected);
    }
}
