//! Who rents a machine, and logs in.

use std::{os::unix::fs::PermissionsExt as _, process::Output};

use alloy_primitives::B256;
use sublet_adapter::{Adapter, Instance, LeaseOrder, conformance::order};
use tokio::{io::AsyncReadExt as _, process::Command};

use crate::bench::IncusBench;

/// A tenant with a key, and the order that lets it in.
pub(crate) struct Tenant {
    dir: tempfile::TempDir,
    pub(crate) order: LeaseOrder,
}

impl Tenant {
    pub(crate) async fn new(bench: &IncusBench, name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("key");
        let made =
            Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key).status().await;
        assert!(made.unwrap().success());
        let mut order = order(bench, name);
        order.manifest.ssh_authorized_keys =
            vec![std::fs::read_to_string(key.with_extension("pub")).unwrap().trim().to_owned()];
        Self { dir, order }
    }

    /// Runs a command in the machine, whose host key must be the one that was told.
    pub(crate) async fn run(&self, instance: &Instance, command: &str) -> Output {
        let access = instance.access.as_ref().unwrap();
        let known = self.dir.path().join("known_hosts");
        std::fs::write(&known, format!("{} {}\n", access.host, access.host_key)).unwrap();
        std::fs::set_permissions(self.dir.path().join("key"), std::fs::Permissions::from_mode(0o600))
            .unwrap();
        let option = |name: &str, value: String| ["-o".to_owned(), format!("{name}={value}")];
        Command::new("ssh")
            .args(option("UserKnownHostsFile", known.display().to_string()))
            .args(option("StrictHostKeyChecking", "yes".into()))
            .args(option("IdentitiesOnly", "yes".into()))
            .arg("-i")
            .arg(self.dir.path().join("key"))
            .arg(format!("{}@{}", access.user, access.host))
            .arg(command)
            .output()
            .await
            .unwrap()
    }

    /// What a command that works prints.
    pub(crate) async fn told(&self, instance: &Instance, command: &str) -> String {
        let said = self.run(instance, command).await;
        assert!(said.status.success(), "{command}: {said:?}");
        String::from_utf8(said.stdout).unwrap().trim().to_owned()
    }
}

/// Asserts that the node reaches a machine's ssh server.
pub(crate) async fn assert_greets(adapter: &dyn Adapter, lease: B256) {
    let mut greeting = [0; 4];
    adapter.connect(lease, 22).await.unwrap().read_exact(&mut greeting).await.unwrap();
    assert_eq!(&greeting, b"SSH-");
}
