//! A real trial boot measures the host, and a real buyer chooses by that and checks it.

mod selling_suite {
    use serde_json::Value;
    use sublet::devnet::market::{BUYER_FUNDS, SELLER_FUNDS};
    use sublet_api::pricing::FullOffer;
    use sublet_tests::command::until;

    use crate::support::{SOON, ask, devnet, host, told, until_offers};

    #[tokio::test]
    async fn an_offer_states_its_measured_speed_and_a_buyer_chooses_by_it_and_checks_it() {
        let (_dir, mut net) = devnet().await;
        net.trial_boot = true;
        let provider = net.add_node("provider", SELLER_FUNDS, Some(host(2, 256, 2))).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        told(&provider, &["wallet", "deposit", "20"]).await;
        let post = ["offer", "post", "--vcpus", "2", "--memory", "128MiB", "--price", "9/h"];
        let by_hand = ask(&provider, &[&post[..], &["--trait", "speed-v1=900:900:1:0:0"]].concat()).await;
        assert!(
            by_hand.code != Some(0) && by_hand.stderr.contains("which this node measures"),
            "{by_hand:?}"
        );
        told(&provider, &post).await;

        let offers: Vec<FullOffer> = serde_json::from_value(until_offers(&buyer, 1).await).unwrap();
        let claimed = offers[0].extras.speed.unwrap().claimed;
        assert!(claimed.vcpus == 2 && claimed.memory > 0 && claimed.disk > 0, "{claimed:?}");
        let table = ask(&buyer, &["offer", "list", "--sort", "value"]).await.stdout;
        assert!(table.contains("SPEED") && table.contains("VALUE"), "{table}");

        let rent = async |minimum: u32| {
            let line = format!("rent --name web --memory 128MiB --for 10m --yes --min-speed {minimum}");
            ask(&buyer, &line.split(' ').collect::<Vec<_>>()).await
        };
        let refused = rent(claimed.single + 1).await;
        assert!(refused.code != Some(0) && refused.stderr.contains("lower --min-speed"), "{refused:?}");
        let rented = rent(claimed.single).await;
        assert_eq!(rented.code, Some(0), "{rented:?}");

        // How fast the machine is depends on the other tests, and a low reading is repeated twice, a minute apart.
        let checked = until("the buyer measures no speed", 3 * SOON, async || {
            let lease: Value = told(&buyer, &["lease", "show", "web"]).await;
            Ok(lease["speed"]["percent"].is_u64().then_some(lease))
        });
        let lease = checked.await.unwrap();
        assert_eq!(lease["speed"]["claimed"]["single"], claimed.single);
        assert_eq!(lease["speed"]["delivered"]["vcpus"], 2);
        let shown = ask(&buyer, &["lease", "show", "web"]).await.stdout;
        assert!(shown.contains("stated speed") && shown.contains("% of that"), "{shown}");
        println!("{}\n{table}\n{}\n{shown}", offers[0].terms.traits, refused.stderr);
        net.down().await.unwrap();
        crate::support::passed(
            "selling",
            "an offer states its measured speed and a buyer chooses by it and checks it",
        );
    }
}
