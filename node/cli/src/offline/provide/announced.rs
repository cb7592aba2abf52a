//! Waits until the node's offers have passed their trial boots.

use std::time::{Duration, Instant};

use sublet_api::{client::ApiClient, pricing::FullOffer};

use crate::{commands::trial_boot, errors::refuse, output::note};

/// After this time the node goes on alone.
const PATIENCE: Duration = Duration::from_secs(900);
const POLL: Duration = Duration::from_millis(250);

/// The node's own offer with this `series`, or all of them.
pub(super) async fn own(client: &ApiClient, series: Option<&str>) -> anyhow::Result<Vec<FullOffer>> {
    let mut offers = client.full_offers().await?;
    offers.retain(|offer| offer.mine && series.is_none_or(|series| offer.series == series));
    Ok(offers)
}

/// The same, once there is one and it is tried. An offer that fails stays, because the node repeats its trial.
pub(super) async fn wait(client: &ApiClient, series: Option<&str>) -> anyhow::Result<Vec<FullOffer>> {
    let deadline = Instant::now() + PATIENCE;
    let mut is_told = false;
    loop {
        let offers = own(client, series).await?;
        let conditions = client.conditions().await?;
        let find = |kind: &str, offer: &FullOffer| {
            conditions.iter().find(|one| one.kind == kind && one.subject == offer.series)
        };
        let is_tried = offers.iter().all(|offer| find("trial_boot", offer).is_none());
        if let Some(first) = offers.first().filter(|_| is_tried) {
            if let Some(failed) = offers.iter().find_map(|offer| find("trial_boot_failed", offer)) {
                refuse!("series {} is not sold, as a lease would fail: {}", failed.subject, failed.what);
            }
            // For its warnings.
            trial_boot::wait(client, &first.series).await?;
            return own(client, series).await;
        }
        if !std::mem::replace(&mut is_told, true) {
            note("booting a trial machine of each new image; after Ctrl-C the node goes on by itself…");
        }
        anyhow::ensure!(Instant::now() < deadline, "buyers see no offer yet: `sublet status` says why");
        tokio::time::sleep(POLL).await;
    }
}
