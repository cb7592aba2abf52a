//! Units that prove what they have before anybody rents them.
//!
//! ```text
//!   validator, or who could pay ── offer, voucher ──▶ a machine of one unit boots, has no lease, and goes after the questions
//! ```
//!
//! Whoever asks gets no machine: a script of the guest (`guest/prove`) answers, which knows four questions. What comes of the answers is
//! judged by who asks (node/buyer/src/trial.rs). A node that dies in the middle finds a machine that nothing explains, and removes it.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_adapter::{Connection, LeaseOrder, backend::Backend};
use sublet_core::{Core, EngineError, random, streams::tell};
use sublet_market::{Manifest, Resources, TunnelRefusal, Voucher, manifest::MachineFile};
use sublet_p2p::TunnelStream;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    time::{Instant, sleep, timeout},
};

use super::granted::Granted;
use crate::{capacity::Capacity, disks::Disks, offers::Offers};

/// The image that can answer, and its file that says that it is to.
const IMAGE: &str = "tiny";
const MARK: &str = "/etc/prove";
/// Where it answers.
pub const PORT: u16 = 7;
/// Nobody logs in, and a manifest has a key.
const NOBODYS_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA nobody";

/// From the start of the machine to its end.
const LASTS: Duration = Duration::from_secs(240);
const POLL_EVERY: Duration = Duration::from_millis(200);
/// After a trial, none begins for nine times as long: untrusted peers have a tenth of one unit at most.
const PAUSES: u32 = 9;
/// How long the same account waits.
const AGAIN_AFTER: Duration = Duration::from_secs(600);

/// The unit that is being tried, and who has tried one.
#[derive(Default)]
struct Turns(Mutex<State>);

#[derive(Default)]
struct State {
    running: Option<B256>,
    not_before: Option<Instant>,
    asked: HashMap<Address, Instant>,
}

/// A trial's place, free again when dropped.
struct Turn<'a> {
    turns: &'a Turns,
    id: B256,
    begun: Instant,
}

impl Turns {
    fn explain(&self, machine: &B256) -> bool {
        self.0.lock().running.as_ref() == Some(machine)
    }

    fn begin(&self, id: B256, account: Address, now: Instant) -> Option<Turn<'_>> {
        let mut state = self.0.lock();
        state.asked.retain(|_, at| now.duration_since(*at) < AGAIN_AFTER);
        let waits = state.not_before.is_some_and(|at| now < at) || state.asked.contains_key(&account);
        if waits || state.running.is_some() {
            return None;
        }
        state.running = Some(id);
        state.asked.insert(account, now);
        Some(Turn { turns: self, id, begun: now })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = self.turns.0.lock();
        state.running = None;
        state.not_before = Some(Instant::now() + self.begun.elapsed().saturating_mul(PAUSES));
    }
}

/// Boots units for those who try them.
pub(crate) struct Trials {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    capacity: Arc<Capacity>,
    disks: Arc<Disks>,
    offers: Arc<Offers>,
    is_enabled: bool,
    turns: Turns,
}

impl Trials {
    pub(crate) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        capacity: &Arc<Capacity>,
        disks: &Arc<Disks>,
        offers: &Arc<Offers>,
        is_enabled: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            adapter: Arc::clone(adapter),
            capacity: Arc::clone(capacity),
            disks: Arc::clone(disks),
            offers: Arc::clone(offers),
            is_enabled,
            turns: Turns::default(),
        })
    }

    /// Whether a machine is there because somebody tries it.
    pub(crate) fn explain(&self, machine: &B256) -> bool {
        self.turns.explain(machine)
    }

    /// Lets the peer `node` try a unit of an offer, if it may.
    pub(super) async fn serve(
        &self,
        granted: &Granted,
        node: B256,
        voucher: &Voucher,
        offer: B256,
        mut stream: TunnelStream,
    ) {
        let begun = self.begin(granted, node, voucher, offer).await;
        self.core.counters.tunnels.began(&begun);
        let Some((order, turn)) = tell(&mut stream, begun).await else { return };
        tracing::info!(%node, %offer, "somebody tries a unit before it is let");
        let tried = timeout(LASTS, self.try_unit(&order, &mut stream)).await;
        if let Ok(Err(error)) = tried {
            let why = format!("sorry {}\n", error.to_string().replace('\n', " "));
            // Or he has left.
            let _ = stream.write_all(why.as_bytes()).await;
        }
        let _ = stream.shutdown().await;
        if let Err(error) = self.disks.remove_machine(turn.id).await {
            tracing::warn!(machine = %turn.id, %error, "a unit that was tried is still there; it is removed later");
        }
    }

    async fn begin(
        &self,
        granted: &Granted,
        node: B256,
        voucher: &Voucher,
        offer: B256,
    ) -> Result<(LeaseOrder, Turn<'_>), TunnelRefusal> {
        let busy = |error: &dyn std::fmt::Display| {
            tracing::debug!(%node, %error, "no unit can be tried now");
            TunnelRefusal::Busy
        };
        if !self.is_enabled {
            return Err(TunnelRefusal::Closed);
        }
        let live = self.offers.by_digest(&offer, self.core.now()).ok_or(TunnelRefusal::NotYours)?;
        let offer = &live.signed.order;
        if offer.unit == sublet_market::storage::UNIT {
            return Err(TunnelRefusal::Closed);
        }
        granted.may_try(node, voucher, offer).await?;
        if !self.capacity.free().await.map_err(|e| busy(&e))?.covers(&offer.unit) {
            return Err(busy(&"all is let"));
        }
        let id = B256::from(random::<32>().map_err(|e| busy(&e))?);
        let turn = self.turns.begin(id, voucher.account, Instant::now()).ok_or(TunnelRefusal::Busy)?;
        let provider = self.core.account.maker();
        let traits = offer.traits.clone();
        Ok((LeaseOrder { provider, traits, ..trial_of(offer.unit, id) }, turn))
    }

    async fn try_unit(&self, order: &LeaseOrder, stream: &mut TunnelStream) -> Result<(), EngineError> {
        self.adapter.provision(order).await?;
        let mut unit = loop {
            let state = self.adapter.describe(order.lease).await?;
            if state.is_some_and(|machine| machine.is_running())
                && let Some(unit) = self.answering(order.lease).await
            {
                break unit;
            }
            sleep(POLL_EVERY).await;
        };
        // How it ends, who asks knows.
        let _ = copy_bidirectional(stream, &mut unit).await;
        Ok(())
    }

    /// A connection to the unit, once it answers.
    async fn answering(&self, id: B256) -> Option<Connection> {
        let mut unit = self.adapter.connect(id, PORT).await.ok()?;
        let hello = async {
            unit.write_all(b"size\n").await?;
            while unit.read_u8().await? != b'\n' {}
            Ok::<_, io::Error>(())
        };
        matches!(timeout(Duration::from_secs(5), hello).await, Ok(Ok(()))).then_some(unit)
    }
}

/// A machine of one unit that answers nothing but questions about its size.
#[must_use]
pub fn trial_of(unit: Resources, id: B256) -> LeaseOrder {
    let mark = MachineFile { content: b"\n".into(), mode: 0o644 };
    let manifest = Manifest {
        image: IMAGE.to_owned(),
        ssh_authorized_keys: vec![NOBODYS_KEY.to_owned()],
        ports: vec![PORT],
        files: [(MARK.to_owned(), mark)].into(),
        ..Manifest::default()
    };
    LeaseOrder {
        lease: id,
        unit,
        units: 1,
        manifest,
        cost: 0,
        provider: Address::ZERO,
        traits: Default::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_peers_have_a_tenth_of_one_unit_at_most() {
        let trials = Turns::default();
        let now = Instant::now();
        let unit = B256::repeat_byte(1);
        let other = B256::repeat_byte(2);
        let [ada, ben] = [1, 2].map(Address::repeat_byte);
        let turn = trials.begin(unit, ada, now).unwrap();
        assert!(trials.explain(&unit) && !trials.explain(&other));
        assert!(trials.begin(other, ben, now).is_none(), "one at a time");
        drop(turn);
        assert!(!trials.explain(&unit), "what is left of it is removed");
        let rested = trials.0.lock().not_before.unwrap();
        assert!(trials.begin(other, ben, now).is_none(), "others have their turn first");
        assert!(trials.begin(other, ada, rested).is_none(), "the same account waits longer");
        assert!(trials.begin(other, ben, rested).is_some());
    }
}
