//! Sends the wallet's transactions while no node runs.

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use sublet_api::{
    extras::LeaseTotal,
    types::{EndCost, EndedLease, Operator, Role, Transaction},
};
use sublet_buyer::fund::check_top_up;
use sublet_chain::{Call, Chain, ChainOptions, InfraOrder};
use sublet_core::{
    EngineError,
    account::Account,
    error::{Kind, LeaseError},
};
use sublet_daemon::{
    config::Config,
    http::{
        end_cost, lease_total,
        wallet::{transaction, transactions},
    },
    node::connect_chain,
};
use sublet_market::interruptible::Stage;
use sublet_store::{ClosedStore, Ending, Purchase, Store};

use super::{reader::chain_options, unlock::PassphraseArgs};
use crate::{context::Context, output::note};

/// The unlocked wallet and its chain. Transactions go into the journal of the home's store, as a node's do.
pub(crate) struct Sender {
    chain: Chain,
    account: Account,
}

impl Sender {
    pub(crate) async fn open(context: &Context, passphrase: &PassphraseArgs) -> anyhow::Result<Self> {
        let config = Config::load(&context.home)?;
        let wallet = passphrase.unlock(context, &config.wallet).await?;
        let journal = Arc::new(ClosedStore::new(context.home.store()));
        let options = ChainOptions { journal, ..chain_options() };
        let chain = connect_chain(&context.home, &config, wallet.clone(), options).await?;
        let maker = config.wallet.maker.unwrap_or(chain.address());
        let account = Account::new(chain.clone(), maker, wallet, None);
        account.voucher_terms().await?;
        Ok(Self { chain, account })
    }

    pub(crate) async fn deposit(&self, amount: u128) -> anyhow::Result<Vec<Transaction>> {
        Ok(transactions(&self.account.deposit(amount).await.map_err(with_relay_hint)?))
    }

    pub(crate) async fn withdraw(&self, amount: u128) -> anyhow::Result<Vec<Transaction>> {
        Ok(transactions(&self.account.withdraw(amount).await.map_err(with_relay_hint)?))
    }

    pub(crate) async fn send(&self, to: Address, amount: u128) -> anyhow::Result<Vec<Transaction>> {
        Ok(transactions(&self.account.send(to, amount).await?))
    }

    pub(crate) async fn set_operator(&self, operator: &Operator) -> anyhow::Result<Vec<Transaction>> {
        Ok(transactions(&self.account.set_operator(operator.key, operator.approved).await?))
    }

    pub(crate) async fn carry_out(&self, order: &InfraOrder) -> anyhow::Result<Vec<Transaction>> {
        Ok(transactions(&self.chain.infra().carry_out(order).await?))
    }

    /// The transaction, and until when the lease is paid for after it.
    pub(crate) async fn top_up(&self, id: B256, secs: u32) -> anyhow::Result<(Transaction, u64)> {
        let (chain, maker) = (&self.chain, self.account.maker());
        let lease = chain.lease(id).await?;
        anyhow::ensure!(
            lease.buyer == maker,
            "{maker} is not the buyer of the lease {id}: use the home that rented it"
        );
        let free = chain.maker(maker).await?.free;
        check_top_up(id, &lease, secs, chain.now(), free, "")?;
        Ok((self.execute(Call::TopUp { id, secs }).await?, u64::from(lease.funded_until) + u64::from(secs)))
    }

    /// A lease's rate, base units a second.
    pub(crate) async fn rate(&self, id: B256) -> anyhow::Result<u64> {
        Ok(self.chain.lease(id).await?.rate)
    }

    /// When the provider's notice for a lease ends, and the present chain time; `None` if none counts, or that is unknown.
    pub(crate) async fn running_notice(&self, context: &Context, id: B256) -> Option<(u64, u64)> {
        let path = Some(context.home.store()).filter(|path| path.exists())?;
        let purchase: Purchase = Store::open(&path).ok()?.get(id.as_slice()).ok()??;
        let (notice, now) = (purchase.notice()?, self.chain.now());
        let given_at = *self.chain.payments().notices_of(vec![id]).await.ok()?.first()?;
        Some((Stage::of(given_at, notice, now).end()?, now))
    }

    /// The base units that a refused top-up lacks in the Market, if that is why.
    pub(crate) fn missing_for_top_up(refusal: &anyhow::Error) -> Option<u128> {
        match refusal.downcast_ref() {
            Some(EngineError::Lease(LeaseError::TopUpUnfunded { missing, .. })) => Some(*missing),
            _ => None,
        }
    }

    pub(crate) async fn cost(&self, id: B256, ending: Ending) -> anyhow::Result<EndCost> {
        let view = self.chain.lease(id).await?;
        let maker = self.account.maker();
        anyhow::ensure!(
            [view.buyer, view.provider].contains(&maker),
            "{maker} is no party of the lease {id}: use the home of its buyer or provider"
        );
        let role = if view.buyer == maker { Role::Buyer } else { Role::Provider };
        Ok(end_cost::cost(&view, role, ending, self.chain.now(), self.chain.params())?)
    }

    pub(crate) async fn total(&self, id: B256) -> anyhow::Result<Option<LeaseTotal>> {
        Ok(lease_total::read(&self.chain, id, Vec::new()).await?)
    }

    /// Makes the call whose cost the user has confirmed.
    pub(crate) async fn end(&self, id: B256, cost: &EndCost) -> anyhow::Result<EndedLease> {
        let call = match cost.call.as_str() {
            "abort" => Call::Abort { id },
            "reject" => Call::Reject { id },
            "providerClose" => Call::ProviderClose { id },
            _ => Call::Close { id },
        };
        Ok(EndedLease::Sent(self.execute(call).await?))
    }

    async fn execute(&self, call: Call) -> anyhow::Result<Transaction> {
        let report = self.account.execute(call).await.map_err(|error| with_relay_hint(error.into()))?;
        note("`status` and `lease list` show this change once the node runs again");
        Ok(transaction(&report.call, &report))
    }
}

/// Relayers are peers, which only a running node reaches.
fn with_relay_hint(error: EngineError) -> EngineError {
    if error.kind() == Kind::Gas {
        note("note: a running node can have a peer send this for a wallet without gas: `sublet node start`");
    }
    error
}
