//! Buyers without gas: with tokens of their own, or with a voucher.

use std::rc::Rc;

use alloy::{
    primitives::{Address, B256, hex, keccak256},
    signers::local::PrivateKeySigner,
};
use anyhow::Context as _;
use futures::future::join;
use serde_json::{Value, json};
use sublet_chain::Deployment;

use super::{
    act,
    buyer::Buyer,
    freeloader::{Cheat, Freeloader},
    merged,
};
use crate::{
    clock::{self, sleep},
    dice,
    fake::evm,
    node::Node,
    world::{TOKEN, World},
};

/// In a random market: the node that relays and sponsors, and the names of its selfish holder and of a selfish stranger.
const PAYER: &str = "rel";
const HOLDER: &str = "hob";
const STRANGER: &str = "mia";
/// Seconds after which a bid has been settled, or never will be.
const BID_ENDS: u64 = 150;
/// Seconds in which a halt of the chain ends, and a lease that never starts can be aborted.
const CLEAN_UP: u64 = 1_800;

fn any_cheat() -> Cheat {
    if dice::chance(50) { Cheat::FrontRun } else { Cheat::Expire(dice::between(0..=12)) }
}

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

    /// Gives the token a `receiveWithAuthorization` that leaves the decision to the owner's code, as USDC does (ERC-1271). Its
    /// code hash changes, so no node can start afterwards.
    pub fn let_token_ask_owners(&self) -> anyhow::Result<()> {
        let token = Deployment::read(&self.folder().join("deployment.json"))?.token;
        let original = Address::repeat_byte(0xc0);
        let front = [
            // Jumps to 0x3b for that selector.
            &hex!("5f3560e01c63ef55bec614603b57")[..],
            // Delegates all else to the original code.
            &hex!("365f5f375f5f365f73"),
            original.as_slice(),
            &hex!("5af43d5f5f3e6037573d5ffd5b3d5ff3"),
            // Calls the owner with all gas, and reverts unless that succeeds.
            &hex!("5b5f5f5f5f6004355afa604b575f5ffd5b"),
            // Moves the amount in the mapping of balances, which is at slot 0.
            &hex!("6004355f5260405f206044358154039055"),
            &hex!("6024355f5260405f20604435815401905500"),
        ];
        let mut chain = self.outside.chain.lock();
        let code = evm::account(&chain.blocks[&chain.head()].state, token).code.context("no token")?;
        chain.set_code(original, code.original_bytes());
        chain.set_code(token, front.concat().into());
        Ok(())
    }

    fn node_named(&self, name: &str) -> Option<Rc<Node>> {
        self.nodes().into_iter().find(|node| &*node.host.name == name)
    }

    /// Adds the selfish parties of a random market that has a relayer.
    pub(crate) async fn add_freeloaders(&self) -> anyhow::Result<()> {
        let sponsor = Buyer { node: self.node_named(PAYER).context("no relayer")?, world: self };
        sponsor.sponsor(HOLDER, json!({ "amount": (50 * TOKEN).to_string() })).await?;
        self.freeloader(STRANGER)?.fund(100).await
    }

    /// Has them cheat, if there are any. Refusals are in the history.
    pub(crate) async fn freeload(&self, until: u64) {
        let (Some(payer), Some(node)) = (self.node_named(PAYER), self.node_named(HOLDER)) else { return };
        let (Ok(holder), Ok(mut stranger)) = (self.freeloader(HOLDER), self.freeloader(STRANGER)) else {
            return;
        };
        let depositing = async {
            while clock::now() + BID_ENDS < until {
                _ = stranger.deposit(&payer, any_cheat()).await;
                sleep(dice::between(5..=60)).await;
            }
        };
        join(depositing, Buyer { node, world: self }.freeload(&holder, &payer, until)).await;
    }
}

impl<'a> Buyer<'a> {
    /// Rents one machine after another, cheats its provider and the sponsor with each, and leaves no lease open.
    async fn freeload(&self, holder: &Freeloader<'_>, sponsor: &Node, until: u64) {
        let world = self.world;
        let mut round = 0;
        let mut last_bid = clock::now();
        while clock::now() + 2 * BID_ENDS < until {
            round += 1;
            let rented = self.rent(&format!("{HOLDER}{round}"), json!({ "duration": 300 })).await;
            last_bid = clock::now();
            if let Ok(lease) = rented
                && world.until_running(lease).await.is_ok()
            {
                let provider = world.nodes().into_iter().find(|it| it.address == world.lease(lease).provider);
                for _ in 0..3 {
                    _ = match provider.as_ref().filter(|_| dice::chance(50)) {
                        Some(provider) => holder.top_up(provider, lease, any_cheat()).await,
                        None => holder.end(sponsor, lease, any_cheat()).await,
                    };
                }
                holder.close(lease);
            }
            sleep(dice::between(10..=90)).await;
        }
        // Nobody may send its ends any more.
        while clock::now() < until + CLEAN_UP {
            let open = self.open_leases();
            if open.is_empty() && clock::now() > last_bid + BID_ENDS {
                return;
            }
            for lease in open {
                holder.close(lease);
                holder.abort(lease);
            }
            sleep(30).await;
        }
    }

    fn open_leases(&self) -> Vec<B256> {
        let ledger = self.world.ledger();
        let open = ledger.leases.iter().filter(|(_, it)| it.buyer == self.node.address && it.end.is_none());
        open.map(|(id, _)| *id).collect()
    }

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
