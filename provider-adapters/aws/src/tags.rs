//! The tags of an instance: for the provider's bill, and all that the adapter has to know again.
//!
//! EC2 takes letters, digits, spaces and `+ - = . _ : / @` in tags, 50 of at most 256 characters each.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, keccak256};
use aws_sdk_ec2::types::{Filter, Tag};
use sublet_adapter::{AdapterError, LeaseOrder, Owner};
use sublet_aws_settings::Allowance;
use sublet_market::{Resources, amount::plain};

pub(crate) use sublet_aws_settings::{ALLOCATED_BY, READY};

/// What the lease was settled for in the market's token, a decimal number.
const TOKEN_COST: &str = "TokenCost";
/// The name that AWS's console shows.
const NAME: &str = "Name";
const LEASE: &str = "sublet:lease";
const PROVIDER: &str = "sublet:provider";
/// Whose machine it is: the market's domain separator, and the node's key.
const MARKET: &str = "sublet:market";
const NODE: &str = "sublet:node";
/// The hash of what was ordered, by which a repeated order is recognised.
const ORDER: &str = "sublet:order";
/// What the lease takes of the capacity.
const RESOURCES: &str = "sublet:resources";
/// The image by the name that the manifest has for it: a kept disk goes to machines of the same.
const IMAGE: &str = "sublet:image";
const USER: &str = "sublet:user";
const SSH_PORT: &str = "sublet:ssh-port";
/// The public half of the host key.
const HOST_KEY: &str = "sublet:host-key";
/// There if the machine's tenant has said what it does when it starts.
const START: &str = "sublet:start";
/// The egress allowance of the offer on which the lease was sold.
const EGRESS: &str = "sublet:egress";

/// What an instance's tags say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Labels {
    pub(crate) lease: B256,
    pub(crate) owner: Owner,
    pub(crate) provider: Address,
    pub(crate) order: B256,
    pub(crate) total: Resources,
    pub(crate) image: String,
    pub(crate) user: String,
    pub(crate) ssh_port: u16,
    pub(crate) host_key: String,
    /// Whether it has user data of its tenant.
    pub(crate) starts_as_told: bool,
    pub(crate) ready_since: Option<i64>,
}

/// The hash of all that a machine is made from.
pub(crate) fn order_hash(order: &LeaseOrder) -> Result<B256, AdapterError> {
    let Resources { vcpus, memory_mib, disk_gib, gpus, disk_iops, net_mbps } = order.unit;
    let numbers = [vcpus, memory_mib, disk_gib, gpus, disk_iops, net_mbps, order.units];
    let mut bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_be_bytes()).collect();
    bytes.extend_from_slice(order.manifest_hash()?.as_slice());
    Ok(keccak256(bytes))
}

impl Labels {
    /// The tags of a new instance and its volumes.
    pub(crate) fn tags(&self, cost: u128) -> Vec<Tag> {
        let pairs = [
            (ALLOCATED_BY.0, ALLOCATED_BY.1.to_owned()),
            (TOKEN_COST, plain(cost)),
            (NAME, format!("sublet-{}", &hex::encode(self.lease)[..8])),
            (LEASE, number_text(self.lease)),
            (MARKET, number_text(self.owner.market)),
            (NODE, number_text(self.owner.node)),
            (PROVIDER, self.provider.to_string()),
            (ORDER, hex::encode(self.order)),
            (RESOURCES, write_resources(&self.total)),
            (IMAGE, self.image.clone()),
            (USER, self.user.clone()),
            (SSH_PORT, self.ssh_port.to_string()),
            (HOST_KEY, self.host_key.clone()),
        ];
        let start = self.starts_as_told.then(|| (START, "user-data".to_owned()));
        pairs.into_iter().chain(start).map(|(key, value)| tag(key, value)).collect()
    }

    /// Reads them back; the error names the first tag that is missing or senseless.
    pub(crate) fn read(tags: &[Tag]) -> Result<Self, TagError> {
        let tags: BTreeMap<&str, &str> =
            tags.iter().filter_map(|tag| Some((tag.key()?, tag.value()?))).collect();
        let get = |key: &'static str| tags.get(key).copied().ok_or(TagError::Missing(key));
        Ok(Self {
            lease: get(LEASE)?.parse().map_err(|_| TagError::Invalid(LEASE))?,
            owner: Owner {
                market: get(MARKET)?.parse().map_err(|_| TagError::Invalid(MARKET))?,
                node: get(NODE)?.parse().map_err(|_| TagError::Invalid(NODE))?,
            },
            provider: get(PROVIDER)?.parse().map_err(|_| TagError::Invalid(PROVIDER))?,
            order: get(ORDER)?.parse().map_err(|_| TagError::Invalid(ORDER))?,
            total: read_resources(get(RESOURCES)?).ok_or(TagError::Invalid(RESOURCES))?,
            // Machines of before disks were kept have none.
            image: tags.get(IMAGE).copied().unwrap_or_default().to_owned(),
            user: get(USER)?.to_owned(),
            ssh_port: get(SSH_PORT)?.parse().map_err(|_| TagError::Invalid(SSH_PORT))?,
            host_key: get(HOST_KEY)?.to_owned(),
            starts_as_told: tags.contains_key(START),
            ready_since: tags.get(READY).and_then(|text| text.parse().ok()),
        })
    }
}

/// What is wrong with the tags of an instance. Each variant has the tag's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TagError {
    #[error("it has no tag {0}")]
    Missing(&'static str),
    #[error("its tag {0} cannot be read")]
    Invalid(&'static str),
}

/// The lease that an instance says it belongs to, even if the rest of its tags is damaged.
pub(crate) fn lease_of(tags: &[Tag]) -> Option<B256> {
    number(tags, LEASE)
}

/// Whose an instance says it is, even if the rest of its tags is damaged.
pub(crate) fn owner_of(tags: &[Tag]) -> Option<Owner> {
    Some(Owner { market: number(tags, MARKET)?, node: number(tags, NODE)? })
}

fn number(tags: &[Tag], key: &str) -> Option<B256> {
    tags.iter().find(|tag| tag.key() == Some(key))?.value()?.parse().ok()
}

/// The tags of a resource that belongs to a node but to no lease.
pub(crate) fn owned_by(owner: Owner) -> Vec<Tag> {
    vec![
        tag(ALLOCATED_BY.0, ALLOCATED_BY.1.to_owned()),
        tag(MARKET, number_text(owner.market)),
        tag(NODE, number_text(owner.node)),
    ]
}

pub(crate) fn egress_tag(allowance: Allowance) -> Tag {
    tag(EGRESS, allowance.to_string())
}

pub(crate) fn egress_of(tags: &[Tag]) -> Option<Allowance> {
    Allowance::parse(tags.iter().find(|tag| tag.key() == Some(EGRESS))?.value()?)
}

/// The tag that notes a start as ready.
pub(crate) fn ready_tag(launched: i64) -> Tag {
    tag(READY, launched.to_string())
}

/// Finds the instances of a lease that are this owner's.
pub(crate) fn of_lease(lease: B256, owner: Owner) -> Vec<Filter> {
    let mut filters = of_owner(owner);
    filters.push(filter(LEASE, number_text(lease)));
    filters
}

/// Finds everything that was made for a lease.
pub(crate) fn allocated_filter() -> Filter {
    filter(ALLOCATED_BY.0, ALLOCATED_BY.1.to_owned())
}

/// Finds everything that was made for this owner's leases.
pub(crate) fn of_owner(owner: Owner) -> Vec<Filter> {
    let numbers = [(MARKET, owner.market), (NODE, owner.node)];
    let mut filters = vec![allocated_filter()];
    filters.extend(numbers.map(|(key, number)| filter(key, number_text(number))));
    filters
}

/// Finds the instances of all leases, whosever they are.
pub(crate) fn of_any_lease() -> Vec<Filter> {
    let leased = Filter::builder().name("tag-key").values(LEASE).build();
    vec![allocated_filter(), leased]
}

/// As people copy it from the command line: `0x` and 64 digits.
fn number_text(number: B256) -> String {
    format!("{number:#x}")
}

fn tag(key: &str, value: String) -> Tag {
    Tag::builder().key(key).value(value).build()
}

fn filter(key: &str, value: String) -> Filter {
    Filter::builder().name(format!("tag:{key}")).values(value).build()
}

fn write_resources(resources: &Resources) -> String {
    let Resources { vcpus, memory_mib, disk_gib, gpus, disk_iops, net_mbps } = resources;
    format!(
        "vcpus={vcpus} memory_mib={memory_mib} disk_gib={disk_gib} gpus={gpus} disk_iops={disk_iops} net_mbps={net_mbps}"
    )
}

fn read_resources(text: &str) -> Option<Resources> {
    let mut resources = Resources::default();
    for word in text.split(' ') {
        let (name, number) = word.split_once('=')?;
        let field = match name {
            "vcpus" => &mut resources.vcpus,
            "memory_mib" => &mut resources.memory_mib,
            "disk_gib" => &mut resources.disk_gib,
            "gpus" => &mut resources.gpus,
            "disk_iops" => &mut resources.disk_iops,
            "net_mbps" => &mut resources.net_mbps,
            _ => return None,
        };
        *field = number.parse().ok()?;
    }
    Some(resources)
}

/// What a lease's group is called.
pub(crate) fn group_name(lease: B256) -> String {
    format!("sublet-{}", hex::encode(lease))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sublet_adapter::conformance::OWNER;

    fn labels() -> Labels {
        Labels {
            lease: B256::repeat_byte(0xab),
            owner: OWNER,
            provider: Address::repeat_byte(0x5b),
            order: B256::repeat_byte(3),
            total: Resources { vcpus: 2, memory_mib: 512, disk_gib: 8, gpus: 1, disk_iops: 9, net_mbps: 7 },
            image: "debian-12".into(),
            user: "admin".into(),
            ssh_port: 22,
            host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
                .into(),
            starts_as_told: true,
            ready_since: None,
        }
    }

    #[test]
    fn tags_round_trip_and_keep_to_what_ec2_takes() {
        let tags = labels().tags(900_000_000_000_000_000);
        assert_eq!(Labels::read(&tags).unwrap(), labels());
        assert_eq!(lease_of(&tags), Some(labels().lease));
        assert_eq!(owner_of(&tags), Some(OWNER));
        assert_eq!(owner_of(&tags[..4]), None, "one of before there were owners is nobody's");
        let allowed = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || " +-=._:/@".contains(c));
        for tag in &tags {
            let (key, value) = (tag.key().unwrap(), tag.value().unwrap());
            assert!(
                key.len() <= 128 && value.len() <= 256 && allowed(key) && allowed(value),
                "{key}={value}"
            );
        }
        let value = |key| tags.iter().find(|tag| tag.key() == Some(key)).unwrap().value().unwrap().to_owned();
        assert_eq!(value("AllocatedBy"), "TokenSystem");
        assert_eq!(value("TokenCost"), "0.9");
        assert_eq!(value("sublet:lease"), format!("0x{}", "ab".repeat(32)));
    }

    #[test]
    fn ready_is_read_and_damage_is_named() {
        let mut tags = labels().tags(0);
        tags.push(ready_tag(1_700_000_000));
        assert_eq!(Labels::read(&tags).unwrap().ready_since, Some(1_700_000_000));
        tags.retain(|tag| tag.key() != Some(HOST_KEY));
        assert!(Labels::read(&tags).unwrap_err().to_string().contains("sublet:host-key"));
    }
}
