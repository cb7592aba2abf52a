//! Dry runs at start-up: would EC2 launch each configured type and image?
//!
//! A launch that names no security group uses the VPC's default one, which the IAM policy forbids. So where leases get their
//! own groups, the dry runs get a temporary one.

use std::time::SystemTime;

use aws_sdk_ec2::primitives::DateTime;
use tokio::time::Instant;

use crate::{ec2::Ec2, error::Failure, firewall, launch, pauses::Pauses, tags};

/// EC2's answer to a dry run that would have succeeded.
const WOULD_WORK: &str = "DryRunOperation";

impl Ec2 {
    pub(crate) async fn dry_run(&self) -> Result<(), Failure> {
        if !self.has_own_groups() {
            return self.dry_run_all(&self.config.security_group_ids).await;
        }
        // Unique, because `sublet doctor` may check while the node starts.
        let name = format!("sublet-dry-run-{}", DateTime::from(SystemTime::now()).as_nanos());
        let group = self.make_group(name, tags::owned_by(self.owner)).await?;
        let result = self.dry_run_all(std::slice::from_ref(&group)).await;
        result.and(self.remove_group(&group).await.map(drop))
    }

    /// Types and images are authorized independently, so each is tried once and not in every combination.
    async fn dry_run_all(&self, groups: &[String]) -> Result<(), Failure> {
        let types: Vec<&str> = self.config.types().map(|(name, _)| name).collect();
        let images: Vec<&str> = self.config.images.values().map(|image| image.ami.as_str()).collect();
        for index in 0..types.len().max(images.len()) {
            // Validated settings have at least one of each.
            let (instance_type, ami) = (types[index % types.len()], images[index % images.len()]);
            Box::pin(self.dry_run_one(instance_type, ami, groups)).await?;
        }
        Ok(())
    }

    async fn dry_run_one(&self, instance_type: &str, ami: &str, groups: &[String]) -> Result<(), Failure> {
        let request = self.request(instance_type, &self.image(ami).await?, 0, groups).await?;
        let tags = launch::tag_specifications(&tags::owned_by(self.owner));
        let request = request.set_tag_specifications(Some(tags)).dry_run(true);
        let what = format!("rehearse starting a {instance_type} from {ami}");
        let (deadline, mut pauses) = (Instant::now() + self.config.api_timeout, Pauses::default());
        loop {
            match request.clone().send().await.map_err(|error| self.failure(&what, error)) {
                Err(failure) if failure.has_code(WOULD_WORK) => return Ok(()),
                // EC2 is eventually consistent: a new group is not known everywhere at once.
                Err(failure) if failure.has_code(firewall::NOT_THERE) && self.has_own_groups() => {
                    pauses.next(deadline).await.map_err(|()| failure)?;
                }
                other => return other.map(drop),
            }
        }
    }
}
