//! Public keys that may log in to a machine, as people have them in files: each is taken, or refused by the reason
//! that is true for it, before a bid is signed.

use ssh_key::{Algorithm, PublicKey};
use sublet_market::limits::MAX_SSH_KEY_BYTES;

/// Why a line is not taken as a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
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
        .map(|(at, line)| check(line).map(|()| line.to_owned()).map_err(|error| (at + 1, error)))
        .collect()
}

/// Whether a word names a type of key, as `ssh-ed25519`, `ecdsa-sha2-nistp521` and `sk-ssh-ed25519@openssh.com` do.
fn is_type(word: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-@.".contains(&b);
    ["ssh-", "ecdsa-", "sk-"].iter().any(|start| word.starts_with(start)) && word.bytes().all(plain)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const ED25519: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILM+rvN+ot98qgEN796jTiQfZfG1KaT0PtFDJ/XFSqti a b c";
    const SECURITY_KEYS: [&str; 2] = [
        "sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAICFo/k5LU8863u66YC9eUO2170QduohPURkQnbLa/dczAAAABHNzaDo= me",
        "sk-ecdsa-sha2-nistp256@openssh.com AAAAInNrLWVjZHNhLXNoYTItbmlzdHAyNTZAb3BlbnNzaC5jb20AAAAIbmlzdHAyNTYAAABBBIELQJ2DgvaX1yQlKFokfWM2suuaCFI2qp0eJodHyg6O4ifxc3XpRKd1OS8dNYQtE/YjdXSrA+AOnMF5ns2Nkx4AAAAEc3NoOg== me",
    ];

    fn made(kind: &str, bits: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("key");
        let mut keygen = Command::new("ssh-keygen");
        keygen.args(["-q", "-t", kind, "-b", bits, "-N", "", "-C", "me@laptop", "-f"]).arg(&file);
        let made = keygen.status().expect("ssh-keygen: apt-get install openssh-client");
        assert!(made.success(), "{kind} {bits}");
        std::fs::read_to_string(file.with_extension("pub")).unwrap()
    }

    #[test]
    fn every_type_that_ssh_servers_take_is_taken() {
        for (kind, bits) in
            [("ed25519", "256"), ("ecdsa", "256"), ("ecdsa", "384"), ("ecdsa", "521"), ("rsa", "2048")]
        {
            assert_eq!(check(&made(kind, bits)), Ok(()), "{kind} {bits}");
        }
        assert_eq!(check(&format!("ssh-rsa {} me@laptop", rsa(16_384))), Ok(()));
        assert_eq!(check(&format!("{ED25519} Иван@笔记本\r\n")), Ok(()));
        for key in SECURITY_KEYS {
            assert_eq!(check(key), Ok(()), "{key}");
        }
    }

    /// The base64 of an RSA key of so many bits: making one takes a minute.
    fn rsa(bits: usize) -> String {
        let modulus = [&[0][..], &vec![0xab; bits / 8]].concat();
        let fields: [&[u8]; 3] = [b"ssh-rsa", &[1, 0, 1], &modulus];
        let field = |field: &&[u8]| [&u32::try_from(field.len()).unwrap().to_be_bytes(), *field].concat();
        let key = PublicKey::from_bytes(&fields.iter().flat_map(field).collect::<Vec<u8>>()).unwrap();
        key.to_openssh().unwrap().split(' ').nth(1).unwrap().to_owned()
    }

    #[test]
    fn what_is_refused_is_refused_by_its_own_reason() {
        let refused = |line: &str| check(line).unwrap_err().to_string();
        for (line, reason) in [
            ("-----BEGIN OPENSSH PRIVATE KEY-----", "private key"),
            ("---- BEGIN SSH2 PUBLIC KEY ----", "ssh-keygen -i"),
            (&format!("no-pty {ED25519}"), "options before the key (no-pty)"),
            (&format!("command=\"echo a b\" {ED25519}"), "options before the key"),
            (&format!("ssh-rsa {} me", rsa(32_768)), "at most 4096"),
            ("ssh-new-kind AAAADHNzaC1uZXcta2luZA==", "ssh-new-kind"),
            ("ssh-ed25519-cert-v01@openssh.com AAAA", "certificate"),
            ("hello", "not an OpenSSH public key"),
            ("ssh-ed25519 AAAA", "not an OpenSSH public key"),
        ] {
            let said = refused(line);
            assert!(said.contains(reason), "{line}: {said}");
        }
        let file = format!("# mine\n\n{ED25519}\nnonsense\n");
        assert_eq!(read(&file).unwrap_err().0, 4);
        assert_eq!(read(&file[..file.len() - 9]).unwrap(), [ED25519]);
    }
}
