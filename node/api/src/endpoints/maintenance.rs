//! Endpoints for scheduled maintenance.

use super::declare::endpoints;
use crate::maintenance::{HostMaintenance, LeaseMaintenance, NewWindow};

endpoints! {
    /// This host's maintenance window, and which buyers have acknowledged it
    /// - response: `{"window":{"from","until","announced_at","drains_at","phase","objection"},"leases":[{"lease","buyer",
    ///   "funded_until","acknowledged","objection","at_risk"}],"reservations","at_risk","next_from"}`
    /// - command: `sublet provider maintenance show`
    host_maintenance(): GET "/v1/provider/maintenance", needs Read => Json HostMaintenance;

    /// Announce a maintenance window to this host's buyers
    /// - request: `{"from":1804658400,"duration":14400,"force":false}`, or `starts_in` seconds in place of `from`
    /// - response: the same
    /// - command: `sublet provider maintenance schedule`
    schedule_maintenance(): POST "/v1/provider/maintenance", needs Trade, body NewWindow => Json HostMaintenance;

    /// Cancel the maintenance window, or end it early
    /// - response: the same
    /// - command: `sublet provider maintenance cancel`
    cancel_maintenance(): DELETE "/v1/provider/maintenance", needs Trade => Json HostMaintenance;

    /// The maintenance windows that this node's rented machines may last into
    /// - response: list of `{"lease","name","from","until","objection","reaction","acts_at"}`
    lease_maintenance(): GET "/v1/maintenance", needs Read => Json Vec<LeaseMaintenance>;
}
