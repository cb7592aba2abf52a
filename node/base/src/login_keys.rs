//! Public keys that may log in to a machine. The check is in [`sublet_market::login_keys`], where documents use it too; the tests are
//! here, as they run `ssh-keygen`.

pub use sublet_market::login_keys::{LoginKeyError, check, read};

#[cfg(test)]
mod tests {
    use std::process::Command;

    use ssh_key::PublicKey;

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
            (&format!("ssh-rsa {} me", rsa(16_384).repeat(2)), "at most 4096"),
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
