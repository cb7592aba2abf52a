//! `sublet provider show`

use alloy_primitives::Address;
use sublet_api::{
    client::ApiClient,
    providers::{ProviderProfile, short_name},
    types::OffersWanted,
};
use sublet_market::sla::Uptime;

use crate::{
    context::Context,
    errors::{Refused, refuse},
    table::Facts,
    values::time,
};

pub(super) async fn show(context: &Context, text: &str) -> anyhow::Result<()> {
    let client = context.client()?;
    let address = match text.parse() {
        Ok(address) => address,
        Err(_) => named(text, sellers(&client).await?)?,
    };
    context.output.print(&client.provider(address).await?, describe)
}

async fn sellers(client: &ApiClient) -> anyhow::Result<Vec<Address>> {
    let machines = client.offers(&OffersWanted { taken: true, ..OffersWanted::default() }).await?;
    Ok(machines.iter().chain(&client.storage_offers().await?).map(|offer| offer.provider).collect())
}

/// By its name, the first digits of its address, or both. Anybody can take an address with another's short name, so a shared name means nobody.
fn named(name: &str, mut sellers: Vec<Address>) -> Result<Address, Refused> {
    let fits = |address: &Address, word: &str| {
        short_name(*address) == word
            || (word.starts_with("0x") && format!("{address:#x}").starts_with(&word.to_lowercase()))
    };
    sellers.retain(|address| name.split(' ').all(|word| fits(address, word)));
    sellers.sort_unstable();
    sellers.dedup();
    match sellers[..] {
        [address] => Ok(address),
        [] => refuse!(
            "'{name}' is neither an address nor the name of a provider with an offer: see `sublet offer list --wide`"
        ),
        _ => {
            let all = sellers.iter().map(Address::to_string).collect::<Vec<_>>().join(", ");
            refuse!("several providers match {name}: give one of {all}")
        }
    }
}

/// `25 min`, `9.9 h`, `1250 h`; rounded down.
pub(super) fn hours(seconds: u64) -> String {
    match seconds / 360 {
        0..10 => format!("{} min", seconds / 60),
        tenths @ 10..100 => format!("{}.{} h", tenths / 10, tenths % 10),
        tenths => format!("{} h", tenths / 10),
    }
}

fn describe(profile: &ProviderProfile) -> Facts {
    let ProviderProfile { leases, running, buyers, never_started, rejected, given_up, .. } = profile;
    let uptime = Uptime::from(profile.uptime);
    let uptime =
        if uptime.slots == 0 { "none attested".to_owned() } else { format!("{uptime} slots in 30 days") };
    let causes = format!("{never_started} never started, {rejected} rejected, {given_up} given up");
    Facts::of("name", &profile.name)
        .row("address", profile.address)
        .row("paid time", hours(profile.paid_seconds))
        .row("leases", format!("{leases}, {running} running"))
        .row("buyers", buyers)
        .row("failures", format!("{}: {causes}", profile.failures()))
        .row("uptime", uptime)
        .row("points", profile.points)
        .rows("counted since", profile.counted_since.map(time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_two_providers_share_means_neither() {
        let (honest, name) = (Address::ZERO, short_name(Address::ZERO));
        let mut others = (1_u32..).map(|n| Address::left_padding_from(&n.to_be_bytes()));
        let impostor = others.find(|address| short_name(*address) == name).unwrap();
        assert_eq!(named(&name, vec![honest, Address::repeat_byte(1), honest]).unwrap(), honest);
        let refused = named(&name, vec![honest, impostor]).unwrap_err().to_string();
        assert!(
            refused.contains(&honest.to_string()) && refused.contains(&impostor.to_string()),
            "{refused}"
        );
        assert_eq!(named(&format!("{name} {impostor}"), vec![honest, impostor]).unwrap(), impostor);
        named("nobody", vec![honest]).unwrap_err();
    }

    #[test]
    fn short_times_are_not_rounded_away() {
        assert_eq!(
            [0, 3_599, 3_600, 35_999, 36_000].map(hours),
            ["0 min", "59 min", "1.0 h", "9.9 h", "10 h"]
        );
    }
}
