//! How long what the literature measures takes here, on a chain that mines at once and on one with a block each two seconds.

use std::time::{Duration, Instant};

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, U256, keccak256};
use anyhow::Context as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;
use sublet_chain::{
    Application, Chain, DeployOptions, InfraOrder, InfraPart,
    anvil::{Anvil, AnvilConfig},
    deploy, specify,
};
use sublet_contracts::{
    Application as Contract, IApplication, Infra,
    infra::factory::{Governance::Rules, IApplication::Settings},
};
use sublet_infra::{
    Specification,
    allot::{Groups, Member, allot},
};

/// Seats of the host whose workers are reported: as many as one transaction has room for on most chains.
const SEATS: u16 = 150;
const REPORTS: u32 = 4;
const READS: usize = 3_000;
const READS_AT_ONCE: usize = 32;

/// Milliseconds, but for rates a second.
#[derive(Debug, Default, Serialize)]
struct OnChain {
    /// One transaction with a document of so many bytes, until it is mined.
    import_ms: Vec<(usize, f64)>,
    /// The largest of them back, with its hash and groups checked.
    export_ms: f64,
    /// Records of workers that are created, a second.
    creations_per_s: f64,
    /// Records that are read, a second.
    reads_per_s: f64,
}

/// All figures.
#[derive(Debug, Serialize)]
pub(super) struct Measured {
    /// Where each transaction makes a block at once.
    #[serde(flatten)]
    at_once: OnChain,
    blocks_of_2s: OnChain,
    /// The seats of 1,000 hosts dealt to 5,000 workers, in a build that is not optimised.
    lot_of_5000_ms: f64,
}

fn ms(since: Instant) -> f64 {
    (since.elapsed().as_secs_f64() * 10_000.0).round() / 10.0
}

/// A document of about so many bytes.
fn document(bytes: usize) -> anyhow::Result<Specification> {
    let text = super::document(&[("web", 3)]);
    let read = Specification::read(&text)?;
    let filler = "word ".repeat(bytes.saturating_sub(read.text.len() + 14) / 5);
    Ok(Specification::read(&format!("{text}description: {filler}x\n"))?)
}

async fn application(chain: &Chain) -> anyhow::Result<Application> {
    let settings = Settings {
        seatStake: U256::from(1_000).saturating_to(),
        leastSeats: 1,
        mostHosts: 1_000,
        drawBlocks: 1,
        epochSeconds: 3_600,
        leaveSeconds: 60,
        mostMisses: 3,
        pay: U256::ZERO.saturating_to(),
    };
    let rules = Rules {
        votingDelay: 1,
        votingPeriod: 60,
        executionDelay: 60,
        grace: 60,
        quorumPercent: 40,
        proposalStake: settings.seatStake,
    };
    let call = Infra::createCall { name: "measured".into(), settings, rules, manager: chain.address() };
    let order =
        InfraOrder { application: None, part: InfraPart::Factory, data: call.abi_encode().into(), stake: 0 };
    let made = chain.infra().carry_out(&order).await?;
    Ok(chain.infra().application_of(made.last().context("a transaction")?.hash).await?)
}

async fn market(block_time: Option<Duration>) -> anyhow::Result<(Anvil, Chain)> {
    let anvil = Anvil::start(AnvilConfig { block_time, ..AnvilConfig::default() }).await?;
    let deployer = anvil.funded_signer().await?;
    let (deployment, _) = deploy(anvil.url(), deployer.clone(), DeployOptions::default()).await?;
    let chain = Chain::connect(anvil.url(), deployment, deployer).await?;
    Ok((anvil, chain))
}

async fn import(
    application: &Application,
    version: u32,
    old: &str,
    bytes: usize,
) -> anyhow::Result<(Specification, f64)> {
    let new = document(bytes)?;
    let begun = Instant::now();
    application.send(specify(&new, version, old)).await?;
    Ok((new, ms(begun)))
}

async fn on_chain(block_time: Option<Duration>) -> anyhow::Result<OnChain> {
    let mut seen = OnChain::default();
    let (anvil, chain) = market(block_time).await?;
    let shop = application(&chain).await?;
    let mut old = String::new();
    for (version, bytes) in [(0, 700), (1, 2_700), (2, 5_400)] {
        let (new, took) = import(&shop, version, &old, bytes).await?;
        seen.import_ms.push((new.text.len(), took));
        old = new.text;
    }
    let begun = Instant::now();
    shop.specification(3).await?;
    seen.export_ms = ms(begun);

    let join = Contract::joinCall { seats: SEATS, did: String::new(), certificate: B256::ZERO };
    let (application_, data) = (Some(shop.address), join.abi_encode().into());
    let stake = 1_000_u128 * u128::from(SEATS);
    chain
        .infra()
        .carry_out(&InfraOrder { application: application_, part: InfraPart::Application, data, stake })
        .await?;
    let begun = Instant::now();
    for turn in 0..REPORTS {
        let report = |seat: u16| IApplication::Report {
            seat,
            addressHash: keccak256([turn.to_be_bytes(), u32::from(seat).to_be_bytes()].concat()),
            measurement: B256::repeat_byte(1),
        };
        let reports = (0..SEATS).map(report).collect();
        shop.report(0, B256::ZERO, reports).await?;
    }
    seen.creations_per_s = (f64::from(REPORTS * u32::from(SEATS)) / begun.elapsed().as_secs_f64()).round();
    let begun = Instant::now();
    let account = chain.address();
    let reads = (0..READS).map(|read| {
        let seat = u16::try_from(read % usize::from(SEATS)).unwrap_or_default();
        shop.ask(Contract::workerCall { account, seat })
    });
    stream::iter(reads).buffer_unordered(READS_AT_ONCE).try_collect::<Vec<_>>().await?;
    seen.reads_per_s = (f64::from(u32::try_from(READS)?) / begun.elapsed().as_secs_f64()).round();
    anvil.stop().await;
    Ok(seen)
}

pub(super) async fn measure() -> anyhow::Result<Measured> {
    let (at_once, blocks_of_2s) = (on_chain(None).await?, on_chain(Some(Duration::from_secs(2))).await?);
    let member = |n: u64| Member { host: Address::left_padding_from(&n.to_be_bytes()), seats: 5 };
    let members: Vec<_> = (1..=1_000).map(member).collect();
    let begun = Instant::now();
    let workers = allot(&members, B256::repeat_byte(1), &[Groups { count: 20, workers: 250 }]);
    let lot_of_5000_ms = ms(begun);
    anyhow::ensure!(workers.len() == 5_000, "{} workers", workers.len());
    Ok(Measured { at_once, blocks_of_2s, lot_of_5000_ms })
}
