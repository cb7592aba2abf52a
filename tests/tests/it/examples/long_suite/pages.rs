//! The pages of the manual, each on a devnet of its own.

use sublet_chain::{Chain, Deployment};
use sublet_market::sla::EPOCH;

use crate::examples::run_page;

#[test]
fn getting_started_runs_as_typed() {
    run_page("docs/start/getting-started.md").finish();
}

#[test]
fn buyer_runs_as_typed() {
    run_page("docs/workloads/machines.md").finish();
}

#[test]
fn deployments_runs_as_typed() {
    run_page("docs/workloads/deployments.md").finish();
}

#[test]
fn contexts_runs_as_typed() {
    run_page("docs/workloads/contexts.md").finish();
}

#[test]
fn jobs_runs_as_typed() {
    run_page("docs/workloads/jobs.md").finish();
}

#[test]
fn functions_runs_as_typed() {
    run_page("docs/workloads/functions.md").finish();
}

#[test]
fn paying_runs_as_typed() {
    run_page("docs/workloads/paying.md").finish();
}

#[test]
fn content_runs_as_typed() {
    run_page("docs/workloads/content.md").finish();
}

#[test]
fn interruptible_runs_as_typed() {
    run_page("docs/workloads/interruptible.md").finish();
}

#[test]
fn maintenance_runs_as_typed() {
    run_page("docs/providing/maintenance.md").finish();
}

#[test]
fn reservations_runs_as_typed() {
    run_page("docs/workloads/reservations.md").finish();
}

#[test]
fn federation_runs_as_typed() {
    run_page("docs/workloads/migration.md").finish();
}

#[test]
fn access_runs_as_typed() {
    run_page("docs/workloads/access.md").finish();
}

#[test]
fn usage_and_bills_runs_as_typed() {
    run_page("docs/workloads/bills.md").finish();
}

#[test]
fn trust_runs_as_typed_and_the_devnet_has_validators() {
    let session = run_page("docs/trust/uptime.md");
    let deployment = Deployment::read(&session.dir().join("deployment.json")).unwrap();
    let (now, committees) = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let reader = alloy::signers::local::PrivateKeySigner::random();
        let chain = Chain::connect(session.fact("rpc_url"), deployment, reader).await.unwrap();
        let now = chain.head().await.unwrap().timestamp;
        (
            now,
            chain.validators().committees(sublet_chain::Version::Second, now / EPOCH).await.unwrap().unwrap(),
        )
    });
    assert_eq!(committees.row.len(), 3);
    assert!(now.abs_diff(sublet_base::wall::unix_seconds()) < 60, "chain time {now} is not the clock's");
    session.finish();
}
