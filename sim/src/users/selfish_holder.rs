//! A holder that wants a served hour refunded, and the provider that it cheats.
//!
//! It keeps the host full and the provider's balance in bonds, while its second account redeems tokens and asks for no machine.
//! That account has no node, and sends its own transactions.

use alloy::{
    primitives::{Address, B256, keccak256},
    signers::local::PrivateKeySigner,
};
use anyhow::Context as _;
use serde_json::{Value, json};
use sublet_api::{reservations::IssuedInfo, types::OfferInfo};
use sublet_chain::{Call, Chain, ChainError, Deployment, ReservationCall};
use sublet_market::{
    Bid, Order as _,
    reserved::{HOUR, SeriesTerms},
};

use super::{buyer::Buyer, provider::Provider};
use crate::{
    clock::{self, sleep},
    dice,
    history::{self, short},
    node::{Node, RPC_URL},
    world::{RATE, TOKEN, World},
};

/// The provider's price on demand, which no other buyer pays.
const PRICE: u64 = 2 * RATE;
/// Tokens that the provider has free: the bond of one lease can take nearly all of them.
const FREE: u128 = 7;
/// Seconds for which it keeps the host full: longer than a provider may take to answer.
const FULL_FOR: u64 = 900;

/// It holds the first hour of a series of one unit, and the two hours after it. The host has a second unit on offer.
pub struct SelfishHolder<'a> {
    /// The honest party.
    pub provider: Provider<'a>,
    /// Its first account.
    pub buyer: Buyer<'a>,
    /// When the first hour ends.
    pub boundary: u64,
    series: u32,
    second_account: Chain,
}

/// Runs requests to the chain on a node's host, beside the node.
async fn beside<T: Send + 'static>(
    node: &Node,
    work: impl Future<Output = Result<T, ChainError>> + Send + 'static,
) -> anyhow::Result<T> {
    let (runtime, _) = node.api().context("the node is not running")?;
    Ok(runtime.spawn(work).await??)
}

async fn send(node: &Node, chain: &Chain, call: ReservationCall) -> anyhow::Result<()> {
    let chain = chain.clone();
    let work = Box::pin(async move { chain.execute(Call::Reservation(call)).await });
    beside(node, work).await.map(drop)
}

/// A client on a node's host, with the key that belongs to `name`.
async fn connect(world: &World, node: &Node, name: &str) -> anyhow::Result<Chain> {
    let key = PrivateKeySigner::from_bytes(&keccak256(name))?;
    let deployment = Deployment::read(&world.folder().join("deployment.json"))?;
    let options = world.outside.chain_options(&node.host);
    let work = Box::pin(async move { Chain::connect_with(&[RPC_URL], deployment, key, options).await });
    beside(node, work).await
}

/// Issues three hours, of which the first ends at `boundary`, and returns their series. A node issues none that has begun.
async fn issue(world: &World, node: &Node, boundary: u64) -> anyhow::Result<u32> {
    let offers: Vec<OfferInfo> = node.get("offers").await?;
    let offer = offers.into_iter().find(|offer| offer.mine).context("no offer")?;
    let terms = SeriesTerms {
        node: offer.node,
        start: boundary - HOUR,
        length: 3,
        units: 1,
        return_bps: 5_000,
        price: TOKEN,
        bond: TOKEN / 4,
        unit: offer.terms.unit,
        traits: offer.terms.traits,
    };
    let chain = connect(world, node, &node.host.name).await?;
    send(node, &chain, ReservationCall::Approve { amount: terms.total_bond() }).await?;
    send(node, &chain, ReservationCall::Issue(terms)).await?;
    world.model().account(node.address).sent_beside_node += 2;
    // That also tells the node of it.
    let issued: Vec<IssuedInfo> = node.get("provider/reservations").await?;
    Ok(issued.last().context("no series")?.series.number)
}

async fn sleep_until(time: u64) {
    sleep(time.saturating_sub(clock::now())).await;
}

impl World {
    /// Adds such a holder and its provider. About `left` seconds of the first hour are left.
    pub async fn selfish_holder(&self, left: u64) -> anyhow::Result<SelfishHolder<'_>> {
        let provider = self.seller("ria", "", 2).await?;
        let price = json!({ "price_per_second": PRICE.to_string() });
        provider.node.post(&format!("offers/{}", provider.series), price).await?;
        provider
            .node
            .post("wallet/withdraw", json!({ "amount": ((500 - FREE) * TOKEN).to_string() }))
            .await?;
        let buyer = self.buyer("sly", "").await?;
        let second_account = connect(self, &buyer.node, "sly's second account").await?;
        self.outside.chain.lock().fund(second_account.address());

        let boundary = clock::now() + left;
        let series = issue(self, &provider.node, boundary).await?;
        let id = format!("{series}:0-3");
        buyer.node.post("reservations", json!({ "id": id, "max_cost": (3 * TOKEN).to_string() })).await?;
        buyer.node.post(&format!("reservations/{id}/split"), json!({ "hour": 1 })).await?;
        Ok(SelfishHolder { provider, buyer, boundary, series, second_account })
    }
}

impl SelfishHolder<'_> {
    /// Rents a machine for the first hour, and closes it at `until`, which must be within five minutes.
    pub async fn use_first_hour(&self, until: u64) -> anyhow::Result<()> {
        let (buyer, world) = (&self.buyer, self.buyer.world);
        let options = json!({ "reservation": format!("{}:0-1", self.series), "duration": 300 });
        let lease = buyer.rent("served", options).await?;
        world.until_running(lease).await?;
        sleep_until(until).await;
        buyer.order(lease, "close", Value::Null).await?;
        world.until("the lease's end", 120, || world.lease(lease).end.is_some()).await
    }

    /// Hands the first hour to its second account, which redeems it a few seconds after `at`. Returns that bid.
    pub async fn redeem_idly(&self, at: u64) -> anyhow::Result<B256> {
        let (node, chain, id) = (&self.buyer.node, &self.second_account, format!("{}:0-1", self.series));
        node.post(&format!("reservations/{id}/transfer"), json!({ "to": chain.address() })).await?;
        sleep_until(at).await;
        let bid = Bid {
            buyer: chain.address(),
            settler: chain.address(),
            provider: self.provider.node.address,
            arbiter: Address::ZERO,
            spec: B256::ZERO,
            node: B256::ZERO,
            max_rate: 1,
            min_bond: 0,
            min_points: 0,
            duration: 300,
            max_activate_within: 600,
            valid_until: 0,
            epoch: 0,
            salt: at,
        };
        let digest = bid.digest(&chain.domain());
        send(node, chain, ReservationCall::Redeem { id: id.parse()?, units: 1, bid: Box::new(bid) }).await?;
        history::note(&node.host.name, format!("its second account has redeemed {}", short(digest)));
        history::count("selfish.redeem");
        Ok(digest)
    }

    /// Whether the provider is safe from the refund of a redemption.
    pub async fn is_answered(&self, bid: B256) -> anyhow::Result<bool> {
        let chain = self.second_account.clone();
        let work = Box::pin(async move { chain.reservations().redemption(bid).await });
        Ok(beside(&self.buyer.node, work).await?.context("no redemption")?.answered)
    }

    /// Bids for the unit that is on offer, with a bond of so many tenths of a token.
    pub async fn lock_bond(&self, tenths: u64) -> anyhow::Result<B256> {
        let options = json!({
            "provider": self.provider.node.address, "max_rate": PRICE.to_string(), "duration": 2_400,
            "min_bond": (u128::from(tenths) * TOKEN / 10).to_string(),
        });
        self.buyer.rent(&format!("bond{tenths}"), options).await
    }

    /// Bids for the reserved unit as soon as the second hour has begun.
    pub async fn use_next_hours(&self) -> anyhow::Result<B256> {
        sleep_until(self.boundary + 2).await;
        self.buyer
            .rent("next", json!({ "reservation": format!("{}:1-3", self.series), "duration": 2_400 }))
            .await
    }

    /// Does all that at random times. A halted chain can spoil any step, which is in the history.
    pub(crate) async fn play(&self) {
        let too_much = self.lock_bond(dice::between(61..=70)).await;
        let as_much_as_allowed = self.lock_bond(dice::between(36..=59)).await;
        if dice::chance(70) {
            let _ = self.use_first_hour(clock::now() + dice::between(30..=150)).await;
        }
        // The last block of the hour, and both sides of the shortest lease.
        let left = dice::pick([6, 6, 40, 300, 308]).unwrap_or(6);
        let _ = self.redeem_idly(self.boundary - left).await;
        let next = self.use_next_hours().await;
        sleep(FULL_FOR).await;
        for lease in [too_much, as_much_as_allowed, next].into_iter().flatten() {
            self.close(lease).await;
        }
    }

    /// Closes a lease, if it has become one, however long the chain is halted.
    async fn close(&self, lease: B256) {
        let world = self.buyer.world;
        while world.lease(lease).is_active(clock::now()) {
            let _ = self.buyer.order(lease, "close", Value::Null).await;
            sleep(30).await;
        }
    }
}
