//! A statement's lines equal the change in the balances, and its gas what the node's transactions have cost.

use alloy::primitives::Address;
use anyhow::Context as _;
use sublet_api::earnings::{Earnings, EarningsItem};
use sublet_chain::Deployment;
use sublet_contracts::{CloudToken, Market};

use crate::{
    clock,
    fake::{chain::AMPLE_GAS, evm},
    history::violate,
    node::Node,
    world::World,
};

/// What the chain itself has after a block.
struct Held {
    market: i128,
    wallet: i128,
    wei: i128,
    nonce: u64,
}

impl World {
    /// A node's statement for a query such as `from=0`, after it was checked against the chain's state.
    pub async fn checked_earnings(&self, node: &Node, query: &str) -> anyhow::Result<Earnings> {
        let earnings: Earnings = node.get(&format!("provider/earnings?{query}")).await?;
        let (opening, closing) = earnings.opening.zip(earnings.closing).context("no balances")?;
        let before = self.held(node.address, opening.block)?;
        let after = self.held(node.address, closing.block)?;
        let explained = earnings.lines.iter().filter(|line| line.item != EarningsItem::Unexplained);
        let sums = explained.fold((0, 0), |sum, line| (sum.0 + line.market.0, sum.1 + line.wallet.0));
        let changes = (after.market - before.market, after.wallet - before.wallet);

        let gas = &earnings.gas;
        // A node gets its gas once, before its first transaction.
        let wei = if before.wei == 0 && after.wei > 0 { i128::try_from(AMPLE_GAS)? } else { before.wei };
        let is_gas_right = match gas.unrecorded {
            0 => i128::try_from(gas.wei.0)? == wei - after.wei,
            unrecorded => {
                let mut model = self.model();
                let account = model.account(node.address);
                unrecorded == account.sent_beside_node || !account.gaps.is_empty()
            }
        };
        if sums != changes || !is_gas_right || gas.transactions + gas.unrecorded != after.nonce - before.nonce
        {
            let moved = format!(
                "{changes:?} and {} wei in {} transactions",
                wei - after.wei,
                after.nonce - before.nonce
            );
            violate(
                "earnings_equal_balance",
                format!("{} has moved {moved}, and states {earnings:?}", node.host.name),
            );
        }
        Ok(earnings)
    }

    /// Tells the invariants that a node is about to lose the records since `backed_up_at`.
    pub fn expect_lost_records(&self, node: &Node, backed_up_at: u64) {
        self.model().account(node.address).gaps.push(backed_up_at..=clock::now());
    }

    fn held(&self, account: Address, block: u64) -> anyhow::Result<Held> {
        let deployment = Deployment::read(&self.folder().join("deployment.json"))?;
        let chain = self.outside.chain.lock();
        let block = &chain.blocks[&block];
        let maker = chain.ask(block, deployment.market, &Market::accountCall { maker: account });
        let coins = chain.ask(block, deployment.token, &CloudToken::balanceOfCall { account });
        let native = evm::account(&block.state, account);
        Ok(Held {
            market: maker.context("no Market")?.free.to(),
            wallet: coins.context("no token")?.to(),
            wei: native.balance.to(),
            nonce: native.nonce,
        })
    }
}
