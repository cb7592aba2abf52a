//! Brings machines that already run into their deployment's records and network.

use sublet_base::phase::OnFailure;
use sublet_buyer::NET_PORT;
use sublet_core::EngineError;
use sublet_infra::{Group, confidential::TEE};
use sublet_store::{DeployedMachine, Deployment, Purchase};

use super::{
    Deployments,
    decide::{has_net, revision, wanted},
    sight::Known,
};

/// Whether a machine was rented with the port for a private network, and its owner does not use that port.
pub(super) fn can_join(purchase: &Purchase, group: &Group) -> bool {
    purchase.open_ports().udp.contains(&NET_PORT) && !group.machine.udp_ports.contains(&NET_PORT)
}

impl Deployments {
    /// Puts the machines of a deployment that has grown into its network.
    pub(super) async fn join_net(&self, deployment: &Deployment, known: &[Known]) -> Result<(), EngineError> {
        let template = &deployment.template;
        for Known { machine, purchase, .. } in
            known.iter().filter(|_| !deployment.is_pool && has_net(template))
        {
            let fits = template.groups.get(&machine.group).is_some_and(|group| can_join(purchase, group));
            if fits && purchase.net.is_none() && !machine.released {
                self.nets.join(&self.buyer, machine.lease, &template.name).await?;
            }
        }
        Ok(())
    }

    /// Gives an adopted machine the empty place whose name it has. Its revision is unknown: it counts as current, and keeps
    /// its disk. No confidential group takes one: the name is its provider's word, and the place brings secrets.
    pub(super) fn place_adopted(&self, deployment: &Deployment) -> Result<(), EngineError> {
        let (store, template) = (&self.core.store, &deployment.template);
        for purchase in store
            .all::<Purchase>()?
            .iter()
            .filter(|one| one.adopted && !one.is_storage() && one.ending.is_none())
        {
            let Some(host) = purchase.manifest.hostname.as_ref() else { continue };
            let mut places = template.groups.iter().flat_map(|(name, group)| {
                (1..=wanted(deployment, name)).map(move |number| (name, group, number))
            });
            let Some((name, group, number)) =
                places.find(|(name, _, n)| template.host_name(name, *n) == *host)
            else {
                continue;
            };
            let is_there = |one: &Known| {
                !one.machine.released && (&one.machine.group, one.machine.number) == (name, number)
            };
            if group.machine.traits.value(TEE).is_some()
                || store.find::<DeployedMachine>(purchase.id.as_slice())?.is_some()
                || self.machines_of(&template.name)?.iter().any(is_there)
            {
                continue;
            }
            store.update::<Purchase>(purchase.id.as_slice(), |purchase| {
                (purchase.policy.on_failure, purchase.pooled) = (OnFailure::End, deployment.is_pool);
                purchase.bid.order.duration = group.lease_seconds;
                purchase.manifest.ports.clone_from(&group.machine.ports);
                purchase.manifest.udp_ports.clone_from(&group.machine.udp_ports);
                purchase.manifest.udp_ports.push(NET_PORT);
            })?;
            store.put(&DeployedMachine {
                lease: purchase.id,
                deployment: template.name.clone(),
                group: name.clone(),
                number,
                revision: revision(template, group),
                bought_at: self.core.now(),
                released: false,
                asked_to_leave: false,
                cost: None,
            })?;
            self.note(
                &template.name,
                format!("{host}: adopted the lease {}, which the store did not have", purchase.id),
            )?;
        }
        Ok(())
    }
}
