//! Endpoints for using a machine: power, snapshots, tunnels, ports and private networks.

use alloy_primitives::B256;
use sublet_market::{PublishedPort, Snapshot};

use super::declare::endpoints;
use crate::{
    nets::{CreateNet, DeletedNet, NetInfo},
    schema,
    types::{
        ChangePorts, Console, LeaseInfo, NewSnapshot, NewTicket, PortLists, PowerOrder, PublishPort,
        TicketInfo,
    },
};

endpoints! {
    /// Private networks, and who is connected
    /// - response: `[{"name":"shop", "subnet":"10.77.1.0/24", "machines":[{"lease":"0x…", "name":"web1",
    ///   "address":"10.77.1.2", "connected":true, "trouble":null}]}]`
    /// - command: `sublet net list`
    nets(): GET "/v1/nets", needs Read => Json Vec<NetInfo>;

    /// Make a private network
    /// - request: `{"name":"shop"}`
    /// - response: the network, as above
    /// - command: `sublet net create`
    create_net(): POST "/v1/nets", needs Trade, body CreateNet => Json NetInfo;

    /// Delete a private network whose leases are over
    /// - response: `{"name":"shop","deleted":true}`
    /// - command: `sublet net delete`
    delete_net(name: &str): DELETE "/v1/nets/{name}", needs Trade => Json DeletedNet;

    /// What the machine has printed last
    /// - response: `{"lines": []}`, at most the last 40
    /// - command: `sublet lease logs`
    console_log(id: B256): GET "/v1/leases/{id}/console", needs Read => Json Console;

    /// Stop, start or reboot the machine
    /// - request: `{"power": "stop"}`, `"start"` or `"reboot"`
    /// - response: Lease, once the machine reaches that state. After 5 minutes the request fails, but the operation continues
    /// - command: `sublet lease stop`, `start`, `reboot`
    power(id: B256): POST "/v1/leases/{id}/power", needs Trade, body PowerOrder => Json LeaseInfo;

    /// Snapshots of the machine's disk, the oldest first
    /// - response: `[{"name": "before-upgrade", "taken_at": 1795220249}]`, oldest first
    /// - command: `sublet snapshot list`
    snapshots(id: B256): GET "/v1/leases/{id}/snapshots", needs Read => Json Vec<Snapshot> as Vec<schema::Snapshot>;

    /// Take a snapshot
    /// - request: `{"name": "before-upgrade"}`
    /// - response: the updated list
    /// - command: `sublet snapshot create`, `sublet lease snapshot`
    take_snapshot(id: B256): POST "/v1/leases/{id}/snapshots",
        needs Trade, body NewSnapshot => Json Vec<Snapshot> as Vec<schema::Snapshot>;

    /// Delete a snapshot
    /// - response: the updated list
    /// - command: `sublet snapshot delete`
    delete_snapshot(id: B256, name: &str): DELETE "/v1/leases/{id}/snapshots/{name}",
        needs Trade => Json Vec<Snapshot> as Vec<schema::Snapshot>;

    /// Go back to a snapshot
    /// - response: the updated list, once the machine runs again
    /// - command: `sublet snapshot restore`
    restore_snapshot(id: B256, name: &str): POST "/v1/leases/{id}/snapshots/{name}/restore",
        needs Trade => Json Vec<Snapshot> as Vec<schema::Snapshot>;

    /// With `upgrade: sublet-tunnel`: a connection to a TCP port of the machine
    /// - response: with the header `Upgrade: sublet-tunnel`: 101, then the connection is a tunnel to that TCP port of the
    ///   machine
    /// - command: `sublet lease connect`, `ssh`, `exec`, `cp`, `forward`
    connect_tcp(id: B256, port: u16): GET "/v1/leases/{id}/connect/{port}", needs Trade => Upgrade ();

    /// The same to a UDP port, for datagrams behind their lengths
    /// - response: likewise, to a UDP port. Each datagram has a two-byte big-endian length prefix
    /// - command: `sublet lease forward`
    connect_udp(id: B256, port: u16): GET "/v1/leases/{id}/connect/udp/{port}", needs Trade => Upgrade ();

    /// The same to the serial console
    /// - response: likewise, to its serial console
    /// - command: `sublet lease console`
    connect_console(id: B256): GET "/v1/leases/{id}/connect/console", needs Trade => Upgrade ();

    /// The same to the snapshots of the disk
    /// - response: likewise, to [its disk snapshots](protocols.md#snapshot-transfer)
    /// - command: `sublet snapshot download`, `upload`
    connect_snapshots(id: B256): GET "/v1/leases/{id}/connect/snapshots", needs Trade => Upgrade ();

    /// Which other nodes reach ports of the machine
    /// - response: list of Ticket: `{"id":"3f2a90c1d2e4b5a6","port":80,"to":"0x…","until":1795223849,"ticket":"ticket-…"}`;
    ///   `until` is null if it lasts as long as the lease
    /// - command: `sublet lease shares`
    tickets(id: B256): GET "/v1/leases/{id}/tickets", needs Read => Json Vec<TicketInfo>;

    /// Let another node reach a port
    /// - request: `{"port":80,"to":"0x…","seconds":3600}`; `to` is the other node's key, and `seconds` is optional
    /// - response: Ticket
    /// - command: `sublet lease share`
    create_ticket(id: B256): POST "/v1/leases/{id}/tickets", needs Trade, body NewTicket => Json TicketInfo;

    /// Withdraw a ticket
    /// - response: the remaining tickets; the provider has been notified of the revocation
    /// - command: `sublet lease unshare`
    revoke_ticket(id: B256, ticket: &str): DELETE "/v1/leases/{id}/tickets/{ticket}",
        needs Trade => Json Vec<TicketInfo>;

    /// With `upgrade: sublet-tunnel`: a connection to the port that a ticket leads to
    /// - response: like `connect` above, to the port of another buyer's machine that the ticket names
    /// - command: `sublet lease connect`, `forward`
    connect_ticket(ticket: &str): GET "/v1/tickets/{ticket}/connect", needs Trade => Upgrade ();

    /// Open or close ports of the machine
    /// - request: `{"open":{"tcp":[8080],"udp":[53]},"close":{"tcp":[80]}}`, each part optional
    /// - response: `{"tcp":[8080],"udp":[53]}`, the ports that are open now
    /// - command: `sublet lease open-port`, `sublet lease close-port`
    change_ports(id: B256): POST "/v1/leases/{id}/open-ports", needs Trade, body ChangePorts => Json PortLists;

    /// The ports that everybody reaches
    /// - response: `[{"port":80,"at":"203.0.113.7:30001"}]`, the published ports
    /// - command: `sublet lease publish` without a port
    ports(id: B256): GET "/v1/leases/{id}/ports", needs Read => Json Vec<PublishedPort> as Vec<schema::PublishedPort>;

    /// Let everybody reach a port
    /// - request: `{"port":80,"http":false}`; `http` publishes it under a host name
    /// - response: the updated list
    /// - command: `sublet lease publish`
    publish_port(id: B256): POST "/v1/leases/{id}/ports",
        needs Trade, body PublishPort => Json Vec<PublishedPort> as Vec<schema::PublishedPort>;

    /// Let nobody reach it any more
    /// - response: the updated list
    /// - command: `sublet lease unpublish`
    unpublish_port(id: B256, port: u16): DELETE "/v1/leases/{id}/ports/{port}",
        needs Trade => Json Vec<PublishedPort> as Vec<schema::PublishedPort>;

    /// With `upgrade: websocket` and the protocol `sublet-terminal`: a shell
    /// - response: a WebSocket with the protocol `sublet-terminal`. Input and output are binary messages, and the terminal
    ///   size `{"cols":80,"rows":24}` is a text message
    /// - command: the web console
    terminal(id: B256): GET "/v1/leases/{id}/terminal", needs Trade => Upgrade ();
}
