//! Metrics of peers, gossip, trade requests, sync and relays. Counters are destructured, so that a new one cannot be forgotten.

use prometheus::Result;
use sublet_p2p::{
    BanCounters, GOSSIP_HISTORY, GossipCounters, P2pStatus, ReachStatus, RelayCounters, SyncCounters,
    TradeCounters,
};

use super::samples::Samples;
use crate::log;

/// Without a status, all that it would report is 0.
pub(super) fn show(samples: &Samples, status: Option<&P2pStatus>) -> Result<()> {
    show_peers(samples, status)?;
    show_gossip(samples, status.map(|it| it.counters).unwrap_or_default())?;
    show_trade(samples, status.map(|it| it.trade).unwrap_or_default())?;
    show_sync(samples, status.map(|it| it.sync).unwrap_or_default())?;
    show_reach(samples, status.map(|it| &it.reach))?;
    show_relay(samples, status.map(|it| it.reach.relay).unwrap_or_default())
}

fn show_peers(samples: &Samples, status: Option<&P2pStatus>) -> Result<()> {
    samples.gauge("sublet_peers", "Connected peers.", status.map_or(0, |it| it.peers.len()) as f64)?;
    samples.gauge(
        "sublet_peers_subscribed",
        "Connected peers that subscribe to this node's order book.",
        status.map_or(0, |it| it.subscribers) as f64,
    )?;
    samples.gauge(
        "sublet_gossip_longest_validation_seconds",
        "The longest time from an order's arrival to its verdict in the last five to ten minutes. Checks time \
         out after 2 s, and verdicts after 5 s.",
        status.map_or(0.0, |it| it.longest_validation.as_secs_f64()),
    )?;
    let BanCounters { gossip, trade, sync } = status.map(|it| it.banned).unwrap_or_default();
    samples.counters(
        "sublet_peers_blamed_total",
        "Peers banned for 10 minutes for a protocol violation that no honest peer commits. The log names the \
         violation.",
        ["protocol"],
        &[(["gossip"], gossip), (["trade"], trade), (["sync"], sync)],
    )?;
    samples.counter(
        "sublet_library_warnings_total",
        "Warnings and errors from libraries, mostly about what peers send. The log shows only ten per minute \
         of each kind.",
        log::library_warnings(),
    )
}

fn show_gossip(samples: &Samples, gossip: GossipCounters) -> Result<()> {
    let GossipCounters {
        received,
        accepted,
        rejected,
        ignored,
        duplicates,
        shed,
        late,
        unanswered,
        expired,
        published,
    } = gossip;
    samples.counter("sublet_gossip_received_total", "Gossip messages not seen before.", received)?;
    samples.counters(
        "sublet_gossip_orders_total",
        "The outcome of each gossip message. `rejected`: the message itself is invalid, which lowers its \
         sender's score. `shed`: dropped because of a full queue or a rate limit. `late`: dropped after 2 s \
         in the queue.",
        ["result"],
        &[
            (["accepted"], accepted),
            (["rejected"], rejected),
            (["ignored"], ignored),
            (["duplicate"], duplicates),
            (["shed"], shed),
            (["late"], late),
            (["unanswered"], unanswered),
        ],
    )?;
    samples.counter(
        "sublet_gossip_expired_total",
        "Orders accepted too late to be forwarded (also counted as accepted).",
        expired,
    )?;
    samples.counter("sublet_gossip_published_total", "Orders that this node published.", published)?;
    samples.gauge(
        "sublet_gossip_history_seconds",
        "The minimum time after its arrival for which gossip can still forward an order. Orders validated \
         later are not forwarded.",
        GOSSIP_HISTORY.as_secs_f64(),
    )
}

fn show_trade(samples: &Samples, trade: TradeCounters) -> Result<()> {
    let TradeCounters { received, answered, shed, malformed, sent, failed } = trade;
    samples.counter(
        "sublet_trade_requests_received_total",
        "Complete trade requests from peers.",
        received,
    )?;
    samples.counter("sublet_trade_requests_sent_total", "Trade requests to peers.", sent)?;
    samples.counters(
        "sublet_trade_requests_total",
        "Outcomes of trade requests. Incoming ones are `answered`, `shed` or `malformed`. Outgoing ones count \
         only if they got no valid response, as `failed`.",
        ["direction", "result"],
        &[(["in", "answered"], answered), (["in", "shed"], shed), (["in", "malformed"], malformed), (["out", "failed"], failed)],
    )
}

fn show_sync(samples: &Samples, sync: SyncCounters) -> Result<()> {
    let SyncCounters {
        completed,
        failed,
        fetched,
        accepted,
        sent_bytes,
        received_bytes,
        served,
        refused,
        blamed: _,
    } = sync;
    samples.counters(
        "sublet_sync_sessions_total",
        "Comparisons of this node's book with a peer's.",
        ["result"],
        &[(["completed"], completed), (["failed"], failed)],
    )?;
    samples.counters(
        "sublet_sync_orders_total",
        "Valid orders fetched by sync, and those that the book accepted.",
        ["result"],
        &[(["fetched"], fetched), (["accepted"], accepted)],
    )?;
    samples.counters(
        "sublet_sync_bytes_total",
        "Bytes of this node's sync requests (`out`) and of their responses (`in`).",
        ["direction"],
        &[(["out"], sent_bytes), (["in"], received_bytes)],
    )?;
    samples.counters(
        "sublet_sync_requests_total",
        "Requests from peers to compare books or fetch orders. They are `refused` if there are too many, or \
         if they are for another book.",
        ["result"],
        &[(["served"], served), (["refused"], refused)],
    )
}

fn show_reach(samples: &Samples, reach: Option<&ReachStatus>) -> Result<()> {
    let is_direct = reach.is_some_and(|it| it.reachable.is_yes());
    samples.gauges(
        "sublet_reachable",
        "`direct` is 1 if peers connect to this node directly, and `relays` is the number of relays through \
         which they reach it. If both are 0, the node is unreachable or no peer has reported yet.",
        ["how"],
        &[(["direct"], is_direct.into()), (["relays"], reach.map_or(0, |it| it.relays.len()) as f64)],
    )?;
    samples.counters(
        "sublet_direct_upgrades_total",
        "Attempts to upgrade a relayed connection to a direct one (hole punching).",
        ["result"],
        &[(["made"], reach.map_or(0, |it| it.punched)), (["failed"], reach.map_or(0, |it| it.not_punched))],
    )
}

fn show_relay(samples: &Samples, relay: RelayCounters) -> Result<()> {
    let RelayCounters {
        reservations,
        circuits,
        reservations_granted,
        reservations_refused,
        circuits_granted,
        circuits_refused,
        bytes,
    } = relay;
    samples.gauges(
        "sublet_relay_guests",
        "Peers currently reachable through this node (`reservations`), and connections relayed by it \
         (`circuits`).",
        ["kind"],
        &[(["reservations"], reservations as f64), (["circuits"], circuits as f64)],
    )?;
    samples.counters(
        "sublet_relay_requests_total",
        "Relay requests from peers. They are `refused` if they exceed the `p2p.relay` limits, are too \
         frequent, or are for a peer that has no reservation here.",
        ["kind", "result"],
        &[
            (["reservations", "granted"], reservations_granted),
            (["reservations", "refused"], reservations_refused),
            (["circuits", "granted"], circuits_granted),
            (["circuits", "refused"], circuits_refused),
        ],
    )?;
    samples.counter(
        "sublet_relay_bytes_total",
        "Traffic relayed for peers in both directions, limited by `p2p.relay.max_mbps`.",
        bytes,
    )
}
