//! Whether hosts will find the images and artifacts of a document, before it goes on chain.

use std::time::Duration;

use reqwest::{Client, header::RANGE};
use sublet_adapter_hypervisor::images::BUILDABLE;
use sublet_chain::{Application, Chain};
use sublet_daemon::applications::confidential_groups;
use sublet_infra::{
    Specification,
    specification::{Artifact, EncryptedArtifact},
};
use sublet_market::manifest::image_id;
use sublet_trust::confidential::{SealError, SealScope};

use crate::{
    ask::despite,
    content::{IpfsArgs, is_address},
    errors::{Refused, refuse},
    output::note,
};

const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// Warns of each image and artifact that hosts may not get, and asks.
pub(super) async fn check(
    specification: &Specification,
    scope: SealScope,
    gateway: &IpfsArgs,
    yes: bool,
) -> anyhow::Result<()> {
    let mut warnings = unsealed(specification, scope)?;
    check_content(specification, gateway).await?;
    let client = Client::builder().timeout(ANSWERS_WITHIN).build()?;
    let artifacts = all_of(specification);
    let doubts = futures::future::join_all(artifacts.iter().map(|artifact| doubt(&client, artifact))).await;
    warnings.extend(doubts.into_iter().flatten());
    despite(&warnings, yes)
}

/// Hosts check an artifact by its checksum, so this refuses one that is not that of the bytes which its CID names. One that
/// cannot be fetched needs no confirmation, because each host has a gateway of its own.
pub(super) async fn check_content(specification: &Specification, gateway: &IpfsArgs) -> Result<(), Refused> {
    for Artifact { name, kind, uri, sha256 } in all_of(specification).iter().filter(|it| is_address(&it.uri))
    {
        match gateway.sha256(uri).await {
            Ok(sum) if Some(sum) == *sha256 => {}
            Ok(sum) => {
                refuse!("the {kind} {uri:?} of {name} has the SHA-256 {sum:x}: write that as its checksum")
            }
            Err(error) => note!("warning: the {kind} of {name} is not verified against its CID: {error:#}"),
        }
    }
    Ok(())
}

/// The images, and the encrypted files of confidential workers.
fn all_of(specification: &Specification) -> Vec<Artifact> {
    let mut artifacts = specification.artifacts();
    for (name, tee) in specification.tee_workers() {
        for EncryptedArtifact { file: uri, sha256 } in
            tee.artifacts.into_values().filter(|one| one.sha256.is_some())
        {
            artifacts.push(Artifact { name: name.clone(), kind: "artifact".to_owned(), uri, sha256 });
        }
    }
    artifacts
}

/// A warning for each confidential group without a seal, which can only follow `create`. A seal that does not fit is refused.
pub(super) fn unsealed(specification: &Specification, scope: SealScope) -> Result<Vec<String>, Refused> {
    let (tees, mut warnings) = (specification.tee_workers(), Vec::new());
    for (group, sealing) in specification.groups.iter().zip(scope.read(specification)) {
        let Err(why) = sealing else { continue };
        let text = why.about(&group.name);
        if tees.get(&group.artifact.name).is_some_and(|tee| tee.seal.is_some()) {
            return Err(Refused(text));
        }
        warnings.push(text);
    }
    Ok(warnings)
}

/// Refuses the original of a sealed document in its place, which would end all its workers.
pub(super) async fn keep_seals(
    chain: &Chain,
    application: &Application,
    new: &Specification,
) -> anyhow::Result<()> {
    let tees = new.tee_workers();
    for group in
        new.groups.iter().filter(|group| tees.get(&group.artifact.name).is_some_and(|tee| tee.seal.is_none()))
    {
        let present = confidential_groups(chain, application).await?;
        if present.iter().any(|one| one.name == group.name && one.launch.is_some()) {
            return Err(Refused(SealError::Unsealed.about(&group.name)).into());
        }
    }
    Ok(())
}

async fn doubt(client: &Client, Artifact { name, kind, uri, .. }: &Artifact) -> Option<String> {
    let why = if uri.starts_with("http://") || uri.starts_with("https://") {
        // Not HEAD, which signed addresses of object stores refuse.
        let answer = client.get(uri).header(RANGE, "bytes=0-0").send().await;
        let error = answer.and_then(reqwest::Response::error_for_status).err()?;
        format!("cannot be loaded from here ({})", error.without_url())
    } else if is_address(uri) || BUILDABLE.contains(&image_id(uri)) {
        return None;
    } else {
        format!(
            "is no stock image ({}): only hosts that have imported an image of that name can run it",
            BUILDABLE.join(", ")
        )
    };
    Some(format!("the {kind} {uri:?} of {name} {why}"))
}
