//! What is wrong with a document, and where.

use std::fmt;

use saphyr_parser::Marker;
use sublet_market::clean_text;

/// What is kept of each end of a long message, bytes.
const KEPT_BYTES: usize = 400;

/// A document that describes no deployment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{text}", at.map(|at| format!("{at}: ")).unwrap_or_default())]
pub struct DocumentError {
    /// Where, unless it is about the whole.
    pub at: Option<Place>,
    /// What, and what would be right.
    pub text: String,
}

impl DocumentError {
    pub(crate) fn at(at: Place, text: impl Into<String>) -> Self {
        Self { at: Some(at), ..Self::whole(text) }
    }

    pub(crate) fn whole(text: impl Into<String>) -> Self {
        let mut text = text.into();
        if text.len() > 2 * KEPT_BYTES {
            // It quotes something long: the cause is at its start, the remedy at its end.
            let cut = text.floor_char_boundary(KEPT_BYTES)
                ..text.ceil_char_boundary(text.len().saturating_sub(KEPT_BYTES));
            text.replace_range(cut, "…");
        }
        Self { at: None, text: clean_text(&text) }
    }
}

/// Where something stands in a text; both count from 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line.
    pub line: usize,
    /// The column, in characters.
    pub column: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

impl From<&Marker> for Place {
    fn from(marker: &Marker) -> Self {
        Self { line: marker.line(), column: marker.col().saturating_add(1) }
    }
}
