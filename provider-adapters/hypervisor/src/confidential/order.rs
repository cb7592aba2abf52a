//! What the manifest of a confidential machine may have, and what the guest is given of it.

use alloy_primitives::B256;
use sublet_adapter::{AdapterError, LeaseOrder};
use sublet_attestation::{Launch, agent};
use sublet_market::{Manifest, Resources, manifest::is_own};

use super::{Confidential, immovable};
use crate::{folder, image::Image, shared::Shared, state::Record};

/// Whether a manifest asks for a confidential machine.
pub(crate) fn is_asked_for(manifest: &Manifest) -> bool {
    manifest.files.contains_key(Launch::PATH)
}

/// Refuses an order for a confidential machine that this host cannot start, or whose guest would refuse to.
pub(crate) fn check_order(
    mode: Confidential,
    unit: &Resources,
    manifest: &Manifest,
) -> Result<(), AdapterError> {
    let Some(file) = manifest.files.get(Launch::PATH) else { return Ok(()) };
    let refuse = |problem: &str, remedy: &str| Err(AdapterError::permanent(problem, remedy));
    if !mode.is_on() {
        return refuse("this host runs no confidential machines", "choose an offer with tee=sev-snp");
    }
    let launch = Launch::read(&file.content).map_err(|error| {
        AdapterError::permanent(error.to_string(), "let `sublet rent --confidential` write the document")
    })?;
    let keys = Launch::digest_of_keys(manifest.ssh_authorized_keys.iter().map(String::as_str));
    // A trial machine opens no login, and has a key only because every manifest must.
    if launch.quorum.is_some() && launch.has_logins() && keys != launch.login_keys {
        return refuse(
            "the manifest's ssh keys are not those of its launch document",
            "list the keys that the document's login_keys was computed from, in the same order",
        );
    }
    if manifest.files.len() > 1 || !manifest.env.is_empty() || manifest.user_data.is_some() {
        return refuse(
            "a confidential machine takes no other files, no variables and no user data from its provider",
            "send them over ssh once the machine is attested",
        );
    }
    if manifest.migrate_from.is_some() {
        return Err(immovable());
    }
    if unit.gpus != 0 {
        return refuse("a confidential machine cannot have gpus", "ask for gpus = 0");
    }
    if is_own(&manifest.image) {
        return refuse("a confidential machine cannot boot a buyer's own image", NAMED_BY_OFFER);
    }
    check_ports(&manifest.ports)
}

impl Shared {
    /// The record of a machine whose memory and disk may leave this host, or be replaced from another.
    pub(crate) async fn movable(&self, lease: B256) -> Result<Record, AdapterError> {
        let record = self.known(lease).await?;
        if record.confidential { Err(immovable()) } else { Ok(record) }
    }
}

const NAMED_BY_OFFER: &str = "choose an image that the offer names as confidential=NAME";

/// Refuses a confidential image for an ordinary machine, and the reverse.
pub(crate) fn check_image(is_confidential: bool, image: &Image) -> Result<(), AdapterError> {
    match (is_confidential, image.is_confidential()) {
        (true, false) => Err(AdapterError::permanent(
            format!("the manifest has a launch document, but the image {} is not confidential", image.name),
            NAMED_BY_OFFER,
        )),
        (false, true) => Err(AdapterError::permanent(
            format!("the image {} is confidential, but the manifest has no launch document", image.name),
            "rent it with --confidential, or choose another image",
        )),
        _ => Ok(()),
    }
}

/// Refuses to open the agent's port to others than the node.
pub(crate) fn check_ports<'a>(tcp: impl IntoIterator<Item = &'a u16>) -> Result<(), AdapterError> {
    if tcp.into_iter().all(|port| *port != agent::PORT) {
        return Ok(());
    }
    let problem = format!("port {} of a confidential machine is its agent's, and is never open", agent::PORT);
    Err(AdapterError::permanent(problem, "let your service listen on another port"))
}

/// The files that only a confidential guest is given; none for an ordinary order.
pub(crate) fn guest_files(order: &LeaseOrder) -> Result<Vec<(&'static str, Vec<u8>)>, AdapterError> {
    let Some(launch) = order.manifest.files.get(Launch::PATH) else { return Ok(Vec::new()) };
    Ok(vec![
        (folder::LAUNCH, launch.content.to_vec()),
        (folder::LEASE, hex::encode(order.lease).into_bytes()),
        (folder::MANIFEST, hex::encode(order.manifest_hash()?).into_bytes()),
    ])
}
