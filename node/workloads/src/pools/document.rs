//! The document of a pool's deployment.

use std::collections::BTreeMap;

use sublet_buyer::NewBid;
use sublet_infra::{Budget, Extras, Instances, ReadOptions, Reading, model::Machine};
use sublet_market::{MachineSpec, Traits, manifest::image_trait};

use crate::deployments::{empty_template, plain_group};

/// A deployment with one group.
pub(crate) struct Document<'a> {
    pub(crate) name: &'a str,
    pub(crate) description: String,
    pub(crate) group: &'static str,
    /// For each machine.
    pub(crate) bid: &'a NewBid,
    pub(crate) ports: Vec<u16>,
    pub(crate) instances: Instances,
    pub(crate) budget: Budget,
}

/// Whether a bid has nothing that the document would lose.
pub(crate) fn is_plain(NewBid { terms, machine, policy, net, disk_of, .. }: &NewBid) -> bool {
    terms.provider.is_none()
        && net.is_none()
        && disk_of.is_none()
        && *policy == policy.provider_criteria()
        && *machine == MachineSpec::new(machine.image.clone(), machine.ssh_authorized_keys.clone())
}

impl Document<'_> {
    /// It passes the same checks as a user's document. The error says why no machine can be rented.
    pub(crate) fn read(self) -> Result<Reading, String> {
        let NewBid { terms, machine, policy, .. } = self.bid;
        let traits = Traits::new(terms.traits.iter().filter(|it| *it != image_trait(&machine.image)));
        let machine = Machine {
            unit: sublet_buyer::units::whole(terms),
            image: machine.image.clone(),
            traits: traits.map_err(|error| error.to_string())?,
            user_data: None,
            environment: BTreeMap::new(),
            ports: self.ports,
            udp_ports: Vec::new(),
            ssh_keys: Vec::new(),
        };
        let mut group = plain_group(machine, terms.max_rate, terms.duration, terms.min_points);
        group.instances = self.instances;
        let mut template = empty_template(self.name);
        template.description = self.description;
        template.groups.insert(self.group.to_owned(), group);
        template.budget = self.budget;
        let mut extras = Extras::default();
        extras.set_providers(self.group, policy);
        Reading::of(&template.to_yaml_with(&extras), &ReadOptions::new(Some(self.name), &BTreeMap::new()))
            .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
    }
}
