//! An application with confidential workers, its key holders and its hosts.

use std::{fs, path::PathBuf, time::Duration};

use alloy::sol_types::SolCall as _;
use alloy_primitives::B256;
use serde_json::Value;
use sublet::devnet::{Devnet, NodeProcess};
use sublet_api::types::{Amount, InfraTransaction};
use sublet_chain::{Application, InfraOrder, InfraPart};
use sublet_contracts::{Application as Contract, Application2};
use sublet_market::amount::BASE_UNITS_PER_CTK;
use sublet_tests::{command::until, infra::skip_to_draws};
use tempfile::TempDir;

use super::{TRUSTS, add_holders, emulating, files_in};
use crate::{
    deployments::root,
    own_image::serve,
    support::{SOON, ask, devnet, host, reconfigured, told},
};

/// Where sealed documents say that their artifact is, until a server has it.
const UNPUBLISHED: &str = "http://127.0.0.1:1";
/// Emulated guests boot side by side.
pub(super) const BOOTS: Duration = Duration::from_secs(500);

pub(super) struct Vault {
    pub(super) net: Devnet,
    pub(super) founder: NodeProcess,
    pub(super) address: String,
    pub(super) holders: Vec<String>,
    pub(super) dir: TempDir,
}

pub(super) fn example() -> PathBuf {
    root().join("examples/infrastructure/confidential.yaml")
}

impl Vault {
    /// The example's application, not yet sealed.
    pub(super) async fn create(holder_count: usize) -> Self {
        let (dir, mut net) = devnet().await;
        net.trial_boot = true;
        net.add_node("hub", 0, None).await.unwrap();
        let holders = add_holders(&mut net, holder_count).await;
        net.add_node("founder", 100 * BASE_UNITS_PER_CTK, None).await.unwrap();
        let founder = reconfigured(&mut net, "founder", |text| text + TRUSTS).await;
        let made = ask(&founder, &["infra", "create", example().to_str().unwrap(), "-o", "json"]).await;
        assert!(made.stderr.contains("sublet infra seal"), "{made:?}");
        let address =
            serde_json::from_str::<Value>(&made.stdout).unwrap()["application"].as_str().unwrap().to_owned();
        Self { net, founder, address, holders, dir }
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.dir.path().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    /// The sealed document, and its encrypted artifact.
    pub(super) async fn seal(&self, file: &str) -> (String, Vec<u8>) {
        let out = self.dir.path().join("sealed");
        let mut words = vec![
            "infra",
            "seal",
            "vault",
            file,
            "--force",
            "--url",
            UNPUBLISHED,
            "--out",
            out.to_str().unwrap(),
        ];
        words.extend(self.holders.iter().flat_map(|peer| ["--key-holder", peer]));
        let sealed = told(&self.founder, &words).await;
        let read = |path: &Value| fs::read(path.as_str().unwrap()).unwrap();
        (String::from_utf8(read(&sealed["specification"])).unwrap(), read(&sealed["artifacts"][0]))
    }

    /// Imports a sealed document whose server answers with `artifact`.
    pub(super) async fn publish(&self, document: &str, artifact: Vec<u8>) {
        let document = document.replace(UNPUBLISHED, &format!("http://{}", serve(artifact).0));
        told(&self.founder, &["infra", "import", "vault", &self.write("published.yaml", document)]).await;
    }

    /// A host with one seat.
    pub(super) async fn add_host(&mut self, name: &str) -> NodeProcess {
        let node = self.net.add_node(name, 10 * BASE_UNITS_PER_CTK, Some(host(1, 256, 2))).await.unwrap();
        told(&node, &["infra", "join", &self.address]).await;
        let more = format!(
            "allowed_networks = ['127.0.0.1']\n[orchestrator]\napplication = '{}'\n\
             capacity = {{ vcpus = 1, memory_mib = 1024, disk_gib = 4 }}\n",
            self.address
        );
        reconfigured(&mut self.net, name, |text| emulating(&text) + &more).await
    }

    /// Makes the devnet's bank the only host, without a node, and begins the first epoch.
    pub(super) async fn seat_bank(&self, seats: u16) -> Application {
        let application = self.net.bank.infra().application(self.address.parse().unwrap()).await.unwrap();
        let data = Contract::joinCall::new((seats, String::new(), B256::ZERO)).abi_encode().into();
        let (part, stake) = (InfraPart::Application, u128::from(seats) * 5 * BASE_UNITS_PER_CTK);
        self.net
            .bank
            .infra()
            .carry_out(&InfraOrder { application: Some(application.address), part, data, stake })
            .await
            .unwrap();
        application.send(Contract::closeEpochCall {}).await.unwrap();
        if application.ask(Contract::epochCall {}).await.unwrap().number == 0 {
            application.send(Contract::openEpochCall { header: Vec::new().into() }).await.unwrap();
        }
        application
    }

    /// Sends the report of the first epoch that a host's own node holds back, so that validators come.
    pub(super) async fn report_for(&self, host: &NodeProcess) {
        let node = sublet_p2p::node_key(&host.home().node_identity().unwrap().public().to_peer_id()).unwrap();
        let data = Application2::reportInCall { number: 1, node, reports: Vec::new() }.abi_encode().into();
        let order = InfraTransaction {
            application: self.address.parse().ok(),
            part: "application".into(),
            data,
            stake: Amount(0),
        };
        host.client().unwrap().send_to_application(&order).await.unwrap();
    }

    pub(super) async fn state(&self) -> Value {
        told(&self.founder, &["infra", "status", "vault"]).await
    }

    pub(super) async fn releases(&self) -> Vec<Value> {
        told(&self.founder, &["infra", "keys", "vault"]).await["releases"].as_array().unwrap().clone()
    }

    /// The worker of a host, or null.
    pub(super) async fn worker_of(&self, host: &NodeProcess) -> Value {
        let (state, account) = (self.state().await, format!("{:#x}", host.address().unwrap()));
        state["workers"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["host"] == account)
            .cloned()
            .unwrap_or_default()
    }

    pub(super) async fn until_reported(&self, host: &NodeProcess) {
        let is_up = async || {
            skip_to_draws(&self.net).await?;
            Ok((self.worker_of(host).await["alive"] == true).then_some(()))
        };
        until("the worker is not reported", BOOTS, is_up)
            .await
            .unwrap_or_else(|error| panic!("{error}: {}", host.log_tail()));
    }

    pub(super) fn node(&self, name: &str) -> &NodeProcess {
        self.net.nodes().iter().find(|node| node.name() == name).unwrap()
    }
}

/// Waits until `sublet status` on a host says this.
pub(super) async fn until_status(host: &NodeProcess, wanted: &str) {
    let says = async || Ok(ask(host, &["status", "-o", "json"]).await.stdout.contains(wanted).then_some(()));
    until(wanted, SOON, says).await.unwrap_or_else(|error| panic!("{error}: {}", host.log_tail()));
}

/// What a script prints in a host's worker, for the key of `user`'s home. The error is ssh's.
pub(super) async fn log_in(host: &NodeProcess, user: &NodeProcess, script: &str) -> Result<String, String> {
    let files = files_in(&host.home().path().join("machines/workers"));
    let record = fs::read(files.iter().find(|file| file.ends_with("instance.json")).unwrap()).unwrap();
    let port = serde_json::from_slice::<Value>(&record).unwrap()["ssh_port"].to_string();
    let options =
        ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "ConnectTimeout=60"];
    let mut ssh = tokio::process::Command::new("ssh");
    ssh.args(options.map(|option| format!("-o{option}"))).arg("-i").arg(user.home().ssh_key());
    let output = ssh.args(["-F", "none", "-p", &port, "root@127.0.0.1", script]).output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}
