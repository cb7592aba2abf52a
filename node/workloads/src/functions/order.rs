//! Checks an order for a function, and builds its deployment.

use std::error::Error;

use alloy_primitives::B256;
use sublet_buyer::NewBid;
use sublet_infra::{BidPolicy, Budget, Extras, Group, Instances, Template, container};
use sublet_market::{
    MachineSpec, Traits, bounds,
    function::{CONCURRENCY, HOLD_SECONDS, MAX_MACHINES},
    limits::SSH_PORT,
    manifest::{check_image, image_trait},
    ports::PortSet,
    route::Route,
};
use sublet_store::FunctionSettings;

use super::error::FunctionError;
use crate::deployments::{empty_template, plain_group};

/// The only group of a function's deployment.
pub(super) const GROUP: &str = "fn";
/// An uptime of 100%, in 1/10,000.
const MAX_UPTIME_BPS: u16 = 10_000;

/// A function to deploy, in place of any with its name.
pub struct NewFunction {
    /// Also the name of its deployment and its address.
    pub name: String,
    /// What it runs, and how it scales.
    pub settings: FunctionSettings,
    /// The bid for each machine.
    pub bid: NewBid,
    /// The fewest machines.
    pub min: u32,
    /// The most machines.
    pub max: u32,
    /// What it may spend.
    pub budget: Budget,
    /// Its gateway's node.
    pub via: B256,
    /// A domain of its owner's.
    pub domain: Option<String>,
    /// The name of its uploaded bundle.
    pub bundle: Option<String>,
}

pub(super) fn check_scaling(settings: &FunctionSettings, min: u32, max: u32) -> Result<(), FunctionError> {
    for (flag, value, range, unit) in [
        ("--max", max, 1..=MAX_MACHINES, ""),
        ("--min", min, 0..=max, ", which is --max"),
        ("--concurrency", settings.concurrency, CONCURRENCY, ""),
        ("--idle", settings.idle, 10..=86_400, " seconds"),
        ("--hold", settings.hold, HOLD_SECONDS, " seconds"),
        ("--start-timeout", settings.start_timeout, 10..=7_200, " seconds"),
    ] {
        if !range.contains(&value) {
            return Err(FunctionError::OutOfRange { flag, min: *range.start(), max: *range.end(), unit });
        }
    }
    Ok(())
}

impl NewFunction {
    pub(super) fn route(&self) -> Route {
        let mut route = Route::default();
        (route.label, route.port, route.domain) =
            (self.name.clone(), self.settings.port, self.domain.clone());
        route
    }

    fn check(&self) -> Result<(), FunctionError> {
        let FunctionSettings { image, command, environment, port, .. } = &self.settings;
        check_scaling(&self.settings, self.min, self.max)?;
        let NewBid { terms, machine, policy, .. } = &self.bid;
        let is_plain = terms.provider.is_none()
            && self.bid.net.is_none()
            && self.bid.disk_of.is_none()
            && *policy == policy.provider_criteria()
            && *machine == MachineSpec::new(machine.image.clone(), machine.ssh_authorized_keys.clone());
        let is_variable = |text: &String| text.find('=').is_some_and(|at| at > 0) && !text.starts_with('-');
        if [0, SSH_PORT].contains(port) {
            Err(FunctionError::Port { port: *port })
        } else if image.as_ref().or(command.first()).is_none_or(String::is_empty) {
            Err(FunctionError::NoProgram)
        } else if !environment.iter().all(is_variable)
            || command.iter().chain(environment).chain(image).any(|it| it.contains('\0'))
        {
            Err(FunctionError::Words)
        } else if is_plain {
            Ok(())
        } else {
            Err(FunctionError::MachineOptions)
        }
    }

    /// Its deployment, which is within the same bounds as a user's document.
    pub(super) fn deployment(&self) -> Result<(Template, Extras), FunctionError> {
        self.check()?;
        let refusal = |error: &dyn Error| FunctionError::Machine { why: error.to_string() };
        let NewBid { terms, machine, policy, .. } = &self.bid;
        let traits = Traits::new(terms.traits.iter().filter(|it| *it != image_trait(&machine.image)));
        let machine = container::machine(
            sublet_buyer::units::whole(terms),
            Some(&machine.image),
            traits.map_err(|error| refusal(&error))?,
            &PortSet::new(&[self.settings.port], &[]),
        );
        let mut group = plain_group(machine, terms.max_rate, terms.duration, terms.min_points);
        group.instances = Instances { min: self.min, max: self.max, start: self.min };
        let mut policy = policy.clone();
        if policy.require.is_empty() {
            // Issuers have no effect without claims.
            policy.require.issuers.clear();
        }
        check_bounds(&self.name, &group, &policy).map_err(|error| refusal(&*error))?;
        let mut template = empty_template(&self.name);
        template.description = format!("the function {}", self.name);
        template.groups.insert(GROUP.to_owned(), group);
        template.budget = self.budget;
        let mut extras = Extras::default();
        extras.set_providers(GROUP, &policy);
        Ok((template, extras))
    }
}

/// Refuses the values that the reader of documents refuses, as far as an order can set them.
fn check_bounds(name: &str, group: &Group, policy: &BidPolicy) -> Result<(), Box<dyn Error>> {
    container::check_name(name)?;
    bounds::RATE.check(group.max_rate)?;
    bounds::LEASE.check(group.lease_seconds)?;
    policy.require.check()?;
    if policy.min_uptime_bps > MAX_UPTIME_BPS {
        return Err("the minimum uptime is above 100%: ask for less".into());
    }
    check_image(&group.machine.image)?;
    Ok(group.machine.unit.check_unit()?)
}

#[cfg(test)]
mod tests {
    use sublet_infra::{ReadOptions, Reading};
    use sublet_market::{Resources, TradeTerms};

    use super::*;

    fn order() -> NewFunction {
        let terms = TradeTerms {
            unit: Resources { vcpus: 1, memory_mib: 512, disk_gib: 3, ..Resources::default() },
            units: 2,
            traits: Traits::new(["arch=x86_64"]).unwrap(),
            max_rate: 1_000,
            min_bond: None,
            min_points: 5,
            duration: 600,
            max_activate_within: 300,
            provider: None,
            valid_for: 60,
        };
        let settings = FunctionSettings {
            image: Some("nginx".to_owned()),
            command: Vec::new(),
            environment: Vec::new(),
            port: 80,
            concurrency: *CONCURRENCY.start(),
            idle: 60,
            hold: *HOLD_SECONDS.start(),
            start_timeout: 60,
        };
        let machine = MachineSpec::new("docker".to_owned(), Vec::new());
        NewFunction {
            name: "resize".to_owned(),
            settings,
            bid: NewBid::new(terms, machine, BidPolicy::default()),
            min: 0,
            max: MAX_MACHINES,
            budget: Budget { total: Some(9), per_day: None },
            via: B256::ZERO,
            domain: None,
            bundle: None,
        }
    }

    #[test]
    fn a_function_has_the_deployment_that_its_document_describes() {
        let mut order = order();
        order.bid.policy.min_uptime_bps = MAX_UPTIME_BPS;
        let (template, extras) = order.deployment().unwrap();
        let read = Reading::of(&template.to_yaml_with(&extras), &ReadOptions::default()).unwrap();
        assert_eq!((read.template, read.extras), (template, extras));
    }

    #[test]
    fn an_order_that_no_document_can_describe_is_refused() {
        let faults: [fn(&mut NewFunction); 8] = [
            |it| it.name = "longer-than-twelve".to_owned(),
            |it| it.bid.terms.max_rate = 0,
            |it| it.bid.terms.duration = 0,
            |it| it.bid.terms.unit.vcpus = 0,
            |it| it.bid.terms.unit.memory_mib = 0,
            |it| it.bid.machine.image = "No Image".to_owned(),
            |it| it.bid.policy.min_uptime_bps = MAX_UPTIME_BPS + 1,
            |it| it.bid.policy.require.claims.push("region=eu".parse().unwrap()),
        ];
        for (index, fault) in faults.into_iter().enumerate() {
            let mut order = order();
            fault(&mut order);
            assert!(matches!(order.deployment(), Err(FunctionError::Machine { .. })), "fault {index}");
        }
    }
}
