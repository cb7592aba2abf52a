//! The flags of `offer post` and `offer change` by which the node decides an offer's price and hours.

use anyhow::{Context as _, ensure};
use clap::Args;
use sublet_market::{
    availability::Timetable,
    offer_policy::OfferPolicy,
    pricing::{Price, PriceRule},
};

use super::price_limit::parse as price;

/// The value of `--price`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Asked {
    Fixed(Price),
    Auto,
}

/// `9/h`, `0.05USD/h` or `auto`.
pub(super) fn asked(text: &str) -> anyhow::Result<Asked> {
    if text.eq_ignore_ascii_case("auto") { Ok(Asked::Auto) } else { price(text).map(Asked::Fixed) }
}

/// What is not given stays as it is.
#[derive(Debug, Args)]
pub(crate) struct PolicyArgs {
    /// Lowest price of `--price auto`, in tokens or in dollars.
    #[arg(long, value_parser = price, value_name = "PRICE", help_heading = "Price and funds")]
    floor: Option<Price>,
    /// Highest price of `--price auto`, in the same currency.
    #[arg(long, value_parser = price, value_name = "PRICE", help_heading = "Price and funds")]
    ceiling: Option<Price>,
    /// Sell only in these weekly windows, for example "19:00-07:00, sat-sun".
    ///
    /// Leases end with their window. See docs/providing/pricing.md.
    #[arg(long, value_name = "WINDOWS", help_heading = "Time")]
    timetable: Option<Timetable>,
    /// Time zone of the timetable, such as Europe/Berlin; by default the host's.
    #[arg(long, value_name = "ZONE", help_heading = "Time")]
    time_zone: Option<String>,
    /// Sell only while this host has little load of its own.
    #[arg(long, help_heading = "Time")]
    when_idle: bool,
}

impl PolicyArgs {
    /// Changes `policy` by these flags and `--price`. Returns a fixed price in tokens, which needs no rule.
    pub(super) fn apply(self, asked: Option<Asked>, policy: &mut OfferPolicy) -> anyhow::Result<Option<u64>> {
        let (floor, ceiling) = match policy.price {
            Some(PriceRule::Auto { floor, ceiling }) => (Some(floor), Some(ceiling)),
            _ => (None, None),
        };
        if asked.map_or(floor.is_some(), |asked| matches!(asked, Asked::Auto)) {
            let (floor, ceiling) = self.floor.or(floor).zip(self.ceiling.or(ceiling)).context(
                "--price auto needs its bounds: add, for example, --floor 0.02USD/h --ceiling 0.10USD/h",
            )?;
            policy.price = Some(PriceRule::Auto { floor, ceiling });
        } else {
            ensure!(
                self.floor.or(self.ceiling).is_none(),
                "--floor and --ceiling bound an automatic price: use --price auto"
            );
        }
        policy.timetable = self.timetable.or(policy.timetable.take());
        policy.time_zone = self.time_zone.or(policy.time_zone.take());
        policy.when_idle |= self.when_idle;
        match asked {
            Some(Asked::Fixed(Price::PerSecond(tokens))) => {
                policy.price = None;
                return Ok(Some(tokens));
            }
            Some(Asked::Fixed(dollars)) => policy.price = Some(PriceRule::Fixed(dollars)),
            Some(Asked::Auto) | None => {}
        }
        Ok(None)
    }
}

/// `price auto from $0.02/h to $0.10/h; sold sat-sun all day (UTC)`
pub(super) fn describe(policy: &OfferPolicy) -> String {
    let zone = policy.time_zone.as_deref().unwrap_or("the host's time");
    let parts = [
        policy.price.map(|rule| format!("price {rule}")),
        policy.timetable.as_ref().map(|timetable| format!("sold {} ({zone})", timetable.describe())),
        policy.when_idle.then(|| "sold while the host is idle".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[arg(long, value_parser = asked)]
        price: Option<Asked>,
        #[command(flatten)]
        policy: PolicyArgs,
    }

    fn apply(line: &str, policy: &mut OfferPolicy) -> anyhow::Result<Option<u64>> {
        let flags = Flags::try_parse_from(["sublet"].into_iter().chain(line.split(' ')))?;
        flags.policy.apply(flags.price, policy)
    }

    #[test]
    fn flags_change_only_what_they_name() {
        let mut policy = OfferPolicy::default();
        apply("--price auto --floor 1USD/h --ceiling $2/h --timetable sat-sun", &mut policy).unwrap();
        apply("--ceiling 3usd/h --time-zone UTC", &mut policy).unwrap();
        assert_eq!(describe(&policy), "price auto from $1.00/h to $3.00/h; sold sat-sun all day (UTC)");
        assert_eq!(apply("--price 3.6/h", &mut policy).unwrap(), Some(10_u64.pow(15)));
        assert_eq!(describe(&policy), "sold sat-sun all day (UTC)");
    }

    #[test]
    fn bounds_and_an_automatic_price_need_each_other() {
        for (line, remedy) in [
            ("--price auto --floor 1/h", "--ceiling"),
            ("--price 9/h --floor 1/h", "--price auto"),
            ("--ceiling 1/h", "--price auto"),
            ("--price 1USD", "0.05 USD/h"),
        ] {
            let said = apply(line, &mut OfferPolicy::default()).unwrap_err().to_string();
            assert!(said.contains(remedy), "{line}: {said}");
        }
    }
}
