//! Disks of the buyer's own: from their address to a machine that boots them.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener},
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use sublet::devnet::{
    NodeProcess,
    market::{BUYER_FUNDS, SELLER_FUNDS, deposit, offer_of},
};
use sublet_tests::{command::until, trial::Trial};

use crate::support::{ask, devnet, host, post_offer, reconfigured, told, unit, until_offers};

/// What the disk below prints.
pub(crate) const WORD: &str = "a disk of my own";
/// A boot sector that sends the text behind it to the first serial port, and waits.
const SECTOR: [u8; 21] = [
    0x31, 0xc0, 0x8e, 0xd8, 0xbe, 0x15, 0x7c, 0xac, 0x84, 0xc0, 0x74, 0x06, 0xba, 0xf8, 0x03, 0xee, 0xeb,
    0xf5, 0xf4, 0xeb, 0xfd,
];
pub(crate) const BID: [&str; 9] =
    ["bid", "post", "--memory", "256MiB", "--for", "10m", "--max-rate", "0.0025 CTK/s", "--image"];

pub(crate) fn disk() -> Vec<u8> {
    let mut disk = [&SECTOR[..], WORD.as_bytes(), b"\r\n"].concat();
    disk.resize(1 << 20, 0);
    disk[510..512].copy_from_slice(&[0x55, 0xaa]);
    disk
}

fn sha256(bytes: &[u8]) -> String {
    let mut sum = Command::new("sha256sum").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    sum.stdin.take().unwrap().write_all(bytes).unwrap();
    String::from_utf8(sum.wait_with_output().unwrap().stdout).unwrap()[..64].to_owned()
}

/// Serves a file, but cuts the first connection in the middle. Returns what parts were asked for.
pub(crate) fn serve(file: Vec<u8>) -> (SocketAddr, Arc<Mutex<Vec<usize>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let asked = Arc::new(Mutex::new(Vec::new()));
    let note = asked.clone();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let range = head.iter().find_map(|line| {
                line.to_lowercase().strip_prefix("range: bytes=")?.strip_suffix('-')?.parse().ok()
            });
            let (from, all) = (range.unwrap_or(0), file.len());
            let status = match range {
                Some(from) => format!("206 Partial Content\r\ncontent-range: bytes {from}-{}/{all}", all - 1),
                None => "200 OK".to_owned(),
            };
            let is_first = note.lock().unwrap().is_empty();
            note.lock().unwrap().push(from);
            let to = if is_first { all / 2 } else { all };
            let head =
                format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", all - from);
            // Whoever has gone away needs no answer.
            let _ = (&stream).write_all(head.as_bytes()).and_then(|()| (&stream).write_all(&file[from..to]));
        }
    });
    (address, asked)
}

/// Waits until the console of a lease's machine says something.
pub(crate) async fn until_printed(buyer: &NodeProcess, id: &str, word: &str) {
    until(word, Duration::from_secs(60), || async {
        let logs = ask(buyer, &["lease", "logs", id]).await;
        Ok(logs.stdout.contains(word).then_some(()))
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn a_buyer_boots_a_disk_of_its_own_and_bears_its_faults() {
    let (_dir, mut net) = devnet().await;
    net.add_node("seller", SELLER_FUNDS, Some(host(3, 1024, 8))).await.unwrap();
    let seller = reconfigured(&mut net, "seller", |text| {
        text + "allowed_networks = [\"127.0.0.1\"]\nboot_timeout = \"8s\"\n[provider.hypervisor.buyers_images]\n"
    })
    .await;
    deposit(&seller, SELLER_FUNDS).await.unwrap();
    let mut offer = offer_of(unit(256), 2_000_000_000_000_000, false);
    offer.terms.units = 3;
    post_offer(&seller, &offer).await;
    let buyer = net.add_node("buyer", BUYER_FUNDS, None).await.unwrap();
    deposit(&buyer, BUYER_FUNDS / 2).await.unwrap();
    let offers = until_offers(&buyer, 1).await;
    assert!(offers[0].to_string().contains("images=any"), "{offers}");

    // Nobody is sent into the provider's network, and no money moves for it.
    let sum = sha256(&disk());
    let inside =
        told(&buyer, &[&BID[..], &["http://192.168.0.1/admin", "--image-sha256", &sum]].concat()).await;
    let declined = until("the provider declines", Duration::from_secs(30), || async {
        let bid = told(&buyer, &["bid", "show", inside["id"].as_str().unwrap()]).await;
        Ok(bid["declines"][0]["detail"].as_str().map(str::to_owned))
    });
    assert!(declined.await.unwrap().contains("public IPv4 addresses only"));

    let (server, asked) = serve(disk());
    let address = format!("http://{server}/disk.raw?token=secret");
    let rent =
        ["rent", "--memory", "256MiB", "--for", "10m", "--yes", "--image", &address, "--image-sha256", &sum];
    let id = tokio::select! {
        // It waits for a login, which there is none to this disk.
        rented = ask(&buyer, &rent) => panic!("{rented:?}"),
        id = leased(&buyer) => id,
    };
    until_printed(&buyer, &id, WORD).await;
    let again = told(&buyer, &[&BID[..], &[&address, "--image-sha256", &sum]].concat()).await;
    until_printed(&buyer, again["id"].as_str().unwrap(), WORD).await;
    assert_eq!(*asked.lock().unwrap(), [0, 1 << 19], "loaded once for both, in two parts");

    // Another file than was meant: the provider has done its part, and the buyer reads why there is no system.
    let wrong = told(&buyer, &[&BID[..], &[&address, "--image-sha256", &"0f".repeat(32)]].concat()).await;
    let wrong = wrong["id"].as_str().unwrap();
    until_printed(&buyer, wrong, &format!("the file has the SHA-256 {sum}")).await;
    until("all are paid for", Duration::from_secs(60), || async {
        let leases = told(&buyer, &["lease", "list"]).await;
        Ok(leases.as_array().unwrap().iter().all(|lease| lease["state"] == "active").then_some(()))
    })
    .await
    .unwrap();
    let got =
        "a raw disk is loaded once, over a cut, and boots by BIOS; another checksum boots nothing".to_owned();
    Trial { name: "a buyer's own image", got }.record().unwrap();
    net.down().await.unwrap();
}

/// The id of the first lease.
async fn leased(buyer: &NodeProcess) -> String {
    until("there is a lease", Duration::from_secs(60), || async {
        Ok(told(buyer, &["lease", "list"]).await[0]["id"].as_str().map(str::to_owned))
    })
    .await
    .unwrap()
}
