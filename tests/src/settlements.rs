//! How fast the embedded chain settles bids while it writes to disk, against anvil, which keeps its blocks in memory.

use std::time::Duration;

use alloy::{
    consensus::{SignableTransaction as _, TxEip1559, TxEnvelope},
    eips::Encodable2718 as _,
    providers::{Provider as _, RootProvider},
    signers::{SignerSync as _, local::PrivateKeySigner},
};
use alloy_primitives::{Address, B256};
use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use sublet::devnet::{DEVNET_PARAMS, DevChain, Development, Devnet, DevnetOptions};
use sublet_chain::{Call, Chain, anvil::AnvilConfig};
use sublet_market::{Accept, Bid, Order as _, OrderKey, amount::BASE_UNITS_PER_CTK, samples};
use tokio::time::{Instant, sleep};

use crate::{start::median, story::say, sublet_binary, write_report};

/// Each sends the settlements of its own bids, and then waits for their receipts.
const BUYERS: u8 = 32;
const BIDS_OF_EACH: u64 = 10;
const ROUNDS: u64 = 5;
/// Settlements on the idle chain whose time is taken.
const SINGLES: u64 = 21;
const FUNDS: u128 = 100 * BASE_UNITS_PER_CTK;
const GAS: u64 = 400_000;
const MAX_FEE_WEI: u128 = 100_000_000_000;
/// More frequent requests for receipts would slow anvil down.
const POLL: Duration = Duration::from_millis(50);
const AIM_RATIO: f64 = 10.0;
const AIM_MS: f64 = 100.0;

/// An account with a deposit.
struct Party {
    key: OrderKey,
    signer: PrivateKeySigner,
    client: Chain,
}

/// Buyers and a provider on one chain.
struct Market {
    rpc: RootProvider,
    provider: Party,
    buyers: Vec<Party>,
}

/// Runs the benchmark, and writes reports/settlements.json.
///
/// # Errors
/// A chain does not start, or a settlement fails.
pub async fn measure() -> anyhow::Result<()> {
    let (dir, binary) = (tempfile::tempdir()?, sublet_binary()?);
    let options =
        |name| DevnetOptions { dir: dir.path().join(name), binary: binary.clone(), params: DEVNET_PARAMS };
    let embedded = Development::begin(options("embedded"), 0).await?;
    let instant = AnvilConfig { block_time: None, ..AnvilConfig::default() };
    let anvil = Devnet::start_on(instant, options("anvil")).await?;
    let markets = [Market::on(&embedded).await?, Market::on(&anvil).await?];

    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        rounds.push([markets[0].rate(round).await?, markets[1].rate(round).await?]);
    }
    let mut singles = Vec::new();
    for single in 0..SINGLES {
        let salt = ROUNDS * BIDS_OF_EACH + single;
        singles.push([markets[0].milliseconds(salt).await?, markets[1].milliseconds(salt).await?]);
    }
    let ratio = middle(&rounds, |[embedded, anvil]| embedded / anvil);
    let rows = [
        row("settlements a second", &rounds, ratio >= AIM_RATIO),
        row("milliseconds to settle one bid", &singles, middle(&singles, |pair| pair[0]) <= AIM_MS),
    ];
    rows.iter().try_for_each(|row| say(&row.to_string()))?;
    embedded.down().await?;
    anvil.down().await?;
    write_report("settlements", &rows).map(drop)
}

fn middle(pairs: &[[f64; 2]], key: fn(&[f64; 2]) -> f64) -> f64 {
    (key(&median(pairs.to_vec(), key)) * 100.0).round() / 100.0
}

fn row(name: &str, pairs: &[[f64; 2]], is_reached: bool) -> Value {
    json!({
        "name": name, "verdict": if is_reached { "pass" } else { "fail" },
        "embedded": middle(pairs, |pair| pair[0]),
        "anvil": middle(pairs, |pair| pair[1]),
        "ratio": middle(pairs, |[embedded, anvil]| embedded / anvil),
    })
}

impl Party {
    async fn on(net: &Devnet<impl DevChain>, seed: u8) -> anyhow::Result<Self> {
        let signer = PrivateKeySigner::from_bytes(&B256::repeat_byte(seed))?;
        net.fund(signer.address(), FUNDS).await?;
        let client = Chain::connect(net.chain.url(), net.deployment.clone(), signer.clone()).await?;
        client.execute(Call::Approve { amount: FUNDS }).await?;
        client.execute(Call::Deposit { amount: FUNDS }).await?;
        Ok(Self { key: samples::key(seed), signer, client })
    }
}

impl Market {
    async fn on(net: &Devnet<impl DevChain>) -> anyhow::Result<Self> {
        let mut buyers = Vec::new();
        for seed in 1..=BUYERS {
            buyers.push(Box::pin(Party::on(net, seed)).await?);
        }
        let provider = Box::pin(Party::on(net, BUYERS + 1)).await?;
        Ok(Self { rpc: RootProvider::new_http(net.chain.url().parse()?), provider, buyers })
    }

    async fn settlement(&self, buyer: &Party, salt: u64) -> anyhow::Result<Call> {
        let (domain, now) = (buyer.client.domain(), buyer.client.head().await?.timestamp);
        let bid = Bid { valid_until: now + 300, ..samples::bid_of(&buyer.key, &samples::spec(), salt) };
        let accept = Accept {
            bid: bid.digest(&domain),
            offer: B256::ZERO,
            provider: self.provider.key.address(),
            arbiter: Address::ZERO,
            node: B256::repeat_byte(3),
            rate: bid.max_rate,
            bond_seconds: 600,
            activate_within: 600,
            max_duration: 7_200,
            burn: false,
            settle_by: now + 120,
        };
        Ok(Call::Settle {
            bid: buyer.key.sign(bid, &domain),
            accept: self.provider.key.sign(accept, &domain),
        })
    }

    /// From the call of the chain client to its receipt.
    async fn milliseconds(&self, salt: u64) -> anyhow::Result<f64> {
        let buyer = self.buyers.first().context("there is no buyer")?;
        let call = self.settlement(buyer, salt).await?;
        let began = Instant::now();
        buyer.client.execute(call).await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    /// Settlements a second of all buyers at once. They are signed beforehand, so that the client is not measured.
    async fn rate(&self, round: u64) -> anyhow::Result<f64> {
        let signed = try_join_all(self.buyers.iter().map(|buyer| self.sign(buyer, round))).await?;
        let began = Instant::now();
        try_join_all(signed.iter().map(|all| self.send(all))).await?;
        Ok(f64::from(BUYERS) * BIDS_OF_EACH as f64 / began.elapsed().as_secs_f64())
    }

    async fn sign(&self, buyer: &Party, round: u64) -> anyhow::Result<Vec<Vec<u8>>> {
        let first = self.rpc.get_transaction_count(buyer.signer.address()).await?;
        let deployment = buyer.client.deployment();
        let mut all = Vec::new();
        for number in 0..BIDS_OF_EACH {
            let call = self.settlement(buyer, round * BIDS_OF_EACH + number).await?;
            let unsigned = TxEip1559 {
                chain_id: deployment.chain_id,
                nonce: first + number,
                gas_limit: GAS,
                max_fee_per_gas: MAX_FEE_WEI,
                to: deployment.market.into(),
                input: buyer.client.to_sign(&call, 0).data.into(),
                ..TxEip1559::default()
            };
            let signature = buyer.signer.sign_hash_sync(&unsigned.signature_hash())?;
            all.push(TxEnvelope::from(unsigned.into_signed(signature)).encoded_2718());
        }
        Ok(all)
    }

    async fn send(&self, all: &[Vec<u8>]) -> anyhow::Result<()> {
        let mut hashes = Vec::new();
        for raw in all {
            hashes.push(*self.rpc.send_raw_transaction(raw).await?.tx_hash());
        }
        for hash in hashes {
            let receipt = loop {
                match self.rpc.get_transaction_receipt(hash).await? {
                    Some(receipt) => break receipt,
                    None => sleep(POLL).await,
                }
            };
            ensure!(receipt.status(), "the settlement {hash} has failed");
        }
        Ok(())
    }
}
