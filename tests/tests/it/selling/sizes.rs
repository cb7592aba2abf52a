//! A rate card and the demand that it meets, through the command line.

use sublet::devnet::market::{BUYER_FUNDS, SELLER_FUNDS, deposit};

use crate::support::{ask, devnet, host, passed, told, until_offers};

const CARD: [&str; 12] = [
    "offer",
    "post",
    "--memory",
    "256MiB",
    "--disk",
    "1GiB",
    "--vcpu-price",
    "3.6/h",
    "--memory-price",
    "7.2/h",
    "--disk-price",
    "0.36/h",
];

mod selling_suite {
    use super::*;

    #[tokio::test]
    async fn a_buyer_gets_the_size_that_it_asks_for_and_its_provider_sees_the_demand() {
        let (_dir, mut net) = devnet().await;
        let seller = net.add_node("seller", SELLER_FUNDS, Some(host(3, 1_024, 8))).await.unwrap();
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&seller, SELLER_FUNDS).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let posted = ask(&seller, &CARD).await;
        assert!(posted.stdout.contains("3.6 CTK/h a vCPU, 7.2 CTK/h a GiB of memory"), "{posted:?}");
        until_offers(&buyer, 1).await;
        let listed =
            ask(&buyer, &["offer", "list", "--vcpus", "2", "--memory", "384MiB", "--wide"]).await.stdout;
        assert!(listed.contains("10.26 CTK/h") && listed.contains("UP TO"), "{listed}");
        passed("selling", "an offer with a rate card is listed at the size that is asked for");

        let size = ["--image", "tiny", "--vcpus", "2", "--memory", "384MiB", "--disk", "3GiB"];
        told(&buyer, &[&["rent", "--name", "odd", "--for", "10m", "--yes"][..], &size].concat()).await;
        let lease = told(&buyer, &["lease", "show", "odd"]).await;
        // 7.2 + 2.7 + 1.08 CTK an hour.
        assert_eq!(lease["rate"], "3050000000000000", "{lease}");
        assert_eq!((&lease["size"]["memory_mib"], &lease["size"]["disk_gib"]), (&384.into(), &3.into()));
        assert_eq!(
            ask(&buyer, &["ssh", "odd", "--", "grep", "-c", "^processor", "/proc/cpuinfo"])
                .await
                .stdout
                .trim(),
            "2"
        );
        passed("selling", "a buyer gets the size that it asks for, at the card's price");

        let unfit = [
            "bid",
            "post",
            "--memory",
            "256MiB",
            "--max-rate",
            "20/h",
            "--for",
            "10m",
            "--trait",
            "region=mars",
        ];
        told(&buyer, &unfit).await;
        let has_both = async || {
            let outcomes = told(&seller, &["provider", "demand"]).await["outcomes"].clone();
            Ok((outcomes["won"] == 1 && outcomes["unfit"] == 1).then_some(()))
        };
        sublet_tests::command::until("the bids are not counted", crate::support::SOON, has_both)
            .await
            .unwrap();
        let said = ask(&seller, &["provider", "demand"]).await.stdout;
        println!("{}\n{listed}\n{said}", posted.stdout);
        assert!(said.contains("To win most, offer machines with the trait \"region=mars\""), "{said}");
        passed("selling", "provider demand counts won and unfit bids, and names the best change");
    }
}
