//! A file for OpenSSH's `Include`, by which `ssh NAME.sublet`, `scp`, `rsync` and whatever else stands on ssh reach the
//! machines that a home leases.

use std::path::Path;

use alloy_primitives::B256;
use sublet_market::Access;

use crate::{
    home::{Home, HomeError, write_atomic},
    ssh,
};

/// What machines are called beside their name: so that none is taken for a host of the internet.
pub const DOMAIN: &str = "sublet";

/// A machine that ssh is to know.
#[derive(Debug, Clone)]
pub struct Machine {
    /// Its lease.
    pub lease: B256,
    /// What its buyer calls it.
    pub name: Option<String>,
    /// Who logs in, and the host key.
    pub access: Access,
}

impl Machine {
    /// What ssh is told: `web1.sublet`, or the lease's id.
    #[must_use]
    pub fn host(&self) -> String {
        self.name
            .as_ref()
            .map_or_else(|| format!("{}.{DOMAIN}", self.lease), |name| format!("{name}.{DOMAIN}"))
    }
}

/// Writes the file of a home, which is `program`'s, and the host keys that it names.
///
/// # Errors
/// A file cannot be written.
pub fn write(home: &Home, program: &Path, machines: &[Machine]) -> Result<(), HomeError> {
    let mut text = String::from(
        "# Written by `sublet ssh-config`: run it again when you have rented another machine.\n",
    );
    for machine in machines {
        let known_hosts = home.path().join(ssh::known_hosts(machine.lease));
        write_atomic(&known_hosts, &ssh::known_host(&machine.access), 0o600)?;
        text += &block(home, program, machine, &known_hosts);
    }
    write_atomic(&home.ssh_config(), &text, 0o600)
}

fn block(home: &Home, program: &Path, machine: &Machine, known_hosts: &Path) -> String {
    let name = machine.name.as_ref().map(|name| format!("{name}.{DOMAIN} ")).unwrap_or_default();
    let proxy = format!(
        "{} --home {} lease connect {} %p",
        for_shell(program),
        for_shell(home.path()),
        machine.lease
    );
    [
        format!("\nHost {name}{}.{DOMAIN}", machine.lease),
        format!("    User {}", machine.access.user),
        "    Port 22".to_owned(),
        format!("    ProxyCommand {proxy}"),
        format!("    IdentityFile {}", for_option(&home.ssh_key())),
        "    IdentitiesOnly yes".to_owned(),
        format!("    HostKeyAlias {}", ssh::HOST_ALIAS),
        format!("    UserKnownHostsFile {}", for_option(known_hosts)),
        "    StrictHostKeyChecking yes".to_owned(),
        "    CheckHostIP no".to_owned(),
        format!("    ServerAliveInterval {}\n", ssh::KEEP_ALIVE),
    ]
    .join("\n")
}

/// A path for the shell that ssh starts, after ssh has replaced what follows `%`.
fn for_shell(path: &Path) -> String {
    ssh::quoted(&path.display().to_string()).replace('%', "%%")
}

/// A path as an option's value.
fn for_option(path: &Path) -> String {
    let path = path.display().to_string();
    format!("\"{}\"", path.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

    use super::*;

    #[test]
    fn ssh_reads_what_was_written_and_connects_through_the_node() {
        for folder in ["plain", "my home", "50% off", "it's"] {
            let dir = tempfile::tempdir().unwrap();
            let home = Home::new(dir.path().join(folder));
            fs::create_dir(home.path()).unwrap();
            fs::write(home.ssh_key(), "").unwrap();
            let program = home.path().join("program");
            fs::write(&program, format!("#!/bin/sh\necho \"$@\" > '{}/said'\n", dir.path().display()))
                .unwrap();
            fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
            let access = Access {
                user: "debian".into(),
                host: "x".into(),
                port: 1,
                host_key: "ssh-ed25519 AAAA".into(),
            };
            let machine = Machine { lease: B256::ZERO, name: Some("web1".into()), access };
            write(&home, &program, std::slice::from_ref(&machine)).unwrap();
            let ssh = |arguments: &[&str]| {
                let mut command = Command::new("ssh");
                command.arg("-F").arg(home.ssh_config()).args(arguments).output().unwrap()
            };
            let said = String::from_utf8(ssh(&["-G", &machine.host()]).stdout).unwrap();
            let (key, hosts) = (home.ssh_key(), home.path().join(ssh::known_hosts(B256::ZERO)));
            for line in [
                "user debian".to_owned(),
                format!("identityfile {}", key.display()),
                format!("userknownhostsfile {}", hosts.display()),
            ] {
                assert!(
                    said.lines().any(|given| given.replace("%%", "%") == line),
                    "{folder}: no {line} in\n{said}"
                );
            }
            assert!(!ssh(&["-p", "2222", &machine.host()]).status.success(), "nobody answers");
            let said = fs::read_to_string(dir.path().join("said")).unwrap();
            assert_eq!(said, format!("--home {} lease connect {} 2222\n", home.path().display(), B256::ZERO));
        }
    }
}
