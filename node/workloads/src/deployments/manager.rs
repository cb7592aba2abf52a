//! Tells the buyer which machines belong to deployments.

use alloy_primitives::B256;
use sublet_buyer::hooks::{Managed, Manager};
use sublet_store::{DeployedMachine, Deployment, Store, StoreError};

use super::decide::is_immovable;

/// The buyer's view of the machines of deployments.
pub struct DeployedMachines(pub Store);

impl Manager for DeployedMachines {
    fn managed(&self, lease: B256) -> Result<Option<Managed>, StoreError> {
        let machine = self.0.find::<DeployedMachine>(lease.as_slice())?;
        Ok(machine.map(|machine| Managed { name: machine.deployment, released: machine.released }))
    }

    fn has_moved(&self, lease: B256) -> Result<(), StoreError> {
        self.0.update::<DeployedMachine>(lease.as_slice(), |machine| machine.released = true).map(drop)
    }

    /// The deployment then bids, within its budget and where its policies allow.
    fn evacuate(&self, lease: B256) -> Result<bool, StoreError> {
        let Some(machine) = self.0.get::<DeployedMachine>(lease.as_slice())? else { return Ok(false) };
        let deployment = self.0.get::<Deployment>(machine.deployment.as_bytes())?;
        let migrates = deployment
            .filter(|deployment| !deployment.template.groups.get(&machine.group).is_some_and(is_immovable))
            .is_some_and(|deployment| deployment.is_pool || deployment.template.migrates(&machine.group));
        Ok(migrates && self.replace(lease)?)
    }

    fn replace(&self, lease: B256) -> Result<bool, StoreError> {
        Ok(self
            .0
            .update::<DeployedMachine>(lease.as_slice(), |machine| machine.asked_to_leave = true)?
            .is_some())
    }
}
