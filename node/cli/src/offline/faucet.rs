//! `sublet faucet`

use alloy_primitives::B256;
use clap::Args;
use serde_json::json;
use sublet_api::types::{Amount, MoveTokens};
use sublet_chain::{Deployment, FAUCET_GAS_WEI, faucet};
use sublet_daemon::config::Config;
use sublet_market::amount::{BASE_UNITS_PER_CTK, plain};

use super::unlock;
use crate::{context::Context, errors::refuse, output::short, values};

/// What a newcomer gets.
pub(crate) const TOKENS: u128 = 100 * BASE_UNITS_PER_CTK;

/// Get free tokens and gas money for this home's wallet, on a development chain.
///
/// That is the chain of `sublet devnet`, anvil or Hardhat's node. A wallet gets at most 10,000 tokens in all. Needs no running node.
#[derive(Debug, Args)]
pub(crate) struct Faucet {
    /// Amount of tokens, for example 100.
    #[arg(long, default_value = "100", value_parser = values::some_amount, value_name = "AMOUNT")]
    amount: u128,
}

impl Faucet {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let address = unlock::address(context).await?;
        eprintln!("waiting for the chain…");
        let tx = fill(context, self.amount).await?;
        let data = json!({ "address": address, "ctk": Amount(self.amount), "tx": tx });
        context.output.print(&data, |_| {
            format!(
                "{address} got {} and gas, in {}\nnext: `sublet wallet deposit {}`",
                Amount(self.amount),
                short(&tx),
                plain(self.amount)
            )
        })
    }
}

/// Gives the home's wallet gas money and so many tokens, on a development chain.
pub(crate) async fn fill(context: &Context, amount: u128) -> anyhow::Result<B256> {
    if let Some(remote) = context.remote() {
        return Ok(remote.client.faucet(&MoveTokens { amount: Amount(amount) }).await?.tx);
    }
    if context.is_private() {
        refuse!(
            "only development chains have a faucet: ask this market's founder for `sublet market credit`"
        );
    }
    let config = Config::load(&context.home)?;
    let deployment = Deployment::read(&config.chain.deployment)?;
    let address = unlock::address(context).await?;
    Ok(faucet(&config.chain.rpc_url, &deployment, address, amount, FAUCET_GAS_WEI).await?)
}
