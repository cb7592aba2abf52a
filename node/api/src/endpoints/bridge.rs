//! Endpoints for transfers to and from other chains.

use alloy_primitives::B256;

use super::declare::endpoints;
use crate::bridge::{BridgeInfo, BridgeQuote, BridgeRequest, TransferInfo};

endpoints! {
    /// The other chains, and this node's transfers to and from them
    /// - response: `{"chains","transfers"}`; a Transfer is `{"id","direction","chain","amount","arriving","state","created_at",
    ///   "fill_deadline","sent_tx","final_tx","problem"}`
    bridge(): GET "/v1/bridge", needs Read => Json BridgeInfo;

    /// Check a transfer, and quote its fees
    /// - request: `{"direction":"deposit","chain":"base","amount":"…","fee":null}`, or the direction `withdrawal`
    /// - response: `{"chain","arriving","fee","relay_fee","seconds","refund_after","trust"}`
    quote_transfer(): POST "/v1/bridge/quotes", needs Wallet, body BridgeRequest => Json BridgeQuote;

    /// Sign and store a transfer, which the node then sends and follows
    /// - request: as for a quote
    /// - response: the Transfer
    start_transfer(): POST "/v1/bridge/transfers", needs Wallet, body BridgeRequest => Json TransferInfo;

    /// One transfer
    /// - response: Transfer
    transfer(id: B256): GET "/v1/bridge/transfers/{id}", needs Read => Json TransferInfo;
}
