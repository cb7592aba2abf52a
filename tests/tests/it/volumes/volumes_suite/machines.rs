//! Volumes in real machines.

use serde_json::Value;
use sublet_moto::{ACCESS_KEY, REGION, SECRET_KEY};

use crate::{
    containers::market::Market,
    machines::is_host,
    support::reconfigured,
    volumes::{
        passed,
        storage::{add_seller, bucket},
    },
};

/// Seconds.
const INTERVAL: u64 = 120;
const PSQL: &str =
    "PGCONNECT_TIMEOUT=30 $FIXTURES/psql -h 127.0.0.1 -p 15432 -U postgres -v ON_ERROR_STOP=1 -qAt";
const SCHEMA: &str = "create extension amcheck; create table orders (n serial primary key, at bigint); \
                      create table total (n int); insert into total values (0)";

/// Runs a line once the database answers at port 15432.
fn with_database(market: &Market, line: &str) -> String {
    market.shell(&format!(
        "sublet lease forward db-docker-1 15432:5432 >/dev/null 2>&1 & trap \"kill $!\" EXIT
         until {PSQL} -c '' 2>/dev/null; do sleep 5; done; {line}"
    ))
}

fn newest(volume: &Value) -> &Value {
    volume["backups"].as_array().unwrap().last().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_under_writes_outlives_its_provider() {
    if !is_host() {
        return;
    }
    let mut market = Market::start(&["ada", "ben"]).await;
    market.buyer = reconfigured(&mut market.net, "buyer", |text| text.replace("\"9m\"", "\"2m\"")).await;
    market.shell(&format!(
        "sublet wallet deposit 20 && sublet volume create db_data --to backups --every {INTERVAL}s"
    ));
    market.write(
        "compose.yaml",
        "name: db\nservices: { sql: { image: $R/postgres:1, ports: ['5432:5432'], volumes: ['data:/data'] } }\nvolumes: { data: }",
    );
    market.shell("sublet compose up -dy");
    let lease = market.json("volume show db_data")["lease"].as_str().unwrap().to_owned();
    let provider = market.provider_of(&lease);
    // The provider dies at the worst time: while a backup is under way, after one that was made under writes.
    let committed = with_database(
        &market,
        &format!(
            "{PSQL} -c '{SCHEMA}' || exit
             while echo \"with t as (update total set n = n + 1) insert into orders (at) values ($(date +%s)) returning at;\"; do
               sleep 0.2
             done 2>/dev/null | {PSQL} >committed 2>/dev/null &
             until jq -e '.trusted and .backups[-1].at > '$((${{began:=$(date +%s)}} + 10)) backups/db_data/sublet.json >/dev/null &&
               sleep 5 && jq -e .trusted backups/db_data/sublet.json >/dev/null; do sleep 1; done
             kill -9 {}; tail -n 1 committed",
            provider.pid()
        ),
    );
    assert_eq!(provider.remove_machines().await, Vec::<String>::new());
    market.until(&format!(
        "sublet -o json container show db | jq -e '.lease != \"{lease}\" and .state == \"running\"'"
    ));
    let found = with_database(
        &market,
        &format!(
            "{PSQL} -c \"select bt_index_parent_check('orders_pkey', true)\" -c \"select * from verify_heapam('orders')\" \
             -c 'select count(*) = max(n) and count(*) = (select n from total), max(at) from orders'"
        ),
    );
    let lost = committed.parse::<u64>().unwrap() - found.strip_prefix("t|").unwrap().parse::<u64>().unwrap();
    assert!(lost <= INTERVAL, "{lost} s are lost");
    assert!(market.try_shell("sublet status").stdout.contains("without a last backup"));
    passed(&format!(
        "PostgreSQL is back at another provider, passes amcheck, and has lost {lost} s of an interval of {INTERVAL} s"
    ));

    market.shell("sublet volume show db_data && sublet compose down -vy && rmdir backups");
    passed("compose down -v deletes the volume and its backups");
    market.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_goes_from_a_machine_to_a_container_despite_faults_of_its_target() {
    if !is_host() {
        return;
    }
    let market = Market::start(&["ada"]).await;
    market.write("start", "#!/bin/sh\nmountpoint /srv/data >/srv/data/started\n");
    market.shell(
        "mkdir backups && mount -t tmpfs -o size=300M none backups && sublet wallet deposit 20 &&
         sublet volume create data --to backups --every 1h --before 'echo \"it'\\''s\" >/srv/data/hook' --after 'rm /srv/data/hook' &&
         sublet rent -y --name one --image docker --memory 1G --disk 4G --user-data start -v data:/srv/data",
    );
    let inside = |line: &str| format!("sublet exec one -- sh -c '{line}'");
    market.until(&inside("grep \"is a mountpoint\" /srv/data/started"));
    market.shell("sublet volume backup data && eval \"$(sublet volume export data)\" && restic restore latest --target first");
    assert_eq!(market.shell(&format!("cat first/data/hook && {}", inside("ls /srv/data"))), "it's\nstarted");
    passed(
        "user data waits for the volume, the commands run around the snapshot, and stock restic restores it",
    );

    market.shell(&inside("head -c 2M /dev/urandom >/srv/data/file && chown 70 /srv/data"));
    let full = market.try_shell("fallocate -l 43M backups/filler && sublet volume backup data").stderr;
    assert!(full.contains("target is full"), "{full}");
    market.shell("rm backups/filler && sublet volume check data && sublet volume backup data");
    passed("a full target is named, and earlier backups stay whole");

    market.shell(&inside("touch /run/earlier"));
    market.shell("sublet reboot one");
    let sum =
        market.until(&inside("[ ! -e /run/earlier ] && echo last >/srv/data/note && md5sum </srv/data/file"));
    market.shell("sublet close one");
    passed("a reboot mounts the volume again");

    // The container gives the folder back to root, the only user in this test's namespace.
    let output = market.shell(
        "pack=$(ls -S backups/data/data/*/* | head -n 1) && cp $pack pack && dd if=/dev/zero of=$pack seek=1 count=1 conv=notrunc || exit
         sublet run -y --name two -v data:/d $R/busybox:1 sh -c 'cat /d/note; stat -c %u /d; md5sum </d/file; echo two >/d/note; chown 0 /d' &
         until sublet status 2>&1 | grep -q 'newest backup cannot be read'; do kill -0 $! || exit; sleep 3; done
         ! sublet volume check data && cp pack $pack && sublet volume check data >&2 && wait $!",
    );
    assert_eq!(output, format!("last\n70\n{sum}"));
    passed("a container waits with an alarm while a pack is damaged");
    assert_eq!(
        market.shell("sublet volume restore data --into files >&2 && cat files/note && umount backups"),
        "two"
    );
    passed("a close and the exit of a container lose nothing");
    market.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_small_change_of_a_large_volume_sends_little() {
    if !is_host() {
        return;
    }
    let market = Market::start(&["ada"]).await;
    market.shell(
        "sublet volume create data --to backups --every 1d &&
         sublet rent -y --name one --image docker --memory 1G --disk 4G -v data:/data &&
         sublet exec one -- dd if=/dev/urandom of=/data/file bs=1M count=1024 iflag=fullblock",
    );
    // Ends the guest's side of the node's ssh connection.
    let cut = market.try_shell(
        "sublet volume backup data & until [ -d backups/data/data ]; do sleep 1; done
         sublet exec one -- pkill -KILL -f '^sshd[-a-z]*: [a-z]+@'; wait $!",
    );
    assert!(cut.stderr.contains("the transfer was cut off"), "{}", cut.stderr);
    assert_eq!(newest(&market.json("volume backup data"))["bytes"], 1 << 30);
    passed("a transfer that is cut off is named, and the next one succeeds");

    // Four places of 2.56 MiB each.
    market.shell(
        "sublet exec one -- sh -c 'for at in 10 110 210 310; do \
           dd if=/dev/urandom of=/data/file bs=2684355 seek=$at count=1 conv=notrunc iflag=fullblock; done'",
    );
    let sent = newest(&market.json("volume backup data"))["sent"].as_u64().unwrap();
    assert!(((1 << 30) / 100..=(1 << 30) / 20).contains(&sent), "{sent} bytes");
    passed(&format!("changing 1 % of 1 GiB in four places sends {} MiB", sent.div_ceil(1 << 20)));
    market.net.down().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_go_on_while_the_buyers_node_is_off() {
    if !is_host() {
        return;
    }
    let (mut market, moto) = (Market::start(&["ada"]).await, bucket().await);
    let sam = add_seller(&mut market.net, "sam", "0.01/month", None).await.home().path().to_owned();
    market.until("sublet -o json offer list --storage | jq -e 'length == 1'");
    market.shell(&format!(
        "sublet wallet deposit 20 && export AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY} &&
         sublet volume create data --to s3:{}/backups --region {REGION} --every 1h --before 'date +%s >>/data/times' &&
         sublet rent -y --name one --image docker --memory 1G --disk 4G -v data:/data &&
         sublet exec one -- sh -c 'head -c 20M /dev/urandom >/data/file' && sublet volume backup data",
        moto.endpoint()
    ));
    passed("a machine backs up into a bucket");
    market.shell("sublet volume set data --to market --size 1GiB -y && sublet volume backup data && sublet volume set data --every 90s");
    market.until("sublet -o json volume show data | jq -e '.storage.copies[0].unattended'");

    let as_provider = format!(
        "ssh -F/dev/null -oBatchMode=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -i {:?} \
         -oProxyCommand='sublet lease connect one 22' $(sublet -o json lease show one | jq -r .access.user)@one",
        sublet_base::home::Home::new(&sam).ssh_key()
    );
    let command = market.try_shell(&format!("{as_provider} cat /data/times"));
    assert_eq!((command.code, &*command.stdout), (Some(1), ""));
    assert!(market.try_shell(&format!("{as_provider} -W 127.0.0.1:22")).stderr.contains("prohibited"));
    passed("a storage provider's key runs no command and forwards no port");

    let sum =
        market.shell("sublet exec one -- sh -c 'head -c 20M /dev/urandom >>/data/file; md5sum </data/file'");
    market.until(&format!("jq -e '.schedule.every == 90' {sam:?}/storage/*/*.json"));
    // It dies during a backup, whose restic then retries for a quarter of an hour.
    market.shell("sublet volume backup data >/dev/null 2>&1 & sublet exec one -- sh -c 'until pgrep -x restic; do sleep 0.2; done'");
    market.buyer.kill();
    let off_at: u64 = market.shell("date +%s").parse().unwrap();
    market.until(&format!("jq -e '.receipts | length >= 2' {sam:?}/storage/*/*.json"));
    let ada = market.net.nodes()[0].clone();
    ada.kill();
    assert_eq!(ada.remove_machines().await, Vec::<String>::new());
    market.buyer = market.net.restart("buyer", None).unwrap();
    market.buyer.wait_until_up().await.unwrap();
    market.shell("sublet lease reject one -y && sublet volume check data && sublet volume show data");
    market.net.restart("ada", None).unwrap().wait_until_up().await.unwrap();
    market.until("sublet -o json offer list | jq -e '.[0].units == 2'");
    market.shell("sublet rent -y --name two --image docker --memory 1G --disk 4G -v data:/data");
    assert_eq!(market.shell("sublet exec two -- sh -c 'md5sum </data/file'"), sum);
    let times = market.shell("sublet exec two -- cat /data/times");
    assert!(
        times.lines().filter(|time| (off_at + 1..off_at + 600).contains(&time.parse().unwrap())).count() >= 2,
        "{times}"
    );
    passed("backups go on while the buyer's node is off, and the next machine gets the last of them");
    market.net.down().await.unwrap();
}
