//! An EC2 instance as the adapter sees it, and as the node sees it.

use alloy_primitives::B256;
use aws_sdk_ec2::types::{Instance as Ec2Instance, InstanceLifecycleType, InstanceStateName};
use sublet_adapter::{Instance, InstanceState, Owner};
use sublet_aws_settings::Allowance;
use sublet_market::{Access, Resources};

use crate::{
    Ready,
    tags::{self, Labels, TagError},
};

/// The reason code of a stop that somebody asked EC2 for, as opposed to one from inside the machine or from AWS.
const STOPPED_AS_ASKED: &str = "Client.UserInitiatedShutdown";

/// EC2's states. <https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/ec2-instance-lifecycle.html>
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Pending,
    Running,
    Stopping,
    Stopped,
    /// Shutting down for good, or already gone; it is still shown for about an hour.
    Gone,
}

/// One instance.
#[derive(Debug, Clone)]
pub(crate) struct Machine {
    pub(crate) id: String,
    pub(crate) lease: B256,
    /// Whose it is; nobody's when its tags do not say.
    pub(crate) owner: Option<Owner>,
    pub(crate) phase: Phase,
    /// Unix seconds of its last start.
    pub(crate) launched: i64,
    /// Unix seconds of its first start.
    pub(crate) made: i64,
    /// The public IPv4 address, while it has one; otherwise the IPv6 address.
    pub(crate) address: Option<String>,
    /// Such as `t3.micro`.
    pub(crate) instance_type: String,
    /// AWS may take it back, and does not stop it.
    pub(crate) spot: bool,
    /// The security group that is its lease's alone, if it has one.
    pub(crate) door: Option<String>,
    /// What it may send, if its offer had a limit.
    pub(crate) egress: Option<Allowance>,
    /// Why it is in this state: EC2's code, and its words.
    pub(crate) reason: Option<(String, String)>,
    /// The tags, or what is wrong with them.
    pub(crate) labels: Result<Labels, TagError>,
}

impl Machine {
    /// Reads an instance; `None` for one without a lease's tag.
    pub(crate) fn read(instance: &Ec2Instance) -> Option<Self> {
        Self::with_lease(instance, tags::lease_of(instance.tags())?)
    }

    /// Reads an instance that is known to be a lease's, with or without its tags.
    pub(crate) fn with_lease(instance: &Ec2Instance, lease: B256) -> Option<Self> {
        let phase = match instance.state().and_then(|state| state.name())? {
            InstanceStateName::Pending => Phase::Pending,
            InstanceStateName::Running => Phase::Running,
            InstanceStateName::Stopping => Phase::Stopping,
            InstanceStateName::Stopped => Phase::Stopped,
            _ => Phase::Gone,
        };
        let text = |text: Option<&str>| text.unwrap_or_default().to_owned();
        let launched = instance.launch_time().map_or(0, |time| time.secs());
        // A start sets the launch time anew; the first network card stays as it was attached.
        let card = instance.network_interfaces().first().and_then(|card| card.attachment());
        let made = card.and_then(|attachment| attachment.attach_time());
        let reason = instance.state_reason().map(|reason| (text(reason.code()), text(reason.message())));
        Some(Self {
            id: instance.instance_id()?.to_owned(),
            lease,
            owner: tags::owner_of(instance.tags()),
            phase,
            launched,
            made: made.map_or(launched, |time| time.secs().min(launched)),
            address: address_of(instance),
            instance_type: text(instance.instance_type().map(|name| name.as_str())),
            spot: instance.instance_lifecycle() == Some(&InstanceLifecycleType::Spot),
            door: door_of(instance, lease),
            egress: tags::egress_of(instance.tags()),
            reason,
            labels: Labels::read(instance.tags()),
        })
    }

    /// Oldest first; the first of several is the lease's machine.
    pub(crate) fn age(&self) -> (i64, &str) {
        (self.launched, &self.id)
    }

    /// Whether this start was seen to be ready.
    pub(crate) fn is_ready(&self, when: Ready) -> bool {
        let noted = self.labels.as_ref().is_ok_and(|labels| labels.ready_since == Some(self.launched));
        self.phase == Phase::Running && (when == Ready::Running || noted)
    }

    /// What it takes of the capacity. One whose tags are damaged holds nothing that could be counted, but it is one.
    pub(crate) fn total(&self) -> Resources {
        self.labels.as_ref().map_or_else(|_| Resources::default(), |labels| labels.total)
    }

    /// How the tenant gets in, while there is a public address.
    pub(crate) fn access(&self) -> Option<Access> {
        let (labels, host) = (self.labels.as_ref().ok()?, self.address.clone()?);
        Some(Access {
            user: labels.user.clone(),
            host,
            port: labels.ssh_port,
            host_key: labels.host_key.clone(),
        })
    }

    /// What the node is told.
    pub(crate) fn instance(&self, when: Ready) -> Instance {
        let (id, state, access) = (self.id.clone(), self.state(when), self.access());
        Instance { lease: self.lease, id, state, access, total: self.total() }
    }

    fn state(&self, when: Ready) -> InstanceState {
        if let Err(why) = &self.labels {
            return InstanceState::Failed { reason: format!("{why}; deprovision it") };
        }
        match self.phase {
            Phase::Running if self.is_ready(when) => InstanceState::Running,
            Phase::Pending | Phase::Running => InstanceState::Starting,
            Phase::Stopping | Phase::Stopped => match &self.reason {
                Some((code, message)) if code != STOPPED_AS_ASKED => {
                    InstanceState::Failed { reason: format!("it was stopped: {code} {message}") }
                }
                _ => InstanceState::Stopped,
            },
            Phase::Gone => InstanceState::Failed { reason: self.why_gone() },
        }
    }

    /// EC2's words for why it ended.
    pub(crate) fn why_gone(&self) -> String {
        let (code, message) = self.reason.clone().unwrap_or_default();
        format!("EC2 has ended instance {}: {code} {message}", self.id)
    }
}

fn address_of(instance: &Ec2Instance) -> Option<String> {
    let known = |address: &&str| !address.is_empty();
    let second = instance.network_interfaces().iter().flat_map(|card| card.ipv6_addresses());
    let second = second.filter_map(|address| address.ipv6_address()).find(known);
    instance.public_ip_address().filter(known).or(second).map(str::to_owned)
}

fn door_of(instance: &Ec2Instance, lease: B256) -> Option<String> {
    let name = tags::group_name(lease);
    let own = instance.security_groups().iter().find(|group| group.group_name() == Some(name.as_str()))?;
    own.group_id().map(str::to_owned)
}

/// Those that are still there, by lease and age.
pub(crate) fn sorted(mut machines: Vec<Machine>) -> Vec<Machine> {
    machines.retain(|machine| machine.phase != Phase::Gone);
    machines.sort_by(|a, b| (a.lease, a.age()).cmp(&(b.lease, b.age())));
    machines
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_sdk_ec2::primitives::DateTime;
    use aws_sdk_ec2::types::{InstanceState as Ec2State, StateReason, Tag};
    use sublet_adapter::conformance::OWNER;

    fn machine(state: InstanceStateName, tags: Vec<Tag>, reason: Option<&str>) -> Machine {
        let reason = reason.map(|code| StateReason::builder().code(code).message("because").build());
        let instance = Ec2Instance::builder()
            .instance_id("i-1")
            .launch_time(DateTime::from_secs(1000))
            .public_ip_address("192.0.2.1")
            .state(Ec2State::builder().name(state).build())
            .set_state_reason(reason)
            .set_tags(Some(tags))
            .build();
        Machine::with_lease(&instance, B256::repeat_byte(1)).unwrap()
    }

    fn tags() -> Vec<Tag> {
        let labels = Labels {
            lease: B256::repeat_byte(1),
            owner: OWNER,
            provider: Default::default(),
            order: B256::ZERO,
            total: Default::default(),
            image: "debian-12".into(),
            user: "admin".into(),
            ssh_port: 2222,
            host_key: "ssh-ed25519 AAAA".into(),
            starts_as_told: false,
            ready_since: None,
        };
        labels.tags(0)
    }

    #[test]
    fn running_counts_once_this_start_was_seen_to_be_ready() {
        let mut with_note = tags();
        with_note.push(tags::ready_tag(1000));
        let mut with_old_note = tags();
        with_old_note.push(tags::ready_tag(999));
        for (tags, when, state) in [
            (tags(), Ready::Running, InstanceState::Running),
            (tags(), Ready::Ssh, InstanceState::Starting),
            (with_old_note, Ready::Ssh, InstanceState::Starting),
            (with_note, Ready::Ssh, InstanceState::Running),
        ] {
            let instance = machine(InstanceStateName::Running, tags, None).instance(when);
            assert_eq!(instance.state, state);
            let access = instance.access.unwrap();
            assert_eq!(
                (access.user.as_str(), access.host.as_str(), access.port),
                ("admin", "192.0.2.1", 2222)
            );
        }
    }

    #[test]
    fn a_stop_that_nobody_asked_for_is_a_failure() {
        let state = |reason| machine(InstanceStateName::Stopped, tags(), reason).instance(Ready::Ssh).state;
        assert_eq!(state(Some(STOPPED_AS_ASKED)), InstanceState::Stopped);
        assert_eq!(state(None), InstanceState::Stopped);
        let failed = state(Some("Client.InstanceInitiatedShutdown"));
        assert!(matches!(failed, InstanceState::Failed { reason } if reason.contains("InstanceInitiated")));
    }

    #[test]
    fn damaged_tags_are_a_failure_that_can_be_ended() {
        let instance = machine(InstanceStateName::Running, Vec::new(), None).instance(Ready::Running);
        assert!(matches!(instance.state, InstanceState::Failed { reason } if reason.contains("deprovision")));
        assert_eq!(instance.access, None);
    }
}
