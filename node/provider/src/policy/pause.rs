//! [`Pause`].

use sublet_market::{amount::format_duration, pricing::feed::FeedFault};

/// Why an offer's policy keeps it off the market.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum Pause {
    #[error("a price in dollars needs a price feed, and this market names none")]
    NoFeed,
    #[error("the price feed has not been read yet")]
    FeedPending,
    #[error("the price feed cannot be read ({0})")]
    FeedUnreadable(String),
    #[error(transparent)]
    Feed(FeedFault),
    #[error("at the feed's rate, the price is more tokens than an offer can ask")]
    PriceTooLarge,
    #[error("the time zone {0:?} is not known on this host")]
    UnknownZone(String),
    #[error("the timetable opens in {}", format_duration(.opens_in.next_multiple_of(60)))]
    Closed { opens_in: u64 },
    #[error("the timetable closes too soon for another lease")]
    Closing,
    #[error("its shortest lease would last into the scheduled maintenance")]
    Maintenance,
    #[error("the host is busy: its own load is {load_percent} %")]
    Busy { load_percent: u8 },
    #[error("the host has not been idle for long enough")]
    NotIdleYet,
}

impl Pause {
    /// Its stable name.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::NoFeed => "no_price_feed",
            Self::FeedPending | Self::FeedUnreadable(_) => "feed_unreadable",
            Self::Feed(FeedFault::Stale { .. }) => "feed_stale",
            Self::Feed(FeedFault::Jumped { .. }) => "feed_jumped",
            Self::Feed(_) | Self::PriceTooLarge => "feed_invalid",
            Self::UnknownZone(_) => "unknown_time_zone",
            Self::Closed { .. } | Self::Closing => "outside_timetable",
            Self::Maintenance => "maintenance",
            Self::Busy { .. } | Self::NotIdleYet => "host_not_idle",
        }
    }

    /// Whether it is what the operator has asked for, and no fault.
    #[must_use]
    pub fn is_planned(&self) -> bool {
        matches!(
            self,
            Self::FeedPending
                | Self::Closed { .. }
                | Self::Closing
                | Self::Maintenance
                | Self::Busy { .. }
                | Self::NotIdleYet
        )
    }

    /// What the operator can do.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::NoFeed => "set price_feed.address in node.toml, or give a price in tokens",
            Self::FeedUnreadable(_) => {
                "check price_feed.address in node.toml, and the endpoint with `sublet doctor`"
            }
            Self::Feed(FeedFault::Stale { .. }) => {
                "wait, set price_feed.max_age above the feed's heartbeat, or give a price in tokens"
            }
            Self::Feed(FeedFault::Jumped { .. }) => {
                "wait until the feed returns or confirms the new rate, or give a price in tokens"
            }
            Self::Feed(_) | Self::PriceTooLarge => {
                "check the price, and that the feed gives this token's price in dollars"
            }
            Self::UnknownZone(_) => {
                "give a name like Europe/Berlin or UTC, with its capitals, and install the package tzdata if it is missing"
            }
            Self::FeedPending
            | Self::Closed { .. }
            | Self::Closing
            | Self::Maintenance
            | Self::Busy { .. }
            | Self::NotIdleYet => "wait: the offer returns by itself",
        }
    }
}
