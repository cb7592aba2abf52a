//! What the chain has said, in the store: the watcher's batches become [`ChainLease`] records, and changed
//! accounts are told to the book.
//!
//! Batches may come twice (the cursor moves after a batch is applied), so applying one is idempotent.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::{Address, B256};
use sublet_base::{
    failpoint,
    phase::{BuyerPhase, ProviderPhase},
    wall::{self, Skew},
};
use sublet_chain::{ChainError, ChainEvent, Cursor, LeaseView, SeenHead};
use sublet_market::{LeaseState, LoggedEvent, MarketEvent, book::CLOCK_SLACK_SECONDS};
use sublet_runtime::Jobs;
use sublet_store::{ChainLease, LeaseEnd, Promise, Purchase};
use tokio::{sync::mpsc, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{Core, EngineError, gap, hints, twin};

/// How often the open leases are read whatever the events say: at each poll of a resting watcher, whose events are a poll late.
const POLL_EVERY: Duration = Duration::from_secs(55);
/// The same for a resting node that provides none of them. It loses nothing by an end that it sees late.
const POLL_EVERY_AS_BUYER: Duration = Duration::from_secs(600);

/// How often it is noted that the chain was seen.
const NOTE_SEEN_EVERY: Duration = Duration::from_secs(15);

/// Leases read in one call.
const LEASES_AT_ONCE: usize = 100;
/// Accounts read in one call.
const MAKERS_AT_ONCE: usize = 256;

/// The store's key of the time of a new block, noted every few seconds: a node that starts while no RPC
/// answers counts its being offline from it.
pub const LAST_SEEN_KEY: &str = "chain_seen_at";

/// The store's key of the leases that have lost events in a reorganisation, each with the chain time of that.
const REVERTED_KEY: &str = "reverted_leases";
/// Seconds for which they are listed: their transactions are mined again within minutes.
const REVERTED_FOR: u64 = 3_600;

/// Applies the watcher's events until `stop`. A failing disk or chain stops nothing: the same batch is
/// tried again, because the cursor has not moved.
pub async fn run(core: Arc<Core>, mut events: mpsc::Receiver<ChainEvent>, stop: CancellationToken) {
    let mut skew = Skew::default();
    let mut polled_at = Instant::now();
    let mut noted: Option<Instant> = None;
    let mut last_head = core.chain.newest();
    let hinting = Jobs::new(stop.clone());
    loop {
        let event = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            event = events.recv() => event,
        };
        let Some(event) = event else { return };
        if let ChainEvent::Head(head) = &event {
            core.pace.note(head.number, head.timestamp);
            check_clock_skew(&mut skew, core.now());
            sync_after_jump(&core, std::mem::replace(&mut last_head, core.chain.newest())).await;
            if noted.is_none_or(|at| at.elapsed() >= NOTE_SEEN_EVERY) {
                noted = Some(Instant::now());
                note_last_seen(&core, head.timestamp);
                core.prices.write();
            }
            if polled_at.elapsed() >= POLL_EVERY
                && (polled_at.elapsed() >= POLL_EVERY_AS_BUYER || !only_buys_at_rest(&core))
            {
                polled_at = Instant::now();
                if let Err(error) = refresh_changed_leases(&core).await {
                    tracing::debug!(%error, "cannot read the open leases again; trying again later");
                }
            }
        }
        let mut pause = Duration::from_millis(200);
        while let Err(error) = apply(&core, &event).await {
            tracing::warn!(%error, "cannot apply the chain's events; trying again");
            // A disk that is full does not make us offline: the chain is there, and is asked about each lease.
            let _ = core.chain.head().await;
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(pause) => {}
            }
            pause = (pause * 2).min(Duration::from_secs(10));
        }
        if let ChainEvent::Batch { events, .. } = &event {
            hints::send(&core, &hinting, events);
        }
        core.wake.all();
    }
}

/// The newest confirmed block whose events are in the store.
pub fn applied_block(core: &Core) -> Result<u64, EngineError> {
    Ok(core.store.cursor()?.map_or(0, |cursor| cursor.next().saturating_sub(1)))
}

/// The leases that have lately lost confirmed events. Whoever has added up what ended leases cost must look at these again: one can
/// be reopened and end anew between two passes.
pub fn reverted_leases(core: &Core) -> Result<BTreeMap<B256, u64>, EngineError> {
    let mut all: BTreeMap<B256, u64> = core.store.meta(REVERTED_KEY)?.unwrap_or_default();
    all.retain(|_, at| core.now() < at.saturating_add(REVERTED_FOR));
    Ok(all)
}

fn note_reverted(core: &Core, leases: &[ChainLease]) -> Result<(), EngineError> {
    if leases.is_empty() {
        return Ok(());
    }
    let mut all = reverted_leases(core)?;
    all.extend(leases.iter().map(|lease| (lease.id, core.now())));
    Ok(core.store.put_meta(REVERTED_KEY, &all)?)
}

/// Only a node that starts offline reads it: a disk that is full holds up nothing else.
fn note_last_seen(core: &Core, timestamp: u64) {
    if let Err(error) = core.store.put_meta(LAST_SEEN_KEY, &timestamp) {
        tracing::debug!(%error, "cannot record when the chain was last seen");
    }
}

fn only_buys_at_rest(core: &Core) -> bool {
    let is_bought = |lease: &ChainLease| lease.view.provider != core.account.maker();
    core.chain.tempo().is_resting()
        && core.store.all::<ChainLease>().is_ok_and(|all| all.iter().all(is_bought))
}

/// Reads every open lease: of several endpoints behind one address, one that was behind may have left out an event.
/// The answer for many leases at once may be of an old block, so it only tells which of them to read.
async fn refresh_changed_leases(core: &Core) -> Result<(), EngineError> {
    let open = core.store.all::<ChainLease>()?;
    for some in open.chunks(LEASES_AT_ONCE) {
        let ids: Vec<B256> = some.iter().map(|lease| lease.id).collect();
        let views = core.chain.leases(ids).await?;
        for (lease, view) in some.iter().zip(views) {
            if view != lease.view {
                refresh_lease(core, lease.id).await?;
            }
        }
    }
    Ok(())
}

async fn refresh_open_leases(core: &Core) -> Result<(), EngineError> {
    for lease in core.store.all::<ChainLease>()? {
        refresh_lease(core, lease.id).await?;
    }
    Ok(())
}

/// Chain time jumps on a development chain, and for a node whose host was suspended. Until the node has seen that, it ignores new
/// orders as too far ahead, and all that it holds may have expired.
async fn sync_after_jump(core: &Core, before: SeenHead) {
    if core.now() > before.now().saturating_add(CLOCK_SLACK_SECONDS)
        && let Err(error) = core.p2p.sync_again().await
    {
        tracing::debug!(%error, "cannot compare books after a jump of chain time");
    }
}

fn check_clock_skew(skew: &mut Skew, chain: u64) {
    match skew.look(wall::unix_seconds(), chain) {
        Some(Some(problem)) => tracing::warn!(
            "{problem}: leases follow the chain's time, so none is affected; set the clock (NTP), or check \
             whether the RPC stands still"
        ),
        Some(None) => tracing::info!("the clock of this host agrees with the chain's time again"),
        None => {}
    }
}

async fn apply(core: &Core, event: &ChainEvent) -> Result<(), EngineError> {
    match event {
        ChainEvent::Batch { events, cursor, timestamp } => {
            apply_batch(core, events, cursor).await?;
            core.seen.set_watched_until(*timestamp);
        }
        ChainEvent::Head(head) => {
            core.seen.set_caught_up_at(head.timestamp);
            let us = core.account.maker();
            let mut book = core.book.lock();
            book.expire(head.timestamp);
            // Makers without an order here are read again when they send one.
            book.retain_makers(|maker| *maker == us);
        }
        ChainEvent::Reorg { to_block } => {
            tracing::warn!(to_block, "the chain was reorganised: leases are read again");
            // Until the new blocks are read nothing can be said to be missing on chain.
            core.seen.set_watched_until(0);
            core.seen.set_caught_up_at(0);
            core.prices.take_back(*to_block);
            let reverted = core.store.leases_after_block(*to_block)?;
            note_reverted(core, &reverted)?;
            for lease in reverted {
                take_back(core, lease.id, *to_block)?;
            }
            // Of an open one more may be known than its events tell: what a transaction of ours has changed.
            refresh_open_leases(core).await?;
            core.counters.reorg();
        }
        ChainEvent::Gap { from, to } => gap::bridge(core, *from, *to).await?,
        ChainEvent::Health { ok, error } => {
            core.counters.chain_health(*ok);
            if !ok {
                tracing::warn!(error = error.as_deref().unwrap_or("unknown"), "the chain does not answer");
            }
        }
    }
    Ok(())
}

/// Forgets what a lease's blocks above `to_block` told of. A file that was closed by them is opened again:
/// the lease may go on.
fn take_back(core: &Core, id: B256, to_block: u64) -> Result<(), EngineError> {
    let key = id.as_slice();
    // The lease last: an engine that sees it open, and nothing that explains it, would end it.
    core.store.restore::<Promise>(key, |promise| promise.phase = ProviderPhase::Leased)?;
    core.store.restore::<Purchase>(key, |purchase| purchase.phase = BuyerPhase::Leased)?;
    if core.store.restore::<ChainLease>(key, |_| {})? {
        tracing::warn!(lease = %id, "the end of this lease was reverted by a reorganisation");
    }
    core.store.update::<ChainLease>(key, |lease| {
        lease.events.retain(|e| e.block <= to_block);
        if !lease.events.iter().any(|e| matches!(e.event, MarketEvent::LeaseEnded { .. })) {
            lease.end = None;
        }
    })?;
    Ok(())
}

async fn apply_batch(core: &Core, events: &[LoggedEvent], cursor: &Cursor) -> Result<(), EngineError> {
    let mut makers = BTreeSet::new();
    read_parties(core, events).await?;
    for logged in events {
        makers.extend(logged.event.makers());
        match &logged.event {
            MarketEvent::BidCancelled { id, .. } => {
                core.book.lock().remove_bid(*id);
            }
            MarketEvent::LeaseOpened { id, buyer, provider, provider_node, .. } => {
                {
                    let mut book = core.book.lock();
                    core.prices.note(logged, &book);
                    book.remove_bid(*id);
                }
                core.seen.parties().insert(*id, (*buyer, *provider));
                twin::check_event(core, logged)?;
                note_winner(core, *id, (*provider, *provider_node) == (core.account.maker(), core.node))?;
            }
            MarketEvent::OperatorSet { maker, key, approved } => {
                core.book.lock().set_operator(*maker, *key, *approved);
            }
            event => {
                let parties = event.lease().and_then(|id| core.seen.parties().get(id));
                makers.extend(parties.into_iter().flat_map(|(buyer, provider)| [buyer, provider]));
            }
        }
        if let Some(id) = logged.event.lease() {
            note_lease_event(core, id, logged).await?;
        }
    }
    refresh_makers(core, makers).await?;
    confirm_leases(core, cursor.next()).await?;
    if !events.is_empty() {
        failpoint::reach(&["follower.noted"]);
    }
    core.store.put_cursor(cursor)?;
    if !events.is_empty() {
        failpoint::reach(&["follower.moved"]);
    }
    Ok(())
}

/// Learns who is party to the leases of a batch that are older than this process, or than its memory of parties.
async fn read_parties(core: &Core, events: &[LoggedEvent]) -> Result<(), EngineError> {
    let unknown = {
        let parties = core.seen.parties();
        leases_to_read(events, |id| parties.get(id).is_some())
    };
    for ids in unknown.chunks(LEASES_AT_ONCE) {
        let views = core.chain.leases(ids.to_vec()).await?;
        let mut parties = core.seen.parties();
        // A backend that has fallen behind knows nothing of a young lease: nothing is noted then.
        for (id, view) in ids.iter().zip(views).filter(|(_, view)| view.state != LeaseState::None) {
            parties.insert(*id, (view.buyer, view.provider));
        }
    }
    Ok(())
}

/// The leases whose events in a batch change their buyers' balances without naming them, and whose buyers are
/// not known.
fn leases_to_read(events: &[LoggedEvent], known: impl Fn(B256) -> bool) -> Vec<B256> {
    let mut opened = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    for logged in events {
        match logged.event {
            MarketEvent::LeaseOpened { id, .. } => _ = opened.insert(id),
            MarketEvent::LeaseToppedUp { id, .. } | MarketEvent::LeaseEnded { id, .. }
                if !known(id) && !opened.contains(&id) =>
            {
                unknown.insert(id);
            }
            _ => {}
        }
    }
    unknown.into_iter().collect()
}

/// A bid is settled once: who accepted it and is not its provider holds nothing for it any more, and its buyer has kept
/// faith. Should a reorganisation give the lease to us after all, we owe it.
fn note_winner(core: &Core, id: B256, ours: bool) -> Result<(), EngineError> {
    let key = id.as_slice();
    let promise = core.store.find::<Promise>(key)?;
    match promise.map(|promise| promise.phase) {
        Some(ProviderPhase::Held) if !ours => {
            tracing::info!(lease = %id, "the bid was settled with another provider: its capacity is free");
            core.store.update::<Promise>(key, |promise| promise.phase = ProviderPhase::Lapsed)?;
            core.store.archive::<Promise>(key)?;
        }
        Some(ProviderPhase::Lapsed) if ours => {
            core.store.restore::<Promise>(key, |_| {})?;
        }
        _ => {}
    }
    Ok(())
}

/// Records the event of a lease that this node is a party of.
async fn note_lease_event(core: &Core, id: B256, logged: &LoggedEvent) -> Result<(), EngineError> {
    let known = core.store.find::<ChainLease>(id.as_slice())?;
    let ours = match &logged.event {
        MarketEvent::LeaseOpened { buyer, provider, buyer_node, provider_node, .. } => {
            // A maker may have several nodes: each minds what it has signed for.
            let parties = [(*buyer, *buyer_node), (*provider, *provider_node)];
            parties.contains(&(core.account.maker(), core.node))
        }
        _ => known.is_some(),
    };
    if !ours {
        return Ok(());
    }
    let (view, height) = credible_lease(core, id).await?;
    if known.is_none() {
        let lease =
            ChainLease { id, view: view.clone(), changed_at: Some(height), events: Vec::new(), end: None };
        core.store.put(&lease)?;
    }
    let mut is_new = false;
    let noted = core.store.update::<ChainLease>(id.as_slice(), |lease| {
        lease.view = view;
        lease.changed_at = Some(height);
        let seen = (logged.block, logged.log_index);
        is_new = !lease.events.iter().any(|e| (e.block, e.log_index) == seen);
        if is_new {
            lease.events.push(logged.clone());
        }
        if let MarketEvent::LeaseEnded { reason, ended_at, .. } = &logged.event {
            lease.end = Some(LeaseEnd { reason: *reason, at: u64::from(*ended_at) });
        }
    })?;
    if let Some(lease) = noted.filter(|_| is_new) {
        core.counters.lease_event(core.account.maker(), &lease, &logged.event);
    }
    Ok(())
}

/// Reads a lease's state again, after a transaction of ours has changed it.
pub async fn refresh_lease(core: &Core, id: B256) -> Result<(), EngineError> {
    read_lease(core, id, 0).await
}

async fn read_lease(core: &Core, id: B256, read: u64) -> Result<(), EngineError> {
    let (view, height) = credible_lease(core, id).await?;
    core.store.update::<ChainLease>(id.as_slice(), |lease| lease.saw(view, height, read))?;
    Ok(())
}

/// A lease, and the height that it was read at. While endpoints disagree about its end it stays as it was known: on the word of one,
/// its buyer would be shut out of a machine that it pays for. That ends with its funds.
async fn credible_lease(core: &Core, id: B256) -> Result<(LeaseView, u64), EngineError> {
    let (view, height) = core.chain.lease_at_head(id).await?;
    if view.state != LeaseState::Ended {
        return Ok((view, height));
    }
    let known = core.store.get::<ChainLease>(id.as_slice())?;
    let Some(known) = known.filter(|known| known.view.state != LeaseState::Ended) else {
        return Ok((view, height));
    };
    match core.chain.undisputed_lease(id).await {
        Ok(seen) => Ok((seen.view, seen.height)),
        Err(ChainError::LeaseDisputed { .. }) if core.has_run_out(id)? => Ok((view, height)),
        Err(ChainError::LeaseDisputed { .. }) => Ok((known.view, height)),
        Err(error) => Err(error.into()),
    }
}

/// Reads those leases again that had changed in a block that was read by now: another may stand in its place,
/// of which no event tells what did not happen.
async fn confirm_leases(core: &Core, read: u64) -> Result<(), EngineError> {
    for lease in core.store.all::<ChainLease>()? {
        if lease.changed_at.is_some_and(|height| height < read) {
            read_lease(core, lease.id, read).await?;
        }
    }
    Ok(())
}

async fn refresh_makers(core: &Core, changed: BTreeSet<Address>) -> Result<(), EngineError> {
    let followed: Vec<Address> = {
        let book = core.book.lock();
        changed
            .into_iter()
            .filter(|maker| *maker == core.account.maker() || book.maker(maker).is_some())
            .collect()
    };
    for some in followed.chunks(MAKERS_AT_ONCE) {
        let accounts = core.chain.makers(some.to_vec()).await?;
        let mut book = core.book.lock();
        for (maker, account) in some.iter().zip(accounts) {
            book.set_maker(*maker, account);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(event: MarketEvent) -> LoggedEvent {
        LoggedEvent { block: 1, timestamp: 1, tx: B256::ZERO, log_index: 0, event }
    }

    fn opened(id: u8) -> MarketEvent {
        MarketEvent::LeaseOpened {
            id: B256::repeat_byte(id),
            buyer: Address::repeat_byte(1),
            provider: Address::repeat_byte(2),
            offer: B256::ZERO,
            buyer_node: B256::ZERO,
            provider_node: B256::ZERO,
            rate: 1,
            duration: 1,
            max_duration: 1,
            bond_seconds: 0,
            activate_by: 1,
            burn: false,
        }
    }

    fn topped_up(id: u8) -> MarketEvent {
        MarketEvent::LeaseToppedUp { id: B256::repeat_byte(id), funded_until: 2, amount: 1 }
    }

    #[test]
    fn the_buyers_of_leases_that_were_opened_before_the_start_are_asked_for() {
        let activated = MarketEvent::LeaseActivated {
            id: B256::repeat_byte(4),
            started_at: 1,
            funded_until: 2,
            max_end: 3,
        };
        let events =
            [opened(1), topped_up(1), topped_up(3), topped_up(2), topped_up(2), activated, topped_up(5)];
        let events = events.map(logged);
        let known = |id| id == B256::repeat_byte(5);
        assert_eq!(leases_to_read(&events, known), [2, 3].map(B256::repeat_byte));
    }
}
