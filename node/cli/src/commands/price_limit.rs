//! A buyer's price limit, in tokens or in dollars. Bids know only tokens, so dollars are converted once, at the feed's rate.

use sublet_api::pricing::PriceFeedInfo;
use sublet_market::{
    Token,
    amount::format_hourly,
    pricing::{Price, PriceError},
};

use crate::{context::Context, errors::Refused, output::note, values};

/// `9/h`, `9 CTK/h`, `0.05USD/h` or `$0.05/h`.
pub(crate) fn parse(text: &str) -> anyhow::Result<Price> {
    values::rate(text).map(Price::PerSecond).or_else(|not_tokens| match text.parse::<Price>() {
        Err(PriceError::NotTokenPrice(_)) => Err(not_tokens.into()),
        read => Ok(read?),
    })
}

/// In base units a second. Only dollars need the node, and their conversion is printed.
pub(crate) async fn in_tokens(context: &Context, limit: Price) -> anyhow::Result<u64> {
    if let Price::PerSecond(rate) = limit {
        return Ok(rate);
    }
    let rate = convert(limit, &context.client()?.price_feed().await?)?;
    note!("{limit} is {} now; the limit is kept in tokens", format_hourly(rate));
    Ok(rate)
}

/// [`in_tokens`] for a flag that may be left out.
pub(crate) async fn resolve(context: &Context, limit: Option<Price>) -> anyhow::Result<Option<u64>> {
    let Some(limit) = limit else { return Ok(None) };
    Ok(Some(in_tokens(context, limit).await?))
}

fn convert(limit: Price, feed: &PriceFeedInfo) -> Result<u64, Refused> {
    limit.per_second(feed.usd_per_token).ok_or_else(|| {
        let why = match (feed.usd_per_token, &feed.problem) {
            (Some(_), _) => "it comes to more tokens than a price can have",
            (None, Some(problem)) => problem.as_str(),
            (None, None) => "this market has no price feed",
        };
        Refused(format!("the limit {limit} is in dollars, and {why}: give it in {}", Token::adopted()))
    })
}

#[cfg(test)]
mod tests {
    use sublet_market::pricing::DollarRate;

    use super::*;

    #[test]
    fn dollars_are_converted_by_the_feed_and_refused_as_dollars_without_one() {
        let mut feed = PriceFeedInfo::default();
        let refusal = convert(parse("$0.05/h").unwrap(), &feed).unwrap_err().0;
        assert_eq!(
            refusal,
            "the limit $0.05/h is in dollars, and this market has no price feed: give it in CTK"
        );
        feed.problem = Some("the price feed is stale".into());
        assert!(convert(parse("0.05USD/h").unwrap(), &feed).unwrap_err().0.contains("is stale"));
        feed.usd_per_token = DollarRate::new("0.05".parse().unwrap());
        for text in ["$0.18/h", "0.18USD/h", "3.6/h", "3.6 CTK/h"] {
            assert_eq!(convert(parse(text).unwrap(), &feed).unwrap(), 10_u64.pow(15), "{text}");
        }
    }
}
