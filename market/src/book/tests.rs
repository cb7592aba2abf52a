//! Searches for a buyer that has yet to deposit.

use super::{Book, BookLimits};
use crate::{orders::Offer, rule::Maker, samples};

#[test]
fn a_funded_search_finds_what_a_deposit_would() {
    let (buyer, spec, now) = (samples::key(9), samples::spec(), samples::VALID_UNTIL - 60);
    let (bid, rich) = (samples::bid_of(&buyer, &spec, 1), Maker { free: 1 << 100, ..Maker::default() });
    let mut book = Book::new(samples::domain(), BookLimits::default());
    for (seed, price_per_second) in [(1, bid.max_rate), (2, bid.max_rate / 2), (3, bid.max_rate + 1)] {
        let key = samples::key(seed);
        let offer = key.sign(Offer { price_per_second, ..samples::offer_of(&key, 1) }, &samples::domain());
        book.set_maker(key.address(), rich);
        book.insert(offer.into(), key.address(), now).unwrap();
    }
    assert_eq!(book.search(&bid, &spec, now, 9).quotes, []);
    let found = book.search_as_funded(&bid, &spec, now, 9);
    assert_eq!(found.quotes.iter().map(|quote| quote.rate).collect::<Vec<_>>(), [500_000, 1_000_000]);
    book.set_maker(buyer.address(), rich);
    assert_eq!(book.search(&bid, &spec, now, 9), found);
}
