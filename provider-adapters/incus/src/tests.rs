//! The adapter against a scripted server, for what a real one shows only with KVM or by chance.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::B256;
use serde_json::{Value, json};
use sublet_adapter::{Adapter as _, LeaseOrder, conformance::OWNER};
use sublet_market::{Manifest, Resources};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::UnixListener,
};

use crate::{
    Incus, IncusConfig, IncusImage, Isolation, capacity, hosts,
    images::Images,
    launch,
    machine::{LEASE, VM},
};

const CONTAINER: &str = "container";

/// An adapter whose GET requests `answer` answers by their path and query; `None` is 404.
fn scripted(mut answer: impl FnMut(&str) -> Option<Value> + Send + 'static) -> (Incus, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("socket");
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            let request = lines.next_line().await.unwrap().unwrap();
            while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            let path = request.strip_prefix("GET ").unwrap().split("project=").next().unwrap();
            let body = match answer(path.trim_end_matches(['?', '&'])) {
                Some(error) if error["error_code"].is_number() => error,
                Some(metadata) => json!({ "metadata": metadata }),
                None => json!({ "error_code": 404 }),
            };
            stream.write_all(format!("HTTP/1.1 200 OK\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    let config =
        IncusConfig { server: socket.display().to_string(), ..IncusConfig::new(size(20), images(&[VM])) };
    (Incus::new(config, OWNER).unwrap(), dir)
}

fn size(disk_gib: u32) -> Resources {
    Resources { vcpus: 1, memory_mib: 512, disk_gib, ..Resources::default() }
}

fn images(kinds: &[&str]) -> BTreeMap<String, IncusImage> {
    let image = |kind: &str| IncusImage { alias: kind.into(), user: "root".into(), cloud_init: true };
    kinds.iter().map(|kind| ((*kind).to_owned(), image(kind))).collect()
}

/// A server on which an image's alias and fingerprint are its type.
fn with_images(driver: &'static str, properties: Value) -> (Incus, TempDir) {
    scripted(move |path| match path.rsplit_once('/')? {
        ("", "1.0") => Some(json!({ "auth": "trusted", "environment": { "driver": driver } })),
        ("/1.0/images/aliases", kind) => Some(json!({ "target": kind })),
        ("/1.0/images", kind) => Some(json!({ "type": kind, "properties": properties })),
        _ => None,
    })
}

/// Two members with 16 threads and 64 GiB of memory, each of which sees `free_gib` in a pool of this driver.
fn with_pool(driver: &'static str, free_gib: Option<u64>) -> (Incus, TempDir) {
    let member = |name: &str| json!({ "server_name": name, "status": "Online" });
    scripted(move |path| match path.split('?').next()? {
        "/1.0" => Some(json!({ "environment": { "server_clustered": true } })),
        "/1.0/cluster/members" => Some(json!([member("a"), member("b")])),
        "/1.0/resources" => {
            Some(json!({ "cpu": { "total": 16 }, "memory": { "total": 64_u64 << 30, "used": 8_u64 << 30 } }))
        }
        "/1.0/storage-pools/default" => Some(json!({ "driver": driver })),
        "/1.0/storage-pools/default/resources" => Some(free_gib.map_or_else(
            || json!({ "error_code": 403 }),
            |free| json!({ "space": { "total": 100_u64 << 30, "used": (100 - free) << 30 } }),
        )),
        "/1.0/images/aliases" => Some(json!([{ "name": "sublet/debian-12" }, { "name": "mine" }])),
        _ => None,
    })
}

#[tokio::test]
async fn the_disk_that_is_sold_follows_the_pool_where_its_space_is_known() {
    for (driver, free_gib, sold_gib) in
        [("zfs", Some(50), 20), ("zfs", Some(6), 12), ("ceph", Some(6), 6), ("zfs", None, 20)]
    {
        let (adapter, _dir) = with_pool(driver, free_gib);
        assert_eq!(adapter.capacity().await.unwrap(), size(sold_gib), "{driver} with {free_gib:?}");
    }
}

#[tokio::test]
async fn a_server_tells_what_it_can_spare_and_which_images_are_for_sale() {
    let (adapter, _dir) = with_pool("zfs", Some(50));
    let spare = crate::spare_capacity(&adapter.config).await.unwrap();
    assert_eq!(spare, Resources { vcpus: 28, memory_mib: 101_376, disk_gib: 90, ..Resources::default() });
    let images = crate::published_images(&adapter.config).await.unwrap();
    assert_eq!((images.len(), images["debian-12"].alias.as_str()), (1, "sublet/debian-12"));
}

#[tokio::test]
async fn the_largest_machine_is_one_member_and_not_their_sum() {
    let (adapter, _dir) = with_pool("zfs", Some(50));
    let largest = crate::spare::largest_member(&adapter.client).await;
    assert_eq!(largest, Some(Resources { vcpus: 16, memory_mib: 65_536, ..Resources::default() }));
}

#[tokio::test]
async fn only_a_kind_that_all_images_boot_is_offered() {
    for (isolation, driver, kinds, expected) in [
        (Isolation::Auto, "lxc | qemu", &[CONTAINER][..], "isolation=container"),
        (Isolation::Auto, "lxc | qemu", &[VM], "isolation=vm"),
        (Isolation::Auto, "lxc | qemu", &[CONTAINER, VM], "another image is for virtual machines"),
        (Isolation::Auto, "lxc", &[VM], "the server runs no virtual machines"),
        (Isolation::Vm, "lxc | qemu", &[CONTAINER], "is a container image"),
        (Isolation::Container, "lxc | qemu", &[VM], "is a virtual-machine image"),
    ] {
        let (mut adapter, _dir) = with_images(driver, Value::Null);
        (adapter.config.isolation, adapter.config.images) = (isolation, images(kinds));
        let said =
            adapter.images().await.map_or_else(|error| error.to_string(), |_| adapter.traits().join(" "));
        assert!(said.contains(expected), "{isolation:?} on {driver} with {kinds:?}: {said}");
    }
    let (mut adapter, _dir) = with_images("lxc | qemu", Value::Null);
    adapter.config.images.get_mut(VM).unwrap().cloud_init = false;
    assert!(adapter.images().await.unwrap_err().problem().contains("no cloud-init"));
}

/// The request that creates a virtual machine of an image with these properties.
async fn vm(properties: Value, disk_gib: u32) -> Result<Value, sublet_adapter::AdapterError> {
    let (adapter, _dir) = with_images("lxc | qemu", properties);
    let key = sublet_adapter::support::HostKey::generate()?.public_line()?;
    let order = LeaseOrder {
        lease: B256::ZERO,
        unit: size(disk_gib),
        units: 1,
        manifest: Manifest { image: VM.into(), ssh_authorized_keys: vec![key], ..Manifest::default() },
        cost: 0,
        provider: Default::default(),
        traits: Default::default(),
    };
    let images: &Images = adapter.images().await?;
    let fit = capacity::fit(&adapter.config, images, &order.unit, 1, &order.manifest)?;
    launch::body(&adapter.config, images.is_vm, &order, &fit, OWNER)
}

#[tokio::test]
async fn a_virtual_machine_gets_what_its_image_requires() {
    let plain = vm(json!({}), 4).await.unwrap();
    assert_eq!(plain["type"], VM);
    assert!(plain["config"]["security.secureboot"].is_null() && plain["devices"]["agent"].is_null());
    let special = vm(json!({ "requirements.secureboot": "false", "requirements.cdrom_agent": "true" }), 4)
        .await
        .unwrap();
    assert_eq!(special["config"]["security.secureboot"], "false");
    assert_eq!(special["devices"]["agent"], json!({ "type": "disk", "source": "agent:config" }));
    for (properties, disk_gib, remedy) in [
        (json!({}), 3, "at least 4 GiB"),
        (json!({ "sublet.min_disk_gib": "10" }), 9, "at least 10 GiB"),
        (json!({ "sublet.min_disk_gib": "10GiB" }), 10, "set-property"),
    ] {
        assert!(vm(properties, disk_gib).await.unwrap_err().remedy().contains(remedy), "{remedy}");
    }
}

#[tokio::test]
async fn a_launch_document_is_refused() {
    let (adapter, _dir) = with_images("lxc | qemu", json!({}));
    let key = sublet_adapter::support::HostKey::generate().unwrap().public_line().unwrap();
    let document = sublet_market::manifest::MachineFile { content: "{}".into(), mode: 0o644 };
    let files = [("/etc/sublet/launch.json".to_owned(), document)].into();
    let manifest =
        Manifest { image: VM.into(), ssh_authorized_keys: vec![key], files, ..Manifest::default() };
    let refused = capacity::fit(&adapter.config, adapter.images().await.unwrap(), &size(4), 1, &manifest);
    assert!(refused.unwrap_err().remedy().contains("tee=sev-snp"));
}

#[tokio::test]
async fn a_machine_that_is_renamed_while_it_is_listed_is_not_missed() {
    for (renames, is_found) in [(0, true), (2, true), (usize::MAX, false)] {
        let mut names = std::iter::repeat_n("stale", renames);
        let (adapter, _dir) = scripted(move |path| match path {
            "/1.0/instances?recursion=2" => Some(json!([{ "name": "deleted", "config": null }])),
            "/1.0/instances" => {
                Some(json!([format!("/1.0/instances/{}?project=p", names.next().unwrap_or("final"))]))
            }
            "/1.0/instances/final?recursion=1" => {
                Some(json!({ "name": "final", "config": { LEASE: B256::ZERO } }))
            }
            _ => None,
        });
        match adapter.everything().await {
            Ok(all) => assert!(is_found && all.len() == 1, "{all:?}"),
            Err(error) => assert!(!is_found && error.is_retryable(), "{error}"),
        }
    }
}

#[tokio::test]
async fn the_addresses_of_an_offline_member_stay_blocked() {
    let previous = BTreeSet::from([[192, 0, 2, 1].into()]);
    for (status, expected) in [("Offline", Some(&previous)), ("Online", None)] {
        let (adapter, _dir) = scripted(move |path| match path {
            "/1.0/cluster/members?recursion=1" => Some(json!([{ "server_name": "two", "status": status }])),
            _ => Some(json!({ "error_code": 500 })),
        });
        assert_eq!(hosts::addresses(&adapter.client, true, &previous).await.ok().as_ref(), expected);
    }
}
