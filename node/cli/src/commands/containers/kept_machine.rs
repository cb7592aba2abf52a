//! What a second `up` needs of the machine that it keeps.

use alloy_primitives::B256;
use sublet_api::{client::ApiClient, types::ChangePorts};
use sublet_market::{LeaseState, ports::PortSet};

use super::addresses::INGRESS;
use crate::{commands::quote, errors::refuse};

/// Opens what a running machine lacks, before its containers give up their old ports.
pub(super) async fn open_ports(client: &ApiClient, lease: B256, wanted: &PortSet) -> anyhow::Result<()> {
    let known = client.lease(lease).await?;
    let open = wanted.without(&PortSet::new(&known.ports, &known.udp_ports));
    if known.state != LeaseState::Active || open.is_empty() {
        return Ok(());
    }
    let change = ChangePorts { open: (&open).into(), ..ChangePorts::default() };
    let Err(error) = client.change_ports(lease, &change).await else { return Ok(()) };
    refuse!(
        "cannot open the new ports: {error}; the project is unchanged. --replace-machine rents a machine with them, which gets only the volumes that are backed up"
    )
}

/// Whether the provider of a machine that was rented without asking for an ingress has one all the same.
pub(super) async fn offers_ingress(client: &ApiClient, lease: Option<B256>) -> anyhow::Result<bool> {
    let Some(lease) = lease else { return Ok(false) };
    let provider = client.lease(lease).await?.provider;
    let offers = quote::heard(client).await?;
    Ok(offers.iter().any(|offer| offer.provider == provider && offer.terms.traits.contains(INGRESS)))
}
