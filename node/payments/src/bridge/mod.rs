//! Deposits from other chains and withdrawals to them, through Across.
//!
//! A transfer is signed once, and stored before it is sent. Its signature works at most once and for five minutes, so the node
//! may send it again after any failure, and the two chains alone say what has become of it.

mod decide;
mod error;
mod fees;
mod follow;

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use sublet_base::failpoint;
use sublet_chain::{BridgeClient, ChainError, Route, market_call};
use sublet_core::{Core, EngineError, random};
use sublet_market::{
    bridge::{BridgeOrder, SignedBridgeOrder},
    relay::Direction,
};
use sublet_store::{BridgeStage, BridgeTransfer};
use tokio::sync::Notify;

pub use self::error::BridgeError;
use crate::{
    gasless::Gasless,
    routes::{BridgeSettings, OtherChain},
};

/// Seconds for which an order can be sent.
const VALID_FOR: u32 = 300;
/// Seconds for which it can be delivered. Across's pools allow six hours.
pub const FILL_WITHIN: u32 = 2 * 3_600;
/// Across's relayers wait until Ethereum has reached a quote's time, so it lies a few of its blocks back.
const QUOTE_AGE: u32 = 60;

/// A transfer that somebody asks for. Amounts are base units.
#[derive(Debug, Clone, Copy)]
pub struct Wanted<'a> {
    /// Into the Market, or out of it.
    pub direction: Direction,
    /// The name of the other chain.
    pub chain: &'a str,
    /// All that leaves, with the fees.
    pub amount: u128,
    /// The bridge's fee, in place of the one that its API suggests.
    pub fee: Option<u128>,
}

/// A transfer that is checked, and not signed.
#[derive(Debug)]
pub struct Plan {
    /// The name of the other chain.
    pub chain: String,
    /// What would be signed.
    pub order: BridgeOrder,
    /// The seconds that a delivery usually takes, if the bridge's API was asked.
    pub seconds: Option<u32>,
    route: Route,
    origin: BridgeClient,
    relay_node: Option<B256>,
    /// The heads of the origin and the destination.
    blocks: (u64, u64),
}

/// Starts transfers, and follows them to their end.
pub struct Bridge {
    core: Arc<Core>,
    gasless: Arc<Gasless>,
    settings: Option<Arc<BridgeSettings>>,
    started: Notify,
}

impl Bridge {
    /// Without `settings` it refuses every transfer.
    pub fn new(core: Arc<Core>, gasless: Arc<Gasless>, settings: Option<Arc<BridgeSettings>>) -> Self {
        Self { core, gasless, settings, started: Notify::new() }
    }

    /// The names of the chains that it has routes to.
    pub fn chains(&self) -> Vec<String> {
        self.settings.iter().flat_map(|settings| settings.chains.keys().cloned()).collect()
    }

    /// Checks a transfer on both chains, and asks for its fees.
    ///
    /// # Errors
    /// Whatever is known to make it fail.
    pub async fn plan(&self, wanted: Wanted<'_>) -> Result<Plan, EngineError> {
        let account = &self.core.account;
        let deployment = self.core.chain.deployment();
        let token = deployment.unit();
        let settings =
            self.settings.as_deref().filter(|it| !it.chains.is_empty()).ok_or(BridgeError::NoBridge)?;
        let (chain, other) = settings.named(wanted.chain).ok_or_else(|| BridgeError::UnknownChain {
            name: sublet_market::text::clean(wanted.chain),
            known: self.chains().join(", "),
        })?;
        let verb = if wanted.direction == Direction::Deposit { "deposit" } else { "withdraw" };
        account.require_own_key(verb)?;
        account.require_payable(wanted.amount, verb)?;
        wanted
            .fee
            .filter(|fee| *fee > 0)
            .map_or(Ok(()), |fee| account.require_payable(fee, "offer a fee of"))?;
        deployment.require_current()?;
        let route = settings.route(wanted.direction, other.end, deployment);
        let (origin, destination) = self.clients(chain, &route).await?;
        Box::pin(self.check_route(chain, &route, [&origin, &destination])).await?;
        self.check_funds(chain, wanted, &origin).await?;

        let mut order = BridgeOrder::default();
        order.owner = account.maker();
        order.origin = route.origin.chain_id;
        order.destination = route.destination.chain_id;
        order.salt = u64::from_be_bytes(random()?);
        if !origin.takes_signatures(&route, &order).await? {
            let why = "the token lacks ERC-3009, or the periphery is of an unknown version".to_owned();
            return Err(BridgeError::Unfit { chain: name_of(chain, route.credited_in.is_none()), why }.into());
        }
        let mut relay_node = None;
        if wanted.direction == Direction::Withdrawal && !self.core.chain.payments().can_send_bridge().await? {
            let (node, quote) = self.gasless.bridge_relayer(order.destination).await?;
            (relay_node, order.relayer, order.relay_fee) = (Some(node), quote.relayer, quote.fee);
        }
        let below = |fees: u128| BridgeError::BelowFees { fees: token.base_units(fees) };
        let less = |coins: u128, fee: u128| coins.checked_sub(fee).filter(|rest| *rest > 0);
        order.input =
            less(token.coins(wanted.amount), order.relay_fee).ok_or_else(|| below(order.relay_fee))?;
        let (fee, seconds) = match wanted.fee {
            Some(fee) => (token.coins(fee), None),
            None => fees::suggested(&settings.fee_api, &route, order.owner, order.input, &token).await?,
        };
        order.output = less(order.input, fee).ok_or_else(|| below(fee.saturating_add(order.relay_fee)))?;

        let (here, there) = (origin.head().await?, destination.head().await?);
        // A chain that makes blocks only on demand has an old head.
        let now = u32::try_from(here.timestamp.max(self.core.now())).unwrap_or(u32::MAX);
        order.quoted_at = now.saturating_sub(QUOTE_AGE);
        order.valid_until = now.saturating_add(VALID_FOR);
        order.fill_deadline = now.saturating_add(FILL_WITHIN);
        Ok(Plan {
            chain: chain.clone(),
            order,
            seconds,
            route,
            origin,
            relay_node,
            blocks: (here.number, there.number),
        })
    }

    /// Signs a transfer and stores it. [`Bridge::run`] then sends it.
    ///
    /// # Errors
    /// It cannot be signed or stored. Nothing is sent then.
    pub async fn start(&self, plan: Plan) -> Result<BridgeTransfer, EngineError> {
        let Plan { chain, order, route, origin, relay_node, blocks, .. } = plan;
        let account = &self.core.account;
        let deposit_id = origin.deposit_id(&route, &order).await?;
        let authorization = account.sign_digest(origin.authorization_digest(&route, &order).await?).await?;
        let mut withdrawal = None;
        if route.credited_in.is_none() {
            let digest = market_call(&order, self.core.chain.deployment()).digest(&self.core.chain.domain());
            withdrawal = Some(account.sign_digest(digest).await?);
        }
        let transfer = BridgeTransfer {
            id: route.witness(&order),
            chain,
            route,
            signed: SignedBridgeOrder::new(order, authorization, withdrawal),
            deposit_id,
            relay_node,
            created_at: self.core.now(),
            origin_block: blocks.0,
            destination_block: blocks.1,
            stage: BridgeStage::Signed,
            sent_tx: None,
            final_tx: None,
            problem: None,
        };
        failpoint::reach(&["bridge.signed"]);
        self.core.store.put(&transfer)?;
        failpoint::reach(&["bridge.stored"]);
        self.started.notify_one();
        Ok(transfer)
    }

    fn other_chain(&self, name: &str, route: &Route) -> Result<&OtherChain, BridgeError> {
        let end = if route.credited_in.is_some() { route.origin } else { route.destination };
        let found = self.settings.as_ref().and_then(|settings| settings.with_id(end.chain_id));
        found.ok_or_else(|| BridgeError::RouteGone { chain: name.to_owned() })
    }

    /// The clients of a route's origin and destination.
    async fn clients(&self, name: &str, route: &Route) -> Result<(BridgeClient, BridgeClient), BridgeError> {
        let is_deposit = route.credited_in.is_some();
        let (own, other) =
            if is_deposit { (route.destination, route.origin) } else { (route.origin, route.destination) };
        let own = BridgeClient::of_market(&self.core.chain, own);
        let other = BridgeClient::connect(&self.other_chain(name, route)?.rpc_urls, other).await;
        let other = other.map_err(|error| match error {
            ChainError::WrongChain { expected, actual, url } => {
                let why = format!("its endpoint {url} serves the chain {actual}, not {expected}");
                BridgeError::Unfit { chain: name.to_owned(), why }
            }
            ChainError::Unreachable { url, reason } => {
                BridgeError::Unreachable { chain: name.to_owned(), why: format!("{url}: {reason}") }
            }
            error => BridgeError::Unreachable { chain: name.to_owned(), why: error.to_string() },
        })?;
        Ok(if is_deposit { (other, own) } else { (own, other) })
    }

    async fn check_route(
        &self,
        chain: &str,
        route: &Route,
        ends: [&BridgeClient; 2],
    ) -> Result<(), EngineError> {
        let deployment = self.core.chain.deployment();
        let is_deposit = route.credited_in.is_some();
        for (end, is_markets) in ends.into_iter().zip([!is_deposit, is_deposit]) {
            if let Some(why) = end.fault(&deployment.symbol, deployment.decimals).await? {
                return Err(BridgeError::Unfit { chain: name_of(chain, is_markets), why }.into());
            }
        }
        if !ends[usize::from(is_deposit)].is_handler(route.handler).await? {
            let why = format!("its handler {} is no MulticallHandler", route.handler);
            return Err(BridgeError::Unfit { chain: name_of(chain, true), why }.into());
        }
        Ok(())
    }

    async fn check_funds(
        &self,
        chain: &str,
        wanted: Wanted<'_>,
        origin: &BridgeClient,
    ) -> Result<(), EngineError> {
        let owner: Address = self.core.account.maker();
        let amount = wanted.amount;
        if wanted.direction == Direction::Withdrawal {
            let there = self.core.chain.maker(owner).await?.free;
            if there < amount {
                return Err(BridgeError::AccountShort { there, amount }.into());
            }
            return self.core.check_withdrawal(amount).await;
        }
        let (coins, has_gas) = origin.holdings(owner).await?;
        let there = self.core.chain.deployment().unit().base_units(coins);
        let chain = chain.to_owned();
        if there < amount {
            return Err(BridgeError::WalletShort { owner, chain, there, amount }.into());
        }
        if has_gas { Ok(()) } else { Err(BridgeError::NoGas { owner, chain }.into()) }
    }
}

fn name_of(other: &str, is_markets: bool) -> String {
    if is_markets { "the market's chain" } else { other }.to_owned()
}
