//! Endpoints for the life of a lease.

use alloy_primitives::B256;

use super::declare::endpoints;
use crate::{
    extras::{FullBidCheck, FullLease, LeaseTotal, MigrateOptions},
    types::{
        BidCheck, BidInfo, EndCost, EndedLease, Isolation, LeaseInfo, LeaseUptime, LeasesWanted, Migrate,
        Revive, TopUp, Transaction,
    },
};

endpoints! {
    /// The node's leases, the newest first
    /// - response: list of Lease, newest first
    /// - command: `sublet lease list`
    leases(): GET "/v1/leases", needs Read, query LeasesWanted => Json Vec<FullLease> as Vec<LeaseInfo>;

    /// A lease
    /// - response: Lease
    /// - command: `sublet lease show`
    lease(id: B256): GET "/v1/leases/{id}", needs Read => Json FullLease as LeaseInfo;

    /// What validators have found of the machine
    /// - response: the validators' measurements: `{"terms":"99.5", "counts_from":1795220400, "uptime":{"up":143,
    ///   "slots":144}, "credited":0, "slots":[{"at":1795220400, "up":true, "latency_ms":41}]}`; `terms` is null if nothing is
    ///   promised
    /// - command: `sublet lease uptime`
    uptime(id: B256): GET "/v1/leases/{id}/uptime", needs Read => Json LeaseUptime;

    /// Cut the machine off from every network; on its provider's node
    /// - request: `{"isolated":true}`
    /// - response: the request body. Disconnects the machine from all networks, or reconnects it. Provider's node only
    /// - command: `sublet lease isolate`
    isolate(id: B256): POST "/v1/leases/{id}/isolate", needs Trade, body Isolation => Json Isolation;

    /// Bid for a new machine with the disk of one that is gone
    /// - request: `{"duration":3600,"max_rate":"…"}`; `max_rate` defaults to that of the lease's bid
    /// - response: Bid
    /// - command: `sublet lease revive`
    revive(id: B256): POST "/v1/leases/{id}/revive", needs Trade, body Revive => Json BidInfo;

    /// Move the machine to another provider
    /// - request: `{"provider":"0x…","traits":["region=eu-north-1"],"max_rate":"…","live":true}`, each optional;
    ///   `?without_ports=true` also allows providers that cannot publish the machine's ports
    /// - response: Bid for the destination
    /// - command: `sublet lease migrate`
    migrate(id: B256): POST "/v1/leases/{id}/migrate", needs Trade, query MigrateOptions, body Migrate => Json BidInfo;

    /// Whether a migration could start, and what has to be deposited for it; nothing is posted
    /// - request: as for the migration
    /// - response: as for `POST /v1/bids/check`
    /// - command: `sublet lease migrate`, before it deposits
    check_migration(id: B256): POST "/v1/leases/{id}/migrate/check",
        needs Trade, query MigrateOptions, body Migrate => Json FullBidCheck as BidCheck;

    /// What an ended lease has cost its buyer, and what was refunded
    /// - response: `LeaseTotal`, as of the newest block, so it is known before the end is confirmed
    /// - command: `sublet lease close`, `reject`, for their output
    lease_total(id: B256): GET "/v1/leases/{id}/total", needs Read => Json LeaseTotal;

    /// What ending the lease would move now
    /// - response: EndCost: the funds that the `POST` would move now
    /// - command: `sublet lease close`, before it prompts
    close_cost(id: B256): GET "/v1/leases/{id}/close", needs Read => Json EndCost;

    /// End the lease
    /// - response: Transaction. If the machine has not started yet, or has volumes to back up or requests to finish, the buyer's node returns
    ///   `{"queued": "0x…"}` and closes the lease as soon as it can. `call` is `close`, or `provider_close` on the provider's
    ///   node (even when it aborts a lease that has not started)
    /// - command: `sublet lease close`
    close(id: B256): POST "/v1/leases/{id}/close", needs Trade => Json EndedLease;

    /// What rejecting the machine would move now
    /// - response: EndCost: the funds that the `POST` would move now
    /// - command: `sublet lease reject`, before it prompts
    reject_cost(id: B256): GET "/v1/leases/{id}/reject", needs Read => Json EndCost;

    /// End the lease of a machine that does not work
    /// - response: Transaction. A reject is never queued: it fails if the machine has not started
    /// - command: `sublet lease reject`
    reject(id: B256): POST "/v1/leases/{id}/reject", needs Trade => Json EndedLease;

    /// Pay for more time
    /// - request: `{"seconds": 600}`
    /// - response: Transaction
    /// - command: `sublet lease top-up`
    top_up(id: B256): POST "/v1/leases/{id}/top-up", needs Trade, body TopUp => Json Transaction;
}
