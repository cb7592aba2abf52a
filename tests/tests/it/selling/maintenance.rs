//! A maintenance window between real nodes, with a real machine. The chain's time is moved forward.

mod selling_suite {
    use std::time::Duration;

    use serde_json::Value;
    use sublet::devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
    };
    use sublet_tests::command::until;

    use crate::{
        failure::cut_power,
        moves::in_guest,
        support::{
            SOON, ask, devnet, host, post_offer, reconfigured, told, unit, until_active, until_offers,
        },
    };

    /// 0.36 CTK/h.
    const RATE: u64 = 100_000_000_000_000;
    const GIVE_UP: Duration = Duration::from_secs(10);
    const SHOW: [&str; 3] = ["provider", "maintenance", "show"];

    async fn chain_time(node: &NodeProcess) -> u64 {
        node.status().await.unwrap().chain_time
    }

    async fn advance_to(net: &Devnet, buyer: &NodeProcess, moment: u64) {
        net.chain.advance(moment - chain_time(buyer).await).await.unwrap();
        let has_seen = async || Ok((chain_time(buyer).await >= moment).then_some(()));
        until("the buyer does not see the time pass", SOON, has_seen).await.unwrap();
    }

    /// Waits until the buyer has missed its machine for twice as long as it would wait without a window.
    async fn until_overdue(buyer: &NodeProcess) {
        let is_overdue = async || {
            let lease = told(buyer, &["lease", "show", "web"]).await;
            assert!(lease["state"] == "active" && lease["ending"].is_null(), "{lease}");
            let warning = lease["warning"].as_str().unwrap_or_default();
            let since = warning.split("since ").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok());
            Ok((since >= Some(2 * GIVE_UP.as_secs())).then_some(()))
        };
        until("the buyer does not miss its machine", SOON, is_overdue).await.unwrap();
    }

    /// What a command prints for people.
    async fn said(node: &NodeProcess, args: &[&str]) -> String {
        let outcome = ask(node, args).await;
        println!("$ sublet {}\n{}{}", args.join(" "), outcome.stdout, outcome.stderr);
        outcome.stdout + &outcome.stderr
    }

    #[tokio::test]
    async fn a_machine_outlives_four_hours_of_maintenance_that_were_announced_two_days_ahead() {
        let (_dir, mut net) = devnet().await;
        // Whom all know: a node has another address after each start.
        net.add_node("hub", 0, None).await.unwrap();
        let provider = net.add_node("provider", SELLER_FUNDS, Some(host(2, 512, 8))).await.unwrap();
        deposit(&provider, SELLER_FUNDS).await.unwrap();
        let mut offer = offer_of(unit(128), RATE, false);
        offer.terms.units = 2;
        post_offer(&provider, &offer).await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        until_offers(&buyer, 1).await;
        told(&buyer, &["rent", "--memory", "128MiB", "--name", "web", "--for", "3d", "--yes"]).await;
        in_guest(&buyer, "web", "echo precious >/data/mark && sync").await;
        until_active(&buyer, "web").await;
        // Only now: a first boot on a busy host can take longer than that.
        let buyer =
            reconfigured(&mut net, "buyer", |text| text + "\n[buyer]\ngive_up_after = \"10s\"\n").await;
        in_guest(&buyer, "web", "true").await;

        let schedule = |at| ["provider", "maintenance", "schedule", "--at", at, "--for", "4h"];
        assert!(said(&provider, &schedule("2h")).await.contains("begin it 22h later"));
        assert!(said(&provider, &schedule("2d")).await.contains("(4h)"));
        let is_acknowledged = async || {
            let shown = told(&provider, &SHOW).await;
            Ok((shown["leases"][0]["acknowledged"] == true).then_some(shown))
        };
        let shown: Value = until("the buyer does not answer", SOON, is_acknowledged).await.unwrap();
        assert!(shown["leases"][0]["objection"].is_null() && shown["at_risk"] == "0", "{shown}");
        for command in ["status", "ps"] {
            assert!(said(&buyer, &[command]).await.contains("is down and billed then"));
        }

        advance_to(&net, &buyer, shown["window"]["from"].as_u64().unwrap()).await;
        cut_power(&provider);
        until_overdue(&buyer).await;
        let end = shown["window"]["until"].as_u64().unwrap();
        advance_to(&net, &buyer, end - 1_200).await;
        let provider = net.restart("provider", None).unwrap();
        assert_eq!(in_guest(&buyer, "web", "cat /data/mark").await, "precious");
        assert!(said(&provider, &SHOW).await.contains("under way"));

        advance_to(&net, &buyer, end).await;
        let sells = async || {
            let offers = told(&provider, &["offer", "list", "--mine"]).await;
            Ok((offers[0]["units"] == 1 && offers[0]["max_duration"] == offer.terms.max_duration)
                .then_some(()))
        };
        until("the host does not sell again", SOON, sells).await.unwrap();
        assert!(
            said(&provider, &["provider", "maintenance", "list"])
                .await
                .contains("no maintenance is scheduled")
        );
        assert_eq!(told(&buyer, &["lease", "show", "web"]).await["state"], "active");
        net.down().await.unwrap();
        crate::support::passed(
            "selling",
            "a machine outlives four hours of maintenance that were announced two days ahead",
        );
    }
}
