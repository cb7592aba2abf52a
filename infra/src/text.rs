//! Texts that are complete only once other machines are there.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What can be asked of the machines of another group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Attribute {
    /// The name of the first machine, which its successors have too.
    HostName,
    /// The names of all machines that there may be, with spaces between.
    HostNames,
    /// The address of the first machine in the deployment's network, as it is when it is asked for.
    PrivateAddress,
    /// Where everybody reaches the first machine, if it has an address of its own.
    PublicAddress,
}

impl Attribute {
    /// Every attribute.
    pub const ALL: [Self; 4] = [Self::HostName, Self::HostNames, Self::PrivateAddress, Self::PublicAddress];

    /// As documents name it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::HostName => "host_name",
            Self::HostNames => "host_names",
            Self::PrivateAddress => "private_address",
            Self::PublicAddress => "public_address",
        }
    }
}

/// A part of a text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Piece {
    /// As it stands.
    Plain(String),
    /// What another group says.
    Of {
        /// The group.
        group: String,
        /// What.
        attribute: Attribute,
    },
}

/// A text with places for what other groups say.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Text(pub Vec<Piece>);

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self(vec![Piece::Plain(text.to_owned())])
    }
}

impl Text {
    /// Puts another behind this one; plain neighbours become one.
    pub(crate) fn push(&mut self, other: Self) {
        for piece in other.0 {
            match (self.0.last_mut(), piece) {
                (Some(Piece::Plain(before)), Piece::Plain(text)) => before.push_str(&text),
                (_, piece) => self.0.push(piece),
            }
        }
    }

    /// The groups that it names.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|piece| match piece {
            Piece::Of { group, .. } => Some(group.as_str()),
            Piece::Plain(_) => None,
        })
    }

    /// The whole text, or nothing while `said` does not know something in it.
    pub fn render(&self, said: impl Fn(&str, Attribute) -> Option<String>) -> Option<String> {
        let pieces = self.0.iter().map(|piece| match piece {
            Piece::Plain(text) => Some(text.clone()),
            Piece::Of { group, attribute } => said(group, *attribute),
        });
        pieces.collect()
    }

    /// The text without what other groups say.
    pub(crate) fn known_part(&self) -> String {
        self.render(|_, _| Some(String::new())).unwrap_or_default()
    }

    /// The text, if nothing in it depends on others.
    #[must_use]
    pub fn plain(&self) -> Option<String> {
        self.render(|_, _| None)
    }
}

impl fmt::Display for Text {
    /// For people: `http://{db.host_name}:80/`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|piece| match piece {
            Piece::Plain(text) => f.write_str(text),
            Piece::Of { group, attribute } => write!(f, "{{{group}.{}}}", attribute.as_str()),
        })
    }
}
