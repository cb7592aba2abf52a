//! Complaints about a real machine, on a host whose whole internet is a network namespace of this test.

mod selling_suite {
    use serde_json::Value;
    use sublet::devnet::{
        Devnet, NodeProcess,
        market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
    };
    use sublet_base::wall;
    use sublet_tests::{
        command::until,
        outside::{HOST, Internet, SERVER},
    };
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };

    use crate::{
        machines::is_host,
        support::{SOON, ask, devnet, host, post_offer, reconfigured, told, unit, until_ended, until_offers},
    };

    /// A provider whose machines reach the test's server, and have a public port.
    async fn provider(net: &mut Devnet) -> NodeProcess {
        let node = net.add_node("provider", SELLER_FUNDS, Some(host(1, 512, 4))).await.unwrap();
        deposit(&node, SELLER_FUNDS).await.unwrap();
        let node = reconfigured(net, "provider", |text| {
            let network = format!("network = \"internet\"\nallowed_networks = [\"{SERVER}/32\"]");
            let ingress = format!("\n[provider.ingress]\nhost = \"{HOST}\"\nports = \"30000-30009\"\n");
            text.replace("network = \"none\"", &network) + &ingress
        })
        .await;
        post_offer(&node, &offer_of(unit(256), 1_000_000_000_000_000, false)).await;
        node
    }

    /// What a command prints; it must succeed.
    async fn said(node: &NodeProcess, args: &[&str]) -> String {
        let out = ask(node, args).await;
        assert_eq!(out.code, Some(0), "{}", out.stderr);
        println!("$ sublet {}\n{}", args.join(" "), out.stdout);
        out.stdout
    }

    /// Has the machine `web1` serve a page and contact the server. Returns its public endpoint.
    async fn make_traffic(buyer: &NodeProcess) -> String {
        let script = format!(
            "mkdir /tmp/www; echo it works >/tmp/www/page; httpd -p 80 -h /tmp/www; nc -w 5 {SERVER} 22 </dev/null"
        );
        assert_eq!(said(buyer, &["lease", "ssh", "web1", "--", &script]).await.trim(), "reached");
        let public = said(buyer, &["lease", "publish", "web1", "80"]).await.trim().to_owned();
        let mut visitor = TcpStream::connect(&public).await.unwrap();
        visitor.write_all(b"GET /page HTTP/1.0\r\n\r\n").await.unwrap();
        let mut page = String::new();
        visitor.read_to_string(&mut page).await.unwrap();
        assert!(page.ends_with("it works\n"), "{page}");
        public
    }

    async fn who(provider: &NodeProcess, endpoint: &str, at: &str) -> Value {
        told(provider, &["provider", "who", endpoint, "--at", at]).await
    }

    async fn complain() {
        let (_dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let provider = provider(&mut net).await;
        until_offers(&buyer, 1).await;
        let rent = ["rent", "--memory", "256MiB", "--for", "1h", "--name", "web1", "--port", "80", "--yes"];
        let rented = told(&buyer, &rent).await;
        let lease = rented["id"].as_str().unwrap();
        let public = make_traffic(&buyer).await;
        let victim = format!("{SERVER}:22");
        let at = wall::unix_seconds().to_string();
        for endpoint in [&victim, &public] {
            let is_found =
                async || Ok((who(&provider, endpoint, &at).await["verdict"] == "one").then_some(()));
            until("the lease is not found", SOON, is_found).await.unwrap();
            let answer = said(&provider, &["provider", "who", endpoint, "--at", &at]).await;
            assert!(answer.contains(&format!("lease isolate {lease}")), "{answer}");
        }
        assert_eq!(who(&provider, &format!("{SERVER}:443"), &at).await["verdict"], "none");
        let source_port = said(&provider, &["provider", "who", &format!("{HOST}:51000")]).await;
        assert!(source_port.contains("source ports are not recorded") && source_port.contains(lease));
        let no_zone = ask(&provider, &["provider", "who", &victim, "--at", "2027-01-08 10:15:00"]).await;
        assert!(no_zone.code != Some(0) && no_zone.stderr.contains("no time with a zone"), "{no_zone:?}");

        let blocked = said(&provider, &["provider", "block", &lease[..12], "--reason", "ticket 4711"]).await;
        assert!(blocked.contains(&format!("lease isolate {lease}")), "{blocked}");
        assert!(said(&provider, &["provider", "blocks"]).await.contains("ticket 4711"));
        told(&buyer, &["lease", "close", lease, "--yes"]).await;
        until_ended(&provider, lease).await;
        until_offers(&buyer, 1).await;
        let refused = ask(&buyer, &["rent", "--memory", "256MiB", "--yes"]).await;
        let is_cancelled =
            refused.stderr.contains("blocked your account") && !refused.stderr.contains("bid is over");
        assert!(refused.code == Some(4) && is_cancelled, "{refused:?}");
        let provider = reconfigured(&mut net, "provider", |text| text).await;
        for (endpoint, kind) in [(&victim, "outgoing"), (&public, "published_port")] {
            let found = who(&provider, endpoint, &at).await["matches"][0].take();
            assert!(found["lease"] == lease && found["kind"] == kind && found["blocked"] == true, "{found}");
        }
        said(&provider, &["provider", "unblock", lease]).await;
        assert_eq!(told(&provider, &["provider", "blocks"]).await, serde_json::json!([]));
        net.down().await.unwrap();
    }

    #[test]
    fn complaints_in_both_directions_lead_to_the_lease_also_after_its_end_and_a_restart() {
        if !is_host() {
            return;
        }
        let internet = Internet::connect().unwrap();
        tokio::runtime::Runtime::new().unwrap().block_on(Box::pin(complain()));
        drop(internet);
        crate::support::passed(
            "selling",
            "complaints in both directions lead to the lease also after its end and a restart",
        );
    }
}
