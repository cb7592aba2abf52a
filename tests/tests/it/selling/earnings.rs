//! What a provider is told that it has earned is what its balance shows.

mod selling_suite {
    use serde_json::Value;
    use sublet::devnet::market::{BUYER_FUNDS, SELLERS, add_seller, deposit};
    use sublet_tests::{command::until, images};

    use crate::support::{SOON, api_address, ask, devnet, told, until_active};

    fn amount(value: &Value) -> i128 {
        value.as_str().unwrap().parse().unwrap()
    }

    #[tokio::test]
    async fn the_statement_and_status_equal_the_change_in_the_balance_and_in_gas() {
        let (_dir, mut net) = devnet().await;
        let (seller, _) = add_seller(&mut net, &SELLERS[2], &images().unwrap()).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let before = told(&seller, &["wallet", "balance"]).await;
        let statement = async |free: &Value| {
            let confirmed = until("the statement reaches the newest balance", SOON, async || {
                let earnings = told(&seller, &["provider", "earnings", "--all"]).await;
                Ok((earnings["closing"]["market"] == *free).then_some(earnings))
            });
            confirmed.await.unwrap()
        };
        let first = statement(&before["free"]).await;

        // The buyer closes the first lease, and the provider gives the second up.
        for closer in [&buyer, &seller] {
            let is_free = until("the unit is on offer", SOON, async || {
                Ok(told(&buyer, &["offer", "list"]).await[0]["units"].as_u64().filter(|units| *units > 0))
            });
            is_free.await.unwrap();
            let rented = told(&buyer, &["rent", "--memory", "256MiB", "--for", "10m", "--yes"]).await;
            let id = rented["id"].as_str().unwrap();
            until_active(&seller, id).await;
            let status = ask(&seller, &["status"]).await.stdout;
            assert!(status.contains("net from leases") && status.contains("locked in bonds"), "{status}");
            told(closer, &["lease", "close", id, "--yes"]).await;
            let ended = until("the end is confirmed", SOON, async || {
                Ok((!told(&seller, &["lease", "show", id]).await["ended"].is_null()).then_some(()))
            });
            ended.await.unwrap();
        }

        let after = told(&seller, &["wallet", "balance"]).await;
        let earnings = statement(&after["free"]).await;
        let change = |field: &str| amount(&after[field]) - amount(&before[field]);
        assert_eq!(amount(&earnings["net"]), change("free"), "{earnings}");
        assert_eq!(amount(&earnings["gas"]["wei"]) - amount(&first["gas"]["wei"]), -change("gas_wei"));
        let items: Vec<&Value> =
            earnings["lines"].as_array().unwrap().iter().map(|line| &line["item"]).collect();
        assert_eq!(items, ["rent", "fees", "rent_forfeited", "bonds_forfeited", "transfers"], "{earnings}");
        let status: Value =
            serde_json::from_str(&ask(&seller, &["-o", "json", "status"]).await.stdout).unwrap();
        assert_eq!(status["earnings"]["net"], earnings["net"]);
        let url = format!("http://{}/metrics", api_address(seller.home().path()));
        let request = reqwest::Client::builder().no_proxy().build().unwrap().get(url);
        let page = request.bearer_auth(&*seller.home().metrics_token().unwrap()).send().await.unwrap();
        let metrics = page.text().await.unwrap();
        assert!(metrics.contains("sublet_wallet_forfeited_ctk_total 0.012"), "{metrics}");
        let text = ask(&seller, &["provider", "earnings"]).await.stdout;
        assert!(text.contains("= net earnings") && text.contains("bonds forfeited"), "{text}");
        net.down().await.unwrap();
        crate::support::passed(
            "selling",
            "the statement and status equal the change in the balance and in gas",
        );
    }
}
