//! Who held which endpoint when. Level-triggered: each pass compares what is held now with the open records.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
};

use alloy_primitives::{Address, B256};
use sublet_adapter::Instance;
use sublet_base::phase::ProviderPhase;
use sublet_store::{
    ChainLease, HeldEndpoint, Holding, HostedRoute, Promise, PublicWay, Row as _, Store, StoreError, Tenancy,
};

use super::{
    Complaint, Sighting,
    complaint::{canonical, host_and_port},
};
use crate::ingress::IngressSettings;

/// Ended holdings of one tenant, of about 90 bytes each. Older ones are merged into one that is unlisted.
const MAX_ENDED: usize = 256;

/// What is held now: an empty record and its endpoints, by the record's key.
#[derive(Default)]
struct Held(BTreeMap<Vec<u8>, (Tenancy, BTreeSet<HeldEndpoint>)>);

impl Held {
    fn add(
        &mut self,
        lease: Option<B256>,
        buyer: Option<Address>,
        endpoints: impl IntoIterator<Item = HeldEndpoint>,
    ) {
        let tenancy = Tenancy { lease, buyer, holdings: Vec::new() };
        self.0.entry(tenancy.key()).or_insert_with(|| (tenancy, BTreeSet::new())).1.extend(endpoints);
    }
}

/// Keeps the [`Tenancy`] records.
pub(super) struct Tenancies {
    store: Store,
    /// The host of published ports.
    host: Option<String>,
    /// The ingress's host names, with `*` for the first label.
    names: Option<String>,
    /// Whether machines are reached at ports of their host.
    shares_address: bool,
}

impl Tenancies {
    pub(super) fn new(store: Store, ingress: Option<IngressSettings>, shares_address: bool) -> Self {
        let host = ingress.as_ref().map(|it| canonical(&it.host));
        let names = ingress.and_then(|it| host_and_port(&it.names?)).map(|(host, _)| host);
        Self { store, host, names, shares_address }
    }

    fn name(&self, label: &str) -> Option<HeldEndpoint> {
        Some(HeldEndpoint::Name(self.names.as_ref()?.replacen('*', label, 1)))
    }

    fn endpoints_of(&self, promise: &Promise, machine: Option<&Instance>) -> Vec<HeldEndpoint> {
        let published = promise.ports.published.iter().filter_map(|one| match &one.way {
            PublicWay::Port(port) => Some(HeldEndpoint::PublishedPort(self.host.clone()?, *port)),
            PublicWay::Name(label) => self.name(label),
        });
        // A resold machine has its address, and its traffic, at another provider.
        if promise.is_sublet() {
            return published.collect();
        }
        // The backend knows of a changed address first.
        let access =
            machine.map_or(promise.access.as_ref(), |it| it.access.as_ref().filter(|_| it.is_running()));
        let own = access.and_then(|access| {
            let host = canonical(&access.host);
            let is_public =
                !host.ends_with(".invalid") && !host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
            let endpoint = if self.shares_address {
                HeldEndpoint::SshPort(host, access.port)
            } else {
                HeldEndpoint::Address(host)
            };
            is_public.then_some(endpoint)
        });
        published.chain(own).chain([HeldEndpoint::Machine]).collect()
    }

    fn held(&self, open: &[Promise], machines: &HashMap<B256, Instance>) -> Result<Held, StoreError> {
        let mut held = Held::default();
        for promise in open.iter().filter(|one| one.phase == ProviderPhase::Leased && !one.is_storage()) {
            let endpoints = self.endpoints_of(promise, machines.get(&promise.id));
            held.add(Some(promise.id), Some(promise.bid.order.buyer), endpoints);
        }
        let routes = if self.names.is_some() { self.store.all::<HostedRoute>()? } else { Vec::new() };
        for hosted in routes {
            let lease = hosted.function.is_none().then_some(hosted.route.lease);
            let domain = hosted.route.domain.clone().map(HeldEndpoint::Name);
            held.add(lease, hosted.account(), self.name(&hosted.name).into_iter().chain(domain));
        }
        held.0.retain(|_, (_, endpoints)| !endpoints.is_empty());
        Ok(held)
    }

    /// Begins and ends holdings. It writes only what has changed.
    pub(super) fn observe(
        &self,
        open: &[Promise],
        machines: &HashMap<B256, Instance>,
        now: u64,
    ) -> Result<(), StoreError> {
        let Held(mut held) = self.held(open, machines)?;
        for before in self.store.all::<Tenancy>()? {
            let key = before.key();
            let (buyer, endpoints) = held.remove(&key).map(|(it, all)| (it.buyer, all)).unwrap_or_default();
            let mut after = Tenancy { buyer: before.buyer.or(buyer), ..before.clone() };
            let at = if endpoints.is_empty() { self.ended_at(&before, now)? } else { now };
            update(&mut after, &endpoints, at);
            if after != before {
                self.store.put(&after)?;
            }
            if endpoints.is_empty() {
                self.store.archive::<Tenancy>(&key)?;
            }
        }
        for (key, (mut new, endpoints)) in held {
            if !self.store.restore::<Tenancy>(&key, |past| update(past, &endpoints, now))? {
                update(&mut new, &endpoints, now);
                self.store.put(&new)?;
            }
        }
        Ok(())
    }

    /// A node that was off learns late of an end. An address may have gone to a stranger once the funds had run out.
    fn ended_at(&self, tenancy: &Tenancy, now: u64) -> Result<u64, StoreError> {
        let lease = self.store.find::<ChainLease>(&tenancy.key())?;
        let funded_until = lease.map(|it| u64::from(it.view.funded_until)).filter(|until| *until > 0);
        Ok(funded_until.map_or(now, |until| until.min(now)))
    }

    /// Records the address from which a machine's traffic comes, for all of the machine's time.
    pub(super) fn note_source(&self, lease: B256, source: IpAddr) -> Result<(), StoreError> {
        let endpoint = HeldEndpoint::Source(source.to_canonical().to_string());
        let Some(mut tenancy) = self.store.find::<Tenancy>(lease.as_slice())? else { return Ok(()) };
        let machine = tenancy.holdings.iter().rfind(|it| it.endpoint == HeldEndpoint::Machine);
        let Some(holding) = machine.map(|it| Holding { endpoint, first: it.first, last: it.last }) else {
            return Ok(());
        };
        if tenancy.holdings.contains(&holding) {
            return Ok(());
        }
        tenancy.holdings.push(holding);
        self.replace(&tenancy)
    }

    /// Writes a record that may be archived. The next pass archives it again.
    fn replace(&self, tenancy: &Tenancy) -> Result<(), StoreError> {
        let was_archived = self.store.restore::<Tenancy>(&tenancy.key(), |past| past.clone_from(tenancy))?;
        if was_archived { Ok(()) } else { self.store.put(tenancy) }
    }

    /// Forgets the holdings that ended before `since`. The largest time forgets those that last, too.
    pub(super) fn prune(&self, since: u64) -> Result<(), StoreError> {
        for mut tenancy in Tenancy::until(&self.store, since)? {
            tenancy.holdings.retain(|it| it.last.unwrap_or(u64::MAX) > since);
            self.replace(&tenancy)?;
            if tenancy.holdings.is_empty() {
                self.store.remove::<Tenancy>(&tenancy.key())?;
            }
        }
        Ok(())
    }

    /// The holdings that fit a complaint, and the machines of its time.
    pub(super) fn find(&self, complaint: &Complaint) -> Result<(Vec<Sighting>, Vec<Sighting>), StoreError> {
        let mut sightings = Vec::new();
        let mut machines = Vec::new();
        for tenancy in Tenancy::since(&self.store, complaint.from)? {
            for holding in tenancy.holdings.iter().filter(|it| complaint.overlaps(it.first, it.last)) {
                if holding.endpoint == HeldEndpoint::Machine {
                    machines.push(sighting(&tenancy, holding, false));
                }
                sightings.extend(
                    fit(&holding.endpoint, complaint).map(|exact| sighting(&tenancy, holding, exact)),
                );
            }
        }
        Ok((sightings, machines))
    }
}

/// Makes `held` the holdings that last.
fn update(tenancy: &mut Tenancy, held: &BTreeSet<HeldEndpoint>, now: u64) {
    let mut new = held.clone();
    for holding in tenancy.holdings.iter_mut().filter(|it| it.last.is_none()) {
        let is_source = matches!(holding.endpoint, HeldEndpoint::Source(_));
        let lasts =
            if is_source { held.contains(&HeldEndpoint::Machine) } else { new.remove(&holding.endpoint) };
        if !lasts {
            holding.last = Some(now.max(holding.first));
        }
    }
    tenancy.holdings.extend(new.into_iter().map(|endpoint| Holding { endpoint, first: now, last: None }));
    let is_foldable = |it: &Holding| {
        it.last.is_some() && !matches!(it.endpoint, HeldEndpoint::Machine | HeldEndpoint::Source(_))
    };
    let mut excess = tenancy.holdings.iter().filter(|it| is_foldable(it)).count().saturating_sub(MAX_ENDED);
    if excess == 0 {
        return;
    }
    // One more, to make room for what replaces them. An earlier replacement is the first of all, and so goes too.
    excess += 1;
    let oldest: Vec<Holding> = tenancy.holdings.extract_if(.., |it| is_foldable(it)).take(excess).collect();
    let first = oldest.iter().map(|it| it.first).min().unwrap_or(now);
    let last = oldest.iter().filter_map(|it| it.last).max();
    tenancy.holdings.insert(0, Holding { endpoint: HeldEndpoint::Unlisted, first, last });
}

/// Whether an endpoint is exactly what a complaint names, or `None` if it cannot be.
fn fit(endpoint: &HeldEndpoint, complaint: &Complaint) -> Option<bool> {
    match endpoint {
        HeldEndpoint::Machine => None,
        HeldEndpoint::Unlisted => Some(false),
        HeldEndpoint::Name(host) | HeldEndpoint::Address(host) | HeldEndpoint::Source(host) => {
            (*host == complaint.host).then_some(true)
        }
        HeldEndpoint::PublishedPort(host, port) | HeldEndpoint::SshPort(host, port) => match complaint.port {
            // A host has other names and addresses than the configured one, which this node does not know.
            Some(named) => (named == *port).then_some(*host == complaint.host),
            // The host's own traffic, and that of all its machines, has the same address.
            None => (*host == complaint.host).then_some(false),
        },
    }
}

fn sighting(tenancy: &Tenancy, holding: &Holding, is_exact: bool) -> Sighting {
    let (kind, what) = match &holding.endpoint {
        HeldEndpoint::Machine => ("machine", "had a machine here".to_owned()),
        HeldEndpoint::PublishedPort(host, port) => {
            ("published_port", format!("had the public port {port} of {host}"))
        }
        HeldEndpoint::SshPort(host, port) => ("ssh_port", format!("had the ssh port {port} of {host}")),
        HeldEndpoint::Name(name) => ("name", format!("had the name {name}")),
        HeldEndpoint::Address(host) | HeldEndpoint::Source(host) => {
            ("address", format!("had the address {host}"))
        }
        HeldEndpoint::Unlisted => ("unlisted", "had more ports and names than are kept".to_owned()),
    };
    Sighting {
        lease: tenancy.lease,
        buyer: tenancy.buyer,
        kind,
        what,
        first: holding.first,
        last: holding.last,
        is_exact,
    }
}

#[cfg(test)]
mod tests {
    use sublet_core::samples::promise;
    use sublet_market::Access;
    use sublet_store::Publication;

    use super::*;

    const NOON: u64 = 1_800_000_000;

    fn tenancies(shares_address: bool) -> (tempfile::TempDir, Tenancies) {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&folder.path().join("db")).unwrap();
        let host = Some("203.0.113.7".to_owned());
        (folder, Tenancies { store, host, names: Some("*.apps.test".to_owned()), shares_address })
    }

    fn leased(number: u8, ways: &[PublicWay]) -> Promise {
        let mut promise = Promise { id: B256::repeat_byte(number), ..promise(ProviderPhase::Leased) };
        promise.ports.published = ways.iter().map(|way| Publication { port: 80, way: way.clone() }).collect();
        promise
    }

    /// The numbers of the leases that are found at this second, and whether exactly.
    fn who(all: &Tenancies, endpoint: &str, at: u64) -> Vec<(u8, bool)> {
        let (found, _) = all.find(&Complaint::parse(endpoint, None, Some(0), at).unwrap()).unwrap();
        found.iter().map(|it| (it.lease.unwrap()[0], it.is_exact)).collect()
    }

    #[test]
    fn a_port_that_changes_hands_leads_to_its_holder_of_the_time_until_that_is_forgotten() {
        let (_folder, all) = tenancies(true);
        let ways = [PublicWay::Port(30_000), PublicWay::Name("web".to_owned())];
        all.observe(&[leased(1, &ways)], &HashMap::new(), NOON).unwrap();
        all.observe(&[], &HashMap::new(), NOON + 100).unwrap();
        all.observe(&[leased(2, &ways[..1])], &HashMap::new(), NOON + 200).unwrap();
        assert_eq!(who(&all, "203.0.113.7:30000", NOON + 50), [(1, true)]);
        assert_eq!(who(&all, "https://web.apps.test/x", NOON + 50), [(1, true)]);
        assert_eq!(who(&all, "203.0.113.7:30000", NOON + 150), []);
        assert_eq!(who(&all, "203.0.113.7:30000", NOON + 9_000), [(2, true)]);
        assert_eq!(who(&all, "host.test:30000", NOON + 50), [(1, false)]);
        assert_eq!(who(&all, "203.0.113.7", NOON + 50), [(1, false)]);
        assert_eq!(who(&all, "203.0.113.7:30001", NOON + 50), []);
        all.prune(NOON + 150).unwrap();
        assert_eq!(Tenancy::since(&all.store, 0).unwrap().len(), 1);
        all.prune(u64::MAX).unwrap();
        assert_eq!(Tenancy::since(&all.store, 0).unwrap(), []);
    }

    #[test]
    fn a_machine_is_found_by_its_own_address_on_any_port_and_by_its_hosts_only_on_its_own() {
        let mut promise = leased(1, &[]);
        let host = "198.51.100.9".to_owned();
        promise.access = Some(Access { user: "root".into(), host, port: 22, host_key: String::new() });
        for (shares_address, other_port) in [(false, vec![(1, true)]), (true, vec![])] {
            let (_folder, all) = tenancies(shares_address);
            all.observe(std::slice::from_ref(&promise), &HashMap::new(), NOON).unwrap();
            assert_eq!(who(&all, "198.51.100.9:22", NOON), [(1, true)]);
            assert_eq!(who(&all, "198.51.100.9:40000", NOON), other_port);
        }
    }

    #[test]
    fn an_address_on_a_bridge_counts_for_all_of_the_machines_time() {
        let (_folder, all) = tenancies(true);
        let open = [leased(1, &[])];
        all.observe(&open, &HashMap::new(), NOON).unwrap();
        for at in [NOON + 100, NOON + 200] {
            all.note_source(open[0].id, "203.0.113.65".parse().unwrap()).unwrap();
            all.observe(&open, &HashMap::new(), at).unwrap();
        }
        all.observe(&[], &HashMap::new(), NOON + 300).unwrap();
        let found = [0, 300, 301].map(|after| who(&all, "203.0.113.65:51000", NOON + after).len());
        assert_eq!(found, [1, 1, 0]);
    }

    #[test]
    fn a_tenant_that_changes_its_ports_all_the_time_cannot_erase_its_record() {
        let mut tenancy = Tenancy { lease: None, buyer: None, holdings: Vec::new() };
        for port in 0..1_000 {
            let held = [HeldEndpoint::Machine, HeldEndpoint::PublishedPort("a.test".to_owned(), port)];
            update(&mut tenancy, &held.into(), NOON + u64::from(port));
        }
        assert_eq!(tenancy.holdings.len(), MAX_ENDED + 2);
        let unlisted = Holding { endpoint: HeldEndpoint::Unlisted, first: NOON, last: Some(NOON + 744) };
        assert_eq!(tenancy.holdings[0], unlisted);
    }
}
