//! The types that a path can contain.

use std::fmt::Display;

use alloy_primitives::{Address, B256};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::SchemaGenerator;

use super::Shape;
use crate::schema;

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(crate) trait Parameter: Display {
    const SHAPE: Shape;

    /// The value as one path segment: a `/`, `?` or `#` in a name does not lead to something else.
    fn segment(&self) -> String {
        utf8_percent_encode(&self.to_string(), ESCAPED).to_string()
    }
}

impl Parameter for B256 {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<schema::B256>;
}

impl Parameter for Address {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<schema::Address>;
}

impl Parameter for u16 {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<Self>;
}

impl Parameter for sublet_market::reserved::ReservationId {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<schema::ReservationId>;
}

impl Parameter for u32 {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<Self>;
}

impl Parameter for u64 {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<Self>;
}

impl Parameter for &str {
    const SHAPE: Shape = SchemaGenerator::subschema_for::<String>;
}
