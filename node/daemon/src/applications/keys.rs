//! Who holds the keys of an application's confidential workers, and which machines have had them.

use sublet_api::confidential::{ApplicationKeys, ConfidentialGroup, KeyRelease};
use sublet_chain::{Application, Chain, ChainError};
use sublet_contracts::{Application as Contract, KeyReleases::Recorded};
use sublet_infra::specification::WorkerGroup;
use sublet_trust::confidential::{SealScope, Sealing, key_holders_of};

/// The groups of the newest document that require a `tee`.
pub async fn confidential_groups(
    chain: &Chain,
    application: &Application,
) -> Result<Vec<ConfidentialGroup>, ChainError> {
    let version = application.ask(Contract::versionCall {}).await?;
    let Some(document) = application.specification(version).await? else { return Ok(Vec::new()) };
    let describe = |(group, sealing): (&WorkerGroup, Sealing)| {
        let sealing = sealing.transpose()?;
        let launch = sealing.as_ref().ok().map(|sealed| &sealed.seal.launch);
        let holders = launch.map(key_holders_of).unwrap_or_default();
        Some(ConfidentialGroup {
            name: group.name.clone(),
            problem: sealing.as_ref().err().map(ToString::to_string),
            launch: launch.map(|launch| launch.digest().0.into()),
            emulated: launch.is_some_and(|launch| launch.images.emulated.is_some()),
            key_holders: holders.peers,
            key_threshold: holders.threshold.unwrap_or_default(),
        })
    };
    let sealings = SealScope(chain.domain(), application.address).read(&document);
    Ok(document.groups.iter().zip(sealings).filter_map(describe).collect())
}

/// Those groups, and all recorded releases.
pub async fn keys(chain: &Chain, application: &Application) -> Result<ApplicationKeys, ChainError> {
    let release = |Recorded { host, seat, epoch, launch, shareKey: share_key, time, .. }| KeyRelease {
        at: time.saturating_to(),
        epoch,
        host,
        seat,
        launch,
        share_key,
    };
    let releases = application.key_releases().await?.into_iter().map(release).collect();
    Ok(ApplicationKeys { groups: confidential_groups(chain, application).await?, releases })
}
