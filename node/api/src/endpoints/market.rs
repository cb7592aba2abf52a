//! Endpoints for offers and bids.

use alloy_primitives::{Address, B256};
use sublet_infra::quote::{QuoteInfo, QuoteRequest};

use super::declare::endpoints;
use crate::{
    demand::{Demand, DemandWanted},
    extras::{FullBid, FullBidCheck, FullDrain, FullPoints},
    pricing::PriceFeedInfo,
    providers::ProviderProfile,
    schema,
    types::{
        BidCheck, BidInfo, BidRequest, BidsWanted, CancelledBid, CancelledOffer, ChangeOffer, Drain,
        OfferInfo, OffersWanted, Points, PostBid, PostOffer, PriceInfo, Selling, TrialInfo,
    },
};

endpoints! {
    /// The reputation of an account
    /// - response: Points, with `uptime_credited` and `uptime_unpaid`
    /// - command: `sublet points show`
    points(address: Address): GET "/v1/points/{address}", needs Read => Json FullPoints as Points;

    /// The records of the providers that have an offer in the book
    /// - response: list of `ProviderProfile`, counted over the market's newest 10,000 leases, and up to ten minutes old
    /// - command: `sublet offer list`
    providers(): GET "/v1/providers", needs Read => Json Vec<ProviderProfile>;

    /// A provider's record: paid time, attested uptime and failures
    /// - response: `ProviderProfile`, counted over its newest 10,000 leases
    /// - command: `sublet provider show`
    provider(address: Address): GET "/v1/providers/{address}", needs Read => Json ProviderProfile;

    /// What machines were let for, by everybody, the oldest first
    /// - response: `[{"at","unit","price_per_second"}]`, oldest first: the prices of the market's last 2,000 leases
    ///   whose size this node knows. The rate comes from the chain and the size from the bid, so nodes that were running at
    ///   the time agree. One person with two accounts can wash-trade at any price for the cost of the fee, so use medians
    /// - command: the web console
    prices(): GET "/v1/prices", needs Read => Json Vec<PriceInfo>;

    /// The price of the token in US dollars
    /// - response: `{"feed":"0x…","usd_per_token":"0.05","updated_at":…,"problem":null}`; all null without a
    ///   [price feed](../providing/pricing.md)
    /// - command: the dollars in quotes, `sublet offer list` and `sublet budget show`
    price_feed(): GET "/v1/price-feed", needs Read => Json PriceFeedInfo;

    /// The offers in the book, the cheapest first, and the node's own
    /// - request: `?taken=true`: includes sold-out and withdrawn offers, with 0 units
    /// - response: list of Offer, cheapest first
    /// - command: `sublet offer list`
    offers(): GET "/v1/offers", needs Read, query OffersWanted => Json Vec<OfferInfo>;

    /// Offer machines
    /// - request: PostOffer, with an optional [`policy`](../providing/pricing.md):
    ///   `{"price":{"fixed":{"usd_per_hour":"0.05"}},"timetable":"sat-sun","time_zone":"UTC","when_idle":true}`
    /// - response: Offer
    /// - command: `sublet offer post`
    post_offer(): POST "/v1/offers", needs Trade, body PostOffer => Json OfferInfo;

    /// Change an offer's price, its policy, or how many units there are
    /// - request: `{"price_per_second":"…","units":2,"policy":{…},"rates":{…}}`, or some of these fields
    /// - response: Offer. Buyers who were quoted an old fixed price in tokens can still get it for some minutes
    /// - command: `sublet offer change`
    change_offer(series: &str): POST "/v1/offers/{series}", needs Trade, body ChangeOffer => Json OfferInfo;

    /// Have a provider boot a unit of an offer, which proves what it has
    /// - response: `{"proven":true,"missing":null,"vcpus":1,"memory_mib":…,"disk_gib":…,"speed":…,"speed_here":…}`: the
    ///   results of testing one unit. Takes half a minute
    /// - command: `sublet offer try`
    try_offer(series: &str): POST "/v1/offers/{series}/try", needs Trade => Json TrialInfo;

    /// Withdraw an offer
    /// - response: `{"series":"…","cancelled":true}`
    /// - command: `sublet offer cancel`
    cancel_offer(series: &str): DELETE "/v1/offers/{series}", needs Trade => Json CancelledOffer;

    /// What this node lets, and how buyers were answered
    /// - response: `{"capacity","held","asks":{"accepted":7,"price":2}}`: the node's capacity, and the count of each answer
    ///   to buyers since startup
    /// - command: the web console
    selling(): GET "/v1/provider", needs Read => Json Selling;

    /// Recent bids by size and price: won, lost on price, or unfit and why
    /// - request: `?last=86400`: only the bids of so many last seconds
    /// - response: `{"since","outcomes","sizes","unfit","advice"}`, of the last 2,000 bids that this node has seen
    /// - command: `sublet provider demand`
    demand(): GET "/v1/provider/demand", needs Read, query DemandWanted => Json Demand;

    /// Whether this host is to be empty, and which machines are left
    /// - response: `{"draining":true,"machines":[{"lease":"0x…","paid_until":…,"leaves":false,"state":"it stays:
    ///   …"}],"waits_until":{"0x…":…},"obligations":[{"kind","what","needs_node"}]}`: whether the host is draining, which
    ///   machines remain, and what else it has promised
    /// - command: `sublet provider drain --wait`
    drain(): GET "/v1/provider/drain", needs Read => Json FullDrain as Drain;

    /// Sell nothing more, and ask buyers to take their machines elsewhere
    /// - response: the same; the node stops selling and [asks buyers to migrate](../providing/maintenance.md#draining-the-host)
    /// - command: `sublet provider drain`
    start_drain(): POST "/v1/provider/drain", needs Trade => Json FullDrain as Drain;

    /// Sell again
    /// - response: the same; the node resumes selling
    /// - command: `sublet provider resume`
    stop_drain(): DELETE "/v1/provider/drain", needs Trade => Json FullDrain as Drain;

    /// What a machine costs now: the offers that fit, the price limit and the maximum cost; nothing is posted
    /// - request: `{"kind":"machine","unit":{"vcpus":1,"memory_mib":512},"image":"debian-12","duration":3600}`; see
    ///   [quotes](api.md#quotes)
    /// - response: `{"terms","traits","max_cost","cheapest","providers","machines","warnings","refusal"}`
    /// - command: `sublet rent`, `run`, `compose up`, `job run`, `function deploy`
    quote(): POST "/v1/quotes", needs Trade, body QuoteRequest as schema::QuoteRequest => Json QuoteInfo as schema::QuoteInfo;

    /// The node's bids
    /// - response: list of Bid, `explanation` null
    /// - command: `sublet bid list`
    bids(): GET "/v1/bids", needs Read, query BidsWanted => Json Vec<FullBid> as Vec<BidInfo>;

    /// Ask the market for a machine
    /// - request: PostBid
    /// - response: Bid
    /// - command: `sublet bid post`
    post_bid(): POST "/v1/bids", needs Trade, body BidRequest as PostBid => Json BidInfo;

    /// Whether a bid would be taken, and what has to be deposited for it; nothing is posted
    /// - request: PostBid
    /// - response: `{"missing":"…","validators_deposit":"…","warnings":[]}`: the deposit needed to post the bid and the
    ///   amount set aside for an uptime promise, or why the bid would be refused
    /// - command: `sublet rent`, before it deposits
    check_bid(): POST "/v1/bids/check", needs Trade, body BidRequest as PostBid => Json FullBidCheck as BidCheck;

    /// A bid, who declined, and what the book says
    /// - response: Bid
    /// - command: `sublet bid show`; `bid explain` prints its `explanation` and `declines`
    bid(id: B256): GET "/v1/bids/{id}", needs Read => Json FullBid as BidInfo;

    /// Stop looking for a provider
    /// - response: `{"id":"…","cancelled":true,"may_be_settled_until":null}`; the last field is a time if a provider holds a
    ///   [mandate](protocols.md#mandates)
    /// - command: `sublet bid cancel`
    cancel_bid(id: B256): DELETE "/v1/bids/{id}", needs Trade => Json CancelledBid;
}
