//! JSON fields of release e49538c6 that have no field in the Rust types, where one would break struct literals.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::Value;

use super::{Amount, ErrorBody, LeaseInfo};

/// An error with its message under both names: `detail` (RFC 9457) and `error`.
#[derive(Serialize, Deserialize)]
struct ErrorFields {
    detail: Option<String>,
    error: Option<String>,
    code: String,
}

impl Serialize for ErrorBody {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let message = Some(self.error.clone());
        ErrorFields { detail: message.clone(), error: message, code: self.code.clone() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ErrorBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ErrorFields { detail, error, code } = ErrorFields::deserialize(deserializer)?;
        let error = detail.or(error).ok_or_else(|| de::Error::missing_field("detail"))?;
        Ok(Self { error, code })
    }
}

/// Adds `bond_to_buyer` to `ended` and to the event `lease_ended`: the bond that was neither returned nor burned.
impl Serialize for LeaseInfo {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The derived, inherent function (`remote = "Self"`).
        let mut lease =
            LeaseInfo::serialize(self, serde_json::value::Serializer).map_err(ser::Error::custom)?;
        if let Some(end) = &self.ended {
            let amount =
                Amount(self.bond.0.saturating_sub(end.bond_to_provider.0).saturating_sub(end.burned.0));
            let amount = serde_json::to_value(amount).map_err(ser::Error::custom)?;
            let events = (0..self.events.len()).map(|n| format!("/events/{n}/event/lease_ended"));
            for place in events.chain(["/ended".to_owned()]) {
                if let Some(Value::Object(fields)) = lease.pointer_mut(&place) {
                    fields.insert("bond_to_buyer".to_owned(), amount.clone());
                }
            }
        }
        lease.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LeaseInfo {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The derived, inherent function.
        LeaseInfo::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use serde_json::json;

    use super::*;
    use crate::types::Problem;

    #[test]
    fn an_error_is_written_under_both_names_and_read_under_either() {
        let body = ErrorBody { error: "no".into(), code: "funds".into() };
        let problem = Problem { r#type: "about:blank".into(), title: "t".into(), status: 402, body };
        let written = serde_json::to_value(problem).unwrap();
        assert_eq!((&written["detail"], &written["error"]), (&json!("no"), &json!("no")));
        assert_eq!(serde_json::from_value::<Problem>(written.clone()).unwrap().body.error, "no");
        for body in
            [written, json!({ "detail": "no", "code": "funds" }), json!({ "error": "no", "code": "funds" })]
        {
            assert_eq!(serde_json::from_value::<ErrorBody>(body).unwrap().error, "no");
        }
        assert!(serde_json::from_value::<ErrorBody>(json!({ "code": "funds" })).is_err());
    }

    #[test]
    fn the_buyer_has_the_bond_that_was_neither_returned_nor_burned() {
        for (returned, burned, expected) in
            [("600", "0", "0"), ("0", "0", "600"), ("595", "5", "0"), ("0", "900", "0")]
        {
            let event = json!({ "lease_ended": {
                "id": B256::ZERO, "provider": Address::ZERO, "reason": "aborted", "ended_at": 1, "paid_to_provider": "0",
                "fee": "0", "burned": burned, "refunded": "0", "bond_to_provider": returned, "penalty": "0",
            }});
            let lease = json!({
                "id": B256::ZERO, "role": "buyer", "state": "ended", "buyer": Address::ZERO, "provider": Address::ZERO,
                "rate": "1", "started_at": 0, "paid_until": 0, "funded_until": 0, "metered_seconds": 0, "metered": "0",
                "bond": "600", "console": [],
                "ended": { "reason": "aborted", "at": 1, "paid": "0", "fee": "0", "burned": burned, "refunded": "0",
                           "bond_to_provider": returned, "penalty": "0" },
                "events": [{ "block": 1, "timestamp": 1, "tx": B256::ZERO, "log_index": 0, "event": event }],
            });
            let written = serde_json::to_value(serde_json::from_value::<LeaseInfo>(lease).unwrap()).unwrap();
            assert_eq!(written["ended"]["bond_to_buyer"], expected);
            assert_eq!(written["events"][0]["event"]["lease_ended"]["bond_to_buyer"], expected);
        }
    }
}
