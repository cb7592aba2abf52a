//! Estimates a host's electricity from its leases.

use std::{collections::BTreeSet, ops::Range};

use alloy_primitives::{B256, U256};
use sublet_api::{
    earnings::PowerUsed,
    extras::FullLease,
    types::{Amount, Role},
};
use sublet_market::{
    amount::BASE_UNITS_PER_CTK,
    pricing::{DollarRate, Usd},
};

use crate::config::{EnergyPrice, PowerConfig};

const JOULES_PER_WATT_HOUR: u128 = 3_600;
const JOULES_PER_KWH: u128 = 3_600_000;

/// The host counts as running from its first sale on. Resold machines run elsewhere.
pub(super) fn used(
    config: &PowerConfig,
    leases: &[FullLease],
    time: &Range<u64>,
    rate: Option<DollarRate>,
) -> PowerUsed {
    let seconds =
        |from: u64, until: u64| u128::from(until.min(time.end).saturating_sub(from.max(time.start)));
    let resold: BTreeSet<B256> = leases.iter().filter_map(|lease| lease.extras.resold_as).collect();
    let sold = leases.iter().filter(|lease| lease.role == Role::Provider && lease.started_at > 0);
    let first_sale = sold.clone().map(|lease| lease.started_at).min().unwrap_or(u64::MAX);
    let leased = sold.filter(|lease| !resold.contains(&lease.id)).map(|lease| {
        let vcpus = lease.extras.size.map_or(0, |size| u128::from(size.vcpus));
        let end = lease.started_at.saturating_add(lease.metered_seconds);
        seconds(lease.started_at, end).saturating_mul(vcpus).saturating_mul(config.watts_per_vcpu.into())
    });
    let idle = seconds(first_sale, u64::MAX).saturating_mul(config.idle_watts.into());
    let joules = leased.fold(idle, u128::saturating_add);
    let per_kwh = match config.price_per_kwh {
        EnergyPrice::Tokens(price) => Some(price),
        EnergyPrice::Dollars(price) => rate.map(|it| scaled(price.0, BASE_UNITS_PER_CTK, Usd::from(it).0)),
    };
    let mut power = PowerUsed::default();
    power.watt_hours = u64::try_from(joules / JOULES_PER_WATT_HOUR).unwrap_or(u64::MAX);
    power.cost = per_kwh.map(|price| Amount(scaled(price, joules, JOULES_PER_KWH)));
    power
}

/// `amount × times / by`, rounded down.
pub(super) fn scaled(amount: u128, times: u128, by: u128) -> u128 {
    let product = U256::from(amount).saturating_mul(U256::from(times));
    product.checked_div(U256::from(by)).unwrap_or_default().saturating_to()
}

#[cfg(test)]
mod tests {
    use sublet_market::Resources;

    use super::*;
    use crate::bill::tests::{TOKEN, lease};

    fn config(price: &str) -> PowerConfig {
        toml::from_str(&format!("price_per_kwh = '{price}'\nidle_watts = 100\nwatts_per_vcpu = 10")).unwrap()
    }

    /// Half an hour of four vCPUs.
    fn sold(number: u8, at: u64) -> FullLease {
        let size = Resources { vcpus: 4, memory_mib: 1, disk_gib: 0, gpus: 0, disk_iops: 0, net_mbps: 0 };
        FullLease::new(lease(number, "provider", "", at), |extras| extras.size = Some(size))
    }

    #[test]
    fn the_host_draws_from_its_first_sale_on_and_resold_machines_add_nothing() {
        let mut leases = vec![sold(1, 3_600), sold(2, 9_900), sold(3, 3_600)];
        let resold = leases[2].id;
        leases.push(FullLease::new(lease(4, "buyer", "", 3_600), |it| it.resold_as = Some(resold)));
        let power = used(&config("2 CTK"), &leases, &(0..10_800), None);
        // Two idle hours, and three quarters of an hour of four vCPUs.
        assert_eq!((power.watt_hours, power.cost), (230, Some(Amount(TOKEN * 46 / 100))));
        assert_eq!(used(&config("2 CTK"), &leases, &(0..3_600), None).watt_hours, 0);
    }

    #[test]
    fn a_price_in_dollars_has_a_cost_only_with_a_rate() {
        let cost = |rate| used(&config("0.30 USD"), &[sold(1, 1)], &(3_600..39_600), rate).cost;
        assert_eq!(cost(DollarRate::new("0.05".parse().unwrap())), Some(Amount(6 * TOKEN)));
        assert_eq!(cost(None), None);
    }
}
