//! A deployment's part in a handover to another node, at the source and at the target. See docs/design/handover.md.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use alloy_primitives::{B256, keccak256};
use sublet_base::sha256;
use sublet_buyer::{Buyer, NewBid};
use sublet_core::{
    EngineError,
    error::{Kind, ServiceError},
    own_machine,
};
use sublet_market::MachineSpec;
use sublet_store::{
    DeployedMachine, Deployment, Function, JobMachine, Purchase, ReleaseState, Store, Suspension, Volume,
    Workload, WorkloadKind,
};

use crate::{
    containers::bundles::Bundles,
    deployments::{Deployments, MachineState, terms_of},
    uploads::Content,
};

#[derive(Debug, thiserror::Error)]
enum HandoverError {
    #[error("{name} does not run, or runs in the foreground: see `sublet deploy show`")]
    NotMovable { name: String },
    #[error(
        "a release of {name} is still starting: wait for its outcome, which `sublet releases {name}` shows"
    )]
    Pending { name: String },
    #[error("{name} has changed since the move began: repeat the command")]
    Changed { name: String },
    #[error("{name} is being moved to another node: finish that move, or undo it with --cancel")]
    OtherTarget { name: String },
    #[error("it has another {name}: if you do not need that, run `sublet deploy destroy {name}` there")]
    Taken { name: String },
    #[error("its last machine of {name} is still ending: try again in a moment")]
    Ending { name: String },
    #[error("cannot read its bundle ({0}); a restored home may lack it, so start it anew at the target")]
    Bundle(io::Error),
}

impl ServiceError for HandoverError {
    fn kind(&self) -> Kind {
        if matches!(self, Self::Ending { .. }) { Kind::Unavailable } else { Kind::Invalid }
    }
}

/// Reads a bundle to name its content. It blocks.
pub fn content_of_bundle(path: &Path) -> Result<Content, EngineError> {
    let (sha256, bytes) = File::open(path).and_then(sha256::of).map_err(HandoverError::Bundle)?;
    Ok(Content { sha256, bytes })
}

/// The bid from which a function's deployment was made, without ssh keys.
pub fn bid_of_function(Deployment { template, extras, .. }: &Deployment) -> Result<NewBid, EngineError> {
    let Some((name, group)) = template.groups.iter().next() else {
        return Err(HandoverError::NotMovable { name: template.name.clone() }.into());
    };
    let machine = MachineSpec::new(group.machine.image.clone(), Vec::new());
    Ok(NewBid::new(terms_of(group)?, machine, extras.providers_of(name)))
}

/// Hands deployments over and takes them in. Each method that changes one can be repeated.
pub struct Handovers<'a> {
    buyer: &'a Buyer,
    deployments: &'a Deployments,
}

impl<'a> Handovers<'a> {
    /// For the deployments of this buyer.
    #[must_use]
    pub fn new(buyer: &'a Buyer, deployments: &'a Deployments) -> Self {
        Self { buyer, deployments }
    }

    fn store(&self) -> &Store {
        &self.buyer.core().store
    }

    /// The deployments that can move. A passive node does not end those whose time is over.
    pub fn movable(&self) -> Result<Vec<Deployment>, EngineError> {
        let now = self.buyer.core().now();
        let attached = self.store().all_where(|it: &Workload| it.kind == WorkloadKind::AttachedContainer)?;
        Ok(self.store().all_where(|it: &Deployment| {
            !it.ending
                && !it.is_sandbox_pool()
                && it.limit.as_ref().is_none_or(|limit| limit.ends_at > now)
                && attached.iter().all(|workload| workload.name != it.template.name)
        })?)
    }

    /// The names of the machines that belong to no such deployment and to no job.
    pub fn other_machines(&self) -> Result<Vec<String>, EngineError> {
        let own = own_machine::read(self.buyer.core())?.map(|own| own.lease);
        let movable = self.movable()?;
        let is_machine = |it: &Purchase| it.is_open() && it.ending.is_none() && !it.is_storage();
        let mut names = Vec::new();
        for purchase in self.store().all_where(is_machine)? {
            let key = purchase.id.as_slice();
            let member = self.store().get::<DeployedMachine>(key)?;
            let moves = member.is_some_and(|it| movable.iter().any(|one| one.template.name == it.deployment));
            if !moves && Some(purchase.id) != own && self.store().get::<JobMachine>(key)?.is_none() {
                names.push(purchase.called());
            }
        }
        Ok(names)
    }

    /// A deployment that can move now, without this node's ssh key.
    pub fn departing(&self, name: &str) -> Result<Deployment, EngineError> {
        let found = self.movable()?.into_iter().find(|it| it.template.name == name);
        let mut deployment = found.ok_or_else(|| HandoverError::NotMovable { name: name.to_owned() })?;
        // Its document is that of the pending release. Without machines, that release would wait for ever.
        let is_updating = self.store().get::<Workload>(name.as_bytes())?.is_some_and(|it| {
            it.release(ReleaseState::Current).is_some() && it.release(ReleaseState::Pending).is_some()
        });
        if is_updating && !self.buyer.is_passive() && deployment.suspension.is_none() {
            return Err(HandoverError::Pending { name: name.to_owned() }.into());
        }
        let own = std::fs::read_to_string(self.buyer.home().ssh_public_key()).unwrap_or_default();
        for group in deployment.template.groups.values_mut() {
            group
                .machine
                .ssh_keys
                .retain(|key| key.split_whitespace().nth(1) != own.split_whitespace().nth(1));
        }
        Ok(deployment)
    }

    /// The revision of a workload or function, and its bundle if it has one.
    fn release(&self, name: &str) -> Result<(B256, Option<PathBuf>), EngineError> {
        let home = self.buyer.home();
        if let Some(Workload { version, .. }) = self.store().get(name.as_bytes())? {
            return Ok((version.revision, Some(Bundles::of(home).path(version.revision))));
        }
        let Function { revision, has_bundle, .. } = self.store().get(name.as_bytes())?.unwrap_or_default();
        Ok((revision, has_bundle.then(|| Bundles::kept_in(home, home.functions()).path(revision))))
    }

    /// The bundle of a workload's current release, or of a function.
    pub fn bundle(&self, name: &str) -> Result<Option<PathBuf>, EngineError> {
        Ok(self.release(name)?.1)
    }

    /// Names a deployment with its document and release. It stays the same while that is suspended.
    pub fn id(&self, name: &str) -> Result<B256, EngineError> {
        let found = self.store().get::<Deployment>(name.as_bytes())?;
        let Deployment { template, extras, created_at, suspension, .. } =
            found.ok_or_else(|| HandoverError::NotMovable { name: name.to_owned() })?;
        let (revision, _) = self.release(name)?;
        let document = template.to_yaml_with(&extras);
        let node = self.buyer.core().node;
        let parts =
            [node.as_slice(), &created_at.to_be_bytes()[..], revision.as_slice(), document.as_bytes()];
        Ok(suspension.map_or(keccak256(parts.concat()), |it| it.id))
    }

    /// The deployment that `id` names; `None` if it has ended.
    fn find(&self, name: &str, id: B256) -> Result<Option<Deployment>, EngineError> {
        let found = self.store().get::<Deployment>(name.as_bytes())?.filter(|it| !it.ending);
        if found.is_some() && self.id(name)? != id {
            return Err(HandoverError::Changed { name: name.to_owned() }.into());
        }
        Ok(found)
    }

    fn set_suspension(&self, name: &str, suspension: Option<Suspension>) -> Result<(), EngineError> {
        let now = self.buyer.core().now();
        let text = if suspension.is_some() { "suspended for a move to another node" } else { "resumed" };
        self.store().update::<Deployment>(name.as_bytes(), |deployment| {
            deployment.suspension = suspension;
            deployment.note(now, text.to_owned());
        })?;
        Ok(())
    }

    /// Gives up a deployment's machines for the node `target`. Returns whether it has stopped.
    pub fn suspend(&self, name: &str, id: B256, target: B256) -> Result<bool, EngineError> {
        let found =
            self.find(name, id)?.ok_or_else(|| HandoverError::NotMovable { name: name.to_owned() })?;
        match found.suspension {
            Some(it) if it.target == target => {}
            // Nothing else would rescue it if the first target is lost too.
            Some(_) if !self.buyer.is_passive() => {
                return Err(HandoverError::OtherTarget { name: name.to_owned() }.into());
            }
            _ => self.set_suspension(name, Some(Suspension { id, target }))?,
        }
        self.has_stopped(found)
    }

    /// Whether all its machines are ending, and none has a volume any more.
    fn has_stopped(&self, deployment: Deployment) -> Result<bool, EngineError> {
        for (name, _) in deployment.extras.volumes() {
            if self.store().get::<Volume>(name.as_bytes())?.is_some_and(|it| it.holder.is_some()) {
                return Ok(false);
            }
        }
        Ok(self.deployments.status(deployment)?.machines.iter().all(|it| it.state == MachineState::Leaving))
    }

    /// Lets a suspended deployment rent machines again.
    pub fn resume(&self, name: &str, id: B256) -> Result<(), EngineError> {
        let is_suspended = self.find(name, id)?.is_some_and(|it| it.suspension.is_some());
        if is_suspended { self.set_suspension(name, None) } else { Ok(()) }
    }

    /// Ends a deployment that runs at its target. Its workload or function ends with it.
    pub fn end(&self, name: &str, id: B256) -> Result<(), EngineError> {
        self.find(name, id)?.map_or(Ok(()), |_| self.deployments.destroy(name).map(drop))
    }

    /// Checks that a name is free for another node's deployment, and returns whether that is here already.
    pub fn has_arrived(&self, name: &str, id: B256) -> Result<bool, EngineError> {
        let name = name.to_owned();
        match self.store().get::<Deployment>(name.as_bytes())? {
            None => self.deployments.check_room().map(|()| false),
            Some(found) if found.ending => Err(HandoverError::Ending { name }.into()),
            // One that is on its way to a further node is no copy to rely on.
            Some(found) if found.handover == Some(id) && found.suspension.is_none() => Ok(true),
            Some(_) => Err(HandoverError::Taken { name }.into()),
        }
    }

    /// Records that a deployment which was just applied is another node's `id`.
    pub fn note_arrival(&self, name: &str, id: B256) -> Result<(), EngineError> {
        self.store().update::<Deployment>(name.as_bytes(), |deployment| deployment.handover = Some(id))?;
        Ok(())
    }

    /// Ends the deployment that has arrived as `id`, if there is one. Returns whether it has stopped.
    pub fn withdraw(&self, name: &str, id: B256) -> Result<bool, EngineError> {
        let found = self.store().get::<Deployment>(name.as_bytes())?.filter(|it| it.handover == Some(id));
        match found {
            None => Ok(true),
            Some(found) if found.ending => self.has_stopped(found),
            Some(_) => self.has_stopped(self.deployments.destroy(name)?),
        }
    }
}
