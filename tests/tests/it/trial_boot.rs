//! No image is sold before a machine has booted from it and admitted a login.

use std::{fs, path::Path};

use serde_json::{Value, json};
use sublet::{
    devnet::{Devnet, NodeProcess, market::SELLER_FUNDS},
    offline::setup::Backend,
};
use sublet_tests::command::until;

use crate::support::{SOON, ask, devnet, host, image_that_starts, reconfigured, told};

const POST: [&str; 6] = ["offer", "post", "--memory", "128MiB", "--price", "9/h"];

/// The small image, or one whose kernel QEMU refuses.
fn write_image(images: &Path, name: &str, works: bool) {
    let (new, dir) = (images.join(".new"), images.join(name));
    image_that_starts(&new, "quiet panic=5", "");
    if !works {
        fs::remove_file(new.join("kernel")).and_then(|()| fs::write(new.join("kernel"), "none")).unwrap();
    }
    if dir.exists() {
        fs::rename(new.join("kernel"), dir.join("kernel")).and_then(|()| fs::remove_dir_all(new)).unwrap();
    } else {
        fs::rename(new, dir).unwrap();
    }
}

async fn provider(net: &mut Devnet, images: &Path) -> NodeProcess {
    let mut setup = host(1, 256, 2);
    if let Backend::Hypervisor { images_dir, .. } = &mut setup.backend {
        *images_dir = images.into();
    }
    net.trial_boot = true;
    let node = net.add_node("provider", SELLER_FUNDS, Some(setup)).await.unwrap();
    told(&node, &["wallet", "deposit", "20"]).await;
    node
}

/// Waits until the signed offers have just these images.
async fn until_offered(node: &NodeProcess, images: &[&str]) {
    let looked = until("the offer has other images", SOON, async || {
        let offers: Vec<Value> = node.client()?.get("/v1/offers").await?;
        let signed = offers.iter().filter(|offer| !offer["digest"].is_null());
        let traits = signed.flat_map(|offer| offer["traits"].as_array().unwrap());
        let offered: Vec<_> = traits.filter_map(|one| one.as_str()?.strip_prefix("image=")).collect();
        Ok((offered == images).then_some(()))
    });
    looked.await.unwrap();
}

pub(crate) fn passes(node: &NodeProcess) -> usize {
    fs::read_to_string(node.home().path().join("node.log")).unwrap().matches("trial boot has passed").count()
}

fn machines(node: &NodeProcess) -> usize {
    let entries = fs::read_dir(node.home().path().join("machines")).unwrap().flatten();
    entries.filter(|entry| entry.path().join("image.toml").exists()).count()
}

#[tokio::test]
async fn only_images_that_boot_are_sold_and_changes_are_tried_again() {
    let (dir, mut net) = devnet().await;
    let images = dir.path().join("images");
    write_image(&images, "broken", false);
    let node = provider(&mut net, &images).await;
    let refused = ask(&node, &POST).await;
    assert!(
        refused.code == Some(4) && refused.stderr.contains("broken failed its trial boot"),
        "{refused:?}"
    );
    assert_eq!(told(&node, &["offer", "list"]).await, json!([]));

    write_image(&images, "tiny", true);
    let posted = ask(&node, &POST).await;
    assert!(posted.code == Some(0) && posted.stderr.contains("leaves out an image"), "{posted:?}");
    assert_eq!((passes(&node), machines(&node)), (1, 0));
    until_offered(&node, &["tiny"]).await;

    let node = reconfigured(&mut net, "provider", |text| text).await;
    until_offered(&node, &["tiny"]).await;
    assert_eq!(passes(&node), 1, "a restart alone repeats nothing");
    let node = reconfigured(&mut net, "provider", |text| text.replace("disk_gib = 2", "disk_gib = 3")).await;
    until_offered(&node, &["tiny"]).await;
    assert_eq!(passes(&node), 1, "nor does another capacity, which changes no machine");
    let table = "[provider.hypervisor]\n";
    let other = format!("{table}stop_timeout = \"19s\"\n");
    let node = reconfigured(&mut net, "provider", |text| text.replace(table, &other)).await;
    until_offered(&node, &["tiny"]).await;
    assert_eq!(passes(&node), 2);

    write_image(&images, "tiny", false);
    let told = until("status does not tell of it", SOON, async || {
        Ok(ask(&node, &["status"]).await.stdout.contains("tiny failed its trial boot").then_some(()))
    });
    told.await.unwrap();
    until_offered(&node, &[]).await;
    let list = ask(&node, &["offer", "list"]).await.stdout;
    assert!(list.contains("SERIES") && list.contains("trial_boot_failed"), "{list}");
    fs::write(images.join("broken/image.toml"), "name =").unwrap();
    let check = ask(&node, &["--output", "json", "provider", "check"]).await.stdout;
    assert!(check.contains("broken cannot be used"), "{check}");
    net.down().await.unwrap();
}

#[tokio::test]
async fn a_host_for_buyers_images_needs_one_of_its_own_that_fits_the_offer() {
    let (dir, mut net) = devnet().await;
    let images = dir.path().join("images");
    write_image(&images, "large", true);
    let description = images.join("large/image.toml");
    let text = fs::read_to_string(&description).unwrap();
    let least = text.lines().find(|line| line.starts_with("min_memory_mib")).unwrap();
    fs::write(&description, text.replace(least, "min_memory_mib = 256")).unwrap();
    provider(&mut net, &images).await;
    let node =
        reconfigured(&mut net, "provider", |text| text + "\n[provider.hypervisor.buyers_images]\n").await;
    let refused = ask(&node, &POST).await;
    assert!(refused.code == Some(4) && refused.stderr.contains("image build tiny"), "{refused:?}");
    net.down().await.unwrap();
}

mod long_suite {
    use super::*;

    #[tokio::test]
    async fn a_machine_that_a_crash_has_left_is_removed_and_a_wrong_user_fails_the_trial() {
        let (dir, mut net) = devnet().await;
        let (images, description) = (dir.path().join("images"), dir.path().join("images/tiny/image.toml"));
        write_image(&images, "tiny", true);
        let right = fs::read_to_string(&description).unwrap();
        fs::write(&description, right.replace("user = \"root\"", "user = \"admin\"")).unwrap();
        let node = provider(&mut net, &images).await;
        let crash = async {
            until("no trial machine starts", SOON, async || Ok((machines(&node) == 1).then_some(())))
                .await
                .unwrap();
            node.kill();
        };
        tokio::join!(ask(&node, &POST), crash);

        let node = reconfigured(&mut net, "provider", |text| text).await;
        let told = until("the login does not fail", SOON, async || {
            Ok(ask(&node, &["status"]).await.stdout.contains("the login as admin failed").then_some(()))
        });
        told.await.unwrap();
        fs::write(&description, right).unwrap();
        until_offered(&node, &["tiny"]).await;
        assert_eq!((passes(&node), machines(&node)), (1, 0));
        net.down().await.unwrap();
    }
}
