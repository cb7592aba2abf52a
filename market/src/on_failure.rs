//! What a buyer's node does when a lease fails.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// What becomes of a lease whose machine is not there, and of the bid when the provider gave the lease up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnFailure {
    /// Keep the lease; do not check the machine.
    Keep,
    /// End the lease.
    #[default]
    End,
    /// End the lease, and bid for the rest of its time with other providers.
    Rebid,
}

impl OnFailure {
    /// Every choice, with the words that explain it.
    pub const ALL: [(Self, &'static str); 3] = [
        (Self::Keep, "Keep the lease; do not check the machine"),
        (Self::End, "End the lease"),
        (Self::Rebid, "End the lease, and bid for the rest of its time with other providers"),
    ];

    /// The stable name, in snake case.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Keep => "keep",
            Self::End => "end",
            Self::Rebid => "rebid",
        }
    }
}

/// A word that is none of [`OnFailure`]'s names.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not one of keep, end, rebid")]
pub struct UnknownChoice(String);

impl FromStr for OnFailure {
    type Err = UnknownChoice;

    fn from_str(text: &str) -> Result<Self, UnknownChoice> {
        let named = Self::ALL.into_iter().find(|(choice, _)| choice.as_str() == text);
        named.map(|(choice, _)| choice).ok_or_else(|| UnknownChoice(text.to_owned()))
    }
}
