//! A workload's domains, and the ingress that serves its addresses.

use alloy_primitives::B256;
use clap::Args;
use sublet_api::{
    client::ApiClient,
    types::OfferInfo,
    workloads::{WorkloadDomain, WorkloadInfo},
};
pub(super) use sublet_infra::container::INGRESS;
use sublet_infra::container::Ports;
use sublet_market::route::{DOMAINS, GATEWAY};

use crate::{
    commands::address::{self, Tls},
    errors::{Refused, refuse},
};

/// As a value of `--domain` or `--via`, it drops what an earlier `up` has set.
const NONE: &str = "none";
const HTTPS_PORT: u16 = 443;

#[derive(Debug, Default, Clone, Args)]
pub(super) struct AddressArgs {
    /// A domain of your own for the published HTTP port. With several ports, give NAME:PORT for each; `none` removes them.
    #[arg(long, value_name = "NAME[:PORT]", help_heading = "Address")]
    pub(super) domain: Vec<String>,
    /// Who holds the keys of the domains' certificates; by default the ingress.
    #[arg(long, value_enum, value_name = "MODE", help_heading = "Address")]
    pub(super) tls: Option<Tls>,
    /// Another provider whose ingress serves the addresses: the account, or its first digits, of one that offers `ingress=gateway`.
    #[arg(long, value_name = "PROVIDER", help_heading = "Address")]
    pub(super) via: Option<String>,
}

/// What is asked of the node.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    pub(super) domains: Vec<WorkloadDomain>,
    pub(super) via: Option<B256>,
    /// Whether a gateway may be chosen where the provider has no ingress.
    takes_any_gateway: bool,
}

impl AddressArgs {
    /// What no flag names stays as it was `before`. The domains' ports become public.
    pub(super) async fn resolve(
        &self,
        client: &ApiClient,
        before: Option<WorkloadInfo>,
        ports: &mut Ports,
    ) -> anyhow::Result<Addresses> {
        let before = before.unwrap_or_default();
        let via = match self.via.as_deref() {
            None => before.via,
            Some(NONE) => None,
            Some(via) => Some(address::gateway(client, via, GATEWAY).await?),
        };
        let domains = self.domains(before.domains, ports)?;
        ports.http.extend(domains.iter().map(|domain| domain.port));
        Ok(Addresses { domains, via, takes_any_gateway: self.via.is_none() })
    }

    fn domains(&self, before: Vec<WorkloadDomain>, ports: &Ports) -> Result<Vec<WorkloadDomain>, Refused> {
        let mut all = match &self.domain[..] {
            [] if self.tls.is_some() => refuse!("--tls needs --domain"),
            [] => match before.iter().find(|domain| ports.private.contains(&domain.port)) {
                Some(WorkloadDomain { name, port, .. }) => {
                    refuse!(
                        "port {port} is private, but serves {name}: pass --domain none, or name it again"
                    );
                }
                None => before,
            },
            [none] if none == NONE => Vec::new(),
            given => given.iter().map(|text| self.parse(text, ports)).collect::<Result<_, _>>()?,
        };
        all.sort_by_key(|domain| domain.port);
        for (at, WorkloadDomain { name, port, .. }) in all.iter().enumerate() {
            if !ports.open.tcp.contains(port) {
                refuse!("{name} is for port {port}, which is not published: name another with --domain");
            }
            if all[..at].iter().any(|other| other.port == *port || other.name == *name) {
                refuse!("--domain {name}: each port has one domain, and each domain one port");
            }
        }
        Ok(all)
    }

    fn parse(&self, text: &str, ports: &Ports) -> Result<WorkloadDomain, Refused> {
        let (mut domain, wrong) =
            (WorkloadDomain::default(), |why: &str| Refused(format!("--domain {text}: {why}")));
        domain.passthrough = self.tls == Some(Tls::Passthrough);
        let with_port = text.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?)));
        domain.name = address::domain(with_port.map_or(text, |(name, _)| name))
            .map_err(|why| wrong(&why.to_string()))?;
        // A port that is not known to speak HTTP may be a database's, so it must be named.
        let usual: Vec<u16> =
            if domain.passthrough { vec![HTTPS_PORT] } else { ports.http.iter().copied().collect() };
        domain.port = match (with_port, &usual[..]) {
            (Some((_, port)), _) | (None, &[port]) => port,
            _ => return Err(wrong(&format!("name the published port, as in {text}:8080"))),
        };
        Ok(domain)
    }
}

impl Addresses {
    /// The trait of a provider that can serve them itself.
    pub(super) fn ingress_trait(&self) -> &'static str {
        if self.domains.is_empty() { INGRESS } else { DOMAINS }
    }

    /// The gateway with the best reputation that can serve them.
    pub(super) fn best_gateway<'a>(&self, offers: &'a [OfferInfo]) -> Option<&'a OfferInfo> {
        let serves = |offer: &&OfferInfo| {
            offer.refused.is_none()
                && [GATEWAY, self.ingress_trait()].iter().all(|it| offer.terms.traits.contains(it))
        };
        offers.iter().filter(|_| self.takes_any_gateway).filter(serves).max_by_key(|offer| offer.points)
    }
}

/// Tells what is left to do for the addresses of a workload that has started.
pub(super) async fn note_what_is_left(client: &ApiClient, name: &str) -> anyhow::Result<()> {
    let all = client.addresses().await?;
    all.iter().filter(|one| one.workload.as_deref() == Some(name)).for_each(address::note_what_is_left);
    Ok(())
}

#[cfg(test)]
mod tests {
    use sublet_market::ports::PortSet;

    use super::*;

    fn domains(
        flags: &[&str],
        tls: Option<Tls>,
        http: &[u16],
        before: Vec<WorkloadDomain>,
    ) -> Result<Vec<WorkloadDomain>, Refused> {
        let args = AddressArgs { domain: flags.iter().map(|&flag| flag.into()).collect(), tls, via: None };
        let ports = Ports {
            open: PortSet::new(&[80, 443, 5432, 8080], &[]),
            http: http.iter().copied().collect(),
            ..Ports::default()
        };
        args.domains(before, &ports)
    }

    #[test]
    fn a_domain_gets_the_only_http_port_and_never_a_guessed_one() {
        let one = |flag, tls, http: &[u16]| {
            domains(&[flag], tls, http, Vec::new()).map(|all| (all[0].name.clone(), all[0].port))
        };
        assert_eq!(one("Shop.test.", None, &[8080]).unwrap(), ("shop.test".into(), 8080));
        assert_eq!(one("shop.test:80", None, &[80, 8080]).unwrap(), ("shop.test".into(), 80));
        assert_eq!(one("shop.test", Some(Tls::Passthrough), &[80]).unwrap(), ("shop.test".into(), 443));
        for (flag, http, why) in [
            ("shop.test", &[80, 8080][..], "name the published port"),
            ("shop.test", &[], "name the published port"),
            ("shop.test:81", &[80], "is not published"),
            ("https://shop.test", &[80], "without a scheme"),
        ] {
            assert!(one(flag, None, http).unwrap_err().to_string().contains(why), "{flag}");
        }
    }

    #[test]
    fn a_second_up_keeps_the_domains_unless_it_names_others_or_none() {
        let first = domains(&["a.test"], None, &[80], Vec::new()).unwrap();
        assert_eq!(domains(&[], None, &[80], first.clone()).unwrap(), first.clone());
        assert_eq!(domains(&[NONE], None, &[80], first.clone()).unwrap(), Vec::new());
        let now_private = Ports { open: PortSet::new(&[80], &[]), private: [80].into(), ..Ports::default() };
        assert!(
            AddressArgs::default().domains(first.clone(), &now_private).unwrap_err().0.contains("is private")
        );
        assert!(
            domains(&["a.test", "b.test"], None, &[80], first)
                .unwrap_err()
                .to_string()
                .contains("each port has one")
        );
    }
}
