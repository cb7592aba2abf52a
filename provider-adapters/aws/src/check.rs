//! Checks whether the account can run machines, in the order in which things are set up.

use aws_sdk_ec2::types::{ArchitectureValues, Image, InstanceTypeInfo, SupportedAdditionalProcessorFeature};
use sublet_adapter::AdapterError;
use sublet_market::Resources;

use crate::{ec2::Ec2, hostkey::Secret};

impl Ec2 {
    /// The secret, the credentials and the region, the images, the types, the network, the permissions. Returns the architecture.
    pub(crate) async fn check(&self) -> Result<String, AdapterError> {
        Secret::load(&self.config.state_dir)?;
        let mut architecture = None;
        for (name, image) in &self.config.images {
            let found = self.image(&image.ami).await?;
            let its = architecture_of(name, &found)?;
            match &architecture {
                Some(first) if *first != its => return Err(mixed(&format!("image {name:?} is for {its}"))),
                _ => architecture = Some(its),
            }
        }
        let architecture = architecture.unwrap_or_default();
        let names: Vec<&str> = self.config.types().map(|(name, _)| name).collect();
        let infos = self.types(&names).await?;
        for (name, claimed) in self.config.types() {
            let info = infos.iter().find(|info| info.instance_type().is_some_and(|its| its.as_str() == name));
            let Some(info) = info else { return Err(not_offered(name, &self.config.region)) };
            check_type(name, claimed, info, &architecture)?;
            if self.sev_snp {
                check_sev_snp(name, info)?;
            }
            check_egress(name, info, self.config.max_egress_gib_per_hour)?;
        }
        if let Some(group) = self.groups_that_admit_ours().await?.first() {
            return Err(open_to_tenants(group, &self.config.security_group_ids));
        }
        self.check_template().await?;
        self.check_routes().await?;
        self.note_baselines(&infos);
        self.dry_run().await?;
        Ok(architecture)
    }
}

/// The architecture by its common name.
fn architecture_of(name: &str, image: &Image) -> Result<String, AdapterError> {
    match image.architecture() {
        Some(ArchitectureValues::X8664) => Ok("x86_64".to_owned()),
        Some(ArchitectureValues::Arm64) => Ok("aarch64".to_owned()),
        other => {
            let its = other.map_or("nothing that EC2 names", |its| its.as_str());
            let problem = format!("image {name:?} is for {its}");
            Err(AdapterError::configuration(problem, "choose an image for x86_64 or arm64"))
        }
    }
}

fn check_type(
    name: &str,
    claimed: &Resources,
    info: &InstanceTypeInfo,
    architecture: &str,
) -> Result<(), AdapterError> {
    let vcpus = info.v_cpu_info().and_then(|cpus| cpus.default_v_cpus()).unwrap_or(0);
    let memory = info.memory_info().and_then(|memory| memory.size_in_mib()).unwrap_or(0);
    if i64::from(claimed.vcpus) > i64::from(vcpus) || i64::from(claimed.memory_mib) > memory {
        let problem = format!("instance_types claims more for {name:?} than it has");
        return Err(AdapterError::configuration(
            problem,
            format!("set vcpus to at most {vcpus} and memory_mib to at most {memory}"),
        ));
    }
    let gpus =
        info.gpu_info().map_or(0, |info| info.gpus().iter().filter_map(|gpu| gpu.count()).sum::<i32>());
    if i64::from(claimed.gpus) > i64::from(gpus) {
        let problem = format!("instance_types claims gpus for {name:?} that it has not");
        return Err(AdapterError::configuration(problem, format!("set gpus to at most {gpus}")));
    }
    let supported = info.processor_info().map_or(&[][..], |info| info.supported_architectures());
    let same = |its: &str| its == architecture || (its == "arm64" && architecture == "aarch64");
    if supported.is_empty() || supported.iter().any(|its| same(its.as_str())) {
        return Ok(());
    }
    Err(mixed(&format!("instance type {name:?} does not run images for {architecture}")))
}

fn check_sev_snp(name: &str, info: &InstanceTypeInfo) -> Result<(), AdapterError> {
    let features = info.processor_info().map_or(&[][..], |info| info.supported_features());
    if features.contains(&SupportedAdditionalProcessorFeature::AmdSevSnp) {
        return Ok(());
    }
    Err(AdapterError::configuration(
        format!("aws_sev_snp is set, but instance type {name:?} has no AMD SEV-SNP"),
        "list only types that have it in instance_types, such as \"m6a.large\", or set aws_sev_snp = false",
    ))
}

/// GiB in an hour of a Gbit/s.
const GIB_PER_HOUR_AND_GBPS: f64 = 1e9 / 8.0 * 3_600.0 / 1_073_741_824.0;

/// Whether a tenant can make AWS bill more traffic than the operator has thought of. Only the type bounds it. What a type
/// sends above its baseline it has saved before, and what a cloud does not tell cannot be compared.
fn check_egress(name: &str, info: &InstanceTypeInfo, most: u32) -> Result<(), AdapterError> {
    let cards = info.network_info().map_or(&[][..], |network| network.network_cards());
    let gbps: f64 = cards.iter().filter_map(|card| card.baseline_bandwidth_in_gbps()).sum();
    let sent = (gbps * GIB_PER_HOUR_AND_GBPS).ceil();
    if sent <= f64::from(most) {
        return Ok(());
    }
    Err(AdapterError::configuration(
        format!("a tenant can send {sent} GiB an hour from {name:?}, which AWS bills to you"),
        format!(
            "sell smaller types, or set max_egress_gib_per_hour = {sent} and a price that covers it; see \
             docs/providing/aws.md"
        ),
    ))
}

fn open_to_tenants(group: &str, ours: &[String]) -> AdapterError {
    let who = if ours.iter().any(|id| id == group) { "each other" } else { "your other machines" };
    AdapterError::configuration(
        format!(
            "a rule of security group {group} admits the members of security_group_ids: tenants reach {who}"
        ),
        "use a group for leases alone that no group's rules name; docs/providing/aws.md shows how to make one",
    )
}

fn mixed(problem: &str) -> AdapterError {
    AdapterError::configuration(problem, "use images and instance_types of one architecture")
}

fn not_offered(name: &str, region: &str) -> AdapterError {
    let problem = format!("instance type {name:?} is not offered in {region}");
    AdapterError::configuration(problem, "choose another for instance_types, for example \"t3.micro\"")
}

#[cfg(test)]
mod tests {
    use aws_sdk_ec2::types::{NetworkCardInfo, NetworkInfo};

    use super::*;

    fn with_baseline(gbps: f64) -> InstanceTypeInfo {
        let card = NetworkCardInfo::builder().baseline_bandwidth_in_gbps(gbps).build();
        InstanceTypeInfo::builder().network_info(NetworkInfo::builder().network_cards(card).build()).build()
    }

    #[test]
    fn a_type_that_can_send_more_than_was_thought_of_is_refused() {
        // A t3.micro and an m5.large.
        check_egress("t3.micro", &with_baseline(0.064), 30).unwrap();
        let refused = check_egress("m5.large", &with_baseline(0.75), 30).unwrap_err();
        assert!(refused.remedy().contains("max_egress_gib_per_hour = 315"), "{refused}");
        check_egress("m5.large", &with_baseline(0.75), 315).unwrap();
        check_egress("of a cloud that does not tell", &InstanceTypeInfo::builder().build(), 30).unwrap();
    }
}
