//! Disks that others have made, as images.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use sublet_adapter::{LeaseOrder, conformance::Bench as _};
use sublet_adapter_hypervisor::{
    Boot,
    images::{self, ImageError, Import},
};
use sublet_market::Manifest;

use crate::bench::{HypervisorBench, IMAGE};

fn disk(dir: &Path) -> Import {
    let file = dir.join("cloud.qcow2");
    let made = Command::new("qemu-img").args(["create", "-qfqcow2"]).arg(&file).arg("1500M").status();
    assert!(made.expect("qemu-img: as root: apt-get install -y qemu-utils").success());
    Import::new(file, "cloud".to_owned())
}

#[tokio::test]
async fn an_imported_disk_is_an_image_as_long_as_its_files_are_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let all = dir.path().join("images");
    let cloud = disk(dir.path());
    let other = Import { sha256: Some("0".repeat(64)), ..cloud.clone() };
    assert!(matches!(images::import(&all, &other).await, Err(ImageError::Checksum { .. })));

    let image = images::import(&all, &cloud).await.unwrap();
    assert_eq!((image.min_disk_gib, image.cloud_init), (2, true));
    assert_eq!(image.boot, Boot::Uefi, "it has no boot sector");
    assert_eq!(images::list(&all), *std::slice::from_ref(&image));
    assert_eq!(images::verify(&all, "cloud").unwrap(), image);
    assert!(matches!(images::import(&all, &cloud).await, Err(ImageError::Exists(_))));

    fs::write(all.join("cloud/base.qcow2"), "something else").unwrap();
    let changed = images::verify(&all, "cloud").unwrap_err().to_string();
    assert!(changed.starts_with("base.qcow2 of the image \"cloud\" changed"), "{changed}");
    images::remove(&all, "cloud").unwrap();
    assert_eq!(fs::read_dir(&all).unwrap().count(), 0, "nothing is left over");
}

/// Runs umoci on an image of a layout in a folder.
fn umoci(dir: &Path, command: &str) {
    let mut umoci = Command::new("umoci");
    let done = umoci.args(command.split_whitespace()).current_dir(dir).output();
    let done = done.expect("umoci: as root: apt-get install -y umoci skopeo");
    assert!(done.status.success(), "{command}: {}", String::from_utf8_lossy(&done.stderr));
}

/// A container image in two layers, the second of which removes a file of the first.
fn container(dir: &Path, busybox: &Path) {
    umoci(dir, "init --layout layout");
    umoci(dir, "new --image layout:web");
    umoci(dir, "unpack --image layout:web bundle");
    let root = dir.join("bundle/rootfs");
    for folder in ["bin", "etc", "srv"] {
        fs::create_dir_all(root.join(folder)).unwrap();
    }
    fs::copy(busybox, root.join("bin/busybox")).unwrap();
    std::os::unix::fs::symlink("busybox", root.join("bin/sh")).unwrap();
    fs::write(root.join("etc/passwd"), "app:x:1000:1000:app:/srv:/bin/sh\n").unwrap();
    fs::write(root.join("srv/old"), "").unwrap();
    umoci(dir, "repack --refresh-bundle --image layout:web bundle");
    fs::remove_file(root.join("srv/old")).unwrap();
    fs::write(root.join("srv/new"), "").unwrap();
    let program = "#!/bin/sh\nexport PATH=/bin\n\
                   echo out >/dev/stdout && echo err >/dev/stderr && busybox test -e /dev/fd/1 && : >/dev/shm/x \\\n\
                   && busybox httpd -p 80 && busybox xargs -0 -n1 </proc/$$/environ | busybox grep a.b >/tmp/dotted\n\
                   echo \"$(busybox id -u) in $(pwd) with $(busybox ls | busybox xargs), $WORD and $EXTRA\" >/tmp/said\n\
                   while :; do busybox sleep 1; done\n";
    fs::write(root.join("bin/serve"), program).unwrap();
    fs::set_permissions(root.join("bin/serve"), fs::Permissions::from_mode(0o755)).unwrap();
    umoci(dir, "repack --image layout:web bundle");
    umoci(
        dir,
        "config --image layout:web --config.user app --config.workingdir /srv --config.env WORD=its --config.env a.b=c \
         --config.entrypoint /bin/serve",
    );
}

/// A registry with the image of a layout, under any name. It has no certificate, as those that developers run.
fn registry(layout: &Path) -> SocketAddr {
    let index: serde_json::Value =
        serde_json::from_slice(&fs::read(layout.join("index.json")).unwrap()).unwrap();
    let blobs = layout.join("blobs");
    let digest = index["manifests"][0]["digest"].as_str().unwrap();
    let manifest = fs::read(blobs.join(digest.replace(':', "/"))).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            // The client tries TLS first: that is no line.
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
            let body = match path.rsplit_once('/') {
                Some((before, _)) if before.ends_with("/manifests") => manifest.clone(),
                Some((_, digest)) => fs::read(blobs.join(digest.replace(':', "/"))).unwrap_or_default(),
                None => Vec::new(),
            };
            let kind = "application/vnd.oci.image.manifest.v1+json";
            let length = body.len();
            let head = format!(
                "HTTP/1.1 200 OK\r\ncontent-type: {kind}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n"
            );
            let _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    address
}

#[tokio::test]
async fn a_container_image_is_a_machine_that_runs_its_program() {
    let mut bench = HypervisorBench::new();
    let dir = tempfile::tempdir().unwrap();
    let busybox = bench.config.images_dir.join(".busybox-of-tests");
    if !busybox.exists() {
        // The guest's own, which needs no libraries.
        let initrd = bench.config.images_dir.join(IMAGE).join("initrd");
        let unpack = "lz4 -dc \"$0\" | cpio -i --quiet --to-stdout usr/bin/busybox >\"$1.$$\" && chmod 755 \"$1.$$\" && mv \"$1.$$\" \"$1\"";
        let done = Command::new("sh").args(["-c", unpack]).args([&initrd, &busybox]).status().unwrap();
        assert!(done.success());
    }
    container(dir.path(), &busybox);
    let all = dir.path().join("images");
    let source = format!("oci:{}:web", dir.path().join("layout").display());
    images::import_container(&all, &source, "web").unwrap();
    let remote = format!("docker://{}/team/web:1", registry(&dir.path().join("layout")));
    images::import_container(&all, &remote, "remote").unwrap();
    let both = ["remote", "web"].map(|name| images::verify(&all, name).unwrap());
    assert_eq!(both[0].version, both[1].version, "by its digest");
    assert_eq!(images::list(&all), both);
    assert!(matches!(images::import_container(&all, &source, "web"), Err(ImageError::Exists(_))));
    for kind in ["docker-archive", "oci-archive"] {
        let archive = format!("{kind}:{}", dir.path().join(kind).display());
        let copy =
            Command::new("skopeo").args(["--insecure-policy", "copy", "--quiet", &source, &archive]).status();
        assert!(copy.unwrap().success());
        images::import_container(&all, &archive, kind).unwrap();
        images::verify(&all, kind).unwrap();
    }
    umoci(dir.path(), "config --image layout:web --architecture arm64");
    assert!(images::import_container(&all, &source, "arm").is_err() && !all.join("arm").exists());

    bench.config.images_dir = all;
    let adapter = bench.open();
    let order = bench.order("container").await;
    let manifest = Manifest {
        image: "web".to_owned(),
        env: [("EXTRA".to_owned(), "mine".to_owned())].into(),
        ..order.manifest
    };
    let order = LeaseOrder { manifest, ..order };
    let access = adapter.provision(&order).await.unwrap().access.unwrap();
    let look =
        "while ! busybox test -s /tmp/said; do busybox sleep 1; done; busybox cat /tmp/dotted /tmp/said";
    assert_eq!(bench.ssh(&access, look).await.unwrap(), "a.b=c\n1000 in /srv with new, its and mine");
    adapter.deprovision(order.lease).await.unwrap();
}
