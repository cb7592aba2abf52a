//! Converts the orders and events of a version 1 Market, as commit e49538c6 stored them, to the current fields.
//!
//! A converted order keeps its id and its signature, which is over the original fields. Nothing verifies it again: no
//! order is settled or gossiped on that Market.

use alloy_primitives::Address;
use serde_json::{Map, Value};
use sublet_market::limits::MAX_ACTIVATE_WITHIN_SECONDS;

use crate::{ChainLease, Promise, Purchase, Row};

/// Converts one record. One that has the current fields stays as it is.
pub(super) fn convert(table: &str, record: &mut Value) {
    if is_of::<Purchase>(table) || is_of::<Promise>(table) {
        orders(record);
    } else if is_of::<ChainLease>(table) {
        events(record);
    }
}

fn is_of<R: Row>(table: &str) -> bool {
    table == R::TABLE || table == R::PAST_TABLE
}

fn object<'a>(value: &'a mut Value, pointer: &str) -> Option<&'a mut Map<String, Value>> {
    value.pointer_mut(pointer)?.as_object_mut()
}

fn orders(record: &mut Value) {
    let nobody = || Value::from(Address::ZERO.to_string());
    let rate = record.pointer("/accept/order/rate").or_else(|| record.pointer("/bid/order/max_rate"));
    let rate = rate.and_then(Value::as_u64).unwrap_or_default();
    let Some(bid) = object(record, "/bid/order") else { return };
    let Some(seconds) = bid.remove("min_bond_seconds") else { return };
    // A `Value` holds 64 bits. A lower minimum is still met by the bond that was accepted.
    bid.insert("min_bond".into(), rate.saturating_mul(seconds.as_u64().unwrap_or_default()).into());
    bid.insert("provider".into(), nobody());
    bid.insert("arbiter".into(), nobody());
    bid.insert("max_activate_within".into(), MAX_ACTIVATE_WITHIN_SECONDS.into());
    if let Some(accept) = object(record, "/accept/order") {
        accept.insert("arbiter".into(), nobody());
    }
}

/// [`sublet_chain::bond_to_buyer`] derives the amount that is removed here.
fn events(record: &mut Value) {
    for logged in record.get_mut("events").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(ended) = object(logged, "/event/lease_ended")
            && ended.remove("bond_to_buyer").is_some()
        {
            ended.insert("penalty".into(), "0".into());
        }
    }
}
