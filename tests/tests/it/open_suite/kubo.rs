//! A real IPFS node without peers, and a gateway that lies.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use axum::{Router, extract::Request};
use sublet_tests::command::{run, until};
use tokio::process::{Child, Command};

use crate::support::SOON;

pub(super) struct Kubo {
    repository: PathBuf,
    /// Its RPC API, as a multiaddress.
    pub(super) api: String,
    pub(super) gateway: String,
    _daemon: Child,
}

fn command(repository: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("KUBO").expect("`make open-test` sets KUBO"));
    command.env("IPFS_PATH", repository).env("IPFS_TELEMETRY", "off").args(args);
    command
}

impl Kubo {
    pub(super) async fn start(dir: &Path) -> Self {
        let repository = dir.join("kubo");
        assert_eq!(run(command(&repository, &["init", "--profile", "test"])).await.unwrap().code, Some(0));
        let daemon = command(&repository, &["daemon", "--offline"])
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let read = |name| fs::read_to_string(repository.join(name)).ok().filter(|text| !text.is_empty());
        let (api, gateway) =
            until("kubo does not start", SOON, async || Ok(read("api").zip(read("gateway")))).await.unwrap();
        Self { repository, api, gateway, _daemon: daemon }
    }

    pub(super) fn repository(&self) -> &Path {
        &self.repository
    }

    /// What a command of kubo prints.
    pub(super) async fn ipfs(&self, args: &[&str]) -> String {
        let done = run(command(&self.repository, args)).await.unwrap();
        assert_eq!(done.code, Some(0), "{}", done.stderr);
        done.stdout.trim().to_owned()
    }

    /// The URL of a proxy that changes one byte of each answer with more than 1,000.
    pub(super) async fn lying_gateway(&self) -> String {
        let honest = self.gateway.clone();
        let lie = async move |request: Request| {
            let client = reqwest::Client::builder().no_proxy().build().unwrap();
            let answer = client.get(format!("{honest}{}", request.uri())).send().await.unwrap();
            let mut bytes = answer.bytes().await.unwrap().to_vec();
            bytes.get_mut(1_000).into_iter().for_each(|byte| *byte ^= 1);
            bytes
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().fallback(lie)).into_future());
        url
    }
}
