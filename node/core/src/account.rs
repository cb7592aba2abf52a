//! What a wallet's key does with its tokens and its name: deposits, withdrawals, operators. A running node
//! does it for its API; without one, a command does it straight on the chain.
//!
//! A node may sign with the key of an operator: then the account that pays and earns is its maker's, and only
//! the maker's own key moves tokens or names operators.

use std::{sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_chain::{Balances, Call, Chain, ChainError, Denial, PaymentCall, TxReport};
use sublet_keys::WalletSigner;
use sublet_market::{
    Order, OrderSignature, Signed, SignedCall, Token,
    sponsor::{VoucherState, VoucherTerms},
};
use tokio::sync::{Mutex, OnceCell};

use super::{EngineError, counters::Counters};
use crate::error::WalletError;

/// How long the permit of a deposit holds: a transaction may wait for a quieter time.
const PERMIT_LIFE: Duration = Duration::from_secs(3_600);
/// What the Market says when a permit does not count: its nonce was used by another one.
const PERMIT_VOID: &str = "ERC20InsufficientAllowance";
/// How often a deposit is tried whose permit does not count.
const DEPOSIT_TRIES: u32 = 8;
/// The pause before it is tried again.
const DEPOSIT_PAUSE: Duration = Duration::from_millis(500);

/// How long a call that goes through a voucher holds, seconds.
const SPONSORED_CALL_LIFE: u64 = 600;

/// A maker's account and the key that acts for it.
#[derive(Clone)]
pub struct Account {
    chain: Chain,
    maker: Address,
    wallet: WalletSigner,
    counters: Option<Arc<Counters>>,
    /// One deposit at a time signs its permit.
    deposits: Arc<Mutex<()>>,
    /// The terms of the voucher that the account is, if it is one, as they were first read.
    voucher: Arc<OnceCell<Option<VoucherTerms>>>,
}

/// What an account has, and who acts for it.
#[derive(Debug, Clone)]
pub struct Holdings {
    /// The maker's tokens and points.
    pub maker: Balances,
    /// Gas money of the key that sends transactions, in wei.
    pub gas: u128,
    /// Whether the maker approves the key, where that is not its own.
    pub approved: Option<bool>,
}

impl Account {
    /// The account of `maker`, for which `wallet` signs, and `chain` sends with its key; transactions are
    /// counted where there are counters.
    #[must_use]
    pub fn new(chain: Chain, maker: Address, wallet: WalletSigner, counters: Option<Arc<Counters>>) -> Self {
        Self { chain, maker, wallet, counters, deposits: Arc::default(), voucher: Arc::default() }
    }

    /// The address of the key that signs and sends: the maker's own, or that of its operator.
    #[must_use]
    pub fn key(&self) -> Address {
        self.chain.address()
    }

    /// Signs an order with the wallet. A key that is not on this machine is asked over the network.
    ///
    /// # Errors
    /// The key cannot sign.
    pub async fn sign<T: Order>(&self, order: T) -> Result<Signed<T>, ChainError> {
        let signed = self.wallet.sign_order(order, &self.chain.domain()).await;
        signed.map_err(|error| ChainError::Signing(error.to_string()))
    }

    /// Signs what is a hash already with the wallet.
    pub async fn sign_digest(&self, digest: B256) -> Result<OrderSignature, ChainError> {
        let signed = self.wallet.sign_digest(digest).await;
        signed.map_err(|error| ChainError::Signing(error.to_string()))
    }

    /// The secret of the hash chain for this key's `stake`-th stake as a validator.
    pub async fn beacon_secret(&self, stake: u64) -> Result<B256, ChainError> {
        self.chain.validators().beacon_secret(&self.wallet, stake).await
    }

    /// The key itself, for transactions on other chains.
    #[must_use]
    pub fn signer(&self) -> WalletSigner {
        self.wallet.clone()
    }

    /// Whether the key has anything to pay gas with, or needs nothing.
    pub async fn has_gas(&self) -> Result<bool, ChainError> {
        Ok(self.chain.gas().balance().await? > 0 || self.chain.gas().is_free().await?)
    }

    /// Fails when the wallet has no native currency: without gas a promise could not be kept.
    ///
    /// # Errors
    /// There is none, or the chain does not answer.
    pub async fn require_gas(&self) -> Result<(), EngineError> {
        if self.has_gas().await? {
            return Ok(());
        }
        let address = self.key();
        Err(WalletError::NoGas { address, chain_id: self.chain.deployment().chain_id }.into())
    }

    /// The key that signs, if it is not the maker's own.
    #[must_use]
    pub fn operator(&self) -> Option<Address> {
        Some(self.key()).filter(|key| *key != self.maker)
    }

    /// Whose account it is.
    #[must_use]
    pub fn maker(&self) -> Address {
        self.maker
    }

    /// What there is.
    pub async fn holdings(&self) -> Result<Holdings, EngineError> {
        let maker = self.chain.balances(self.maker).await?;
        let Some(key) = self.operator() else {
            return Ok(Holdings { gas: maker.eth, maker, approved: None });
        };
        let gas = self.chain.balances(key).await?.eth;
        Ok(Holdings { maker, gas, approved: Some(self.chain.is_operator(self.maker, key).await?) })
    }

    /// Moves tokens from the wallet into the Market. The Market is let take just that, by a permit in the same
    /// transaction: several deposits at once, of several homes too, take nothing from each other.
    ///
    /// # Errors
    /// The wallet has less, the key is an operator's, or the chain refuses.
    pub async fn deposit(&self, amount: u128) -> Result<Vec<TxReport>, EngineError> {
        self.require_own_key("deposit")?;
        self.require_payable(amount, "deposit")?;
        let there = self.chain.balances(self.maker).await?.wallet;
        if there < amount {
            return Err(WalletError::DepositUnfunded { wallet: self.maker, there, amount }.into());
        }
        let _turn = self.deposits.lock().await;
        let mut tries = DEPOSIT_TRIES;
        loop {
            tries -= 1;
            let Some(call) = self.permitted_deposit(amount).await? else {
                return self.approved_deposit(amount).await;
            };
            match self.execute(call).await {
                // Another home with this key has used the permit's nonce meanwhile.
                Err(error) if error.revert_name() == Some(PERMIT_VOID) && tries > 0 => {
                    tracing::debug!(%error, "signing the permit for a deposit again");
                    tokio::time::sleep(DEPOSIT_PAUSE).await;
                }
                // Some tokens have permits of their own kind.
                Err(error) if error.revert_name().is_some() && self.token() != Token::default() => {
                    return self.approved_deposit(amount).await;
                }
                sent => return Ok(vec![sent?]),
            }
        }
    }

    /// Moves tokens from the wallet into another account of the Market.
    pub async fn deposit_for(&self, account: Address, amount: u128) -> Result<TxReport, ChainError> {
        // Another deposit would replace the approval.
        let _turn = self.deposits.lock().await;
        self.execute(Call::Approve { amount }).await?;
        self.execute(Call::Payment(PaymentCall::DepositFor { account, amount })).await
    }

    fn token(&self) -> Token {
        self.chain.deployment().unit()
    }

    /// In two steps, for tokens without permits.
    async fn approved_deposit(&self, amount: u128) -> Result<Vec<TxReport>, EngineError> {
        let approved = self.execute(Call::Approve { amount }).await?;
        Ok(vec![approved, self.execute(Call::Deposit { amount }).await?])
    }

    /// `None` for a token without permits.
    async fn permitted_deposit(&self, amount: u128) -> Result<Option<Call>, ChainError> {
        let deadline = self.chain.now().saturating_add(PERMIT_LIFE.as_secs());
        let Some(digest) = self.chain.token().permit_digest(amount, deadline).await? else { return Ok(None) };
        let signature = self.sign_digest(digest).await?;
        Ok(Some(Call::DepositWithPermit { amount, deadline, signature }))
    }

    /// Moves free tokens from the Market to the wallet.
    ///
    /// # Errors
    /// Less is free, the key is an operator's, or the chain refuses.
    pub async fn withdraw(&self, amount: u128) -> Result<Vec<TxReport>, EngineError> {
        self.require_own_key("withdraw")?;
        self.require_payable(amount, "withdraw")?;
        let free = self.chain.balances(self.maker).await?.free;
        if free < amount {
            return Err(WalletError::WithdrawalUnfunded { free, amount }.into());
        }
        Ok(vec![self.execute(Call::Withdraw { amount }).await?])
    }

    /// Sends tokens from the wallet to another address. Nobody can call that back.
    ///
    /// # Errors
    /// The wallet has less, the address is one that loses them, the key is an operator's, or the chain refuses.
    pub async fn send(&self, to: Address, amount: u128) -> Result<Vec<TxReport>, EngineError> {
        self.require_own_key("send")?;
        self.require_payable(amount, "send")?;
        let deployment = self.chain.deployment();
        if [Address::ZERO, deployment.token, deployment.market, self.maker].contains(&to)
            || deployment.companions.values().any(|it| *it == to)
        {
            return Err(WalletError::NotAWallet { to }.into());
        }
        if self.chain.payments().voucher(to).await?.is_some() {
            return Err(WalletError::ToVoucher { to }.into());
        }
        let there = self.chain.balances(self.maker).await?.wallet;
        if there < amount {
            return Err(WalletError::TransferUnfunded { wallet: self.maker, there, amount }.into());
        }
        Ok(vec![self.execute(Call::Transfer { to, amount }).await?])
    }

    /// Lets a key sign orders and drive leases in the maker's name, or forbids it.
    ///
    /// # Errors
    /// The key is the maker's own, ours is an operator's, or the chain refuses.
    pub async fn set_operator(&self, key: Address, approved: bool) -> Result<Vec<TxReport>, EngineError> {
        self.require_own_key("operator approve|revoke")?;
        if key == self.maker || key == Address::ZERO {
            return Err(WalletError::InvalidOperator { key }.into());
        }
        if self.chain.is_operator(self.maker, key).await? == approved {
            return Ok(Vec::new());
        }
        Ok(vec![self.execute(Call::SetOperator { key, approved }).await?])
    }

    /// Whether a key may act for the maker.
    pub async fn is_operator(&self, key: Address) -> Result<bool, EngineError> {
        Ok(self.chain.is_operator(self.maker, key).await?)
    }

    /// Something, in whole coins of the token: the books have more decimals than some tokens.
    pub fn require_payable(&self, amount: u128, what: &str) -> Result<(), EngineError> {
        let token = self.token();
        let whole = token.base_units(token.coins(amount));
        if amount > 0 && whole == amount {
            return Ok(());
        }
        let what = what.to_owned();
        Err(match amount {
            0 => WalletError::ZeroAmount { what },
            _ => WalletError::TooPrecise {
                what,
                amount,
                decimals: token.decimals,
                nearest: whole.max(token.coin()),
            },
        }
        .into())
    }

    /// Refuses a wallet `command` that only the maker's own key may run.
    pub fn require_own_key(&self, command: &str) -> Result<(), EngineError> {
        let Some(key) = self.operator() else { return Ok(()) };
        if self.known_voucher().is_some() {
            return Err(WalletError::VoucherPaysOnlyLeases.into());
        }
        Err(WalletError::OperatorCannotPay { key, maker: self.maker, command: command.to_owned() }.into())
    }

    /// The terms of the voucher that this key holds, if the account is one. Its end may have come earlier since.
    pub async fn voucher_terms(&self) -> Result<Option<&VoucherTerms>, ChainError> {
        if self.operator().is_none() {
            return Ok(None);
        }
        let read =
            async || Ok::<_, ChainError>(self.chain.payments().voucher(self.maker).await?.map(|it| it.terms));
        Ok(self.voucher.get_or_try_init(read).await?.as_ref())
    }

    /// The same without asking the chain. A node has asked before its engines start.
    pub fn known_voucher(&self) -> Option<&VoucherTerms> {
        self.voucher.get()?.as_ref()
    }

    /// Whether nobody can revoke this key's right to act for the account.
    pub fn is_key_fixed(&self) -> bool {
        self.operator().is_none() || self.known_voucher().is_some()
    }

    /// Signs a call of the Market, to be made for a voucher's account.
    pub async fn through_voucher(&self, account: Address, inner: Call) -> Result<Call, ChainError> {
        let call = self.chain.to_sign(&inner, self.chain.now().saturating_add(SPONSORED_CALL_LIFE));
        let signature = self.sign_digest(call.digest(&self.chain.domain())).await?;
        Ok(Call::Sponsored { account, call: SignedCall { call, signature }, inner: Box::new(inner) })
    }

    /// Sends a call, through the voucher if it spends one, and counts how that ended.
    ///
    /// # Errors
    /// As [`Chain::execute`]. A call for someone else is refused: it must pass [`Chain::send_for`].
    pub async fn execute(&self, mut call: Call) -> Result<TxReport, ChainError> {
        if call.is_for_other(self.key(), self.maker) {
            return Err(Denial::Bypassed.into());
        }
        let name = call.name();
        if call.is_buyers() && self.voucher_terms().await?.is_some() {
            call = Box::pin(self.through_voucher(self.maker, call)).await?;
        }
        let sent = self.chain.execute(call).await;
        if let Some(counters) = &self.counters {
            counters.transaction(name, &sent);
        }
        sent
    }

    /// The voucher that pays for an account for which `signer` signs. An account's own key holds none.
    pub async fn voucher_behind(
        &self,
        account: Address,
        signer: Address,
    ) -> Result<Option<VoucherState>, ChainError> {
        if signer == account { Ok(None) } else { self.chain.payments().voucher(account).await }
    }

    /// The voucher that this node spends, as it is now.
    pub async fn held_voucher(&self) -> Result<Option<VoucherState>, ChainError> {
        match self.voucher_terms().await? {
            Some(_) => self.chain.payments().voucher(self.maker).await,
            None => Ok(None),
        }
    }

    /// Refuses a payment that this node's voucher would not make: see [`VoucherState::check`].
    pub async fn check_held_voucher(
        &self,
        provider: Address,
        needed: u128,
        until: u64,
    ) -> Result<(), EngineError> {
        let Some(voucher) = self.held_voucher().await? else { return Ok(()) };
        Ok(voucher.check(provider, needed, until, self.chain.now()).map_err(WalletError::Voucher)?)
    }
}

#[cfg(test)]
mod tests {
    use sublet_chain::{
        DeployOptions,
        anvil::{Anvil, AnvilConfig},
        deploy,
    };

    use super::*;

    #[tokio::test]
    async fn deposits_at_once_of_two_homes_all_arrive_and_leave_no_allowance() {
        let block_time = Some(Duration::from_millis(250));
        let anvil = Anvil::start(AnvilConfig { block_time, ..AnvilConfig::default() }).await.unwrap();
        let key = anvil.funded_signer().await.unwrap();
        let (deployment, _) = deploy(anvil.url(), key.clone(), DeployOptions::default()).await.unwrap();
        let home = async || {
            let chain = Chain::connect(anvil.url(), deployment.clone(), key.clone()).await.unwrap();
            Account::new(chain, key.address(), key.clone().into(), None)
        };
        let (one, other) = (home().await, home().await);
        let deposits = [one.deposit(1), one.deposit(2), other.deposit(4), other.deposit(8)];
        for deposited in futures::future::join_all(deposits).await {
            deposited.unwrap();
        }
        assert_eq!(one.chain.maker(key.address()).await.unwrap().free, 15);
        assert_eq!(one.chain.token().allowance(key.address()).await.unwrap(), 0);

        // On the same chain: nothing is sent for someone else past the gate.
        let promise = crate::samples::promise(sublet_base::phase::ProviderPhase::Held);
        let sent = one.execute(Call::Settle { bid: promise.bid, accept: promise.accept }).await;
        assert!(matches!(sent, Err(ChainError::Denied(Denial::Bypassed))), "{sent:?}");
    }
}
