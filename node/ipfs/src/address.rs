//! `ipfs://CID/PATH`

use std::{fmt, str::FromStr};

use cid::Cid;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::IpfsError;

/// What a content address starts with.
pub const SCHEME: &str = "ipfs://";
/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A file or folder: a CID, and the names that lead from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentAddress {
    pub(crate) root: Cid,
    pub(crate) names: Vec<String>,
}

/// Whether a text is a CID of any version.
#[must_use]
pub fn is_cid(text: &str) -> bool {
    text.bytes().all(|b| b.is_ascii_alphanumeric()) && text.parse::<Cid>().is_ok()
}

/// Whether a name is one entry of a folder, on every system.
pub(crate) fn is_plain(name: &str) -> bool {
    !["", ".", ".."].contains(&name)
        && !name.contains(['/', '\0'])
        && !(cfg!(windows) && name.contains(['\\', ':']))
}

impl ContentAddress {
    /// The last name, or else the CID.
    #[must_use]
    pub fn file_name(&self) -> String {
        self.names.last().cloned().unwrap_or_else(|| self.root.to_string())
    }
}

impl FromStr for ContentAddress {
    type Err = IpfsError;

    fn from_str(text: &str) -> Result<Self, IpfsError> {
        let parse = || {
            let mut parts = text.strip_prefix(SCHEME)?.trim_end_matches('/').split('/');
            let root = parts.next().filter(|root| is_cid(root))?.parse().ok()?;
            let name = |part| {
                Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()).filter(|it| is_plain(it))
            };
            Some(Self { root, names: parts.map(name).collect::<Option<_>>()? })
        };
        parse().ok_or_else(|| IpfsError::Address(text.to_owned()))
    }
}

impl fmt::Display for ContentAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}", self.root)?;
        self.names.iter().try_for_each(|name| write!(f, "/{}", utf8_percent_encode(name, ESCAPED)))
    }
}
