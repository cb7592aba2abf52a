//! Deposits and withdrawals of a wallet without gas: it signs them, and a peer sends them for a fee in the token.
//!
//! A signed order stays valid until its last second, whatever its relayer answers. So the chain alone says whether it was made,
//! and the next relayer is asked only once it has expired.

mod endings;
mod error;
mod relayer;
mod tenants;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use futures::future::join_all;
use parking_lot::Mutex;
use sublet_buyer::hooks::{BuyerHook, Draft};
use sublet_chain::{ChainError, DepositDigests, TxReport};
use sublet_core::{Core, EngineError, moves::inquire, random, relay::EndRelayer};
use sublet_market::{
    amount::format_amount,
    bridge::SignedBridgeOrder,
    inquiry::{Inquiry, Reply},
    relay::{Direction, LeaseEnd, RelayOrder, RelayProof, RelayQuote, SignedRelay, arriving},
};
use tokio::time::{sleep, timeout};

pub use self::error::RelayError;
use self::{
    relayer::{Relayer, Service},
    tenants::TenantEnds,
};
use crate::routes::BridgeSettings;

/// Connected peers, and providers in the book, that are asked for a quote.
const MAX_ASKED: usize = 16;
const QUOTE_WITHIN: Duration = Duration::from_secs(4);
/// Relayers that get an order, one after the other.
const MAX_TRIES: usize = 3;
/// Seconds that an order is valid beyond two blocks and their margin: relayers queue their transactions.
const VALID_BEYOND: u64 = 15;
const POLL: Duration = Duration::from_millis(500);
/// How long the chain may take to pass an order's last second.
const DECIDED_WITHIN: Duration = Duration::from_secs(150);
/// Relayers that are remembered to have let an order expire.
const MAX_FAILED: usize = 64;

/// What the operator has decided.
#[derive(Debug, Clone)]
pub struct GaslessSettings {
    /// The highest fee that this node signs, base units.
    pub max_fee: u128,
    /// If it relays for others: what one unit of the native currency is worth, in base units.
    pub relay_at: Option<u128>,
    /// If it spends a voucher: the node of its sponsor.
    pub sponsor: Option<B256>,
    /// The routes to other chains, if the market has any.
    pub bridge: Option<Arc<BridgeSettings>>,
}

/// A deposit or withdrawal that is mined.
#[derive(Debug)]
pub struct Moved {
    /// Its transactions.
    pub reports: Vec<TxReport>,
    /// Who has sent it in the wallet's place, and for how many base units.
    pub relayed: Option<(Address, u128)>,
}

/// What a relayer is to send. Amounts are base units.
#[derive(Clone, Copy)]
enum RelayedCall {
    Transfer(Direction, u128),
    /// Worth a fee that is less than `worth`, in base units.
    End {
        end: LeaseEnd,
        worth: u128,
    },
}

/// Whether an inquiry is for [`Gasless::answer`].
#[must_use]
pub fn answers(inquiry: &Inquiry) -> bool {
    use Inquiry::{Bridge, BridgeQuote, EndSponsored, Relay, RelayQuote};
    matches!(inquiry, RelayQuote(_) | Relay(_) | BridgeQuote { .. } | Bridge(_) | EndSponsored { .. })
}

/// Both ends of relaying.
pub struct Gasless {
    core: Arc<Core>,
    max_fee: u128,
    sponsor: Option<B256>,
    /// On a node that relays for others.
    relayer: Option<Relayer>,
    /// One order at a time: two would use the same nonce of a permit.
    turn: tokio::sync::Mutex<()>,
    failed: Mutex<VecDeque<B256>>,
    tenant_ends: TenantEnds,
}

impl Gasless {
    /// Also makes itself the core's courier.
    pub fn new(core: &Arc<Core>, settings: GaslessSettings) -> Arc<Self> {
        let gasless = Arc::new(Self {
            core: Arc::clone(core),
            max_fee: settings.max_fee,
            sponsor: settings.sponsor,
            relayer: settings
                .relay_at
                .map(|native_price| Relayer::new(Arc::clone(core), native_price, settings.bridge)),
            turn: tokio::sync::Mutex::default(),
            failed: Mutex::default(),
            tenant_ends: TenantEnds::default(),
        });
        core.end_relayer.get_or_init(|| Arc::downgrade(&(Arc::clone(&gasless) as Arc<dyn EndRelayer>)));
        gasless
    }

    /// Moves `amount` base units: by a transaction of the wallet, or through a relayer if it cannot pay for one.
    ///
    /// # Errors
    /// As [`Account::deposit`](sublet_core::account::Account::deposit) and its counterpart, or nobody relays it.
    pub async fn transfer(&self, direction: Direction, amount: u128) -> Result<Moved, EngineError> {
        let own = match direction {
            Direction::Deposit => self.core.account.deposit(amount).await,
            Direction::Withdrawal => self.core.account.withdraw(amount).await,
        };
        match own {
            Err(EngineError::Chain(ChainError::GasMoney { .. })) => {
                let (report, relayed) =
                    Box::pin(self.relay(RelayedCall::Transfer(direction, amount))).await?;
                Ok(Moved { reports: vec![report], relayed: Some(relayed) })
            }
            own => Ok(Moved { reports: own?, relayed: None }),
        }
    }

    /// The lowest fee that a peer asks now, in base units.
    ///
    /// # Errors
    /// Nobody relays within this node's limit.
    pub async fn lowest_fee(&self, direction: Direction) -> Result<(Address, u128), EngineError> {
        let quotes = self.quotes(direction, &Inquiry::RelayQuote(direction)).await?;
        let (_, best) = quotes.first().ok_or_else(|| self.no_relayer(direction))?;
        Ok((best.relayer, self.core.chain.deployment().unit().base_units(best.fee)))
    }

    /// The node that asks least for sending a withdrawal to the chain `destination`, and its quote.
    pub(crate) async fn bridge_relayer(&self, destination: u64) -> Result<(B256, RelayQuote), EngineError> {
        let quotes = self.quotes(Direction::Withdrawal, &Inquiry::BridgeQuote { destination }).await?;
        Ok(quotes.first().copied().ok_or_else(|| self.no_relayer(Direction::Withdrawal))?)
    }

    /// Asks that node to send the order. Only the chain shows whether it has; the error is its reason not to.
    pub(crate) async fn hand_over_bridge(
        &self,
        node: B256,
        signed: &SignedBridgeOrder,
    ) -> Result<(), String> {
        // Whatever it answers, it comes last among relayers until the order is seen on chain.
        self.note_failed(node);
        match inquire(&self.core, node, B256::ZERO, &Inquiry::Bridge(Box::new(signed.clone()))).await {
            Ok((Reply::Noted, _)) => Ok(()),
            Ok((refusal, _)) => Err(refusal.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Gives a relayer its place back, because its order is on chain.
    pub(crate) fn note_relayed(&self, node: B256) {
        self.failed.lock().retain(|known| *known != node);
    }

    fn note_failed(&self, node: B256) {
        let mut failed = self.failed.lock();
        failed.retain(|known| *known != node);
        failed.push_front(node);
        failed.truncate(MAX_FAILED);
    }

    /// Answers the peer `node`, which wants an order relayed, or the fee for that.
    pub async fn answer(&self, node: B256, inquiry: Inquiry) -> Reply {
        let (Ok(reply) | Err(reply)) = match (&self.relayer, inquiry) {
            (Some(relayer), Inquiry::RelayQuote(direction)) => {
                relayer.quote(node, Service::Transfer(direction)).await
            }
            (Some(relayer), Inquiry::BridgeQuote { destination }) => {
                relayer.quote_bridge(node, destination).await
            }
            (Some(relayer), Inquiry::Bridge(signed)) => relayer.send_bridge(node, signed).await,
            (Some(relayer), Inquiry::Relay(signed)) => relayer.send(node, *signed).await,
            (_, Inquiry::EndSponsored { account, call }) => self.end_sponsored(node, account, call).await,
            _ => Err(Reply::Refused("this node relays nothing".to_owned())),
        };
        reply
    }

    fn no_relayer(&self, direction: Direction) -> RelayError {
        RelayError::NoRelayer { address: self.core.account.key(), direction }
    }

    /// The coins that an order moves beside its fee.
    async fn amount_of(&self, relayed_call: RelayedCall, fee: u128) -> Result<Option<u128>, ChainError> {
        let token = self.core.chain.deployment().unit();
        let (direction, wanted) = match relayed_call {
            RelayedCall::Transfer(direction, wanted) => (direction, wanted),
            RelayedCall::End { worth, .. } => return Ok((token.coins(worth) > fee).then_some(0)),
        };
        let has = self.core.chain.balances(self.core.account.maker()).await?;
        let available = if direction == Direction::Deposit { has.wallet } else { has.free };
        Ok(arriving(direction, token.coins(wanted), fee, token.coins(available)))
    }

    /// Returns the transaction, with its relayer and the fee in base units.
    async fn relay(&self, relayed_call: RelayedCall) -> Result<(TxReport, (Address, u128)), EngineError> {
        let _turn = self.turn.lock().await;
        let (direction, end) = match relayed_call {
            RelayedCall::Transfer(direction, _) => (direction, None),
            RelayedCall::End { end, .. } => (Direction::Withdrawal, Some(end)),
        };
        let token = self.core.chain.deployment().unit();
        let owner = self.core.account.maker();
        let mut last = self.no_relayer(direction);
        let quotes = self.quotes(direction, &Inquiry::RelayQuote(direction)).await?;
        for (node, RelayQuote { relayer, fee }) in quotes.into_iter().take(MAX_TRIES) {
            let amount = self
                .amount_of(relayed_call, fee)
                .await?
                .ok_or(RelayError::BelowFee { direction, fee: token.base_units(fee) })?;
            let head = self.core.chain.head().await?;
            let life = self.core.pace.settlement_time().saturating_add(VALID_BEYOND);
            let valid_until = self.core.now().saturating_add(life);
            let order =
                RelayOrder { owner, amount, relayer, fee, valid_until, salt: u64::from_be_bytes(random()?) };
            match self.hand_over(node, self.sign(direction, end, order).await?, head.number).await? {
                Ok(report) => {
                    tracing::info!(%relayer, tx = %report.hash, "a peer has relayed the {direction}");
                    return Ok((report, (relayer, token.base_units(fee))));
                }
                Err(error) => last = error,
            }
            self.note_failed(node);
        }
        Err(last.into())
    }

    /// The quotes within the limit: the cheapest first, and those last who have let an order expire.
    async fn quotes(
        &self,
        direction: Direction,
        inquiry: &Inquiry,
    ) -> Result<Vec<(B256, RelayQuote)>, EngineError> {
        let asked = self.candidates().await.into_iter().map(|node| async move {
            match timeout(QUOTE_WITHIN, inquire(&self.core, node, B256::ZERO, inquiry)).await {
                Ok(Ok((Reply::RelayQuote(quote), _))) => Some((node, quote)),
                _ => None,
            }
        });
        let mut quotes: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        // The owner's own withdrawals would pass for such an order's.
        quotes.retain(|(_, quote)| quote.fee > 0 && quote.relayer != self.core.account.maker());
        let token = self.core.chain.deployment().unit();
        let lowest = quotes.iter().map(|(_, quote)| token.base_units(quote.fee)).min();
        if let Some(fee) = lowest.filter(|fee| *fee > self.max_fee) {
            return Err(RelayError::TooDear { direction, fee, limit: self.max_fee }.into());
        }
        quotes.retain(|(_, quote)| token.base_units(quote.fee) <= self.max_fee);
        let failed = self.failed.lock();
        quotes.sort_by_key(|(node, quote)| (failed.contains(node), quote.fee));
        Ok(quotes)
    }

    async fn candidates(&self) -> Vec<B256> {
        let peers = self.core.p2p.status().await.map(|status| status.peers).unwrap_or_default();
        let mut nodes: Vec<B256> = peers.iter().filter_map(|peer| peer.node).take(MAX_ASKED).collect();
        let enough = nodes.len().saturating_add(MAX_ASKED);
        for (_, offer) in self.core.book.lock().offers() {
            if nodes.len() >= enough {
                break;
            }
            if offer.order.node != self.core.node && !nodes.contains(&offer.order.node) {
                nodes.push(offer.order.node);
            }
        }
        nodes
    }

    async fn sign(
        &self,
        direction: Direction,
        end: Option<LeaseEnd>,
        order: RelayOrder,
    ) -> Result<SignedRelay, EngineError> {
        let chain = &self.core.chain;
        let account = &self.core.account;
        let proof = match direction {
            Direction::Withdrawal => {
                let signature = account.sign_digest(chain.payments().withdrawal_digest(&order, end)).await?;
                end.map_or(RelayProof::Withdrawal(signature), |end| RelayProof::End { end, signature })
            }
            Direction::Deposit => match chain.payments().deposit_digests(&order).await? {
                Some(DepositDigests::Authorization(digest)) => {
                    RelayProof::Authorization(account.sign_digest(digest).await?)
                }
                Some(DepositDigests::Permit { order, permit }) => RelayProof::Permit {
                    order: account.sign_digest(order).await?,
                    permit: account.sign_digest(permit).await?,
                },
                None => return Err(RelayError::NoSignatures { address: order.owner }.into()),
            },
        };
        Ok(SignedRelay { order, proof })
    }

    /// Gives a relayer an order that no block up to `after` has. The inner error says why it has expired.
    async fn hand_over(
        &self,
        node: B256,
        signed: SignedRelay,
        after: u64,
    ) -> Result<Result<TxReport, RelayError>, EngineError> {
        let direction = signed.direction();
        let order = signed.order;
        let why = match inquire(&self.core, node, B256::ZERO, &Inquiry::Relay(Box::new(signed))).await {
            Ok((Reply::Noted, _)) => "it has not sent it".to_owned(),
            Ok((refusal, _)) => refusal.to_string(),
            Err(error) => error.to_string(),
        };
        let decided = async {
            loop {
                match self.poll_order(direction, &order, after).await {
                    Ok(Some(outcome)) => return outcome,
                    Ok(None) => {}
                    Err(error) => tracing::debug!(%error, "cannot look for a relayed order; trying again"),
                }
                sleep(POLL).await;
            }
        };
        let outcome =
            timeout(DECIDED_WITHIN, decided).await.map_err(|_| RelayError::Undecided { direction })?;
        Ok(outcome.ok_or(RelayError::NotRelayed { address: order.owner, direction, why }))
    }

    /// The order's transaction, or none if it has expired; `None` while either can come.
    async fn poll_order(
        &self,
        direction: Direction,
        order: &RelayOrder,
        after: u64,
    ) -> Result<Option<Option<TxReport>>, ChainError> {
        let chain = &self.core.chain;
        let first = after.saturating_add(1);
        let head = chain.head().await?;
        if head.number < first {
            return Ok(None);
        }
        let found = chain.payments().find_relayed(direction, order, (first, head.number)).await?;
        // An endpoint's logs may lag behind its head.
        let is_over =
            head.timestamp > order.valid_until.saturating_add(self.core.pace.block_time().saturating_mul(2));
        Ok((found.is_some() || is_over).then_some(found))
    }
}

#[async_trait]
impl BuyerHook for Gasless {
    async fn warnings(&self, draft: &Draft<'_>) -> Result<Vec<String>, EngineError> {
        let account = &self.core.account;
        if draft.needed <= draft.free || account.operator().is_some() || account.has_gas().await? {
            return Ok(Vec::new());
        }
        let limit = format_amount(self.max_fee);
        Ok(vec![format!("the wallet has no gas, so a peer sends the deposit, for a fee of at most {limit}")])
    }
}
