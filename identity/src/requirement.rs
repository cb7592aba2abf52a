//! What a bid wants credentials to say, and whose word counts.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{Credential, Did};

/// Most claims, and most issuers, of one bid.
pub const MAX_REQUIRED: usize = 16;
/// Longest claim, in bytes.
const MAX_CLAIM_BYTES: usize = 256;

/// One fact: `certification=iso27001`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Claim {
    /// What about.
    pub name: String,
    /// What it is.
    pub value: String,
}

/// Requirements that nobody can meet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    /// A text is no claim.
    #[error("`{0}` is no claim: write NAME=VALUE, for example certification=iso27001")]
    Syntax(String),
    /// Nobody's word counts.
    #[error(
        "a credential counts by who has issued it: name an issuer, for example --issuer did:pkh:eip155:1:0x…"
    )]
    NoIssuer,
    /// There are too many.
    #[error("more than {MAX_REQUIRED} claims or issuers: require what matters most")]
    TooMany,
}

/// What a bid or a provider wants credentials to say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requirements {
    /// Each must be said by a valid credential of the other side.
    #[serde(default)]
    pub claims: Vec<Claim>,
    /// Whose credentials count.
    #[serde(default)]
    pub issuers: Vec<Did>,
}

impl Requirements {
    /// Whether nothing is wanted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.claims.is_empty()
    }

    /// Whether somebody can meet them.
    ///
    /// # Errors
    /// Claims without an issuer, or too many of either.
    pub fn check(&self) -> Result<(), ClaimError> {
        if self.claims.len().max(self.issuers.len()) > MAX_REQUIRED {
            return Err(ClaimError::TooMany);
        }
        if !self.claims.is_empty() && self.issuers.is_empty() {
            return Err(ClaimError::NoIssuer);
        }
        Ok(())
    }

    /// The first claim that none of these credentials, which are valid, makes.
    #[must_use]
    pub fn unmet(&self, credentials: &[Credential]) -> Option<&Claim> {
        let is_said = |claim: &Claim| credentials.iter().any(|one| one.says(&claim.name, &claim.value));
        self.claims.iter().find(|claim| !is_said(claim))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl FromStr for Claim {
    type Err = ClaimError;

    fn from_str(text: &str) -> Result<Self, ClaimError> {
        let parts = text.split_once('=').filter(|(name, value)| !name.is_empty() && !value.is_empty());
        match parts {
            Some((name, value)) if text.len() <= MAX_CLAIM_BYTES => {
                Ok(Self { name: name.to_owned(), value: value.to_owned() })
            }
            _ => Err(ClaimError::Syntax(text.chars().take(100).flat_map(char::escape_debug).collect())),
        }
    }
}

impl TryFrom<String> for Claim {
    type Error = ClaimError;

    fn try_from(text: String) -> Result<Self, ClaimError> {
        text.parse()
    }
}

impl From<Claim> for String {
    fn from(claim: Claim) -> Self {
        claim.to_string()
    }
}
