//! Where the time goes between a bid that is typed and a command that runs in its machine.
//!
//! ```text
//!   bid ────── asks ──────▶ accepted ── blocks ──▶ settled and deep enough ──▶ access ──▶ logged in
//!                                     └ boot ────────────────────▶ up
//! ```
//!
//! The machine boots while the settlement gets deep: only what it takes beyond that counts as the boot's part. Then it greets
//! its host and its buyer's node, which costs a guest without KVM some tenths of a second each time. What is neither waiting
//! for blocks, the boot, the greetings nor the login is this project's own.

use std::{
    fmt, fs,
    process::Stdio,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use anyhow::Context as _;
use serde::Serialize;
use sublet::devnet::{CONFIRMATIONS, DevChain, Devnet, NodeProcess};
use sublet_api::types::BidInfo;
use sublet_base::phase::BuyerPhase;
use sublet_market::LeaseState;
use tokio::{io::AsyncReadExt as _, process::Command};

use crate::command::{json, succeed};

/// Exact to so much, and no burden for the machine that boots meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// What the small image prints when it can be logged in to.
const READY: &str = "sublet-guest: ready";
/// Who hears the machine before its buyer does: its host, and the buyer's node.
const GREETINGS: u128 = 2;

/// The parts of the way, in milliseconds.
#[derive(Debug, Clone, Serialize)]
pub struct Way {
    /// From the bid to the end of a command in the machine.
    pub total_ms: u128,
    /// From the accept until the settlement is deep enough.
    pub blocks_ms: u128,
    /// What the machine's boot took beyond that.
    pub boot_ms: u128,
    /// What the machine took to greet its host and the buyer's node, as it greets now.
    pub greetings_ms: u128,
    /// The first login: ssh, and a guest that works out keys.
    pub login_ms: u128,
    /// All the rest.
    pub ours_ms: u128,
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { total_ms, blocks_ms, boot_ms, greetings_ms, login_ms, ours_ms } = self;
        write!(
            f,
            "{total_ms} ms from the bid to a command in the machine: {blocks_ms} for blocks, {boot_ms} \
             for a boot that was not over by then, {greetings_ms} for greetings, {login_ms} for the login, {ours_ms} for all else"
        )
    }
}

/// What was seen, and when first.
#[derive(Default)]
struct Seen {
    bid: Option<B256>,
    accepted: Option<Instant>,
    settled_in: Option<u64>,
    deep: Option<Instant>,
    up: Option<Instant>,
}

impl Seen {
    /// Looks until an error.
    async fn follow(&mut self, net: &Devnet<impl DevChain>, buyer: &NodeProcess) -> anyhow::Result<()> {
        loop {
            self.look(net, buyer).await?;
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn look(&mut self, net: &Devnet<impl DevChain>, buyer: &NodeProcess) -> anyhow::Result<()> {
        if self.up.is_none() && net.nodes().iter().any(has_booted) {
            self.up = Some(Instant::now());
        }
        match (self.bid, self.settled_in) {
            (None, _) => {
                let bids: Vec<BidInfo> = buyer.client()?.get("/v1/bids").await?;
                if let Some(bid) = bids.first().filter(|bid| bid.phase != BuyerPhase::Seeking) {
                    (self.bid, self.accepted) = (Some(bid.id), Some(Instant::now()));
                }
            }
            (Some(id), None) => {
                let (lease, height) = net.bank.lease_at_head(id).await?;
                self.settled_in = (lease.state != LeaseState::None).then_some(height);
            }
            (_, Some(height)) if self.deep.is_none() => {
                let is_deep = net.bank.head().await?.number >= height + CONFIRMATIONS;
                self.deep = is_deep.then(Instant::now);
            }
            _ => {}
        }
        Ok(())
    }

    fn way(
        &self,
        begun: Instant,
        told: Instant,
        logged_in: Instant,
        greeting: Duration,
    ) -> anyhow::Result<Way> {
        let accepted = self.accepted.context("nobody saw the accept")?;
        let deep = self.deep.context("nobody saw the settlement")?;
        let up = self.up.context("nobody saw the machine boot")?;
        let between = |from: Instant, to: Instant| to.saturating_duration_since(from).as_millis();
        let total = between(begun, logged_in);
        let (blocks, boot, login) = (between(accepted, deep), between(deep, up), between(told, logged_in));
        let greetings = GREETINGS * greeting.as_millis();
        let others = blocks + boot + greetings + login;
        Ok(Way {
            total_ms: total,
            blocks_ms: blocks,
            boot_ms: boot,
            greetings_ms: greetings,
            login_ms: login,
            ours_ms: total.saturating_sub(others),
        })
    }
}

/// Whether a machine of this node has ever been up.
fn has_booted(node: &NodeProcess) -> bool {
    let machines = fs::read_dir(node.home().path().join("machines")).into_iter().flatten().flatten();
    let mut consoles = machines.filter_map(|machine| fs::read(machine.path().join("console.log")).ok());
    consoles.any(|console| String::from_utf8_lossy(&console).contains(READY))
}

/// How long a machine takes to greet.
async fn greeting(buyer: &NodeProcess, id: B256) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    let mut connection = Command::new(buyer.binary())
        .arg("--home")
        .arg(buyer.home().path())
        .args(["lease", "connect", &id.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    connection.stdout.take().context("no output")?.read_u8().await.context("the machine does not greet")?;
    Ok(begun.elapsed())
}

/// Types a bid that waits for its machine, on a network without machines, and logs in.
pub async fn rent(
    net: &Devnet<impl DevChain>,
    buyer: &NodeProcess,
    bid: &[&str],
) -> anyhow::Result<(BidInfo, Way)> {
    let (begun, mut seen) = (Instant::now(), Seen::default());
    let (binary, home) = (buyer.binary(), buyer.home().path());
    let rented = async {
        let bid: BidInfo = json(binary, home, bid).await?;
        let told = Instant::now();
        succeed(binary, home, &["lease", "ssh", &bid.id.to_string(), "--", "true"]).await?;
        anyhow::Ok((bid, told, Instant::now()))
    };
    let (bid, told, logged_in) = tokio::select! {
        biased;
        rented = rented => rented?,
        failed = seen.follow(net, buyer) => return Err(failed.err().context("the network ended")?),
    };
    let greeting = greeting(buyer, bid.id).await?;
    Ok((bid, seen.way(begun, told, logged_in, greeting)?))
}
