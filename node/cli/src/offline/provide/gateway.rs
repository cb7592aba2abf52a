//! `provide --gateway`: an HTTP ingress that also serves other providers' machines, functions and models.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    num::NonZeroU16,
};

use sublet_market::{is_host, route::canonical};

use super::draft::Draft;

/// It needs no privileges.
const DEFAULT_PORT: u16 = 8080;
const PUBLISHED_PORTS: &str = "30000-30999";
/// What a new gateway serves without pay: enough for a group, and little for a stranger to take.
const UNPAID: [(&str, i64); 2] = [("gateway_routes", 8), ("functions", 16)];

/// The domain whose names lead to this host, and the port for their requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Gateway {
    domain: String,
    port: Option<NonZeroU16>,
}

/// `DOMAIN[:PORT]`
pub(super) fn parse(text: &str) -> Result<Gateway, String> {
    let wrong =
        || "give a domain whose names lead to this host, such as apps.example.org:8080 or lab.localhost";
    let (domain, port) = match text.split_once(':') {
        Some((domain, port)) => (domain, Some(port.parse().map_err(|_| wrong())?)),
        None => (text, None),
    };
    let domain = canonical(domain);
    if !is_host(&domain) || !domain.contains('.') || domain.parse::<IpAddr>().is_ok() {
        return Err(wrong().into());
    }
    Ok(Gateway { domain, port })
}

/// The host of the published ports, and the address on which to listen.
fn place_of(domain: &str) -> (String, IpAddr) {
    if domain.ends_with(".localhost") {
        // These names lead only here, so nobody else gets a way in.
        (Ipv4Addr::LOCALHOST.to_string(), Ipv4Addr::LOCALHOST.into())
    } else {
        // The wildcard record covers this name, and may not cover the domain itself.
        (format!("ports.{domain}"), Ipv4Addr::UNSPECIFIED.into())
    }
}

impl Gateway {
    /// Writes it into the draft. What the owner has set besides the domain and the port stays.
    pub(super) fn prepare(&self, draft: &mut Draft) -> anyhow::Result<()> {
        let before = draft.provider()?.ingress;
        let http = before.as_ref().and_then(|ingress| ingress.http.as_ref());
        let (host, own_ip) = place_of(&self.domain);
        // A host that this flag has written follows the domain.
        let follows = before.as_ref().zip(http).is_some_and(|(ingress, http)| {
            http.domain != self.domain && ingress.host == place_of(&http.domain).0
        });
        if before.is_none() {
            draft.add_table("ingress");
            draft.set(&["ingress", "ports"], Some(PUBLISHED_PORTS))?;
        }
        if before.is_none() || follows {
            draft.set(&["ingress", "host"], Some(host))?;
            draft.set(&["ingress", "listen"], Some(own_ip.to_string()))?;
        }
        if http.is_none() {
            draft.add_table("ingress.http");
        }
        let ip = http.filter(|_| !follows).map_or(own_ip, |http| http.listen.ip());
        let port =
            self.port.map(NonZeroU16::get).or(http.map(|http| http.listen.port())).unwrap_or(DEFAULT_PORT);
        draft.set(&["ingress", "http", "domain"], Some(self.domain.as_str()))?;
        draft.set(&["ingress", "http", "listen"], Some(SocketAddr::new(ip, port).to_string()))?;
        for (key, count) in UNPAID {
            let path = ["ingress", "http", key];
            let is_off = draft.get(&path).and_then(|value| value.as_integer()).unwrap_or(0) == 0;
            draft.set(&path, is_off.then_some(count))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use sublet_base::home::Home;

    use super::*;

    const PROVIDER: &str = "[provider.hypervisor]\nimages_dir = 'images'\nstate_dir = 'machines'\n\
                            capacity = { vcpus = 1, memory_mib = 512, disk_gib = 4 }\n";

    /// The host and the bind address of the ports, the domain, its listener and the number of functions.
    fn after(sections: &str, flags: &[&str]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let home = Home::new(folder.path());
        std::fs::write(
            home.config(),
            format!("[chain]\nrpc_url = 'http://127.0.0.1:1'\n{PROVIDER}{sections}"),
        )
        .unwrap();
        let mut draft = Draft::read(&home).unwrap();
        for flag in flags {
            parse(flag).unwrap().prepare(&mut draft).unwrap();
        }
        let ingress = draft.provider().unwrap().ingress.unwrap();
        let http = ingress.http.unwrap();
        format!("{} {} {} {} {}", ingress.host, ingress.listen, http.domain, http.listen, http.functions)
    }

    #[test]
    fn only_a_domain_of_other_hosts_opens_the_port_to_them() {
        let local = "127.0.0.1 127.0.0.1 lab.localhost 127.0.0.1:8080 16";
        let open = "ports.apps.example.org 0.0.0.0 apps.example.org 0.0.0.0:8080 16";
        assert_eq!(after("", &["lab.localhost"]), local);
        assert_eq!(after("", &["Apps.example.org"]), open);
        assert_eq!(after("", &["lab.localhost", "apps.example.org"]), open);
        assert_eq!(after("", &["apps.example.org", "lab.localhost"]), local);
    }

    #[test]
    fn the_owners_settings_stay() {
        let own = "[provider.ingress]\nhost = '203.0.113.7'\nports = '1-9'\n\
                   [provider.ingress.http]\ndomain = 'a.example.org'\nlisten = '[::]:443'\nfunctions = 2\n";
        assert_eq!(after(own, &["b.example.org"]), "203.0.113.7 0.0.0.0 b.example.org [::]:443 2");
        assert_eq!(after(own, &["a.example.org:81"]), "203.0.113.7 0.0.0.0 a.example.org [::]:81 2");
    }

    #[test]
    fn anything_but_a_domain_and_a_port_is_refused() {
        for text in [
            "",
            "localhost:x",
            "a.example.org:0",
            "a.example.org:99999",
            "http://a.example.org",
            "203.0.113.7",
            "a b",
        ] {
            assert!(parse(text).unwrap_err().contains("such as"), "{text}");
        }
    }
}
