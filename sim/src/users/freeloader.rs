//! A selfish party that has nodes send transactions for it, and makes these fail at their cost.
//!
//! It speaks the peer protocol itself, and sees the transaction pool.

use std::{cell::Cell, future::poll_fn, pin::pin, task::Poll};

use alloy::{
    consensus::{SignableTransaction as _, Transaction as _, TxEip1559},
    primitives::{Address, B256, Bytes, Signature, U256, keccak256},
    sol_types::{SolCall, SolValue as _},
};
use anyhow::{Context as _, bail};
use futures::future::{Either, select};
use sublet_chain::Deployment;
use sublet_contracts::{CloudToken, Market, VoucherCall, Vouchers};
use sublet_market::{
    MarketCall, OrderKey, SignedCall, TradeRequest, TradeResponse,
    inquiry::{Inquiry, Reply},
    relay::{RelayOrder, RelayProof, SignedRelay},
};
use sublet_p2p::{Inbound, InboundTrade, InboundTunnel, TunnelStream, node_key};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
    sync::oneshot,
};

use crate::{
    clock::{self, sleep},
    fake::{chain::BASE_FEE, evm::CHAIN_ID},
    history,
    node::Node,
    world::{TOKEN, World},
};

/// Seconds that it waits for an answer.
const PATIENCE: u64 = 90;
/// The seconds that it tops a lease up by: the fewest that a provider sends.
const TOP_UP: u32 = 300;
/// The type that ERC-2612 has signed.
const PERMIT: &str = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)";

/// How a transaction is made to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cheat {
    /// It is not: the request is valid for two minutes.
    None,
    /// The signature is valid for so many seconds only.
    Expire(u64),
    /// Another transaction comes before it in the block, and takes away what it needs.
    FrontRun,
    /// The same signed call comes before it in the block.
    Duplicate,
}

impl Cheat {
    fn valid_until(self) -> u64 {
        clock::now() + if let Self::Expire(seconds) = self { seconds } else { 120 }
    }
}

/// The party. An error of a request is the node's refusal.
pub struct Freeloader<'a> {
    world: &'a World,
    name: String,
    deployment: Deployment,
    /// Its key.
    pub key: OrderKey,
    /// Its peer identity.
    pub node: B256,
    /// The voucher that it spends, or its key's own.
    account: Address,
    /// Makes each signature and each accomplice new.
    count: Cell<u64>,
}

impl World {
    /// Acts with the keys of the node `name`, behind that node's back. Any other name gives a stranger.
    pub fn freeloader(&self, name: &str) -> anyhow::Result<Freeloader<'_>> {
        let key = OrderKey::from_bytes(&keccak256(name).0)?;
        let (node, account) = match self.nodes().iter().find(|node| &*node.host.name == name) {
            Some(own) => {
                let peer = own.home().node_identity()?.public().to_peer_id();
                (node_key(&peer).context("no ed25519 key")?, own.address)
            }
            None => (keccak256(key.address()), key.address()),
        };
        let deployment = Deployment::read(&self.folder().join("deployment.json"))?;
        Ok(Freeloader {
            world: self,
            name: name.to_owned(),
            deployment,
            key,
            node,
            account,
            count: Cell::new(0),
        })
    }
}

/// Requests.
impl Freeloader<'_> {
    /// Has a provider send a top-up. To front-run it, a buyer revokes the key that has signed, and a holder closes the lease.
    pub async fn top_up(&self, provider: &Node, lease: B256, cheat: Cheat) -> anyhow::Result<()> {
        let operator = OrderKey::from_bytes(&keccak256(self.node).0)?;
        let approval = |approved| Market::setOperatorCall { key: operator.address(), approved };
        let revokes = cheat == Cheat::FrontRun && self.account == self.key.address();
        if revokes {
            self.make(&approval(true));
            sleep(4).await;
        }
        let more = i128::from(self.world.lease(lease).rate) * i128::from(TOP_UP);
        self.world.model().lease(lease).quote.iter_mut().for_each(|quote| *quote += more);
        self.next_block().await;
        let signer = if revokes { &operator } else { &self.key };
        let call = self.sign(signer, &Market::topUpCall { id: lease, secs: TOP_UP }, cheat.valid_until());
        let first = || match cheat {
            Cheat::FrontRun if revokes => self.make(&approval(false)),
            Cheat::FrontRun => self.close(lease),
            Cheat::Duplicate => self.submit_signed(&call),
            Cheat::None | Cheat::Expire(_) => {}
        };
        let asked = self.request(provider, TradeRequest::Send { lease, call: call.clone() });
        self.race(provider, signer.address(), first, asked).await
    }

    /// Has a voucher's sponsor send a close. To front-run it, the holder closes the lease by another call.
    pub async fn end(&self, sponsor: &Node, lease: B256, cheat: Cheat) -> anyhow::Result<()> {
        self.world.model().release(lease);
        self.next_block().await;
        let call = self.sign(&self.key, &Market::closeCall { id: lease }, cheat.valid_until());
        let first = || match cheat {
            Cheat::FrontRun => self.close(lease),
            Cheat::Duplicate => self.submit_signed(&call),
            Cheat::None | Cheat::Expire(_) => {}
        };
        let asked =
            self.inquire(sponsor, Inquiry::EndSponsored { account: self.account, call: call.clone() });
        self.race(sponsor, self.key.address(), first, asked).await
    }

    /// Has a relayer send a deposit by permit. To front-run it, the owner moves its tokens to a new key, which it goes on with.
    pub async fn deposit(&mut self, relayer: &Node, cheat: Cheat) -> anyhow::Result<()> {
        let (owner, token) = (self.key.address(), self.deployment.token);
        self.next_block().await;
        let order = self.order(relayer, cheat.valid_until());
        let nonce = self.of_token(&CloudToken::noncesCall { owner })?;
        let (spender, total) = (self.deployment.companion("deposits")?, U256::from(order.total()));
        let permit = (keccak256(PERMIT), owner, spender, total, nonce, U256::from(order.valid_until));
        let separator = self.of_token(&CloudToken::DOMAIN_SEPARATORCall {})?;
        let hashed = keccak256(permit.abi_encode());
        let permit = keccak256([&[0x19, 0x01], separator.as_slice(), hashed.as_slice()].concat());
        let proof = RelayProof::Permit {
            order: self.key.sign_digest(order.deposit_digest(&self.deployment.domain())),
            permit: self.key.sign_digest(permit),
        };
        let next = OrderKey::from_bytes(&keccak256(owner).0)?;
        let value = self.of_token(&CloudToken::balanceOfCall { account: owner })?;
        let moved = Cell::new(false);
        let first = || {
            if cheat == Cheat::FrontRun {
                self.submit(
                    owner,
                    token,
                    CloudToken::transferCall { to: next.address(), value }.abi_encode(),
                );
                moved.set(true);
            }
        };
        let asked = self.inquire(relayer, Inquiry::Relay(Box::new(SignedRelay { order, proof })));
        let answer = self.race(relayer, owner, first, asked).await;
        if moved.get() {
            self.account = next.address();
            self.key = next;
        }
        answer
    }

    /// Has a relayer send a deposit that the owner's code decides on. `later` replaces that code once the transaction is in
    /// the pool, as a new delegation does (EIP-7702). The token must [ask owners](World::let_token_ask_owners).
    pub async fn deposit_with_code(&self, relayer: &Node, code: &[u8], later: &[u8]) -> anyhow::Result<()> {
        let owner = self.key.address();
        let set = |code: &[u8]| self.world.outside.chain.lock().set_code(owner, Bytes::copy_from_slice(code));
        set(code);
        sleep(4).await;
        self.next_block().await;
        let order = self.order(relayer, Cheat::None.valid_until());
        let proof = RelayProof::Authorization(self.key.sign_digest(B256::repeat_byte(1)));
        let asked = self.inquire(relayer, Inquiry::Relay(Box::new(SignedRelay { order, proof })));
        self.race(relayer, owner, || set(later), asked).await
    }

    /// Voids its bids just before a provider's settlement of one, if that is sent within half a minute.
    pub async fn void_bids_before(&self, provider: &Node) -> anyhow::Result<()> {
        let is_sent = || self.is_in_pool(provider, self.account);
        self.world.until("the settlement", 30, is_sent).await?;
        self.make(&Market::bumpEpochCall {});
        Ok(())
    }

    /// Gives its key so many tokens.
    pub async fn fund(&self, tokens: u128) -> anyhow::Result<()> {
        self.world.give(self.key.address(), tokens).await
    }

    /// Closes a lease without any node.
    pub(super) fn close(&self, lease: B256) {
        self.world.model().release(lease);
        self.make(&Market::closeCall { id: lease });
    }

    /// Aborts an overdue lease without any node.
    pub(super) fn abort(&self, lease: B256) {
        self.submit(self.accomplice(), self.deployment.market, Market::abortCall { id: lease }.abi_encode());
    }
}

/// Signatures and transactions.
impl Freeloader<'_> {
    fn next_number(&self) -> u64 {
        self.count.replace(self.count.get() + 1)
    }

    fn sign(&self, key: &OrderKey, call: &impl SolCall, valid_until: u64) -> SignedCall {
        let call = MarketCall {
            from: key.address(),
            data: call.abi_encode(),
            valid_until,
            salt: self.next_number(),
        };
        SignedCall { signature: key.sign_digest(call.digest(&self.deployment.domain())), call }
    }

    fn order(&self, relayer: &Node, valid_until: u64) -> RelayOrder {
        let (owner, salt) = (self.key.address(), self.next_number());
        RelayOrder { owner, amount: TOKEN / 10, relayer: relayer.address, fee: TOKEN / 10, valid_until, salt }
    }

    fn of_token<C: SolCall>(&self, call: &C) -> anyhow::Result<C::Return> {
        let chain = self.world.outside.chain.lock();
        chain
            .ask(&chain.blocks[&chain.head()], self.deployment.token, call)
            .context("the token does not answer")
    }

    /// Makes a call of the Market for its account, first in the next block.
    fn make(&self, call: &impl SolCall) {
        self.submit_signed(&self.sign(&self.key, call, u64::MAX));
    }

    fn submit_signed(&self, SignedCall { call, signature }: &SignedCall) {
        let signature = Bytes::copy_from_slice(signature.as_bytes());
        let vouchers =
            self.deployment.companion("vouchers").ok().filter(|_| self.account != self.key.address());
        let (to, data) = match vouchers {
            Some(vouchers) => {
                let data = call.data.clone().into();
                let request =
                    VoucherCall { from: call.from, data, validUntil: call.valid_until, salt: call.salt };
                (vouchers, Vouchers::callForCall { account: self.account, request, signature }.abi_encode())
            }
            None => {
                (self.deployment.market, Market::callForCall { request: call.into(), signature }.abi_encode())
            }
        };
        self.submit(self.accomplice(), to, data);
    }

    fn accomplice(&self) -> Address {
        Address::from_word(keccak256(format!("{} {}", self.name, self.next_number())))
    }

    /// The first transaction of `from`. Blocks are ordered by nonce, so it comes before any of a node.
    fn submit(&self, from: Address, to: Address, input: Vec<u8>) {
        let tx = TxEip1559 {
            chain_id: CHAIN_ID,
            gas_limit: 1_000_000,
            max_fee_per_gas: u128::from(BASE_FEE) * 1_000,
            to: to.into(),
            input: input.into(),
            ..TxEip1559::default()
        };
        // Nothing checks the signature of what is in the pool. It only makes the hash unique.
        let signature = Signature::new(U256::from_be_slice(from.as_slice()), U256::from(1), false);
        let mut chain = self.world.outside.chain.lock();
        chain.fund(from);
        chain.pool.insert((0, from), tx.into_signed(signature).into());
    }
}

/// The network.
impl Freeloader<'_> {
    /// A request just after a block reaches the pool well before the next one.
    async fn next_block(&self) {
        let head = || self.world.outside.chain.lock().head();
        let before = head();
        let limit = clock::now() + 3;
        poll_fn(|_| if head() != before || clock::now() >= limit { Poll::Ready(()) } else { Poll::Pending })
            .await;
    }

    fn is_in_pool(&self, sender: &Node, signer: Address) -> bool {
        let chain = self.world.outside.chain.lock();
        let names_signer = |input: &[u8]| input.windows(20).any(|bytes| bytes == signer.as_slice());
        chain.pool.iter().any(|((_, from), tx)| *from == sender.address && names_signer(tx.input()))
    }

    /// Waits for an answer, and calls `first` as soon as the pool has the node's transaction for `signer`.
    async fn race(
        &self,
        sender: &Node,
        signer: Address,
        first: impl FnOnce(),
        asked: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let mut first = Some(first);
        let mut asked = pin!(asked);
        let raced = poll_fn(|context| {
            if let Some(first) = first.take_if(|_| self.is_in_pool(sender, signer)) {
                first();
            }
            asked.as_mut().poll(context)
        });
        let answer = match select(Box::pin(raced), Box::pin(sleep(PATIENCE))).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => Err(anyhow::anyhow!("no answer")),
        };
        let outcome = answer.as_ref().map_or_else(ToString::to_string, |()| "sent".to_owned());
        history::note(&self.name, format!("freeloads on {}: {outcome}", sender.host.name));
        history::count("action.freeload");
        answer
    }

    async fn request(&self, target: &Node, request: TradeRequest) -> anyhow::Result<()> {
        let (reply, answer) = oneshot::channel();
        let trade = InboundTrade { node: self.node, request, reply };
        self.world.outside.network.deliver(&target.host, Inbound::Trade(Box::new(trade)));
        match answer.await? {
            TradeResponse::Declined(no) => bail!("{}", no.detail),
            _ => Ok(()),
        }
    }

    async fn inquire(&self, target: &Node, inquiry: Inquiry) -> anyhow::Result<()> {
        let (mut ours, theirs) = duplex(1 << 16);
        let tunnel = InboundTunnel { node: self.node, stream: TunnelStream::new(theirs) };
        self.world.outside.network.deliver(&target.host, Inbound::Migration(Box::new(tunnel)));
        let message = serde_json::to_vec(&inquiry)?;
        ours.write_u32(message.len().try_into()?).await?;
        ours.write_all(&message).await?;
        let mut answer = vec![0; usize::try_from(ours.read_u32().await?)?];
        ours.read_exact(&mut answer).await?;
        match serde_json::from_slice::<Reply>(&answer)? {
            Reply::NotNow(why) | Reply::Refused(why) => bail!("{why}"),
            _ => Ok(()),
        }
    }
}
