//! `make trust-test`: a machine under terms of service, looked at by a committee of seven validators of which two lie. What the
//! liars say alone is refused, a liar that contradicts itself loses its stake, and an outage is credited. Who did the work is paid.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use alloy_primitives::{Address, B256};
use anyhow::{Context as _, ensure};
use libp2p::{Multiaddr, identity::Keypair};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde::Serialize;
use serde_json::Value;
use sublet::{
    devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, OVERCOMMIT, SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::{OfferInfo, Wallet};
use sublet_chain::{Chain, SlotFinding, TrustCall, Version::Second};
use sublet_market::{
    OrderKey, Resources, Traits,
    amount::BASE_UNITS_PER_CTK,
    sla::{Attestation, EPOCH, SignedAttestation, SlaTerms},
};
use sublet_p2p::{P2p, P2pConfig};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    command::{json, until},
    ctk, images,
    network::{Ended, Tale},
    story::say,
    write_report,
};

/// For each step: a machine boots within twenty seconds under emulation.
const LIMIT: Duration = Duration::from_secs(90);
/// The default terms, but each slot is paid: the default lot falls once a week.
const TERMS: &str = "99.5/1d/10m/48of71/5000ms/1%/1";
/// Base units a second: the stake of five validators backs four slots of it.
const PRICE: u64 = 200_000_000_000_000;
/// Validators have chosen their moments by this second of a slot of ten minutes.
pub const ALL_HAVE_LOOKED: u64 = 591;
/// What a validator needs: its stake, and some more.
const VALIDATOR_FUNDS: u128 = 110 * BASE_UNITS_PER_CTK;
/// The validators that say what they find.
const HONEST: [&str; 5] = ["vera", "vito", "vivian", "volker", "vanda"];

/// What was seen, for `reports/trust.json`.
#[derive(Debug, Default, Serialize)]
struct Report {
    /// Validators that say what they find, and such that say the opposite.
    validators: [usize; 2],
    /// Why the contract refused a credit that only the liars had signed.
    false_credit: String,
    /// Seconds from the outage to its credit.
    credited_s: f64,
    /// What the buyer got.
    credit_ctk: String,
    /// Seconds from a contradiction to the burned stake.
    slashed_s: f64,
    /// What one of the honest validators has earned.
    earned_ctk: String,
    /// All of it.
    total_s: f64,
}

/// The story.
#[derive(Default)]
pub struct Trust {
    report: Report,
    honest: Vec<Address>,
}

/// Two validators who say the opposite of what is so, by gossip and on the chain.
struct Liars {
    keys: Vec<OrderKey>,
    chain: Chain,
    p2p: P2p,
    /// The machine is up: they say that it is down, and the other way round.
    is_up: Arc<AtomicBool>,
    stop: CancellationToken,
    _guard: DropGuard,
}

impl Liars {
    async fn join(net: &Devnet, peers: Vec<Multiaddr>) -> anyhow::Result<Self> {
        let mut keys = Vec::new();
        for _ in 0..2 {
            let wallet = net.wallet().await?;
            net.fund(wallet.address(), VALIDATOR_FUNDS).await?;
            keys.push(OrderKey::from_bytes(&wallet.to_bytes().0)?);
            let chain = Chain::connect(net.chain.url(), net.deployment.clone(), wallet).await?;
            let (_, _, coins) = chain.validators().validator(Second, chain.address()).await?;
            // They never reveal.
            for call in [TrustCall::ApproveStake { coins }, TrustCall::JoinWith { commitment: B256::ZERO }] {
                chain.execute(Second.call(call)).await?;
            }
        }
        let stop = CancellationToken::new();
        let mut config = P2pConfig::new(Keypair::generate_ed25519(), net.deployment.domain());
        config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
        config.bootstrap = peers;
        let (p2p, mut inbound) = sublet_p2p::spawn(config, stop.clone()).await?;
        // They hear what others say, and pass nothing on.
        tokio::spawn(async move { while inbound.recv().await.is_some() {} });
        let (is_up, _guard) = (Arc::new(AtomicBool::new(true)), stop.clone().drop_guard());
        Ok(Self { keys, chain: net.bank.clone(), p2p, is_up, stop, _guard })
    }

    /// The slot of now: nobody follows the chain for them.
    async fn slot(&self, terms: &SlaTerms) -> anyhow::Result<u64> {
        Ok(terms.slot_at(self.chain.head().await?.timestamp))
    }

    fn sign(&self, key: &OrderKey, attestation: Attestation) -> anyhow::Result<SignedAttestation> {
        let (chain_id, contract) = self.chain.deployment().attesting()?;
        Ok(SignedAttestation {
            attestation,
            signature: key.sign_digest(attestation.digest(chain_id, contract)),
        })
    }

    /// What one of them says of a slot.
    fn lie(&self, key: &OrderKey, lease: B256, slot: u64) -> anyhow::Result<SignedAttestation> {
        let up = !self.is_up.load(Ordering::Relaxed);
        self.sign(key, Attestation { lease, slot, up, latency_ms: u32::from(up) })
    }

    /// Lies of each slot, until this is dropped.
    fn keep_lying(self: &Arc<Self>, lease: B256, terms: SlaTerms) {
        let liars = Arc::downgrade(self);
        let stop = self.stop.clone();
        tokio::spawn(stop.run_until_cancelled_owned(async move {
            let mut last = 0;
            while let Some(liars) = liars.upgrade() {
                let slot = liars.slot(&terms).await.unwrap_or(last);
                if slot > last {
                    last = slot;
                    for key in &liars.keys {
                        if let Ok(lie) = liars.lie(key, lease, slot) {
                            let _ = liars.p2p.attest(&lie).await;
                        }
                    }
                }
                drop(liars);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }));
    }

    /// Tries to have their own word credited, and gives the reason why not.
    async fn try_credit(&self, lease: B256, terms: &SlaTerms) -> anyhow::Result<String> {
        let slot = self.slot(terms).await?;
        let committees =
            self.chain.validators().committees(Second, slot / EPOCH).await?.context("the epoch has begun")?;
        let mut votes = Vec::new();
        for (seat, validator) in (0..=u8::MAX).zip(&committees.row) {
            if let Some(key) = self.keys.iter().find(|key| key.address() == *validator) {
                votes.push((seat, self.lie(key, lease, slot)?));
            }
        }
        ensure!(votes.len() == 2, "both sit in the committee of {:?}", committees.row);
        let findings = vec![SlotFinding { slot, votes }];
        let tried = self.chain.execute(Second.call(TrustCall::Credit { lease, findings, worth: 0 })).await;
        let error = tried.err().context("a credit by two liars alone was paid")?;
        Ok(error.revert_name().context(error.to_string())?.to_owned())
    }
}

impl Trust {
    /// Seven validators who have joined so long ago that they are drawn.
    async fn validators(&mut self, net: &mut Devnet) -> anyhow::Result<Arc<Liars>> {
        let mut honest = Vec::new();
        for name in HONEST {
            let path = net.add_node(name, VALIDATOR_FUNDS, None).await?.home().config();
            fs::write(&path, fs::read_to_string(&path)? + "\n[validator]\nstay = true\n")?;
            let node = net.restart(name, None)?;
            node.wait_until_up().await?;
            honest.push(node.address()?);
        }
        let first = net.nodes().first().context("there is a node")?.status().await?;
        let peers = first.listen.iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
        let liars = Liars::join(net, peers).await?;
        for address in honest.iter().copied() {
            until("a node with [validator] does not join", LIMIT, async || {
                Ok(net.bank.validators().validator(Second, address).await?.0.then_some(()))
            })
            .await?;
        }
        net.chain.advance(3 * EPOCH).await?;
        self.honest = honest;
        self.report.validators = [5, 2];
        Ok(Arc::new(liars))
    }

    /// An outage, and what the buyer gets for it.
    async fn outage(
        &mut self,
        net: &Devnet,
        buyer: &NodeProcess,
        liars: &Liars,
        terms: &SlaTerms,
    ) -> anyhow::Result<()> {
        let free = async || {
            let wallet: Wallet = buyer.client()?.get("/v1/wallet").await?;
            anyhow::Ok(wallet.free.0)
        };
        let before = free().await?;
        let begun = Instant::now();
        signal_machines(net, Signal::SIGSTOP)?;
        liars.is_up.store(false, Ordering::Relaxed);
        // A validator may have seen the machine up in this slot, so the next one is the first that is down for all.
        go_to_next_slot(net, ALL_HAVE_LOOKED).await?;
        // The quorum needs all five.
        let found_down = format!("slot={} up=false", liars.slot(terms).await?);
        for node in net.nodes().iter().filter(|node| HONEST.contains(&node.name())) {
            until(&format!("{} does not find the machine down", node.name()), LIMIT, async || {
                Ok(fs::read_to_string(node.home().path().join("node.log"))?
                    .contains(&found_down)
                    .then_some(()))
            })
            .await?;
        }
        let credit = until("the outage is not credited", LIMIT, async || {
            let now = free().await?;
            Ok((now > before).then(|| now - before))
        })
        .await?;
        self.report.credited_s = begun.elapsed().as_secs_f64();
        self.report.credit_ctk = ctk(credit);
        let slot = u128::from(PRICE) * u128::from(terms.slot);
        ensure!(credit % slot == 0 && credit <= 3 * slot, "{credit} is not the rent of some slots of {slot}");
        signal_machines(net, Signal::SIGCONT)
    }

    /// One liar says both that the promise was kept and that it was not.
    async fn contradiction(&mut self, lease: B256, liars: &Liars, terms: &SlaTerms) -> anyhow::Result<()> {
        let begun = Instant::now();
        let liar = liars.keys.first().context("there are two")?;
        // The slot from before the clock was moved: a node that has not seen that yet ignores later ones, and nobody carries
        // an attestation twice.
        let slot = liars.slot(terms).await? - 2 * u64::from(terms.slot);
        // In time and too late.
        for latency_ms in [7, 60_000] {
            let signed = liars.sign(liar, Attestation { lease, slot, up: true, latency_ms })?;
            liars.p2p.attest(&signed).await?;
        }
        until("who says both keeps its stake", LIMIT, async || {
            let (is_seated, free_at, _) = liars.chain.validators().validator(Second, liar.address()).await?;
            Ok((!is_seated && free_at == 0).then_some(()))
        })
        .await?;
        self.report.slashed_s = begun.elapsed().as_secs_f64();
        Ok(())
    }
}

impl Trust {
    /// Who looked is paid.
    async fn earned(&mut self, net: &Devnet) -> anyhow::Result<()> {
        go_to_next_slot(net, 0).await?;
        let earned = until("nobody is paid for looking", LIMIT, async || {
            let mut least = u128::MAX;
            for validator in &self.honest {
                least = least.min(net.bank.uptime().funds_of(Second, *validator).await?.amount);
            }
            Ok((least > 0).then_some(least))
        })
        .await?;
        self.report.earned_ctk = ctk(earned);
        Ok(())
    }
}

impl Tale for Trust {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let begun = Instant::now();
        let terms: SlaTerms = TERMS.parse()?;
        say("a provider, and seven validators of which two lie")?;
        let seller = add_host(net).await?;
        let liars = self.validators(net).await?;
        say("the provider promises uptime, and somebody rents of it")?;
        offer(&seller, &terms).await?;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await?;
        until("the buyer does not hear of the offer", LIMIT, async || {
            let offers: Vec<OfferInfo> = buyer.client()?.get("/v1/offers").await?;
            Ok((!offers.is_empty()).then_some(()))
        })
        .await?;
        let rent =
            ["rent", "--memory", "128MiB", "--for", "3h", "--uptime", TERMS, "--on-failure", "keep", "--yes"];
        let rented: Value = json(buyer.binary(), buyer.home().path(), &rent).await?;
        let lease = rented["id"].as_str().context("a bid without an id")?.parse()?;
        until("nobody asks validators to look, or pays them", LIMIT, async || {
            let funds = net.bank.uptime().funds_of(Second, buyer.address()?).await?;
            Ok((net.bank.uptime().counts_from(Second, lease).await? > 0 && funds.amount > 0).then_some(()))
        })
        .await?;
        for _ in 0..2 {
            go_to_next_slot(net, 0).await?;
        }
        liars.keep_lying(lease, terms);
        self.report.false_credit = liars.try_credit(lease, &terms).await?;
        ensure!(self.report.false_credit == "NoQuorum", "refused as {}", self.report.false_credit);
        say(&format!("a credit that only the liars have signed is refused: {}", self.report.false_credit))?;
        self.contradiction(lease, &liars, &terms).await?;
        say(&format!("a liar that said both has lost its stake after {:.0} s", self.report.slashed_s))?;
        self.outage(net, &buyer, &liars, &terms).await?;
        let (credit, after) = (&self.report.credit_ctk, self.report.credited_s);
        say(&format!("the machine stands still; {credit} CTK of its rent are back after {after:.0} s"))?;
        self.earned(net).await?;
        say(&format!("an honest validator has earned {} CTK", self.report.earned_ctk))?;
        self.report.total_s = begun.elapsed().as_secs_f64();
        Ok(())
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let ended = told?;
        say(&format!("report: {}", write_report("trust", &self.report)?.display()))?;
        Ok(ended)
    }
}

/// Moves the chain's clock to a second of the next slot of ten minutes.
///
/// # Errors
/// The chain does not answer.
pub async fn go_to_next_slot(net: &Devnet, second: u64) -> anyhow::Result<()> {
    let now = net.bank.head().await?.timestamp;
    Ok(net.chain.advance(EPOCH - now % EPOCH + second).await?)
}

async fn add_host(net: &mut Devnet) -> anyhow::Result<NodeProcess> {
    let capacity = Resources { vcpus: 2, memory_mib: 256, disk_gib: 2, ..Resources::default() };
    let (accel, network) = ("tcg".into(), Network::None);
    let backend =
        Backend::Hypervisor { images_dir: images()?, capacity, overcommit: OVERCOMMIT, accel, network };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let node = net.add_node("ada", SELLER_FUNDS, Some(setup)).await?;
    deposit(&node, SELLER_FUNDS).await?;
    Ok(node)
}

async fn offer(seller: &NodeProcess, terms: &SlaTerms) -> anyhow::Result<()> {
    let unit = Resources { vcpus: 1, memory_mib: 128, disk_gib: 1, ..Resources::default() };
    let mut offer = offer_of(unit, PRICE, false);
    // One is let, the other stays in the book, where buyers see what is known of its provider.
    offer.terms.units = 2;
    offer.terms.traits = Traits::new([terms.uptime_trait()])?;
    let _: OfferInfo = seller.client()?.post("/v1/offers", &offer).await?;
    Ok(())
}

/// Stops the machines of the provider, or lets them go on.
fn signal_machines(net: &Devnet, signal: Signal) -> anyhow::Result<()> {
    let seller = net.nodes().first().context("there is a provider")?;
    let mut found = 0;
    for entry in fs::read_dir(seller.home().path().join("machines"))? {
        let Ok(pid) = fs::read_to_string(entry?.path().join("pid")) else { continue };
        kill(Pid::from_raw(pid.trim().parse()?), signal)?;
        found += 1;
    }
    ensure!(found > 0, "the provider runs no machine");
    Ok(())
}
