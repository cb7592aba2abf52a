//! The pages of the manual, each on a market of its own.

use sublet_chain::{Chain, Deployment};
use sublet_market::sla::EPOCH;

use crate::examples::run_page;

/// A test for each page.
macro_rules! pages {
    ($($name:ident: $page:literal,)*) => {$(
        #[test]
        fn $name() {
            run_page(concat!("docs/", $page, ".md")).finish();
        }
    )*};
}

pages! {
    start_getting_started: "start/getting-started",
    start_console_without_a_node: "start/console-without-a-node",
    tutorials_lab: "tutorials/lab",
    tutorials_web_app: "tutorials/web-app",
    tutorials_batch_job: "tutorials/batch-job",
    tutorials_sandbox: "tutorials/sandbox",
    tutorials_model: "tutorials/model",
    workloads_access: "workloads/access",
    workloads_addresses: "workloads/addresses",
    workloads_agents: "workloads/agents",
    workloads_applications: "workloads/applications",
    workloads_bills: "workloads/bills",
    workloads_containers: "workloads/containers",
    workloads_content: "workloads/content",
    workloads_contexts: "workloads/contexts",
    workloads_deployments: "workloads/deployments",
    workloads_functions: "workloads/functions",
    workloads_interruptible: "workloads/interruptible",
    workloads_jobs: "workloads/jobs",
    workloads_machines: "workloads/machines",
    workloads_maintenance: "workloads/maintenance",
    workloads_migration: "workloads/migration",
    workloads_models: "workloads/models",
    workloads_paying: "workloads/paying",
    workloads_python: "workloads/python",
    workloads_releases: "workloads/releases",
    workloads_reservations: "workloads/reservations",
    workloads_sandboxes: "workloads/sandboxes",
    workloads_storage: "workloads/storage",
    workloads_volumes: "workloads/volumes",
    providing_abuse: "providing/abuse",
    providing_earnings: "providing/earnings",
    providing_images: "providing/images",
    providing_maintenance: "providing/maintenance",
    providing_pricing: "providing/pricing",
    providing_withdrawing: "providing/withdrawing",
    operating_chains: "operating/chains",
    operating_configuring: "operating/configuring",
    operating_alerts: "operating/alerts",
    operating_keys: "operating/keys",
    operating_monitoring: "operating/monitoring",
    operating_private_markets: "operating/private-markets",
    operating_public_market: "operating/public-market",
    operating_recovery: "operating/recovery",
    operating_updates: "operating/updates",
    trust_credentials: "trust/credentials",
    trust_reputation: "trust/reputation",
    trust_speed: "trust/speed",
}

#[test]
fn trust_uptime_and_the_devnet_has_validators() {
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
