//! The flags for the address of a function or a model.

use alloy_primitives::B256;
use clap::Args;
use sublet_api::{client::ApiClient, functions::FunctionInfo};
use sublet_market::{function::FUNCTIONS, route::DOMAINS};

use crate::{
    commands::{address, quote},
    errors::{Refused, refuse},
    output::{short, who},
};

#[derive(Debug, Args)]
pub(in super::super) struct GatewayArgs {
    /// A domain of your own; `none` removes it.
    #[arg(long, value_name = "NAME", help_heading = "Address")]
    domain: Option<String>,
    /// The gateway: the account, or its first digits, of a provider that offers `ingress=functions`.
    #[arg(long, value_name = "PROVIDER", help_heading = "Address")]
    via: Option<String>,
}

/// Where a function is served.
pub(in super::super) struct Gateway {
    pub(in super::super) node: B256,
    /// Its provider, for people.
    pub(in super::super) name: String,
    pub(in super::super) domain: Option<String>,
}

impl GatewayArgs {
    /// The one that is named, else the last one, else the one with the best reputation. It must have the trait `needed`.
    pub(in super::super) async fn choose(
        &self,
        client: &ApiClient,
        before: Option<&FunctionInfo>,
        needed: &'static str,
    ) -> anyhow::Result<Gateway> {
        let domain = match self.domain.as_deref() {
            None => before.and_then(|it| it.address.domain.clone()),
            Some("none") => None,
            Some(text) => {
                Some(address::domain(text).map_err(|why| Refused(format!("--domain {text}: {why}")))?)
            }
        };
        let offers = quote::heard(client).await?;
        let own = client.status().await?.node;
        let mut traits = vec![FUNCTIONS, needed];
        traits.dedup();
        traits.extend(domain.as_ref().map(|_| DOMAINS));
        let fitting = offers.iter().filter(|offer| {
            offer.refused.is_none()
                && offer.node != own
                && traits.iter().all(|it| offer.terms.traits.contains(it))
        });
        let node = match (&self.via, before.and_then(|it| it.address.ingress)) {
            (Some(via), _) => address::gateway(client, via, needed).await?,
            (None, Some(last)) => last,
            (None, None) => {
                let Some(best) = fitting.max_by_key(|offer| offer.points) else {
                    let traits = traits.join(" and ");
                    refuse!(
                        "no offer has {traits}, so no gateway can serve it: a provider becomes one with `sublet provide --gateway DOMAIN`, \
                         and --via names one that has no offer by its peer id"
                    );
                };
                best.node
            }
        };
        let offer = offers.iter().find(|offer| offer.node == node);
        Ok(Gateway { node, name: offer.map_or_else(|| short(&node), |offer| who(offer.provider)), domain })
    }
}
