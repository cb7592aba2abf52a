//! Deployments that another service resizes. See [`Deployment::is_pool`].

use alloy_primitives::{B256, keccak256};
use sublet_infra::{Extras, Template};
use sublet_store::{Deployment, Wanted};

use super::{Deployments, Status, error::DeploymentError};
use crate::EngineError;

impl Deployments {
    /// Creates or changes a pool.
    pub(crate) fn apply_pool(&self, template: Template, extras: Extras) -> Result<(), EngineError> {
        let name = self.put(template, extras, None, true)?.template.name;
        // They were the last document's.
        self.troubles.lock().remove(&name);
        self.vacancies.lock().remove(&name);
        self.jobs.hurry(keccak256(&name));
        Ok(())
    }

    /// The last deployment of this name, even one that has ended, if it is a pool.
    pub(crate) fn pool(&self, name: &str) -> Result<Option<Status>, EngineError> {
        self.core
            .store
            .find::<Deployment>(name.as_bytes())?
            .filter(|it| it.is_pool)
            .map(|it| self.status(it))
            .transpose()
    }

    /// Refuses a user's document in place of a pool's.
    pub(super) fn check_no_pool(&self, name: &str) -> Result<(), EngineError> {
        match self.core.store.get::<Deployment>(name.as_bytes())? {
            Some(found) if found.is_pool => Err(DeploymentError::IsPool { name: name.to_owned() }.into()),
            _ => Ok(()),
        }
    }

    /// Sets how many machines a group is to have. Those with the highest numbers end first.
    pub(crate) fn resize(&self, name: &str, group: &str, machines: u32) -> Result<(), EngineError> {
        let now = self.core.now();
        self.core.store.update::<Deployment>(name.as_bytes(), |deployment| {
            deployment.wanted.insert(group.to_owned(), Wanted { machines, changed_at: now });
            deployment.note(now, format!("scaled to {machines} machine(s)"));
        })?;
        self.wake.notify_one();
        Ok(())
    }

    /// Ends a machine as failed: its place backs off, and prefers other providers. The fault may be its program's, so no
    /// other bid holds it against the provider.
    pub(crate) fn give_up(&self, name: &str, lease: B256, why: &str) -> Result<(), EngineError> {
        if let Some(mut known) = self.known(name)?.into_iter().find(|one| one.machine.lease == lease) {
            known.purchase.failure = Some(why.to_owned());
            self.note_gone(&known)?;
            self.buyer.release(lease)?;
        }
        Ok(())
    }
}
