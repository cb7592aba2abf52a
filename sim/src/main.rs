//! Runs the random market of one seed.

use std::{
    fmt,
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use clap::Parser;
use sublet_sim::{Bytecode, Settings, large_job, random_market, simulate_on};
use tracing_subscriber::{EnvFilter, fmt::format::Writer};

/// Simulates a market, prints its history, and fails if an invariant was broken
#[derive(Parser)]
struct Arguments {
    /// Decides everything that is random
    seed: u64,
    #[command(flatten)]
    settings: Settings,
    /// What the contracts are deployed from
    #[arg(long, value_enum, default_value = "current")]
    bytecode: Bytecode,
    /// Run one job of this size in place of a random market
    #[arg(long, num_args = 2, value_names = ["TASKS", "MACHINES"])]
    job: Vec<u32>,
    /// Write the chain's blocks that have transactions to this file, as JSON: each with its time and its signed transactions
    #[arg(long, value_name = "FILE")]
    blocks: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Print the nodes' logs to standard error, filtered as by `RUST_LOG`
    #[arg(long, default_value = "off")]
    log: String,
}

fn main() -> anyhow::Result<ExitCode> {
    let Arguments { seed, settings, bytecode, job, blocks, json, log } = Arguments::parse();
    let timer: fn(&mut Writer<'_>) -> fmt::Result =
        |line| write!(line, "{:7.1}", sublet_sim::elapsed().as_secs_f64());
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::try_new(log)?)
        .with_timer(timer)
        .with_ansi(false)
        .with_writer(io::stderr)
        .init();
    let history = simulate_on(bytecode, seed, async move |world| {
        match job[..] {
            [tasks, machines] => large_job(world, tasks, machines).await?,
            _ => random_market(world, settings).await?,
        }
        blocks.map_or(Ok(()), |file| Ok(std::fs::write(file, serde_json::to_vec(&world.signed_blocks())?)?))
    });
    let mut out = io::stdout().lock();
    if json {
        serde_json::to_writer(out, &history)?;
    } else {
        writeln!(out, "{}", history.lines.join("\n"))?;
        match &history.violation {
            Some(violation) => {
                writeln!(out, "seed {seed} breaks {}: {}", violation.invariant, violation.detail)?
            }
            None => writeln!(out, "seed {seed} breaks no invariant")?,
        }
    }
    Ok(if history.violation.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}
