//! A security group for each lease: ssh and its open ports are let in, nothing else.
//!
//! A new group lets nobody in. It is opened when the lease is sure, by which time its machine may have booted.
//!
//! Members of one group do not reach each other by being in it, and a group of one member has nobody to reach. It is
//! found by its name, which is the lease, so a repeated order gets the same one; it ends after its machine, because EC2
//! keeps a group that a machine still uses.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use aws_sdk_ec2::types::{Filter, IpPermission, IpRange, Ipv6Range, ResourceType, Tag, TagSpecification};
use sublet_adapter::LeaseOrder;
use sublet_market::ports::{PortChange, PortSet};

use crate::{
    ec2::Ec2,
    error::Failure,
    launch::Plan,
    tags::{self, group_name},
};

/// EC2's codes for what is there already, or not any more.
const DUPLICATE: &str = "InvalidGroup.Duplicate";
const SAME_RULE: &str = "InvalidPermission.Duplicate";
const NO_RULE: &str = "InvalidPermission.NotFound";
pub(crate) const NOT_THERE: &str = "InvalidGroup.NotFound";
const IN_USE: &str = "DependencyViolation";

impl Ec2 {
    /// Whether each lease gets a group of its own.
    pub(crate) fn has_own_groups(&self) -> bool {
        self.config.security_group_ids.is_empty()
    }

    /// The groups for a new machine: the configured ones, or one of its own that is still closed.
    pub(crate) async fn groups_of(
        &self,
        order: &LeaseOrder,
        plan: &Plan<'_>,
    ) -> Result<Vec<String>, Failure> {
        if !self.has_own_groups() {
            return Ok(self.config.security_group_ids.clone());
        }
        match self.make_group(group_name(order.lease), plan.labels.tags(order.cost)).await {
            Err(failure) if failure.has_code(DUPLICATE) => {
                self.group(order.lease).await?.map(|id| vec![id]).ok_or(failure)
            }
            made => made.map(|id| vec![id]),
        }
    }

    /// Lets ssh and the named ports into a lease's own group; nothing where it has none, or is open already.
    pub(crate) async fn open(
        &self,
        door: Option<&str>,
        ssh_port: u16,
        (tcp, udp): (&[u16], &[u16]),
    ) -> Result<(), Failure> {
        let Some(door) = door else { return Ok(()) };
        let mut ports = PortSet::new(tcp, udp);
        ports.tcp.insert(ssh_port);
        self.authorize(door, rules(&ports)).await
    }

    /// Changes a lease's own group rule by rule, because EC2 refuses a whole request if one of its rules is as it asks already.
    pub(crate) async fn change_ports(
        &self,
        group: &str,
        ssh_port: u16,
        change: &PortChange,
    ) -> Result<(), Failure> {
        for rule in rules(&change.close.without(&PortSet::new(&[ssh_port], &[]))) {
            let request =
                self.client().await.revoke_security_group_ingress().group_id(group).ip_permissions(rule);
            match request.send().await.map_err(|error| self.failure("close a lease's port", error)) {
                Err(failure) if !failure.has_code(NO_RULE) => return Err(failure),
                _ => {}
            }
        }
        for rule in rules(&change.open) {
            self.authorize(group, vec![rule]).await?;
        }
        Ok(())
    }

    async fn authorize(&self, group: &str, rules: Vec<IpPermission>) -> Result<(), Failure> {
        let request = self.client().await.authorize_security_group_ingress().group_id(group);
        let answer = request.set_ip_permissions(Some(rules)).send().await;
        match answer.map_err(|error| self.failure("open a lease's ports", error)) {
            Err(failure) if !failure.has_code(SAME_RULE) => Err(failure),
            _ => Ok(()),
        }
    }

    pub(crate) async fn make_group(&self, name: String, tags: Vec<Tag>) -> Result<String, Failure> {
        let tags = TagSpecification::builder()
            .resource_type(ResourceType::SecurityGroup)
            .set_tags(Some(tags))
            .build();
        let request = self
            .client()
            .await
            .create_security_group()
            .group_name(name)
            .description("the machine of one lease")
            .set_vpc_id(self.subnet().await?.vpc.clone())
            .tag_specifications(tags);
        let answer = request.send().await.map_err(|error| self.failure("make a security group", error))?;
        Ok(answer.group_id().unwrap_or_default().to_owned())
    }

    async fn group(&self, lease: B256) -> Result<Option<String>, Failure> {
        let named = Filter::builder().name("group-name").values(group_name(lease)).build();
        let answer = self.client().await.describe_security_groups().filters(named).send().await;
        let answer = answer.map_err(|error| self.failure("look for a lease's security group", error))?;
        Ok(answer.security_groups().first().and_then(|group| group.group_id()).map(str::to_owned))
    }

    /// Removes the group of a lease whose machine has ended: false while EC2 still counts the machine in.
    pub(crate) async fn close_group(&self, lease: B256) -> Result<bool, Failure> {
        if !self.has_own_groups() {
            return Ok(true);
        }
        match self.group(lease).await? {
            Some(id) => self.remove_group(&id).await,
            None => Ok(true),
        }
    }

    /// Removes a group: false while something uses it.
    pub(crate) async fn remove_group(&self, id: &str) -> Result<bool, Failure> {
        let gone = self.client().await.delete_security_group().group_id(id).send().await;
        match gone.map_err(|error| self.failure("remove a security group", error)) {
            Ok(_) => Ok(true),
            Err(failure) if failure.has_code(NOT_THERE) => Ok(true),
            Err(failure) if failure.has_code(IN_USE) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    /// The groups that were made for leases of ours.
    pub(crate) async fn lease_groups(&self) -> Result<BTreeMap<B256, String>, Failure> {
        if !self.has_own_groups() {
            return Ok(BTreeMap::new());
        }
        let ours = Some(tags::of_owner(self.owner));
        let answer = self.client().await.describe_security_groups().set_filters(ours).send().await;
        let answer = answer.map_err(|error| self.failure("look for security groups", error))?;
        let groups = answer.security_groups().iter();
        let known = groups.filter_map(|group| {
            let id = group.group_id()?.to_owned();
            Some((tags::lease_of(group.tags())?, id))
        });
        Ok(known.collect())
    }
}

/// One rule for each port, from everywhere.
fn rules(PortSet { tcp, udp }: &PortSet) -> Vec<IpPermission> {
    let tcp = tcp.iter().map(|port| ("tcp", *port));
    let ports = tcp.chain(udp.iter().map(|port| ("udp", *port)));
    let rule = |(protocol, port): (&str, u16)| {
        IpPermission::builder()
            .ip_protocol(protocol)
            .from_port(port.into())
            .to_port(port.into())
            .ip_ranges(IpRange::builder().cidr_ip("0.0.0.0/0").build())
            .ipv6_ranges(Ipv6Range::builder().cidr_ipv6("::/0").build())
            .build()
    };
    ports.map(rule).collect()
}
