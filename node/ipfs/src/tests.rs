//! Packs folders, and fetches them from a fake gateway. `make open-test` does both with kubo.

use std::{collections::HashMap, fs, path::Path, sync::Arc};

use axum::{Router, extract, http::StatusCode, routing::get};
use cid::Version;
use iroh_car::CarReader;
use multihash_codetable::Code;
use rust_unixfs::{
    Metadata,
    dir::builder::{BufferingTreeBuilder, TreeOptions},
    symlink::symlink_block,
};

use super::*;

type Blocks = HashMap<Cid, Vec<u8>>;

async fn fake_gateway(blocks: Blocks) -> Gateway {
    let blocks = Arc::new(blocks);
    let block = move |extract::Path(cid): extract::Path<String>| {
        std::future::ready(blocks.get(&cid.parse().unwrap()).cloned().ok_or(StatusCode::NOT_FOUND))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/ipfs/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().route("/ipfs/{cid}", get(block))).into_future());
    Gateway::find(Some(&url)).unwrap()
}

async fn packed(path: &Path) -> (Packed, Blocks) {
    let car = tempfile::NamedTempFile::new().unwrap();
    let packed = pack(path, car.reopen().unwrap(), &|path| path.ends_with("secret")).await.unwrap();
    let mut reader = CarReader::new(tokio::fs::File::open(car.path()).await.unwrap()).await.unwrap();
    assert_eq!(reader.header().roots(), [packed.cid]);
    let mut blocks = Blocks::new();
    while let Some((cid, block)) = reader.next_block().await.unwrap() {
        blocks.insert(cid, block);
    }
    (packed, blocks)
}

fn folder() -> (tempfile::TempDir, Vec<u8>) {
    let folder = tempfile::tempdir().unwrap();
    let large: Vec<u8> = (0..700_000_u32).map(|n| n.to_le_bytes()[0] ^ n.to_le_bytes()[2]).collect();
    fs::create_dir_all(folder.path().join("in/a b/empty")).unwrap();
    for (name, bytes) in [("a b/large", large.as_slice()), ("none", b""), ("secret", b"key")] {
        fs::write(folder.path().join("in").join(name), bytes).unwrap();
    }
    (folder, large)
}

#[tokio::test]
async fn a_folder_comes_back_as_it_was_packed() {
    let (folder, large) = folder();
    let (packed, blocks) = packed(&folder.path().join("in")).await;
    assert_eq!((packed.files, packed.bytes, packed.left_out.len()), (2, 700_000, 1));
    let gateway = fake_gateway(blocks).await;
    let out = folder.path().join("out");
    gateway.save(packed.cid, &out).await.unwrap();
    assert_eq!(address_of(&out, &|_| false).await.unwrap(), packed.cid);
    assert!(out.join("a b/empty").is_dir() && !out.join("secret").exists());

    let address: ContentAddress = format!("ipfs://{}/a%20b/large", packed.cid).parse().unwrap();
    let hash = gateway.sha256(gateway.resolve(&address).await.unwrap(), |_, _| {}).await.unwrap();
    assert_eq!(hash, ring::digest::digest(&ring::digest::SHA256, &large).as_ref());
    assert!(matches!(gateway.sha256(packed.cid, |_, _| {}).await, Err(IpfsError::NotAFile)));
    let missing = format!("ipfs://{}/none/x", packed.cid).parse().unwrap();
    assert!(matches!(gateway.resolve(&missing).await, Err(IpfsError::NotFound(name)) if name == "x"));
}

#[tokio::test]
async fn one_changed_byte_in_any_block_is_detected_and_leaves_nothing() {
    let (folder, _) = folder();
    let (packed, blocks) = packed(&folder.path().join("in")).await;
    for cid in blocks.keys() {
        let mut changed = blocks.clone();
        match changed.get_mut(cid).unwrap() {
            empty if empty.is_empty() => empty.push(0),
            block => *block.last_mut().unwrap() ^= 1,
        }
        let error =
            fake_gateway(changed).await.save(packed.cid, &folder.path().join("out")).await.unwrap_err();
        assert!(matches!(&error, IpfsError::Altered(named) if **named == *cid), "{error}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}

#[tokio::test]
async fn nothing_is_saved_that_leads_out_of_its_folder() {
    let (link, block) = symlink_block("/etc", &Metadata::default(), Version::V1, Code::Sha2_256);
    let mut blocks = Blocks::from([(link, block)]);
    let mut roots = vec![link];
    for name in ["root/../up", "root/./same"] {
        let mut tree = BufferingTreeBuilder::new(TreeOptions::default());
        tree.put_link(name, link, 0).unwrap();
        let nodes: Vec<_> = tree.build().map(Result::unwrap).collect();
        roots.push(nodes.last().unwrap().cid);
        blocks.extend(nodes.into_iter().map(|node| (node.cid, node.block.into())));
    }
    let gateway = fake_gateway(blocks).await;
    let folder = tempfile::tempdir().unwrap();
    for root in roots {
        gateway.save(root, &folder.path().join("out")).await.unwrap_err();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}

#[test]
fn an_address_has_a_cid_and_plain_names() {
    let cid = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
    let address: ContentAddress = format!("ipfs://{cid}/a b/").parse().unwrap();
    assert_eq!((address.to_string(), address.file_name()), (format!("ipfs://{cid}/a%20b"), "a b".to_owned()));
    for wrong in
        ["ipfs://", "ipfs://bafy", cid, &format!("ipfs://{cid}/../x"), &format!("ipfs://{cid}/a%2Fb")]
    {
        assert!(wrong.parse::<ContentAddress>().is_err(), "{wrong}");
    }
}
