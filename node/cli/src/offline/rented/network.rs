//! The RPC endpoints and peers that a rented node gets. Those of the owner's home may be of no use elsewhere, or secret.

use reqwest::Url;
use sublet_base::{home::Home, reach::Reach};
use sublet_daemon::config::Config;

use super::wish::Wish;
use crate::{
    errors::{Refused, refuse},
    offline::{
        network_file::NetworkFile,
        reach::{reach_of_peer, reach_of_url},
    },
};

#[derive(Debug)]
pub(super) struct Network {
    /// At least one, the best first.
    pub(super) rpc_urls: Vec<String>,
    /// At least one.
    pub(super) bootstrap: Vec<String>,
    /// For the quote.
    pub(super) warnings: Vec<String>,
}

impl Network {
    /// For a node that the home sponsors.
    pub(super) fn of(home: &Home, wish: &Wish) -> anyhow::Result<Self> {
        let config = Config::load(home)?;
        let (public, published) = NetworkFile::joined(home)
            .map(|network| (network.rpc_urls, network.bootstrap))
            .unwrap_or_default();
        let own: Vec<String> = config.chain.rpc_urls().into_iter().map(str::to_owned).collect();
        let known = config.p2p.bootstrap.iter().map(ToString::to_string);
        let peers = wish.bootstrap.iter().cloned().chain(known).chain(published).collect();
        Ok(Self::choose(&wish.rpc_urls, &public, &own, peers)?)
    }

    /// Endpoints are those that were `typed`, or else the network file's `public` ones, or else the home's `own`.
    fn choose(
        typed: &[String],
        public: &[String],
        own: &[String],
        peers: Vec<String>,
    ) -> Result<Self, Refused> {
        let usable = |urls: &[String]| -> Vec<String> {
            urls.iter().filter(|url| reach_of_url(url) > Reach::Host).cloned().collect()
        };
        let mut rpc_urls = usable(if typed.is_empty() { public } else { typed });
        if rpc_urls.is_empty() && typed.is_empty() {
            rpc_urls = usable(own);
        }
        if rpc_urls.is_empty() {
            refuse!(
                "the RPC endpoint is on this computer's loopback, as a devnet's is, where a rented machine cannot reach it: name one \
                 with another address with --rpc-url"
            );
        }
        let mut bootstrap = Vec::new();
        for peer in peers {
            if reach_of_peer(&peer) > Reach::Host && !bootstrap.contains(&peer) {
                bootstrap.push(peer);
            }
        }
        if bootstrap.is_empty() {
            refuse!(
                "this home has no bootstrap peer that another computer can reach: name one with --bootstrap"
            );
        }
        let secret =
            rpc_urls.iter().filter(|url| !public.contains(*url)).filter_map(|url| host_with_secret(url));
        let mut warnings: Vec<String> = secret
            .map(|host| {
                format!("the node gets your RPC URL at {host}, with any key in it; --rpc-url names another")
            })
            .collect();
        if rpc_urls.iter().all(|url| reach_of_url(url) == Reach::Network)
            || bootstrap.iter().all(|peer| reach_of_peer(peer) == Reach::Network)
        {
            warnings.push(
                "its RPC endpoints or peers have private addresses, which most providers block".to_owned(),
            );
        }
        Ok(Self { rpc_urls, bootstrap, warnings })
    }
}

/// The host of a URL that has more than that. Services put their keys into any of the other parts.
fn host_with_secret(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    let has_more =
        !url.username().is_empty() || url.password().is_some() || url.path() != "/" || url.query().is_some();
    url.host_str().filter(|_| has_more).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: &str = "/dns4/peer.example.org/tcp/4001";
    const PUBLIC: &str = "https://rpc.example.org/main";
    const PAID: &str = "https://paid.example.org/v2/SECRET";

    fn choose(typed: &[&str], public: &[&str], own: &[&str], peers: &[&str]) -> Result<Network, Refused> {
        let owned = |all: &[&str]| all.iter().map(ToString::to_string).collect::<Vec<_>>();
        Network::choose(&owned(typed), &owned(public), &owned(own), owned(peers))
    }

    #[test]
    fn the_homes_own_endpoint_leaves_it_only_with_a_warning_that_keeps_its_key() {
        let public = choose(&[], &[PUBLIC], &[PAID], &[PEER]).unwrap();
        assert!(public.rpc_urls == [PUBLIC] && public.warnings.is_empty());
        for network in [choose(&[], &[], &[PAID], &[PEER]), choose(&[PAID], &[PUBLIC], &[], &[PEER])] {
            let said = network.unwrap().warnings.concat();
            assert!(said.contains("paid.example.org") && !said.contains("SECRET"), "{said}");
        }
    }

    #[test]
    fn what_only_this_computer_reaches_is_left_out_or_refused() {
        for url in ["http://127.0.0.1:8545", "http://localhost:8545", "http://[::1]:8545", "http://0.0.0.0:1"]
        {
            assert!(choose(&[], &[url], &[url], &[PEER]).unwrap_err().0.ends_with("--rpc-url"), "{url}");
            assert!(choose(&[url], &[PUBLIC], &[], &[PEER]).is_err(), "{url}");
        }
        let near = "/ip4/127.0.0.1/tcp/4001";
        assert!(choose(&[], &[PUBLIC], &[], &[near]).unwrap_err().0.ends_with("--bootstrap"));
        assert_eq!(choose(&[], &[PUBLIC], &[], &[near, PEER, PEER]).unwrap().bootstrap, [PEER]);
        let private = choose(&["http://10.0.0.1:8545"], &[], &[], &[PEER]).unwrap();
        assert!(private.warnings.concat().contains("private addresses"));
    }
}
