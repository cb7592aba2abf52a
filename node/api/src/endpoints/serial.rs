//! The serial console for browsers.

use alloy_primitives::B256;

use super::declare::endpoints;

endpoints! {
    /// With `upgrade: websocket` and the protocol `sublet-terminal`: the serial console
    /// - response: a WebSocket like that of the terminal, which ignores the terminal's size
    /// - command: `sublet lease console`
    serial_terminal(id: B256): GET "/v1/leases/{id}/serial/terminal", needs Trade => Upgrade ();
}
