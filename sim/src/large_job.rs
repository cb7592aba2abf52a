//! One large job without faults, to see how time and memory grow.

use anyhow::ensure;
use serde_json::json;

use crate::{clock::sleep, history, world::World};

const MACHINES_PER_PROVIDER: u32 = 50;
/// Long enough for the pool to reach its size, at a hundred tasks for each machine.
const TASK_SECONDS: u64 = 4;

/// Runs so many tasks on so many machines, and checks each result.
pub async fn large_job(world: &World, tasks: u32, machines: u32) -> anyhow::Result<()> {
    for number in 0..machines.div_ceil(MACHINES_PER_PROVIDER) {
        world.seller(&format!("p{number:02}"), "settle_for_unknown = false", MACHINES_PER_PROVIDER).await?;
    }
    let buyer = world.buyer("kim", "").await?;
    buyer.node.post("wallet/deposit", json!({ "amount": (500 * crate::world::TOKEN).to_string() })).await?;
    sleep(5).await;
    buyer
        .start_job(
            "large",
            &vec![(TASK_SECONDS, 0); tasks as usize],
            1_000_000,
            json!({ "machines": machines }),
        )
        .await?;
    let is_whole = || world.machines().iter().filter(|it| it.answers()).count() == machines as usize;
    world.until("the whole pool", 600, is_whole).await?;
    let job =
        buyer.wait_for_job("large", 900 + 2 * TASK_SECONDS * u64::from(tasks / machines.max(1))).await?;
    history::note(
        "seed",
        format!("{} runs for {} results have cost {}", world.machines().jobs.runs, job.done, job.spent),
    );
    ensure!(job.done == tasks, "{job:?}");
    Ok(())
}
