//! The faucet of a development chain.

use std::{collections::HashMap, sync::Arc};

use alloy::{consensus::TxEip1559, sol_types::SolCall as _};
use alloy_primitives::{Address, B256, Bytes, U256};
use revm::DatabaseRef as _;
use sublet_chain::{FAUCET_GAS_WEI, FAUCET_LIMIT};
use sublet_contracts::CloudToken;
use sublet_market::OrderKey;
use tokio::sync::Mutex;

use crate::{Error, Replica, Sequencer, Transaction, error::blocking};

/// A transfer of tokens takes about half of this.
const GIFT_GAS: u64 = 100_000;

/// Gives gas and tokens from the chain's own key.
#[derive(Debug)]
pub(crate) struct Faucet {
    key: OrderKey,
    replica: Arc<Replica>,
    sequencer: Sequencer,
    /// The coins that each address has got. It is held while a gift is sent, so that nonces come in order.
    given: Mutex<HashMap<Address, U256>>,
}

impl Faucet {
    pub(crate) fn new(key: OrderKey, replica: Arc<Replica>, sequencer: Sequencer) -> Self {
        Self { key, replica, sequencer, given: Mutex::default() }
    }

    /// Sees to it that `to` has `wei`, or as much of that as a newcomer gets.
    pub(crate) async fn give_gas(&self, to: Address, wei: U256) -> Result<(), Error> {
        let _turn = self.given.lock().await;
        let missing = wei.min(U256::from(FAUCET_GAS_WEI)).saturating_sub(self.account(to).await?.1);
        if !missing.is_zero() {
            self.send(to, missing, Bytes::new()).await?;
        }
        Ok(())
    }

    /// Transfers coins of a CloudToken, and returns the transaction.
    pub(crate) async fn give_tokens(&self, token: Address, to: Address, value: U256) -> Result<B256, Error> {
        let mut given = self.given.lock().await;
        let total = given.get(&to).copied().unwrap_or_default().saturating_add(value);
        if total > U256::from(FAUCET_LIMIT) {
            return Err(Error::Refused(format!("{to} would get more than the faucet's limit")));
        }
        let hash =
            self.send(token, U256::ZERO, CloudToken::transferCall { to, value }.abi_encode().into()).await?;
        given.insert(to, total);
        Ok(hash)
    }

    async fn send(&self, to: Address, value: U256, input: Bytes) -> Result<B256, Error> {
        let charter = self.replica.charter();
        let unsigned = TxEip1559 {
            chain_id: charter.chain_id,
            nonce: self.account(charter.founder).await?.0,
            gas_limit: GIFT_GAS,
            max_fee_per_gas: charter.gas_price().into(),
            to: to.into(),
            value,
            input,
            ..TxEip1559::default()
        };
        let transaction = Transaction::signed(&self.key, unsigned)?;
        let hash = transaction.hash();
        self.sequencer.submit(vec![transaction]).await.map(|_| hash)
    }

    /// Its next nonce, and its balance.
    async fn account(&self, address: Address) -> Result<(u64, U256), Error> {
        let replica = Arc::clone(&self.replica);
        let read = move || replica.read(|history| replica.state(history, u64::MAX).basic_ref(address));
        Ok(blocking(read).await?.map(|account| (account.nonce, account.balance)).unwrap_or_default())
    }
}
