//! Amounts in JSON: decimal strings, as they do not fit its numbers.

use std::{borrow::Cow, fmt};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use sublet_market::amount::{format_about, format_amount, format_at_least};

/// Base units of the token; a decimal string in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Amount(pub u128);

impl Amount {
    /// Rounded for people: `0.584944 CTK`. `Display` is exact.
    #[must_use]
    pub fn about(self) -> String {
        format_about(self.0)
    }

    /// Rounded up, for an amount that must suffice when it is typed.
    #[must_use]
    pub fn at_least(self) -> String {
        format_at_least(self.0)
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_amount(self.0))
    }
}

impl Serialize for Amount {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let text = String::deserialize(d)?;
        text.parse().map(Self).map_err(|_| {
            D::Error::custom(format!(
                "'{text}' is not an amount in base units; for example \"1000000000000000000\""
            ))
        })
    }
}

/// What is more or less of something, in base units; a signed decimal string in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Change(pub i128);

impl Change {
    /// So much more.
    #[must_use]
    pub fn more(amount: u128) -> Self {
        Self(i128::try_from(amount).unwrap_or(i128::MAX))
    }

    /// So much less.
    #[must_use]
    pub fn less(amount: u128) -> Self {
        Self(-Self::more(amount).0)
    }

    /// Both together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// With its sign before the amount as `number` writes it; nothing for 0.
    #[must_use]
    pub fn write(self, number: fn(u128) -> String) -> String {
        let sign = match self.0 {
            0 => return String::new(),
            1.. => "+",
            _ => "-",
        };
        format!("{sign}{}", number(self.0.unsigned_abs()))
    }
}

impl Serialize for Change {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Change {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let text = String::deserialize(d)?;
        text.parse()
            .map(Self)
            .map_err(|_| D::Error::custom(format!("'{text}' is no whole number of base units")))
    }
}

impl JsonSchema for Change {
    fn schema_name() -> Cow<'static, str> {
        "Change".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about =
            "What is more, or less with a `-`, in base units of the market's token, as a decimal number";
        json_schema!({ "type": "string", "pattern": "^-?[0-9]{1,39}$", "description": about })
    }
}

impl JsonSchema for Amount {
    fn schema_name() -> Cow<'static, str> {
        "Amount".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let about = "Base units of the market's token, or base units a second, as a decimal number";
        json_schema!({ "type": "string", "pattern": "^[0-9]{1,39}$", "description": about })
    }
}
