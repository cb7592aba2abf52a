//! Whether hosts will find the images of a document, before it goes on chain.

use std::time::Duration;

use reqwest::{Client, header::RANGE};
use sublet_adapter_hypervisor::images::BUILDABLE;
use sublet_infra::{Specification, specification::Artifact};
use sublet_market::manifest::image_id;

use crate::ask::despite;

const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// Warns of each image that hosts may not get, and asks. Content of IPFS is not checked: each host has its own gateway.
pub(super) async fn check(specification: &Specification, yes: bool) -> anyhow::Result<()> {
    let client = Client::builder().timeout(ANSWERS_WITHIN).build()?;
    let artifacts = specification.artifacts();
    let doubts = futures::future::join_all(artifacts.iter().map(|artifact| doubt(&client, artifact))).await;
    despite(&doubts.into_iter().flatten().collect::<Vec<_>>(), yes)
}

async fn doubt(client: &Client, Artifact { name, uri, .. }: &Artifact) -> Option<String> {
    let why = if uri.starts_with("http://") || uri.starts_with("https://") {
        // Not HEAD, which signed addresses of object stores refuse.
        let answer = client.get(uri).header(RANGE, "bytes=0-0").send().await;
        let error = answer.and_then(reqwest::Response::error_for_status).err()?;
        format!("cannot be loaded from here ({})", error.without_url())
    } else if uri.starts_with("ipfs://") || BUILDABLE.contains(&image_id(uri)) {
        return None;
    } else {
        format!(
            "is neither {}: only hosts that have imported an image of that name can run it",
            BUILDABLE.join(" nor ")
        )
    };
    Some(format!("the image {uri:?} of {name} {why}"))
}
