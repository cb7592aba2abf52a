//! The part of a manifest that a buyer chooses.

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

use super::{COLD_BOOT, Environment, Files, Manifest};

/// What a machine runs and who may reach it, independent of any one lease.
///
/// It is passed whole from the command line to the [`Manifest`], and from there into every later bid for the same machine.
/// The manifest's fields describe the formats, and [`Manifest::check`] validates them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MachineSpec {
    /// The image to boot.
    pub image: String,
    /// OpenSSH public keys that may log in.
    pub ssh_authorized_keys: Vec<String>,
    /// The host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What runs at the first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_data: Option<String>,
    /// Reachable TCP ports beside ssh's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// Reachable UDP ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<u16>,
    /// Environment variables.
    #[serde(default, skip_serializing_if = "Environment::is_empty")]
    pub env: Environment,
    /// Files that exist from the first start.
    #[serde(default, skip_serializing_if = "Files::is_empty")]
    pub files: Files,
    /// Whether it must boot, and not start from a memory snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cold_boot: bool,
}

impl MachineSpec {
    /// A machine with nothing but an image and login keys.
    #[must_use]
    pub fn new(image: String, ssh_authorized_keys: Vec<String>) -> Self {
        Self { image, ssh_authorized_keys, ..Self::default() }
    }

    /// The manifest of this machine with a new disk.
    #[must_use]
    pub fn into_manifest(self, mut salt: B256) -> Manifest {
        let Self {
            image,
            ssh_authorized_keys,
            name: hostname,
            user_data,
            ports,
            udp_ports,
            env,
            files,
            cold_boot,
        } = self;
        if cold_boot {
            salt[..COLD_BOOT.len()].copy_from_slice(COLD_BOOT);
        }
        Manifest {
            salt,
            disk_of: None,
            migrate_from: None,
            image,
            ssh_authorized_keys,
            hostname,
            user_data,
            ports,
            udp_ports,
            env,
            files,
        }
    }
}

impl From<Manifest> for MachineSpec {
    fn from(manifest: Manifest) -> Self {
        let cold_boot = manifest.wants_cold_boot();
        // No `..`, so that a field cannot be dropped unnoticed.
        let Manifest {
            salt: _,
            disk_of: _,
            migrate_from: _,
            image,
            ssh_authorized_keys,
            hostname: name,
            user_data,
            ports,
            udp_ports,
            env,
            files,
        } = manifest;
        Self { image, ssh_authorized_keys, name, user_data, ports, udp_ports, env, files, cold_boot }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cold_boot_is_asked_of_each_later_provider_with_a_new_salt() {
        for cold_boot in [false, true] {
            let first =
                MachineSpec { cold_boot, ..MachineSpec::default() }.into_manifest(B256::repeat_byte(1));
            let next = MachineSpec::from(first.clone()).into_manifest(B256::repeat_byte(2));
            assert_eq!((first.wants_cold_boot(), next.wants_cold_boot()), (cold_boot, cold_boot));
            assert_eq!(next.salt[8..], [2; 24]);
        }
    }
}
