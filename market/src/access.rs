//! How a machine is reached by ssh.

use serde::{Deserialize, Serialize};

use crate::{host::is_host, limits::MAX_SSH_KEY_BYTES, trade_error::TradeError};

/// Longest login name, in bytes (useradd's limit).
const MAX_USER_BYTES: usize = 32;

/// How to reach a machine by ssh.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Access {
    /// Login name.
    pub user: String,
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The machine's public host key, `ssh-ed25519 AAAA…`: type and key, no comment.
    pub host_key: String,
}

impl Access {
    /// Checks that the fields can stand in an ssh command line and a known_hosts file.
    ///
    /// # Errors
    /// The first field that cannot.
    pub fn check(&self) -> Result<(), TradeError> {
        let checks = [
            ("user", is_word(&self.user, MAX_USER_BYTES, b"_-")),
            ("host", is_host(&self.host)),
            ("port", self.port != 0),
            ("host_key", is_key(&self.host_key)),
        ];
        checks
            .into_iter()
            .try_for_each(|(field, valid)| if valid { Ok(()) } else { Err(TradeError::Field(field)) })
    }
}

fn is_word(text: &str, max: usize, also: &[u8]) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || also.contains(&b);
    !text.is_empty() && text.len() <= max && !text.starts_with('-') && text.bytes().all(plain)
}

/// Whether a text is type and key, or type and certificate, as OpenSSH writes them.
pub(crate) fn is_key(text: &str) -> bool {
    text.split(' ').count() == 2 && text.split(' ').all(|field| is_word(field, MAX_SSH_KEY_BYTES, b"-@.+/="))
}
