//! Buyers without gas: with tokens of their own, or with a voucher.

use alloy::{primitives::keccak256, signers::local::PrivateKeySigner};
use serde_json::{Value, json};

use super::{act, buyer::Buyer, merged};
use crate::world::{TOKEN, World};

impl World {
    /// Adds a buyer with so many tokens in its wallet, and no gas.
    pub async fn buyer_without_gas(
        &self,
        name: &str,
        settings: &str,
        tokens: u128,
    ) -> anyhow::Result<Buyer<'_>> {
        let node = self.install(name, settings, None)?;
        self.give(node.address, tokens).await?;
        self.start(&node).await?;
        Ok(Buyer { node, world: self })
    }
}

impl<'a> Buyer<'a> {
    /// Leaves its wallet with so much of the native currency.
    pub fn set_gas(&self, wei: u128) {
        self.world.outside.chain.lock().set_gas(self.node.address, wei);
    }

    /// Makes a voucher of 10 tokens for a day, unless `options` replace fields of the request, and adds its holder.
    pub async fn sponsor(&self, name: &str, options: Value) -> anyhow::Result<Self> {
        let holder = PrivateKeySigner::from_bytes(&keccak256(name))?.address();
        let usual = json!({ "holder": holder, "amount": (10 * TOKEN).to_string(), "valid_for": 86_400 });
        let mut voucher =
            act(&self.node, "voucher", name, self.node.post("vouchers", merged(usual, &options))).await?;
        let account = serde_json::from_value(voucher["account"].take())?;
        let own = self.node.get::<Value>("status").await?["node"].take();
        let settings = format!("[wallet]\nmaker = '{account}'\n[gasless]\nsponsor = {own}");
        let node = self.world.install(name, &settings, Some(account))?;
        self.world.start(&node).await?;
        Ok(Buyer { node, world: self.world })
    }
}
