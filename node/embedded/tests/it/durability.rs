//! What is acknowledged stays, whatever happens to the process or the disk.

use std::{
    env, fs,
    io::{BufRead as _, BufReader},
    os::unix::fs::MetadataExt as _,
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::json;
use sublet_embedded::{Error, HEARTBEAT, Replica, Sequencer};

use crate::support::{HOST, ask, founder, key, number, open, reader, transaction};

/// In a child process of a test: the folder with the chain.
const FOLDER: &str = "SUBLET_TEST_CHAIN";
const ACKNOWLEDGED: &str = "acknowledged ";

/// The arguments with which this program runs the calling test again.
fn this_test() -> Vec<String> {
    let test = std::thread::current().name().filter(|name| name.contains("::")).unwrap().to_owned();
    vec![env::current_exe().unwrap().display().to_string(), "--exact".into(), test, "--nocapture".into()]
}

async fn next_nonce(replica: &Arc<Replica>) -> u64 {
    number(&ask(&reader(replica), "eth_getTransactionCount", json!([key(2).address(), "latest"])).await)
}

/// Submits transactions until one fails, prints each that is acknowledged, and returns the failed one's nonce and error.
async fn write_on(replica: &Arc<Replica>) -> (u64, Error) {
    let (sequencer, task) = Sequencer::new(Arc::clone(replica), founder(), HOST);
    tokio::spawn(task);
    let mut nonce = next_nonce(replica).await;
    loop {
        if let Err(error) = sequencer.submit(vec![transaction(nonce, nonce)]).await {
            return (nonce, error);
        }
        println!("\n{ACKNOWLEDGED}{nonce}");
        nonce += 1;
    }
}

/// The chain has the first `count` transactions, and a copy that executes all blocks again agrees.
async fn assert_whole(replica: &Arc<Replica>, count: u64, copy: &Path) {
    let rpc = reader(replica);
    for nonce in 0..count {
        let receipt = ask(&rpc, "eth_getTransactionReceipt", json!([transaction(nonce, nonce).hash()])).await;
        assert_eq!(receipt["status"], "0x1", "transaction {nonce}");
    }
    let copy = open(copy);
    while copy.tip().head.number < replica.tip().head.number {
        copy.import(&replica.blocks(copy.tip().head.number + 1).unwrap(), false).unwrap();
    }
    assert_eq!(copy.tip().head, replica.tip().head);
}

/// Kills a writer so many times: mostly while it writes, and at times while it opens what the last one has left.
async fn survive_kills(kills: u32) {
    if let Some(folder) = env::var_os(FOLDER) {
        panic!("{:?}", write_on(&open(&Path::new(&folder).join("chain"))).await);
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("chain");
    let mut random = StdRng::seed_from_u64(kills.into());
    let (line, mut acknowledged) = (this_test(), 0);
    for kill in 0..kills {
        let mut writer = Command::new(&line[0]);
        let mut writer =
            writer.args(&line[1..]).env(FOLDER, dir.path()).stdout(Stdio::piped()).spawn().unwrap();
        let said = BufReader::new(writer.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut nonces = said.filter_map(|line| line.strip_prefix(ACKNOWLEDGED)?.parse::<u64>().ok());
        let first = (kill % 5 != 0).then(|| nonces.next().expect("the writer has failed"));
        std::thread::sleep(Duration::from_micros(random.random_range(0..30_000)));
        writer.kill().unwrap();
        assert_eq!(writer.wait().unwrap().code(), None, "the writer has ended by itself");
        // A writer begins with the chain's next nonce, so a lower one would be a loss.
        for nonce in first.into_iter().chain(nonces) {
            assert!(nonce >= acknowledged, "kill {kill} has lost transaction {nonce}");
            acknowledged = nonce + 1;
        }
    }
    assert!(acknowledged >= u64::from(kills / 2), "{acknowledged}");
    println!("{acknowledged} transactions were acknowledged");
    assert_whole(&open(&path), acknowledged, &dir.path().join("copy")).await;
}

#[tokio::test]
async fn no_acknowledged_transaction_is_lost_to_kill_9() {
    survive_kills(10).await;
}

mod private_suite {
    use super::*;

    #[tokio::test]
    async fn no_acknowledged_transaction_is_lost_to_kill_9_at_200_moments() {
        survive_kills(200).await;
    }

    #[tokio::test]
    async fn a_full_disk_stops_the_chain_cleanly_and_it_goes_on_once_there_is_room() {
        let dir = tempfile::tempdir().unwrap();
        let Some(disk) = env::var_os(FOLDER) else {
            let mut inside = Command::new("unshare");
            inside.args(["--mount", "sh", "-c", r#"mount -t tmpfs -o size=6m tmpfs "$0" && exec "$@""#]);
            let done = inside
                .arg(dir.path())
                .args(this_test())
                .env(FOLDER, dir.path())
                .stdout(Stdio::null())
                .status();
            return assert!(done.unwrap().success(), "see above; mounting a small disk needs root");
        };
        let (path, filler) = (Path::new(&disk).join("chain"), Path::new(&disk).join("filler"));
        fs::write(&filler, vec![1; 4 << 20]).unwrap();
        let replica = open(&path);
        let (first_count, error) = write_on(&replica).await;
        assert!(
            matches!(&error, Error::NoBlock(why) if why.contains("disk") || why.contains("space")),
            "{error}"
        );
        assert_whole(&replica, first_count, &dir.path().join("copy")).await;

        fs::remove_file(filler).unwrap();
        let (count, _) = write_on(&replica).await;
        assert!(first_count > 10 && count > first_count + 10, "{first_count}, then {count}");
        let left = dir.path().join("left");
        fs::copy(&path, &left).unwrap();
        assert_whole(&open(&left), count, &dir.path().join("copy")).await;
    }

    #[test]
    fn an_idle_chain_grows_by_less_than_2_mb_a_day() {
        const DAYS: u64 = 3;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("chain");
        let replica = open(&path);
        // The file is lengthened in large steps, which take no room until they are written.
        let on_disk = || fs::metadata(&path).unwrap().blocks() * 512;
        let (before, founder) = (on_disk(), founder());
        for _ in 0..DAYS * 86_400 / HEARTBEAT.as_secs() {
            replica
                .append((&founder, HOST), replica.tip().head.timestamp + HEARTBEAT.as_secs(), &[])
                .unwrap();
        }
        let daily = (on_disk() - before) / DAYS;
        println!("{daily} bytes a day; the file is {} bytes long", fs::metadata(&path).unwrap().len());
        assert!(daily < 2_000_000, "{daily} bytes a day");
    }
}
