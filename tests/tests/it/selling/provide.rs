//! `sublet provide` on each backend, and `sublet node restart`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;
use sublet::devnet::{
    Devnet, NodeProcess,
    market::{BUYER_FUNDS, deposit},
};
use sublet_market::{Traits, rate_card::RateCard};
use sublet_tests::{
    command::{Outcome, json, sublet, until},
    sublet_binary,
};
use tempfile::TempDir;

use crate::support::{SOON, ask, devnet, passed, told};

/// A home on a market with one buyer. Its background node ends with the test.
struct Host {
    home: PathBuf,
    network: String,
    buyer: NodeProcess,
    net: Option<Devnet>,
    dir: TempDir,
}

impl Host {
    async fn new() -> Self {
        let (dir, mut net) = devnet().await;
        let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
        deposit(&buyer, BUYER_FUNDS).await.unwrap();
        let network = net.network_file().display().to_string();
        // In the network's folder, where its end finds machines that are left.
        Self { home: net.dir().join("host"), network, buyer, net: Some(net), dir }
    }

    /// `command` for this market, on loopback.
    fn joining<'a>(&'a self, command: &'a str, more: &[&'a str]) -> Vec<&'a str> {
        [&[command, "--network", &self.network, "--listen", "/ip4/127.0.0.1/tcp/0"][..], more].concat()
    }

    async fn run(&self, args: &[&str]) -> Outcome {
        sublet(&sublet_binary().unwrap(), &self.home, args).await.unwrap()
    }

    async fn told(&self, args: &[&str]) -> Value {
        json(&sublet_binary().unwrap(), &self.home, args).await.unwrap()
    }

    fn config(&self) -> PathBuf {
        self.home.join("node.toml")
    }

    /// Waits until the buyer sees an offer of a series whose traits pass a test.
    async fn until_heard(&self, series: &Value, is_it: impl Fn(&Traits) -> bool) -> Traits {
        until("the buyer does not hear of the offer", SOON, async || {
            let offers = told(&self.buyer, &["offer", "list"]).await;
            let offer = offers.as_array().unwrap().iter().find(|offer| offer["series"] == *series);
            let traits = offer.map(|offer| serde_json::from_value(offer["traits"].clone()).unwrap());
            Ok(traits.filter(&is_it))
        })
        .await
        .unwrap()
    }

    /// Rents a machine, runs a command in it, and ends the lease.
    async fn sells(&self, size: &[&str], command: &str) -> String {
        let rented =
            ask(&self.buyer, &[&["rent", "--name", "m", "--for", "10m", "--yes"][..], size].concat()).await;
        assert_eq!(rented.code, Some(0), "{rented:?}");
        let said = ask(&self.buyer, &["ssh", "m", "--", command]).await;
        assert_eq!(ask(&self.buyer, &["close", "m", "--yes"]).await.code, Some(0));
        let is_gone =
            || fs::read_to_string(self.home.join("node.log")).unwrap().contains("its machine is gone");
        until("the machine stays", SOON, async || Ok(is_gone().then_some(()))).await.unwrap();
        said.stdout
    }

    async fn finish(mut self, name: &str) {
        assert_eq!(self.run(&["node", "stop"]).await.code, Some(0));
        self.net.take().unwrap().down().await.unwrap();
        passed("selling", name);
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = Command::new(sublet_binary().unwrap())
            .arg("--home")
            .arg(&self.home)
            .args(["node", "stop"])
            .output();
    }
}

mod selling_suite {
    use sublet_market::{amount::parse_rate, rate_card::Rates, speed::Speed};
    use sublet_moto::{IMAGE_ID, Moto, MotoOptions, REGION};
    use sublet_tests::images;

    use super::*;
    use crate::{
        cloud::boot::{ADDRESSES, SSH_PORT, boot},
        support::{host, post_offer, unit, until_offers},
    };

    /// A folder with the small image alone.
    fn only_tiny(dir: &Path) -> String {
        let folder = dir.join("images");
        fs::create_dir(&folder).unwrap();
        std::os::unix::fs::symlink(images().unwrap().join("tiny"), folder.join("tiny")).unwrap();
        folder.display().to_string()
    }

    #[tokio::test]
    async fn a_buyers_home_sells_at_the_markets_prices_after_one_confirmation_and_flags_change_it() {
        let mut me = Host::new().await;
        let rates = Rates::new(
            parse_rate("2/h").unwrap(),
            parse_rate("0.5/h").unwrap(),
            parse_rate("0.01/h").unwrap(),
        );
        let other =
            me.net.as_mut().unwrap().add_node("other", BUYER_FUNDS, Some(host(1, 512, 2))).await.unwrap();
        deposit(&other, BUYER_FUNDS).await.unwrap();
        let mut card =
            sublet::devnet::market::offer_of(unit(256), rates.price_of(&unit(256)).unwrap(), false);
        card.terms.traits = Traits::new([rates.to_trait()]).unwrap();
        post_offer(&other, &card).await;
        until_offers(&me.buyer, 1).await;
        assert_eq!(me.run(&me.joining("up", &["--deposit", "0.5"])).await.code, Some(0));
        let before = fs::read_to_string(me.config()).unwrap();

        let images = only_tiny(me.dir.path());
        let line = me.joining("provide", &["--images", &images, "--image", "tiny", "--accel", "tcg"]);
        let unconfirmed = me.run(&line).await;
        assert!(unconfirmed.code == Some(4) && unconfirmed.stderr.contains("pass --yes"), "{unconfirmed:?}");
        assert!(unconfirmed.stderr.contains("the rate cards of 1 provider"), "{unconfirmed:?}");
        assert_eq!(fs::read_to_string(me.config()).unwrap(), before);
        assert_eq!(me.told(&["wallet", "balance"]).await["free"], "500000000000000000");

        let first = me.told(&[line.as_slice(), &["--yes"]].concat()).await;
        let series = &first["offers"][0]["series"];
        assert_eq!(Rates::of(&me.until_heard(series, |_| true).await), Some(rates));
        let again = me.told(&line).await;
        assert!(
            again["changed"] == false && again["pid"] == first["pid"] && again["deposited"] == "0",
            "{again}"
        );
        let size = ["--image", "tiny", "--memory", "640MiB", "--disk", "5GiB"];
        assert_eq!(me.sells(&size, "cat /sys/block/vda/size").await, "10485760\n");

        let changed =
            me.told(&["provide", "--capacity-memory", "1GiB", "--vcpu-price", "3/h", "--yes"]).await;
        assert!(changed["pid"] != first["pid"] && changed["offers"][0]["series"] == *series, "{changed}");
        let wanted = Rates::new(parse_rate("3/h").unwrap(), rates.memory_gib, rates.disk_gib);
        let is_new = |card: RateCard| card.rates == wanted && card.largest.memory_mib == 1_024;
        me.until_heard(series, |traits| RateCard::of(traits).is_some_and(is_new)).await;

        me.told(&["provide", "--trait", "tier=gold", "--yes"]).await;
        let small = me.told(&["provide", "--capacity-memory", "256MiB", "--yes"]).await;
        let traits = me.until_heard(&small["offers"][0]["series"], |_| true).await;
        assert!(traits.contains("tier=gold") && Speed::of(&traits).is_some(), "{traits}");

        let config = fs::read_to_string(me.config()).unwrap();
        let too_much = me.run(&["provide", "--capacity-vcpus", "9999", "--yes"]).await;
        assert!(too_much.code == Some(1) && too_much.stderr.contains("overcommit"), "{too_much:?}");
        assert_eq!(fs::read_to_string(me.config()).unwrap(), config);
        me.finish("provide sells at the market's prices, and can be run again").await;
    }

    /// A file system of 10 GiB, until it is dropped.
    struct SmallDisk(PathBuf);

    impl SmallDisk {
        fn at(path: PathBuf) -> Self {
            fs::create_dir(&path).unwrap();
            let mount = Command::new("mount")
                .args(["-t", "tmpfs", "-o", "size=10G,mode=700", "none"])
                .arg(&path)
                .status();
            assert!(mount.unwrap().success(), "this test needs root");
            Self(path)
        }
    }

    impl Drop for SmallDisk {
        fn drop(&mut self) {
            let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
        }
    }

    #[tokio::test]
    async fn less_disk_is_offered_while_the_owners_files_take_it() {
        let me = Host::new().await;
        assert_eq!(me.run(&me.joining("init", &[])).await.code, Some(0));
        let disk = SmallDisk::at(me.home.join("machines"));
        let images = only_tiny(me.dir.path());
        let line =
            ["provide", "--images", &images, "--image", "tiny", "--accel", "tcg", "--capacity-disk", "9GiB"];
        let sold = me.run(&[line.as_slice(), &["--yes", "--output", "json"]].concat()).await;
        assert!(sold.code == Some(0) && sold.stderr.contains("nobody else sells"), "{sold:?}");
        let sold: Value = serde_json::from_str(&sold.stdout).unwrap();
        let offers = async |gib: u32| {
            let has = |traits: &Traits| RateCard::of(traits).is_some_and(|card| card.largest.disk_gib == gib);
            me.until_heard(&sold["offers"][0]["series"], has).await;
        };
        offers(9).await;
        let file = disk.0.join("holiday.mp4");
        assert!(Command::new("fallocate").args(["--length", "2GiB"]).arg(&file).status().unwrap().success());
        offers(7).await;
        assert_eq!(
            me.told(&["node", "restart"]).await["stopped"],
            sold["pid"],
            "it starts with less disk too"
        );
        fs::remove_file(file).unwrap();
        offers(9).await;
        drop(disk);
        me.finish("less disk is offered while the owner's files take it").await;
    }

    #[tokio::test]
    async fn a_node_restarts_with_its_flags_and_is_not_stopped_if_it_could_not_come_back() {
        let me = Host::new().await;
        assert_eq!(me.run(&me.joining("init", &[])).await.code, Some(0));
        let first = me.told(&["node", "restart", "--log", "warn"]).await;
        let second = me.told(&["node", "restart"]).await;
        assert!(first["stopped"].is_null() && second["stopped"] == first["pid"], "{first} {second}");
        let line = fs::read_to_string(format!("/proc/{}/cmdline", second["pid"])).unwrap();
        assert!(line.contains("--log\0warn"), "{line}");

        let config = fs::read_to_string(me.config()).unwrap();
        fs::write(me.config(), config.replace("confirmations", "confirmation")).unwrap();
        let wrong = me.run(&["node", "restart"]).await;
        assert!(wrong.code == Some(1) && wrong.stderr.contains("confirmation"), "{wrong:?}");
        fs::write(me.config(), config).unwrap();
        assert_eq!(me.told(&["node", "start"]).await["pid"], second["pid"]);

        let foreground = ask(&me.buyer, &["node", "restart"]).await;
        assert!(
            foreground.code == Some(4) && foreground.stderr.contains("in the foreground"),
            "{foreground:?}"
        );
        me.buyer.status().await.unwrap();
        me.finish("a node restarts in the way that it was started").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_aws_account_sells_by_its_price_rule_after_one_confirmation() {
        let moto = Moto::start(MotoOptions { address: Some(ADDRESSES.into()), ..MotoOptions::default() });
        let (moto, me) = (moto.await.unwrap(), Host::new().await);
        let instances = tempfile::tempdir().unwrap();
        let _booting = boot(moto.ec2(), instances.path().into());
        let credentials = me.dir.path().join("credentials");
        fs::write(&credentials, moto.credentials()).unwrap();
        // No flag names another endpoint than AWS's own.
        let aws = ["--aws", "--aws-region", REGION, "--aws-ami", IMAGE_ID, "--aws-user", "root"];
        assert_eq!(me.run(&me.joining("init", &[&["--provider"][..], &aws].concat())).await.code, Some(0));
        let stand_in = format!(
            "[provider.aws]\nendpoint_url = {:?}\ncredentials_file = {credentials:?}\n",
            moto.endpoint()
        );
        let config = fs::read_to_string(me.config()).unwrap().replace("[provider.aws]\n", &stand_in);
        assert!(config.contains("endpoint_url"), "{config}");
        fs::write(me.config(), config.replace("ssh_port = 22\n", &format!("ssh_port = {SSH_PORT}\n")))
            .unwrap();

        let unpriced = me.run(&["provide", "--yes"]).await;
        assert!(unpriced.code == Some(4) && unpriced.stderr.contains("--aws-dollar"), "{unpriced:?}");
        let line = [&["provide"][..], &aws, &["--aws-dollar", "1CTK"]].concat();
        let unconfirmed = me.run(&line).await;
        assert!(unconfirmed.code == Some(4) && unconfirmed.stderr.contains("t3.micro"), "{unconfirmed:?}");
        assert_eq!(me.run(&["node", "status"]).await.code, Some(3), "nothing sells before the confirmation");

        let sold = me.told(&[line.as_slice(), &["--yes"]].concat()).await;
        let traits =
            me.until_heard(&sold["offers"][0]["series"], |traits| traits.contains("adapter=aws")).await;
        assert_eq!(RateCard::of(&traits), None);
        assert_eq!(me.told(&line).await["changed"], false);
        assert_eq!(me.sells(&["--image", "debian-12"], "uname").await, "Linux\n");
        me.finish("provide sells instances of AWS by a price rule").await;
    }
}

mod cluster_suite {
    use super::*;

    /// The server of `scripts/incus-up`.
    const SERVER: &str = "/var/lib/sublet-test-lxd";

    fn lxc(args: &[&str]) -> String {
        let said = Command::new("lxc").env("LXD_DIR", SERVER).args(args).output().unwrap();
        assert!(said.status.success(), "as root, run scripts/incus-up: {said:?}");
        String::from_utf8(said.stdout).unwrap()
    }

    #[tokio::test]
    async fn an_incus_server_sells_what_it_can_spare_with_its_published_images() {
        if !lxc(&["image", "alias", "list"]).contains("sublet/tiny") {
            let alias: Value = serde_json::from_str(&lxc(&["query", "/1.0/images/aliases/tiny"])).unwrap();
            lxc(&["image", "alias", "create", "sublet/tiny", alias["target"].as_str().unwrap()]);
        }
        let me = Host::new().await;
        let socket = format!("{SERVER}/unix.socket");
        let network = ["--incus-network", "sublet8", "--incus-network-address", "10.77.8.1/24"];
        let line = me.joining("provide", &[&["--incus", "--incus-server", &socket][..], &network].concat());
        let sold = me.told(&[line.as_slice(), &["--yes"]].concat()).await;
        let traits =
            me.until_heard(&sold["offers"][0]["series"], |traits| traits.contains("image=tiny")).await;
        assert!(traits.contains("adapter=incus") && RateCard::of(&traits).is_some(), "{traits}");
        assert_eq!(me.told(&line).await["changed"], false);
        let said = me.sells(&["--image", "tiny", "--memory", "640MiB"], "uname").await;
        assert_eq!(said, "Linux\n");
        me.finish("provide sells what an Incus server can spare").await;
    }
}
