//! `sublet offer post` waits for the node's trial boots.

use std::time::{Duration, Instant};

use sublet_api::client::{ApiClient, if_supported};

use crate::{errors::refuse, output::note};

const POLL: Duration = Duration::from_millis(200);
/// Images that have passed before take no longer than this.
const SILENT_FOR: Duration = Duration::from_secs(1);
/// After this time the node goes on alone.
const PATIENCE: Duration = Duration::from_secs(900);

/// Waits until the images of a new offer are tried. Withdraws the offer if none of them works.
pub(crate) async fn wait(client: &ApiClient, series: &str) -> anyhow::Result<()> {
    let (started, mut is_told) = (Instant::now(), false);
    while started.elapsed() < PATIENCE {
        let Some(conditions) = if_supported(client.conditions().await)? else { return Ok(()) };
        let find = |kind: &str| conditions.iter().find(|one| one.kind == kind && one.subject == series);
        if let Some(failed) = find("trial_boot_failed") {
            client.cancel_offer(series).await?;
            refuse!("nothing was offered, as a lease would fail: {}", failed.what);
        }
        if find("trial_boot").is_none() {
            if let Some(withheld) = find("image_withheld") {
                note!("warning: {}", withheld.what);
            }
            if let Some(obstacle) = find("offer_blocked").or_else(|| find("offer_short")) {
                note!("warning: {}; {}", obstacle.what, obstacle.remedy);
            }
            return Ok(());
        }
        if !is_told && started.elapsed() >= SILENT_FOR {
            note("booting a trial machine of each new image; after Ctrl-C the node goes on by itself…");
            is_told = true;
        }
        tokio::time::sleep(POLL).await;
    }
    note("warning: buyers do not see the offer yet, as its trial boots go on: see `sublet status`");
    Ok(())
}
