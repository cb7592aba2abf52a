//! Transfers between the market's chain and another, through Across.
//!
//! An order's progress is read from the state of the two chains, at a block whose time is known. Logs only add the hashes of its
//! transactions.

use std::sync::Arc;

use alloy::{
    rpc::types::Filter,
    sol,
    sol_types::{SolCall, SolStruct as _},
};
use alloy_primitives::{Address, B256, TxKind, U256, keccak256};
use sublet_contracts::CloudToken;
use sublet_keys::WalletSigner;
use sublet_market::bridge::{BridgeOrder, SignedBridgeOrder};

use crate::{
    across::{self, BridgeEnd, Route},
    client::{
        Chain, ChainOptions,
        payments::{ReceiveWithAuthorization, authorizationStateCall},
        token::token_digest,
    },
    error::ChainError,
    event,
    rpc::{Head, Rpc, Start},
    sender::{SendOptions, Sender, TxRequest},
};

/// The pool's status of a deposit that has arrived.
const FILLED: u8 = 2;

sol! {
    /// ERC-3009.
    event AuthorizationUsed(address indexed authorizer, bytes32 indexed nonce);
}

/// Whether a step of a transfer has happened, as of one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Observed {
    /// Whether it has.
    pub has_happened: bool,
    /// The block's time.
    pub at: u64,
}

/// A payment of the pool to a depositor. One payment may refund several deposits.
#[derive(Debug, Clone, Copy)]
pub struct PoolPayment {
    /// Its transaction.
    pub tx: B256,
    /// The token's coins.
    pub coins: u128,
    /// The time of its block.
    pub at: u64,
}

/// Reads the token and the bridge on one chain. Each query fails if the RPC does not answer.
#[derive(Debug, Clone)]
pub struct BridgeClient {
    rpc: Rpc,
    end: BridgeEnd,
}

impl BridgeClient {
    /// On the market's chain.
    #[must_use]
    pub fn of_market(chain: &Chain, end: BridgeEnd) -> Self {
        Self { rpc: chain.rpc().clone(), end }
    }

    /// On another chain, through the first endpoint that serves it.
    pub async fn connect(rpc_urls: &[String], end: BridgeEnd) -> Result<Self, ChainError> {
        let mut failure = ChainError::Url { url: String::new(), reason: "there is none".into() };
        for url in rpc_urls {
            let rpc = Rpc::new(url, ChainOptions::default().request_timeout)?;
            match rpc.require_chain(end.chain_id).await {
                Ok(()) => return Ok(Self { rpc, end }),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// The newest block.
    pub async fn head(&self) -> Result<Head, ChainError> {
        self.rpc.head().await
    }

    /// What keeps this chain from being an end of a transfer of the market's token, if anything.
    pub async fn fault(&self, symbol: &str, decimals: u8) -> Result<Option<String>, ChainError> {
        let BridgeEnd { token, spoke_pool, periphery, .. } = self.end;
        for (name, address) in [("token", token), ("spoke_pool", spoke_pool), ("periphery", periphery)] {
            if !self.rpc.has_code(address).await? {
                return Ok(Some(format!("its {name} {address} is no contract")));
            }
        }
        let found = (
            self.of_token("the token's symbol", CloudToken::symbolCall {}).await?,
            self.of_token("the token's decimals", CloudToken::decimalsCall {}).await?,
        );
        if (found.0.as_str(), found.1) != (symbol, decimals) {
            let (found, has) = (sublet_market::text::clean(&found.0), found.1);
            return Ok(Some(format!(
                "its token is {found} with {has} decimals, not {symbol} with {decimals}"
            )));
        }
        let is_paused =
            self.rpc.view("SpokePool.pausedDeposits", spoke_pool, across::pausedDepositsCall {}).await?
                || self.rpc.view("SpokePool.pausedFills", spoke_pool, across::pausedFillsCall {}).await?;
        Ok(is_paused.then(|| "the bridge is paused there".to_owned()))
    }

    /// Whether `handler` is a contract that follows instructions. The pool would pay an address without code, and call nothing.
    pub async fn is_handler(&self, handler: Address) -> Result<bool, ChainError> {
        let nothing = across::handle(across::all_or_nothing([]));
        Ok(self.rpc.has_code(handler).await?
            && self.rpc.optional_view("the handler", handler, nothing).await?.is_some())
    }

    /// Whether the token has ERC-3009, and the periphery hashes an order as this program does.
    pub async fn takes_signatures(&self, route: &Route, order: &BridgeOrder) -> Result<bool, ChainError> {
        let nonce = route.witness(order);
        let state = authorizationStateCall { authorizer: order.owner, nonce };
        let witness = across::getERC3009DepositWitnessCall { data: route.deposit_data(order) };
        Ok(self.rpc.optional_view("the token's authorizationState", self.end.token, state).await?.is_some()
            && self.rpc.optional_view("the periphery's witness", self.end.periphery, witness).await?
                == Some(nonce))
    }

    /// An account's coins of the token, and whether it has gas.
    pub async fn holdings(&self, account: Address) -> Result<(u128, bool), ChainError> {
        let coins = self.of_token("the token's balanceOf", CloudToken::balanceOfCall { account }).await?;
        Ok((coins.saturating_to(), self.rpc.balance(account).await? > 0))
    }

    /// What the owner signs for the token.
    pub async fn authorization_digest(&self, route: &Route, order: &BridgeOrder) -> Result<B256, ChainError> {
        let authorization = ReceiveWithAuthorization {
            from: order.owner,
            to: self.end.periphery,
            value: U256::from(order.total()),
            validAfter: U256::ZERO,
            validBefore: across::valid_before(order),
            nonce: route.witness(order),
        };
        token_digest(&self.rpc, self.end.token, authorization.eip712_hash_struct()).await
    }

    /// The id that the order's deposit gets on this chain, which is its origin.
    pub async fn deposit_id(&self, route: &Route, order: &BridgeOrder) -> Result<B256, ChainError> {
        let call = across::getDepositIdCall {
            depositor: order.owner,
            authorizer: order.owner,
            nonceIdentifier: keccak256("AuthorizationNonce"),
            nonce: route.witness(order).into(),
            spokePool: self.end.spoke_pool,
        };
        Ok(self.rpc.view("the periphery's getDepositId", self.end.periphery, call).await?.into())
    }

    /// Whether the order's tokens have entered the bridge on this chain.
    pub async fn departure(&self, route: &Route, order: &BridgeOrder) -> Result<Observed, ChainError> {
        let head = self.head().await?;
        let call = authorizationStateCall { authorizer: order.owner, nonce: route.witness(order) };
        let is_used =
            self.rpc.view_at("the token's authorizationState", self.end.token, call, head.number).await?;
        Ok(Observed { has_happened: is_used, at: head.timestamp })
    }

    /// Whether they have arrived on this chain.
    pub async fn arrival(
        &self,
        route: &Route,
        order: &BridgeOrder,
        id: B256,
    ) -> Result<Observed, ChainError> {
        let head = self.head().await?;
        let call = across::fillStatusesCall { relayHash: route.relay_hash(order, id.into()) };
        let status =
            self.rpc.view_at("SpokePool.fillStatuses", self.end.spoke_pool, call, head.number).await?;
        Ok(Observed { has_happened: status == U256::from(FILLED), at: head.timestamp })
    }

    /// The transaction of a departure, if the endpoint shows it soon after the block `first`.
    pub async fn departure_tx(&self, owner: Address, witness: B256, first: u64) -> Option<B256> {
        let filter = event::filter::<AuthorizationUsed>(self.end.token);
        self.first_tx(&filter.topic1(owner.into_word()).topic2(witness), first).await
    }

    /// The same for an arrival.
    pub async fn arrival_tx(&self, origin: u64, deposit_id: B256, first: u64) -> Option<B256> {
        let filter = event::filter::<across::FilledRelay>(self.end.spoke_pool);
        self.first_tx(&filter.topic1(U256::from(origin)).topic2(deposit_id), first).await
    }

    async fn first_tx(&self, filter: &Filter, first: u64) -> Option<B256> {
        let last = self.head().await.ok()?.number.max(first);
        self.rpc.log_page(filter, first, last, Start::Oldest).await.ok()?.logs.first()?.transaction_hash
    }

    /// The pool's payments to `owner` in some blocks from `first` on, and the first block that is not read.
    pub async fn payments_to(
        &self,
        owner: Address,
        first: u64,
    ) -> Result<(Vec<PoolPayment>, u64), ChainError> {
        let last = self.head().await?.number;
        if last < first {
            return Ok((Vec::new(), first));
        }
        let filter = event::filter::<CloudToken::Transfer>(self.end.token);
        let filter = filter.topic1(self.end.spoke_pool.into_word()).topic2(owner.into_word());
        let page = self.rpc.next_logs(&filter, first, last).await?;
        let mut payments = Vec::new();
        for log in &page.logs {
            let Some((tx, block)) = log.transaction_hash.zip(log.block_number) else { continue };
            let coins = U256::try_from_be_slice(&log.data().data).unwrap_or_default().saturating_to();
            payments.push(PoolPayment { tx, coins, at: self.rpc.known_block(block).await?.timestamp });
        }
        Ok((payments, page.blocks.end().saturating_add(1)))
    }

    /// Sends an order on this chain, which is not the market's. It waits for an earlier transaction of the key instead, because
    /// that may be the same order.
    pub async fn send(
        &self,
        route: &Route,
        signed: &SignedBridgeOrder,
        signer: WalletSigner,
        options: SendOptions,
    ) -> Result<(), ChainError> {
        let journal = Arc::clone(&ChainOptions::default().journal);
        let sender = Sender::new(self.rpc.clone(), signer, self.end.chain_id, options, journal);
        if sender.has_pending().await? {
            return Ok(());
        }
        let request = TxRequest {
            call: "bridgeDeposit",
            to: TxKind::Call(self.end.periphery),
            input: route.deposit(signed).into(),
            value: 0,
            at_stake: None,
        };
        Box::pin(sender.send(&request, None)).await.map(drop)
    }

    async fn of_token<C: SolCall>(&self, what: &'static str, call: C) -> Result<C::Return, ChainError> {
        self.rpc.view(what, self.end.token, call).await
    }
}
