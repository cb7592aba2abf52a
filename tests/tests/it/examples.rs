//! The examples of the README and the quick starts, typed into a shell on a terminal against `sublet devnet`.
//!
//! [`markdown`] describes what is extracted from a page and the comments by which a page prepares or skips a command.

mod everyday;
mod guides;
mod markdown;
mod session;
mod terminal;

use self::session::Session;

/// Runs every example of a page on a devnet of its own, and leaves that running for further checks.
fn run_page(page: &str) -> Session {
    let mut session = Session::start();
    run_in(&mut session, page);
    session
}

fn run_in(session: &mut Session, page: &str) {
    for step in &markdown::read(page).unwrap() {
        if let Err(error) = session.run(&step.action) {
            panic!("{page}:{}: {error:#}\n\n{}", step.line, session.logs());
        }
    }
}

#[test]
fn readme_runs_as_typed() {
    run_page("README.md").finish();
}

mod pages {
    use sublet_chain::{Chain, Deployment};
    use sublet_market::sla::EPOCH;

    use super::run_page;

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
    fn interruptible_runs_as_typed() {
        run_page("docs/workloads/interruptible.md").finish();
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
            (now, chain.committees(sublet_chain::Version::Second, now / EPOCH).await.unwrap().unwrap())
        });
        assert_eq!(committees.row.len(), 3);
        assert!(now.abs_diff(sublet_base::wall::unix_seconds()) < 60, "chain time {now} is not the clock's");
        session.finish();
    }
}
