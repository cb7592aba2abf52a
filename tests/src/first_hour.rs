//! The first hour of somebody new: a Debian with nothing on it, a package, and a market that others run.
//!
//! The newcomer is in a container and types what the README says. Chain and provider are on this host, outside of it, and
//! are reached at the address that the container knows this host by.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::ensure;
use serde::Serialize;
use serde_json::json;
use sublet::{
    devnet::{
        Devnet,
        market::{OVERCOMMIT, SELLER_FUNDS, deposit, offer_of},
    },
    offline::setup::{Backend, ProviderSetup},
};
use sublet_adapter_hypervisor::Network;
use sublet_api::types::OfferInfo;
use sublet_market::Resources;

use crate::{
    debian::{self, Debian, Doors},
    images,
    network::{Ended, Tale},
    story::{Story, complain, say},
    write_report,
};

/// What a newcomer may need, from the package to the money that is back.
const LIMIT: Duration = Duration::from_secs(120);
/// Nothing is in it, and it does nothing.
const BARE: [&str; 3] = ["debian:bookworm-slim", "sleep", "900"];
const NEWCOMER: &str = "newcomer";
/// 0.002 CTK a second.
const PRICE: u64 = 2_000_000_000_000_000;

/// Who types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Who {
    Root,
    Newcomer,
}

/// What is typed, in order.
const COMMANDS: [(Who, &str); 6] = [
    (
        Who::Root,
        "apt-get update -qq && apt-get install -y -qq --no-install-recommends /packages/sublet_*.deb",
    ),
    (Who::Newcomer, "sublet up --network /join/network.json"),
    (Who::Newcomer, "sublet rent --name web1 --yes"),
    (Who::Newcomer, "sublet ssh web1 -- uname -a"),
    (Who::Newcomer, "sublet close web1 --yes"),
    (Who::Newcomer, "sublet wallet withdraw --all"),
];

/// One command of the report.
#[derive(Debug, Serialize)]
struct Typed {
    command: &'static str,
    duration_ms: u128,
}

/// The test: where the package is, and what has been done so far.
#[derive(Default)]
pub struct FirstHour {
    packages: PathBuf,
    story: Story,
    typed: Vec<Typed>,
}

impl FirstHour {
    /// For the package in the folder `packages`.
    #[must_use]
    pub fn new(packages: PathBuf) -> Self {
        Self { packages, ..Self::default() }
    }

    async fn type_all(&mut self, debian: &Debian) -> anyhow::Result<()> {
        let begun = Instant::now();
        for (who, command) in COMMANDS {
            let start = Instant::now();
            let said = self.story.step(&format!("$ {command}"), type_in(debian, who, command)).await?;
            self.typed.push(Typed { command, duration_ms: start.elapsed().as_millis() });
            if command.contains(" ssh ") {
                ensure!(said.contains("Linux"), "the machine said something else: {said}");
            }
        }
        let took = begun.elapsed();
        ensure!(took <= LIMIT, "it took {} s, more than {}", took.as_secs(), LIMIT.as_secs());
        let wallet = debian.json(NEWCOMER, "sublet --output json wallet balance").await?;
        ensure!(wallet["free"] == "0" && wallet["wallet"] != "0", "the money is not back: {wallet}");
        Ok(())
    }
}

/// What a command prints, and the end of that for the reader.
async fn type_in(debian: &Debian, who: Who, command: &str) -> anyhow::Result<(String, Vec<String>)> {
    let said = match who {
        Who::Root => debian.root(command).await?,
        Who::Newcomer => debian.user(NEWCOMER, command).await?,
    };
    let lines: Vec<_> = said.lines().map(ToOwned::to_owned).collect();
    let hidden = lines.len().saturating_sub(8);
    Ok((said, lines.into_iter().skip(hidden).collect()))
}

impl Tale for FirstHour {
    async fn tell(&mut self, net: &mut Devnet) -> anyhow::Result<()> {
        let _doors =
            self.story.step("somebody else's market: a chain and a provider", open_market(net)).await?;
        let debian = Debian::start(&self.packages, net, &["--init"], &BARE).await?;
        debian.root(&format!("useradd --create-home {NEWCOMER}")).await?;
        let done = self.type_all(&debian).await;
        if done.is_err() {
            let log = debian.user(NEWCOMER, "tail -n 25 ~/.sublet/*.log").await;
            complain(&log.unwrap_or_else(|error| format!("{error:#}")));
        }
        done
    }

    fn close(&mut self, _: &Devnet, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let report = json!({
            "verdict": if told.is_ok() { "ok" } else { "failed" },
            "commands": self.typed,
            "total_ms": self.typed.iter().map(|typed| typed.duration_ms).sum::<u128>(),
            "limit_ms": LIMIT.as_millis(),
        });
        let path = write_report("first-hour", &report);
        let told = told?;
        say(&format!("\nreport: {}", path?.display()))?;
        Ok(told)
    }
}

/// A provider with one machine to rent, and the file by which others join.
async fn open_market(net: &mut Devnet) -> anyhow::Result<(Doors, Vec<String>)> {
    let capacity = Resources { vcpus: 1, memory_mib: 1024, disk_gib: 4, ..Resources::default() };
    let backend = Backend::Hypervisor {
        images_dir: images()?,
        capacity,
        overcommit: OVERCOMMIT,
        accel: "tcg".into(),
        network: Network::None,
    };
    let setup = ProviderSetup { claim_every: "30s".into(), backend };
    let node = net.add_node("provider", SELLER_FUNDS, Some(setup)).await?;
    deposit(&node, SELLER_FUNDS).await?;
    let unit = Resources { vcpus: 1, memory_mib: 512, disk_gib: 1, ..Resources::default() };
    let _: OfferInfo = node.client()?.post("/v1/offers", &offer_of(unit, PRICE, false)).await?;
    let doors = debian::open(net, &node).await?;
    let said = format!("the provider offers 1 vCPU, 512MiB; containers reach it at {}", doors.here);
    Ok((doors, vec![said]))
}
