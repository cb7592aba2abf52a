//! `sublet infra create --by market`: the same file, fulfilled by machines that are rented instead of hosts that are recruited.

use clap::{Args, ValueEnum};
use sublet_api::deployments::Document;
use sublet_infra::{Budget, Specification, specification::RentTerms};
use sublet_market::pricing::Price;

use crate::{
    commands::{deploy, price_limit},
    content::IpfsArgs,
    context::Context,
    errors::{Refused, refuse},
    values,
};

/// Who runs the machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum By {
    /// Hosts that stake for slots in the application's own contracts.
    Hosts,
    /// Market providers, through leases that this node's deployment engine maintains.
    Market,
}

/// What machines on the market may cost.
#[derive(Debug, Args)]
#[command(next_help_heading = "Rented machines")]
pub(super) struct Rent {
    /// Who runs the machines.
    ///
    /// With the market, only the leases go on the chain.
    #[arg(long, value_enum, default_value_t = By::Hosts)]
    by: By,
    /// Maximum price of each machine, such as 0.1/h or 0.05USD/h.
    #[arg(long, value_parser = price_limit::parse, value_name = "PRICE")]
    max_price: Option<Price>,
    /// How far ahead to pay.
    #[arg(long, default_value = "1h", value_parser = values::lease_duration, value_name = "DURATION")]
    lease: u32,
    /// Maximum daily cost of all machines together.
    #[arg(long, value_parser = values::amount, value_name = "AMOUNT")]
    budget: Option<u128>,
    #[command(flatten)]
    pub(super) gateway: IpfsArgs,
    /// Skip the confirmation.
    #[arg(long, short)]
    pub(super) yes: bool,
}

impl Rent {
    pub(super) fn is_wanted(&self) -> bool {
        self.by == By::Market
    }

    /// Hands the groups to the deployment engine of the running node.
    pub(super) async fn run(self, context: &Context, specification: &Specification) -> anyhow::Result<()> {
        let Some(max_rate) = price_limit::resolve(context, self.max_price).await? else {
            refuse!("renting on the market needs a maximum price, such as --max-price \"0.1 CTK/h\"");
        };
        let terms = RentTerms {
            max_rate,
            lease_seconds: self.lease,
            budget: Budget { per_day: self.budget, total: None },
            ipfs_gateway: self.gateway.ipfs_gateway.as_deref(),
        };
        let template = specification.deployment(&terms).map_err(Refused)?;
        super::artifacts::check_content(specification, &self.gateway).await?;
        let document = Document { document: template.to_yaml(), name: None, inputs: Default::default() };
        deploy::apply(context, &document, self.yes, false).await
    }
}
