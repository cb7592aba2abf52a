//! Our leases, as buyer and as provider.

use alloy_primitives::{Address, B256};
use axum::{
    Json,
    extract::{Path, Query, State},
    http::Uri,
    response::Response,
};
use sublet_api::{
    extras::FullLease,
    payments::notice_text,
    types::{
        Amount, AttestedUptime, BidInfo, Console, EndedLease, Isolation, LeaseEnded, LeaseInfo, LeaseUptime,
        LeasesWanted, Revive, Role, SlotInfo, TopUp, Transaction,
    },
};
use sublet_buyer::{Ended, fund::ending_in};
use sublet_core::{EngineError, error::LeaseError, ledger::cost::price};
use sublet_engine::Services;
use sublet_market::{
    LeaseState, LoggedEvent, MarketEvent, Power, REMADE, Usage, bounds, shard::regions_of, sla::Uptime,
};
use sublet_store::{ChainLease, Ending, Promise, PublicAddress, Purchase, Store, StoreError};
use sublet_trust::{uptime::FoundSlot, usage::inside::counters_of};

use super::{
    allowances::Capped,
    error::{ApiError, Reply, to_its_end},
    lease_details::{Trade, with_details},
    parts::part,
    wallet::transaction,
};
use crate::{notices, state::ApiState};

/// What a node remembers of its leases.
pub struct Records<'a> {
    /// Where they are.
    pub store: &'a Store,
    /// Whose they are.
    pub maker: Address,
    /// Who looks after the machines, where a node runs.
    pub services: Option<&'a Services>,
    /// Chain time, Unix seconds.
    pub now: u64,
}

impl Records<'_> {
    /// All leases, newest first.
    pub fn all(&self) -> Result<Vec<LeaseInfo>, StoreError> {
        self.newest_first()?.into_iter().map(|lease| info(self, lease)).collect()
    }

    /// The same with their details.
    pub(super) fn all_detailed(&self) -> Result<Vec<FullLease>, StoreError> {
        self.page(&LeasesWanted::default(), |_| true)
    }

    /// A lease with what the store knows of its machine.
    pub fn detailed(&self, lease: LeaseInfo) -> Result<FullLease, StoreError> {
        let trade = Trade::read(self.store, lease.id, lease.role)?;
        let addresses = self.store.all_where(|it: &PublicAddress| it.leases().contains(&lease.id))?;
        Ok(with_details(lease, &trade, &addresses))
    }

    fn newest_first(&self) -> Result<Vec<ChainLease>, StoreError> {
        let mut leases = self.store.all_and_past::<ChainLease>()?;
        leases.sort_by_cached_key(|lease| place(lease.id, &lease.events));
        Ok(leases)
    }

    /// One page of leases, and one more if a next page exists. The records of later leases are not read.
    fn page(
        &self,
        wanted: &LeasesWanted,
        is_visible: impl Fn(&LeaseInfo) -> bool,
    ) -> Result<Vec<FullLease>, StoreError> {
        let is_wanted = |lease: &ChainLease| {
            // Neither open nor ended: a reorganisation has reverted its settlement.
            let is_reverted = !lease.is_settled() && lease.end.is_none();
            wanted.role.is_none_or(|role| role == role_in(self.maker, lease))
                && wanted.open.is_none_or(|open| !is_reverted && open == end_of(lease).is_none())
                && wanted.after.as_ref().is_none_or(|after| *after < place(lease.id, &lease.events))
        };
        let limit = wanted.limit.and_then(|limit| usize::try_from(limit.get()).ok()).unwrap_or(usize::MAX);
        let (addresses, mut page) = (self.store.all::<PublicAddress>()?, Vec::new());
        for lease in self.newest_first()?.into_iter().filter(is_wanted) {
            let trade = Trade::read(self.store, lease.id, role_in(self.maker, &lease))?;
            let lease = Some(info_of(self, lease, &trade)).filter(&is_visible);
            page.extend(lease.map(|lease| with_details(lease, &trade, &addresses)));
            if page.len() > limit {
                break;
            }
        }
        Ok(page)
    }

    /// One lease.
    pub fn one(&self, id: B256) -> Result<Option<LeaseInfo>, StoreError> {
        self.store.find::<ChainLease>(id.as_slice())?.map(|lease| info(self, lease)).transpose()
    }
}

impl ApiState {
    pub(crate) fn records(&self) -> Records<'_> {
        let core = &self.core;
        Records {
            store: &core.store,
            maker: core.account.maker(),
            services: Some(&*self.services),
            now: core.now(),
        }
    }
}

pub(super) async fn list(
    State(state): State<ApiState>,
    uri: Uri,
    capped: Capped,
    Query(wanted): Query<LeasesWanted>,
) -> Result<Response, ApiError> {
    let is_visible = |lease: &LeaseInfo| capped.as_ref().is_none_or(|own| own.covers(&lease.labels));
    let mut page = state.records().page(&wanted, is_visible)?;
    add_live_state(&state, page.iter_mut().map(|lease| &mut lease.base).collect()).await?;
    Ok(part(&uri, wanted.limit, None, page, |lease| place(lease.id, &lease.events)))
}

/// The newest lease first.
fn place(id: B256, events: &[LoggedEvent]) -> String {
    let block = events.first().map_or(0, |event| event.block);
    format!("{:016x}{id}", u64::MAX - block)
}

/// Adds what only a running node knows: what holds a lease up, and whether its machine is reached over a relay.
async fn add_live_state(state: &ApiState, mut leases: Vec<&mut LeaseInfo>) -> Result<(), ApiError> {
    let stall = state.core.stall();
    for lease in leases.iter_mut().filter(|it| matches!(it.state, LeaseState::Opened | LeaseState::Active)) {
        let moves = state.provider.as_ref().and_then(|provider| provider.move_progress(lease.id));
        lease.trouble = stall.clone().or(moves.map(|progress| progress.to_string())).or(lease.trouble.take());
    }
    leases.retain(|lease| lease.role == Role::Buyer && lease.ended.is_none());
    if leases.is_empty() {
        return Ok(());
    }
    let peers = state.core.p2p.status().await.map_err(ApiError::internal)?.peers;
    let relayed = |node: B256| peers.iter().any(|peer| peer.node == Some(node) && peer.is_relayed);
    for lease in leases {
        lease.relayed = lease.events.iter().any(|logged| match logged.event {
            MarketEvent::LeaseOpened { provider_node, .. } => relayed(provider_node),
            _ => false,
        });
    }
    Ok(())
}

pub(super) async fn show(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<FullLease> {
    let lease = current(&state, id).await?;
    Ok(Json(state.records().detailed(lease)?))
}

/// A lease, with what only a running node knows of it.
pub(super) async fn current(state: &ApiState, id: B256) -> Result<LeaseInfo, ApiError> {
    let mut lease = match state.records().one(id)? {
        Some(lease) => lease,
        None if state.buyer.purchases.is_taken(id).unwrap_or(false) => {
            return Err(ApiError::not_found(format!(
                "the lease {id} is not confirmed on chain yet: see `sublet bid show {id}`, and ask again in a moment"
            )));
        }
        None => state.granted_lease(id).await?.ok_or_else(|| unknown(id))?,
    };
    add_live_state(state, vec![&mut lease]).await?;
    Ok(lease)
}

pub(super) async fn console(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<Console> {
    if state.is_anothers(id)? {
        return Ok(Json(Console { lines: state.services.grants.console_of_another(id).await? }));
    }
    let lines = match role(&state, id)? {
        Role::Buyer => state.buyer.purchases.console(id).await?,
        Role::Provider => match state.core.store.find::<Promise>(id.as_slice())? {
            Some(promise) => state.require_provider()?.machines.console_of(&promise).await,
            None => return Err(unknown(id)),
        },
    };
    Ok(Json(Console { lines }))
}

pub(super) async fn usage(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<Usage> {
    match role(&state, id)? {
        Role::Buyer => Ok(Json(counters_of(&state.buyer, id).await?)),
        Role::Provider => Ok(Json(state.require_provider()?.usage_of(id).await?)),
    }
}

pub(super) async fn uptime(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<LeaseUptime> {
    let Some(found) = state.services.uptime.machine_uptime(id).await? else {
        let uptime = AttestedUptime::default();
        return Ok(Json(LeaseUptime { terms: None, counts_from: 0, uptime, credited: 0, slots: Vec::new() }));
    };
    let slots: Vec<SlotInfo> = found
        .slots
        .into_iter()
        .map(|FoundSlot { at, up, latency_ms }| SlotInfo { at, up, latency_ms })
        .collect();
    let one = |slot: &SlotInfo| Uptime {
        up: u32::from(slot.up == Some(true)),
        slots: u32::from(slot.up.is_some()),
    };
    Ok(Json(LeaseUptime {
        terms: Some(found.terms.to_string()),
        counts_from: found.from,
        uptime: slots.iter().map(one).fold(Uptime::default(), Uptime::plus).into(),
        credited: u32::try_from(found.credited).unwrap_or(u32::MAX),
        slots,
    }))
}

pub(super) async fn isolate(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<Isolation>,
) -> Reply<Isolation> {
    require_role(&state, id, Role::Provider, "only the provider of a lease can cut its machine off")?;
    state.require_provider()?.isolation.isolate(id, body.isolated).await?;
    Ok(Json(body))
}

pub(super) async fn revive(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    Json(body): Json<Revive>,
) -> Reply<BidInfo> {
    require_role(&state, id, Role::Buyer, "only the buyer of a lease can revive it")?;
    let (purchase, explanation) = state.buyer.bids.revive(id, body.duration, body.max_rate).await?;
    Ok(Json(super::bids::info(purchase, Some(&explanation))))
}

pub(super) async fn close(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<EndedLease> {
    // A lease that was settled a moment ago is not in the store yet.
    if state.buyer.purchases.is_taken(id)? || role(&state, id)? == Role::Buyer {
        return end(&state, id, Ending::Close).await;
    }
    let report = state.require_provider()?.steps.close(id).await?;
    Ok(Json(EndedLease::Sent(transaction(&report.call, &report))))
}

/// Ends a lease as its buyer.
async fn end(state: &ApiState, id: B256, ending: Ending) -> Reply<EndedLease> {
    let call = match ending {
        Ending::Close => "close",
        Ending::Reject => "reject",
    };
    Ok(Json(match state.buyer.endings.end(id, ending).await? {
        Ended::Sent(report) => EndedLease::Sent(transaction(call, &report)),
        Ended::Queued => EndedLease::Queued { queued: id },
    }))
}

pub(super) async fn reject(State(state): State<ApiState>, Path(id): Path<B256>) -> Reply<EndedLease> {
    let refusal = format!("only the buyer can reject a lease; give it up with `sublet lease close {id}`");
    require_role(&state, id, Role::Buyer, &refusal)?;
    end(&state, id, Ending::Reject).await
}

pub(super) async fn top_up(
    State(state): State<ApiState>,
    Path(id): Path<B256>,
    capped: Capped,
    Json(body): Json<TopUp>,
) -> Reply<Transaction> {
    bounds::TOP_UP.check(body.seconds)?;
    if let Some(allowance) = capped {
        let top_up =
            Box::pin(async move { state.services.allowances.top_up(&allowance, id, body.seconds).await });
        return Ok(Json(transaction("topUp", &to_its_end(top_up).await?)));
    }
    if state.is_anothers(id)? {
        let (tx, call) = (state.services.grants.top_up_another(id, body.seconds).await?, "topUp".to_owned());
        return Ok(Json(Transaction { call, tx, gas: 0, fee: Amount(0), block: 0 }));
    }
    require_role(&state, id, Role::Buyer, "only the buyer can top up a lease")?;
    let sent = state.buyer.funding.top_up(None, id, body.seconds).await;
    if matches!(sent, Err(EngineError::Lease(LeaseError::TopUpNotRunning { .. }))) {
        state.buyer.purchases.refuse_unstarted(id).await?;
    }
    Ok(Json(transaction("topUp", &sent?)))
}

fn require_role(state: &ApiState, id: B256, wanted: Role, refusal: &str) -> Result<(), ApiError> {
    if role(state, id)? == wanted { Ok(()) } else { Err(ApiError::invalid(refusal)) }
}

fn role(state: &ApiState, id: B256) -> Result<Role, ApiError> {
    let lease = state.core.store.find::<ChainLease>(id.as_slice())?.ok_or_else(|| unknown(id))?;
    Ok(role_in(state.core.account.maker(), &lease))
}

fn role_in(maker: Address, lease: &ChainLease) -> Role {
    if lease.view.buyer == maker { Role::Buyer } else { Role::Provider }
}

pub(super) fn unknown(id: B256) -> ApiError {
    ApiError::not_found(no_such_lease(id))
}

/// What is said of a lease that a home does not know.
pub fn no_such_lease(id: B256) -> String {
    format!("this node has no lease {id}: see `sublet lease list` and `sublet bid list`")
}

/// A lease as the API shows it, with what the store knows beside the chain.
pub fn info(records: &Records<'_>, lease: ChainLease) -> Result<LeaseInfo, StoreError> {
    let trade = Trade::read(records.store, lease.id, role_in(records.maker, &lease))?;
    Ok(info_of(records, lease, &trade))
}

fn info_of(
    records: &Records<'_>,
    lease: ChainLease,
    Trade { purchase, promise, is_reclaiming, .. }: &Trade,
) -> LeaseInfo {
    let metered_seconds = metered_seconds(&lease, records.now);
    let view = &lease.view;
    let ending = purchase.as_ref().and_then(|purchase| end_wanted(&lease, purchase));
    let warning = match purchase {
        Some(purchase) => warning(records, &lease, purchase),
        None => providers_warning(records, &lease, promise.as_ref(), *is_reclaiming)
            .filter(|_| lease.end.is_none()),
    };
    let warning = warning.or_else(|| purchase.as_ref()?.remade.then(|| REMADE.to_owned()));
    let access = purchase.as_ref().and_then(|p| p.access.clone());
    let access = access.or_else(|| promise.as_ref().filter(|p| !p.is_storage())?.access.clone());
    let console = match (purchase, promise) {
        (Some(purchase), _) => purchase.console.clone(),
        (None, promise) => promise.as_ref().map(|p| p.console.clone()).unwrap_or_default(),
    };
    let stopped = purchase.as_ref().is_some_and(|purchase| purchase.stopped)
        || promise.as_ref().is_some_and(|promise| promise.power == Power::Stop);
    let labels = purchase.as_ref().map(|p| p.policy.labels.clone()).unwrap_or_default();
    let offer = purchase.as_ref().and_then(|p| p.offer.as_ref()).or(promise.as_ref().map(|p| &p.offer));
    let region = offer.and_then(|offer| regions_of(&offer.order.traits).next()).map(ToOwned::to_owned);
    let manifest = purchase.as_ref().map(|p| &p.manifest).or(promise.as_ref().map(|p| &p.manifest));
    let name = manifest.and_then(|manifest| manifest.hostname.clone());
    let (ports, udp_ports) = open_ports(purchase.as_ref(), promise.as_ref());
    // What is bought for a tenant has the name that this one has chosen: its sold lease answers to that.
    let is_named = purchase.as_ref().is_none_or(|p| p.serves.is_none());
    let trouble = purchase.as_ref().and_then(|p| p.trouble.clone());
    let trouble = trouble.or_else(|| promise.as_ref()?.trouble.clone());
    LeaseInfo {
        id: lease.id,
        name: name.filter(|_| is_named),
        ports,
        udp_ports,
        labels,
        region,
        role: role_in(records.maker, &lease),
        granted: None,
        state: view.state,
        buyer: view.buyer,
        provider: view.provider,
        rate: view.rate,
        started_at: lease.started_at().unwrap_or(0),
        paid_until: u64::from(view.paid_until),
        funded_until: u64::from(view.funded_until),
        metered_seconds,
        metered: Amount(price(view.rate, metered_seconds)),
        bond: Amount(price(view.rate, view.bond_seconds.into())),
        ended: end_of(&lease),
        provider_phase: promise.as_ref().map(|p| p.phase),
        instance: promise.as_ref().and_then(|p| p.instance.clone()),
        // The file of a lease keeps it; the machine is gone.
        access: access.filter(|_| view.state != LeaseState::Ended && lease.end.is_none()),
        relayed: false,
        stopped: stopped && view.state == LeaseState::Active,
        trouble,
        warning,
        ending,
        console,
        events: lease.events,
    }
}

/// The TCP and the UDP ports, by whichever record this node has.
fn open_ports(purchase: Option<&Purchase>, promise: Option<&Promise>) -> (Vec<u16>, Vec<u16>) {
    purchase
        .map(Purchase::open_ports)
        .or_else(|| promise.map(Promise::open_ports))
        .unwrap_or_default()
        .lists()
}

/// What a provider should know of a lease that has not ended.
fn providers_warning(
    records: &Records<'_>,
    lease: &ChainLease,
    promise: Option<&Promise>,
    is_reclaiming: bool,
) -> Option<String> {
    let window = promise.and_then(|_| notices::own_window(records.store, lease, records.now));
    let isolated = promise.is_some_and(|promise| promise.ports.isolated).then_some(notices::ISOLATING);
    let warnings: Vec<&str> = [is_reclaiming.then_some(notices::RECLAIMING), isolated, window.as_deref()]
        .into_iter()
        .flatten()
        .collect();
    (!warnings.is_empty()).then(|| warnings.join("; "))
}

/// What a buyer should know of its lease now.
fn warning(records: &Records<'_>, lease: &ChainLease, purchase: &Purchase) -> Option<String> {
    if lease.view.state != LeaseState::Active || purchase.ending.is_some() {
        return None;
    }
    let left = ending_in(&lease.view, purchase.bid.order.duration, records.now);
    let name = purchase.called();
    let funds =
        left.map(|left| format!("the funds end in {left} s: run `sublet lease top-up {name} --for 10m`"));
    let machine = records.services.and_then(|services| services.buyer.machine_warning(lease.id));
    let stopped = purchase.stopped.then(|| {
        format!(
            "the machine is stopped, and billed: start it with `sublet lease start {name}`, or end the lease"
        )
    });
    let notice = notice_given(records, purchase);
    let isolated = purchase.isolated.then(|| notices::ISOLATED.to_owned());
    let window = notices::window_warning(records.store, purchase, lease, records.now);
    let warnings: Vec<String> =
        [notice, isolated, machine, stopped, funds, window].into_iter().flatten().collect();
    (!warnings.is_empty()).then(|| warnings.join("; "))
}

/// The warning of an interruptible lease that is being taken back. Acknowledging the incident does not end it.
fn notice_given(records: &Records<'_>, purchase: &Purchase) -> Option<String> {
    let warning = notice_text(purchase.notice_ends?, records.now);
    Some(match notices::remedy(records.store, purchase) {
        Some(remedy) => format!("{warning}; {remedy}"),
        None => warning,
    })
}

/// What becomes of a lease that is to end and has not ended.
fn end_wanted(lease: &ChainLease, purchase: &Purchase) -> Option<String> {
    purchase.ending?;
    match lease.view.state {
        LeaseState::Active => Some("the transaction that ends it is on its way".to_owned()),
        LeaseState::Opened => Some(
            "it is closed as soon as the machine has started; if that does not happen in time, all money comes back"
                .to_owned(),
        ),
        LeaseState::None | LeaseState::Ended => None,
    }
}

/// Billed time of a lease: from activation to now, the end of the funds, or the end of the lease.
fn metered_seconds(lease: &ChainLease, now: u64) -> u64 {
    let until = lease.end.as_ref().map_or(now, |end| end.at).min(u64::from(lease.view.funded_until));
    lease.started_at().map_or(0, |start| until.saturating_sub(start))
}

fn end_of(lease: &ChainLease) -> Option<LeaseEnded> {
    ended(&lease.events).or_else(|| ended_unseen(lease))
}

/// An end whose event the endpoint had pruned. What it moved is unknown, so it shows no payment and no loss.
fn ended_unseen(lease: &ChainLease) -> Option<LeaseEnded> {
    let (end, none) = (lease.end.as_ref()?, Amount(0));
    let bond_to_provider = Amount(price(lease.view.rate, lease.view.bond_seconds.into()));
    Some(LeaseEnded {
        reason: end.reason,
        at: end.at,
        paid: none,
        fee: none,
        burned: none,
        refunded: none,
        bond_to_provider,
        penalty: none,
    })
}

/// The sums over a lease that has ended.
fn ended(events: &[LoggedEvent]) -> Option<LeaseEnded> {
    let (mut paid, mut fees) = (0_u128, 0_u128);
    for logged in events {
        match &logged.event {
            MarketEvent::LeaseClaimed { net, fee, .. } => {
                paid = paid.saturating_add(*net);
                fees = fees.saturating_add(*fee);
            }
            MarketEvent::LeaseEnded {
                reason,
                ended_at,
                paid_to_provider,
                fee,
                burned,
                refunded,
                bond_to_provider,
                penalty,
                ..
            } => {
                return Some(LeaseEnded {
                    reason: *reason,
                    at: u64::from(*ended_at),
                    paid: Amount(paid.saturating_add(*paid_to_provider)),
                    fee: Amount(fees.saturating_add(*fee)),
                    burned: Amount(*burned),
                    refunded: Amount(*refunded),
                    bond_to_provider: Amount(*bond_to_provider),
                    penalty: Amount(*penalty),
                });
            }
            _ => {}
        }
    }
    None
}
