//! Disks that outlive their machines: an image of the account's own, which a later machine starts from.
//!
//! EC2 does not boot an instance from a disk that is there, so the disk becomes an image before its instance ends. The image
//! is tagged as the instance was. Once a machine has started from it, it is removed: the machine has its own copy.

use alloy_primitives::B256;
use aws_sdk_ec2::types::{Filter, Image, ImageState, ResourceType, TagSpecification};
use sublet_adapter::{AdapterError, KeptDisk, LeaseOrder};
use tokio::time::Instant;

use crate::{
    ec2::Ec2,
    error::Failure,
    machine::{Machine, Phase},
    pauses::Pauses,
    region::Region,
    tags::{self, Labels},
};

impl Ec2 {
    async fn images_of(&self, filters: Vec<Filter>) -> Result<Vec<Image>, Failure> {
        let request = self.client().await.describe_images().owners("self").set_filters(Some(filters));
        let answer = request.send().await.map_err(|error| self.failure("look for kept disks", error))?;
        Ok(answer.images().to_vec())
    }

    /// The kept disk of a lease.
    pub(crate) async fn kept_image(&self, lease: B256) -> Result<Option<Image>, Failure> {
        Ok(self.images_of(tags::of_lease(lease, self.owner)).await?.into_iter().next())
    }

    async fn make_image(&self, machine: &Machine, labels: &Labels) -> Result<(), Failure> {
        let tags =
            |kind| TagSpecification::builder().resource_type(kind).set_tags(Some(labels.tags(0))).build();
        let request = self
            .client()
            .await
            .create_image()
            .instance_id(&machine.id)
            .name(format!("sublet-{}", hex::encode(machine.lease)))
            // It is stopped, or cannot be.
            .no_reboot(true)
            .tag_specifications(tags(ResourceType::Image))
            // The IAM policy lets the node delete only tagged snapshots.
            .tag_specifications(tags(ResourceType::Snapshot));
        request.send().await.map(drop).map_err(|error| self.failure("keep a disk", error))
    }

    /// Removes an image and what it is made of.
    pub(crate) async fn remove_image(&self, image: &Image) -> Result<(), Failure> {
        let Some(id) = image.image_id() else { return Ok(()) };
        let gone = self.client().await.deregister_image().image_id(id).send().await;
        match gone.map_err(|error| self.failure("remove a kept disk", error)) {
            Err(failure) if !failure.is_not_found() && !failure.has_code("InvalidAMIID.Unavailable") => {
                return Err(failure);
            }
            _ => {}
        }
        let disks = image.block_device_mappings().iter().filter_map(|disk| disk.ebs()?.snapshot_id());
        for snapshot in disks {
            let gone = self.client().await.delete_snapshot().snapshot_id(snapshot).send().await;
            match gone.map_err(|error| self.failure("remove a kept disk", error)) {
                Err(failure) if !failure.is_not_found() => return Err(failure),
                _ => {}
            }
        }
        Ok(())
    }
}

impl Region {
    /// The disk that a new machine is to start from, if it is a kept one.
    pub(crate) async fn old_disk(&self, order: &LeaseOrder) -> Result<Option<Image>, AdapterError> {
        let named = order.manifest.disk_of;
        if !self.config().keep_disks {
            return Ok(None);
        }
        let image = self.ec2.kept_image(named.unwrap_or(order.lease)).await?;
        match (image, named) {
            (None, Some(lease)) => {
                let problem = format!("the disk of lease {lease} is not kept here");
                Err(AdapterError::permanent(problem, "leave it out, and the machine gets a new one"))
            }
            (image, _) => Ok(image),
        }
    }

    /// Removes the kept disk of a lease.
    pub(crate) async fn forget_disk(&self, lease: B256) -> Result<(), AdapterError> {
        if !self.config().keep_disks {
            return Ok(());
        }
        match self.ec2.kept_image(lease).await? {
            Some(image) => Ok(self.ec2.remove_image(&image).await?),
            None => Ok(()),
        }
    }

    /// Makes an image of the machine's disk, and waits until the machine is not needed for it any more.
    pub(crate) async fn keep_disk(&self, lease: B256) -> Result<(), AdapterError> {
        let Some(machine) = self.ec2.of_lease(lease).await?.into_iter().next() else { return Ok(()) };
        // Nobody could be given a disk whose origin cannot be read.
        let Ok(labels) = &machine.labels else { return Ok(()) };
        let deadline = Instant::now() + self.config().api_timeout;
        let mut pauses = Pauses::default();
        loop {
            match self.ec2.kept_image(lease).await?.as_ref().map(Image::state) {
                Some(Some(ImageState::Available)) => return Ok(()),
                Some(Some(ImageState::Failed | ImageState::Error | ImageState::Invalid)) => {
                    tracing::warn!(%lease, "EC2 could not keep the disk: it ends with its machine");
                    return Ok(());
                }
                Some(_) => {}
                None if machine.phase == Phase::Pending => {}
                None => self.ec2.make_image(&machine, labels).await?,
            }
            pauses.next(deadline).await.map_err(|()| {
                AdapterError::retryable(
                    format!("the disk of lease {lease} is still being kept"),
                    "it is retried",
                )
            })?;
        }
    }

    /// All disks that are kept.
    pub(crate) async fn kept_disks(&self) -> Result<Vec<KeptDisk>, AdapterError> {
        if !self.config().keep_disks {
            return Ok(Vec::new());
        }
        let images = self.ec2.images_of(tags::of_owner(self.ec2.owner)).await?;
        let machines = self.all().await?;
        let mut disks: Vec<KeptDisk> = Vec::new();
        for image in images {
            let Some(lease) = tags::lease_of(image.tags()) else { continue };
            if machines.iter().any(|machine| machine.lease == lease) {
                continue;
            }
            let labels = Labels::read(image.tags()).ok();
            let name = labels.as_ref().map(|labels| labels.image.clone()).unwrap_or_default();
            disks.push(KeptDisk {
                lease,
                image: name,
                disk_gib: labels.map_or(0, |labels| labels.total.disk_gib),
            });
        }
        disks.sort();
        Ok(disks)
    }
}
