//! Public keys that may log in to a machine, as people have them in files: each is taken, or refused by the reason
//! that is true for it, before a bid is signed.

use ssh_key::{Algorithm, PublicKey};

use crate::limits::MAX_SSH_KEY_BYTES;

/// Why a line is not taken as a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LoginKeyError {
    /// The secret half.
    #[error("this is a private key: give the file beside it that ends in .pub")]
    Private,
    /// RFC 4716, as other programs write it.
    #[error("this is not in OpenSSH's format: convert it with `ssh-keygen -i -f FILE`")]
    Rfc4716,
    /// Options before the key, as `authorized_keys` may have them.
    #[error(
        "there are options before the key ({0}): not every machine's ssh server knows them, and one that does not \
         refuses the key; give the line from the key's type on"
    )]
    Options(String),
    /// A certificate.
    #[error("this is a certificate: give the public key that it was made for")]
    Certificate,
    /// DSA.
    #[error("this is a DSA key, which ssh servers no longer take: make another with `ssh-keygen -t ed25519`")]
    Dsa,
    /// Longer than a manifest takes.
    #[error(
        "the key's line has {0} bytes, at most {MAX_SSH_KEY_BYTES} are possible: shorten the comment, or take an RSA \
         key of at most 16384 bits"
    )]
    Long(usize),
    /// A type that OpenSSH does not have, or that is newer than this program.
    #[error("the type {0} is not known: ed25519, ecdsa, rsa and their security keys (sk-…) are")]
    Unknown(String),
    /// Something else, or a damaged key.
    #[error("this is not an OpenSSH public key ({0}): paste one whole line of a .pub file")]
    Broken(String),
    /// A further key stands where the comment is, and would never log in.
    #[error("there is a second key in this line, which would count as a comment: give each key by itself")]
    Several,
}

/// Checks one line.
///
/// # Errors
/// The reason that is true for this line.
pub fn check(line: &str) -> Result<(), LoginKeyError> {
    let line = line.trim();
    if line.starts_with("-----BEGIN") || line.starts_with("PuTTY-User-Key-File") {
        return Err(LoginKeyError::Private);
    }
    if line.starts_with("---- BEGIN") {
        return Err(LoginKeyError::Rfc4716);
    }
    let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    if !is_type(first) {
        // Spaces within quotes belong to an option: what counts is a key's type further on.
        let option = rest.split_ascii_whitespace().any(is_type);
        return Err(match option {
            true => LoginKeyError::Options(first.to_owned()),
            false => LoginKeyError::Broken("it does not begin with a key's type".to_owned()),
        });
    }
    if line.len() > MAX_SSH_KEY_BYTES {
        return Err(LoginKeyError::Long(line.len()));
    }
    if first.contains("-cert-v0") {
        return Err(LoginKeyError::Certificate);
    }
    match PublicKey::from_openssh(line).map(|key| key.algorithm()) {
        Ok(Algorithm::Dsa) => Err(LoginKeyError::Dsa),
        Ok(Algorithm::Other(_)) | Err(ssh_key::Error::AlgorithmUnknown) => {
            Err(LoginKeyError::Unknown(first.to_owned()))
        }
        Ok(_) if rest.split_ascii_whitespace().skip(1).any(is_key_data) => Err(LoginKeyError::Several),
        Ok(_) => Ok(()),
        Err(_) if first.parse::<Algorithm>().is_err() => Err(LoginKeyError::Unknown(first.to_owned())),
        Err(error) => Err(LoginKeyError::Broken(error.to_string())),
    }
}

/// The keys of a file, one a line; empty lines and comments are left out.
///
/// # Errors
/// The first line that is no key, with its number.
pub fn read(text: &str) -> Result<Vec<String>, (usize, LoginKeyError)> {
    let lines = text.lines().map(str::trim).enumerate();
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(at, line)| {
            check(line).map(|()| line.to_owned()).map_err(|error| (at.saturating_add(1), error))
        })
        .collect()
}

/// Whether a word is a key in base64: each begins with the length of its type's name, and the shortest has 68 characters.
fn is_key_data(word: &str) -> bool {
    word.starts_with("AAAA") && word.len() >= 68
}

/// Whether a word names a type of key, as `ssh-ed25519`, `ecdsa-sha2-nistp521` and `sk-ssh-ed25519@openssh.com` do.
fn is_type(word: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-@.".contains(&b);
    ["ssh-", "ecdsa-", "sk-"].iter().any(|start| word.starts_with(start)) && word.bytes().all(plain)
}
